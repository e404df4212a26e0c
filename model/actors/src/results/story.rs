//! Says who breaks a property at the end of a run, which steps led there, and which rule was broken.

use quorate_spec::{EntryId, Fatal, HardState, Kind, NodeId, Term};
use stateright::actor::ActorModelAction::Timeout;

use super::change::{change_in, progress, progresses, server};
use super::labels::{lasting, lease, other_members_on_disk, promise, voters};
use super::rejections::{cause, rejected_steps, unrefined};
use crate::actor::actor_id;
use crate::properties::{
    conflicting_commits, disjoint_quorums, disrupted_leader, hearers, losable_commit,
    overtaken_lease, stale_lease, two_leaders, voters_after_blackout,
};
use crate::{Action, Group, REFINES, Server, State, Timer, servers_of};

/// Each state of a run, with the action that follows it. Step N leads to the state at position N.
pub type Steps = [(State, Option<Action>)];

/// A group of servers that decides for one of them.
pub(super) struct Quorum {
    pub(super) group: Group,
    /// Such as "elected n0 in t2".
    pub(super) deed: String,
    /// The configuration in which the group is a quorum.
    among: String,
}

/// The sentences on this property or witness.
pub fn story(property: &str, run: &Steps) -> String {
    if property == REFINES
        && let Some(told) = unrefined(run)
    {
        return told;
    }

    let told = match property {
        "ElectionSafety" => leaders(run),
        "QuorumIntersection" => split(run),
        "LeaseExclusive" => overtaken(run),
        "NonDisruption" => disruption(run),
        "NoStaleRead" => stale_lease_read(run).or_else(|| stale_answer(run)),
        "CommitSurvives" => losable(run),
        "StateMachineSafety" => conflict(run),
        "NoFatalError" => servers_of(end(run)).find_map(|server| fatal_error(run, server)),
        _ => None,
    };
    let told = told.unwrap_or_else(|| format!("The last state of this run decides {property}."));

    let culprit = if property == "ElectionSafety" { cause_of_double_vote(run) } else { None };
    match cause(run, culprit) {
        Some(cause) => format!("{told} {cause}"),
        None => told,
    }
}

/// The rejected step that let one server vote for both leaders of a term. A bug that strikes at every
/// vote also strikes in earlier terms and at other servers, where it does no harm.
fn cause_of_double_vote(run: &Steps) -> Option<usize> {
    let (a, b, term) = shared_term(run)?;
    let [one, other] = quorums("ElectionSafety", run)?;
    let voter = one.group.and(other.group).ids().next()?;

    let vote_for =
        |candidate| first(run, &|state| has_voted(server(state, voter), candidate, term));
    let mut votes = [vote_for(a)?, vote_for(b)?];
    votes.sort_unstable();

    let of_voter = rejected_steps(run).into_iter().filter(|step| step.server == voter);
    let numbers = Vec::from_iter(of_voter.map(|step| step.number));

    // One of the votes is wrong itself, or a step between them has lost the first.
    let wrong_vote = votes.into_iter().find(|vote| numbers.contains(vote));
    wrong_vote.or_else(|| numbers.into_iter().find(|number| (votes[0]..votes[1]).contains(number)))
}

/// The two quorums that the violation of this property is about, if it is about two.
pub(super) fn quorums(property: &str, run: &Steps) -> Option<[Quorum; 2]> {
    match property {
        "ElectionSafety" => {
            let (a, b, term) = shared_term(run)?;
            Some([election(run, a, term)?.0, election(run, b, term)?.0])
        }
        "QuorumIntersection" => possible_quorums(end(run)),
        _ => None,
    }
}

fn possible_quorums(state: &State) -> Option<[Quorum; 2]> {
    let (a, b) = disjoint_quorums(state)?;
    let left = a.quorums.split(&b.quorums)?;
    let rest = Group::ALL.without(left);

    let second = if b.quorums.elects(rest) {
        possible_quorum(smallest(rest, &|group| b.quorums.elects(group)), "elect", b)
    } else {
        possible_quorum(smallest(rest, &|group| b.quorums.commits(group)), "commit for", b)
    };
    Some([possible_quorum(left, "elect", a), second])
}

fn possible_quorum(group: Group, verb: &str, server: &Server) -> Quorum {
    Quorum { group, deed: format!("could {verb} {:?}", id(server)), among: among(server) }
}

fn smallest(group: Group, is_quorum: &dyn Fn(Group) -> bool) -> Group {
    let mut kept = group;
    for id in Vec::from_iter(group.ids()).into_iter().rev() {
        let fewer = kept.without(Group::of([id]));
        if is_quorum(fewer) {
            kept = fewer;
        }
    }
    kept
}

fn split(run: &Steps) -> Option<String> {
    let [first, second] = possible_quorums(end(run))?;
    let mut text = format!(
        "{:?} {} under {}, and {:?} {} under {}: these two quorums share no server.",
        first.group, first.deed, first.among, second.group, second.deed, second.among
    );

    let (a, b) = disjoint_quorums(end(run))?;
    for holder in [a, b] {
        let members = &holder.quorums.members;
        let step = since(run, &|state| server(state, id(holder)).quorums.members == *members);
        if step > 0 {
            text += &format!(" {:?} got its voters in step {step}.", id(holder));
        }
    }
    Some(text)
}

fn shared_term(run: &Steps) -> Option<(NodeId, NodeId, Term)> {
    let (a, b) = two_leaders(end(run))?;
    let term = a.past.led.intersection(&b.past.led).next()?;
    Some((id(a), id(b), *term))
}

/// The servers whose votes the winner has counted, and the step in which it won.
fn election(run: &Steps, winner: NodeId, term: Term) -> Option<(Quorum, usize)> {
    let step = first(run, &|state| server(state, winner).past.led.contains(&term))?;
    let state = &run[step].0;

    let group = match change_in(run, step) {
        Some(change) => change.granters(Kind::VoteGrant),
        // The winner leads from the start.
        None => Group::of(servers_of(state).filter(|it| has_voted(it, winner, term)).map(id)),
    };

    // The winner may append a configuration in the step in which it wins.
    let candidate = server(&run[step.saturating_sub(1)].0, winner);

    let deed = format!("elected {winner:?} in {term:?}");
    Some((Quorum { group, deed, among: among(candidate) }, step))
}

fn has_voted(voter: &Server, candidate: NodeId, term: Term) -> bool {
    voter.node.hard_state() == HardState { current_term: term, voted_for: Some(candidate) }
}

fn leaders(run: &Steps) -> Option<String> {
    let (a, b, term) = shared_term(run)?;
    let (first, first_win) = election(run, a, term)?;
    let (second, second_win) = election(run, b, term)?;

    let cause = match first.group.and(second.group).ids().next() {
        Some(voter) => double_vote(run, voter, [a, b], term),
        None => "these two quorums share no server".into(),
    };

    let still_leads = |id| {
        let node = &server(end(run), id).node;
        node.is_leader() && node.current_term() == term
    };
    let verb = if still_leads(a) && still_leads(b) { "both lead" } else { "have both led" };

    Some(format!(
        "{a:?} and {b:?} {verb} term {term}: {a:?} counted {:?} of {} {}, {b:?} counted {:?} of \
         {} {}, and {cause}.",
        first.group,
        first.among,
        when(first_win),
        second.group,
        second.among,
        when(second_win)
    ))
}

/// How both candidates came to count this voter.
fn double_vote(run: &Steps, voter: NodeId, candidates: [NodeId; 2], term: Term) -> String {
    let mut steps = Vec::new();
    for candidate in candidates {
        match first(run, &|state| has_voted(server(state, voter), candidate, term)) {
            Some(step) => steps.push(step),
            None => return format!("{voter:?} never voted for {candidate:?} in that term"),
        }
    }
    steps.sort_unstable();

    let votes = format!("voted for both, {} and {}", when(steps[0]), when(steps[1]));
    if (steps[0]..steps[1]).any(|step| fires(run, step, voter, Timer::Crash)) {
        format!("{voter:?} crashed, and {votes}")
    } else if (steps[0]..steps[1]).any(|step| fires(run, step, voter, Timer::LoseDisk)) {
        format!("{voter:?} lost its disk, and {votes}")
    } else {
        format!("{voter:?} {votes}")
    }
}

/// How a rival could lead during a lease.
fn overtaken(run: &Steps) -> Option<String> {
    let (holder, rival) = overtaken_lease(end(run))?;
    let until = lease(holder)?;
    let term = *rival.past.led.last()?;
    let (electors, won) = election(run, id(rival), term)?;

    if holder.now >= until {
        return Some(format!(
            "{:?} still serves reads when its clock shows {}, although its lease ends at {until}. \
             {:?} has led term {term} since step {won}.",
            id(holder),
            holder.now,
            id(rival)
        ));
    }

    let text = format!(
        "{:?} holds a lease {}, and its clock shows only {}, but {:?} has led term {term} since \
         step {won}",
        id(holder),
        lasting(until),
        holder.now,
        id(rival)
    );

    let heard = progresses(holder).filter(|(_, peer)| peer.heard.sent.is_some());
    let promised = Group::of(heard.map(|(id, _)| *id));
    let Some(voter) = electors.group.and(promised).ids().next() else {
        let among = among(holder);
        return Some(format!(
            "{text}: the lease rests on {among}, and on no promise of the electors {:?}.",
            electors.group
        ));
    };

    // After its vote, the voter may have given the rival a new promise.
    let voted =
        first(run, &|state| has_voted(server(state, voter), id(rival), term)).unwrap_or(won);
    let asked = progress(holder, voter)?.heard.sent?;
    Some(format!(
        "{text}: the lease rests on {voter:?}'s promise not to vote, which {}. The lease lasts {} \
         ticks from the request of tick {asked}, which {voter:?} answered.",
        end_of_promise(&run[..=voted], voter),
        until.0.saturating_sub(asked.0)
    ))
}

fn end_of_promise(run: &Steps, voter: NodeId) -> String {
    let step = since(run, &|state| promise(server(state, voter)).is_none());
    if step == 0 {
        format!("{voter:?} never gave")
    } else if step == run.len() {
        format!("{voter:?} broke with its vote. Only a handover allows that")
    } else if fires(run, step, voter, Timer::Clock) {
        let now = server(&run[step].0, voter).now;
        format!("ended in step {step}, when {voter:?}'s own clock showed {now}")
    } else if fires(run, step, voter, Timer::Crash) {
        format!("{voter:?} lost in a crash in step {step}")
    } else {
        format!("{voter:?} gave up early in step {step}")
    }
}

fn disruption(run: &Steps) -> Option<String> {
    let (leader, led) = disrupted_leader(end(run))?;
    let begun = first(run, &|state| servers_of(state).any(|it| it.node.current_term() > led))?;
    let rival = servers_of(&run[begun].0).find(|it| it.node.current_term() > led)?;
    let deposed = since(run, &|state| server(state, id(leader)).past.deposed == Some(led));

    Some(format!(
        "{:?} has begun term {} in step {begun} without the pre-votes of a quorum that hears no \
         leader, and so deposed {:?} in step {deposed}, although the quorum {:?} still stands by it.",
        id(rival),
        rival.node.current_term(),
        id(leader),
        hearers(end(run), led).with(id(leader))
    ))
}

fn stale_lease_read(run: &Steps) -> Option<String> {
    let (holder, other) = stale_lease(end(run))?;
    let missed = *other.past.committed.last()?;
    let read = format!(
        "{:?} holds a lease with the commit index {}, so a read there misses the entry {missed:?}. {}",
        id(holder),
        holder.view.commit_index,
        commit_of(run, missed)?
    );

    match overtaken(run) {
        Some(cause) => Some(format!("{read} {cause}")),
        None => Some(read),
    }
}

fn stale_answer(run: &Steps) -> Option<String> {
    let reader = servers_of(end(run)).find(|it| it.past.stale_read.is_some())?;
    let (answer, seen) = reader.past.stale_read?;
    let step =
        since(run, &|state| server(state, id(reader)).past.stale_read == Some((answer, seen)));

    let mut commits = servers_of(end(run)).flat_map(|it| &it.past.committed);
    let missed = commits.find(|entry| entry.index == seen);
    let commit = missed.and_then(|entry| commit_of(run, *entry)).unwrap_or_default();
    let text = format!(
        "{:?} answers a read in step {step} from the entries up to {answer}, although the client has \
         seen entry {seen} committed before it asked. {commit}",
        id(reader)
    );
    Some(text.trim_end().into())
}

fn losable(run: &Steps) -> Option<String> {
    let state = end(run);
    let (winner, entry) = losable_commit(state)?;
    let lacking = Group::of(servers_of(state).filter(|it| !it.disk.log.covers(entry)).map(id));
    let members = winner.disk.log.configuration();
    let electors = voters_after_blackout(state, winner);
    let electors = smallest(electors, &|group| members.is_quorum(|id| group.has(id)));

    let mut text = format!("{} The disks of {lacking:?} lack that entry.", commit_of(run, entry)?);
    for loser in lacking.ids() {
        let step = since(run, &|state| !server(state, loser).disk.log.covers(entry));
        if step > 0 {
            text += &format!(" {loser:?} erased it in step {step}.");
        }
    }

    let source = if other_members_on_disk(winner).is_some() { "its disk's" } else { "its" };
    Some(format!(
        "{text} If all crashed now, {electors:?} could elect {:?} under {source} {}, with a log that \
         ends at {:?}.",
        id(winner),
        voters(members),
        winner.disk.log.last()
    ))
}

fn conflict(run: &Steps) -> Option<String> {
    let [(_, first), (_, second)] = conflicting_commits(end(run))?;
    Some(format!(
        "Two different entries are committed at index {}. {} {}",
        first.index,
        commit_of(run, first)?,
        commit_of(run, second)?
    ))
}

fn fatal_error(run: &Steps, stopped: &Server) -> Option<String> {
    let has_stopped = |it: &Server| it.past.fatal.is_some() || it.past.panicked;
    let step = first(run, &|state| has_stopped(server(state, id(stopped))))?;
    let text = format!("{:?} stops {}, because", id(stopped), when(step));

    let Some(Fatal::CommittedConflict(index)) = stopped.past.fatal else {
        return Some(format!("{text} the protocol's code panics."));
    };
    let mut text = format!("{text} its leader's log contradicts the committed entry {index}.");

    let entry = stopped.past.committed.iter().find(|entry| entry.index == index);
    if let Some(commit) = entry.and_then(|entry| commit_of(run, *entry)) {
        text += &format!(" {commit}");
    }
    if let Some((leader, message)) = change_in(run, step).and_then(|change| change.received)
        && let Some((electors, won)) = election(run, leader, message.term)
    {
        let Quorum { group, deed, among } = electors;
        text += &format!(" {group:?} {deed} {}, under {among}.", when(won));
    }
    Some(text)
}

/// Who first committed this entry, when, and on whose word.
fn commit_of(run: &Steps, entry: EntryId) -> Option<String> {
    let has_committed = |it: &Server| it.past.committed.contains(&entry);
    let step = first(run, &|state| servers_of(state).any(has_committed))?;
    let committer = servers_of(&run[step].0).find(|it| has_committed(it))?;
    let text = format!("{:?} committed {entry:?} {}", id(committer), when(step));

    Some(match change_in(run, step) {
        Some(change) if change.leads() => {
            let among = voters(change.voters_of_commit(entry));
            format!("{text}, on the word of {:?} of its {among}.", change.holders(entry))
        }
        Some(_) => format!("{text}, as a follower and before any leader."),
        None => format!("{text}."),
    })
}

/// The first step after which the condition holds. 0 stands for the start.
fn first(run: &Steps, holds: &dyn Fn(&State) -> bool) -> Option<usize> {
    run.iter().position(|(state, _)| holds(state))
}

/// The step since which the condition has held. One past the last step if it does not hold at the end.
fn since(run: &Steps, holds: &dyn Fn(&State) -> bool) -> usize {
    run.iter().rposition(|(state, _)| !holds(state)).map_or(0, |position| position + 1)
}

fn when(step: usize) -> String {
    if step == 0 { "before step 1".into() } else { format!("in step {step}") }
}

/// Whether this step is the firing of this server's timer.
fn fires(run: &Steps, step: usize, id: NodeId, timer: Timer) -> bool {
    step > 0 && run[step - 1].1 == Some(Timeout(actor_id(id), timer))
}

fn among(server: &Server) -> String {
    format!("its {}", voters(&server.quorums.members))
}

fn end(run: &Steps) -> &State {
    &run[run.len() - 1].0
}

fn id(server: &Server) -> NodeId {
    server.node.id()
}
