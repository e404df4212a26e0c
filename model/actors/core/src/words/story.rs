//! Says who breaks a property at the end of a run, which steps led there, and which rule was broken.

use quorate_spec::{Body, EntryId, Fatal, HardState, NodeId, Term};
use stateright::actor::ActorModelAction::Timeout;

use super::change::{changes_in, server};
use super::labels::{answered, lasting, lease, other_members_on_disk, promise, voters, when, whom};
use super::rejections::broken_rules;
use crate::actor::actor_id;
use crate::journal::Change;
use crate::properties::{
    conflicting_commits, disjoint_quorums, disrupted_leader, hearers, losable_commit,
    overtaken_lease, stale_lease, two_leaders, voters_after_blackout,
};
use crate::witnesses::Record;
use crate::{Action, Group, Invariant, Server, State, Timer, servers_of};

/// Each state of a run, with the action that follows it. Step N leads to the state at position N.
pub type Steps = [(State, Option<Action>)];

/// What a property says about a run that breaks it.
pub struct Words {
    text: String,
    /// The quorums that the diagram marks.
    pub quorums: Vec<Quorum>,
    /// Whether the run may have done no harm.
    pub may_be_harmless: bool,
}

impl From<String> for Words {
    fn from(text: String) -> Words {
        Words { text, quorums: Vec::new(), may_be_harmless: false }
    }
}

/// A group of servers that decides for one of them.
pub struct Quorum {
    pub group: Group,
    /// Such as "{n0, n1} could elect n0".
    pub deed: String,
    /// The configuration of the server for which the group decides.
    among: String,
}

/// The sentences on this property or witness, and on the rules that the run breaks.
///
/// It says almost nothing, unless the run comes from a model [`with_monitor`](crate::with_monitor).
/// The path of a [`Run`](crate::search::Run) comes from such a model.
pub fn story(property: &str, run: &Steps) -> String {
    let Words { text, .. } = words(property, run);
    match broken_rules(run) {
        Some(rules) => format!("{text} {rules}"),
        None => text,
    }
}

pub fn words(property: &str, run: &Steps) -> Words {
    let Some(invariant) = Invariant::named(property) else {
        return event(property).into();
    };

    let words = (invariant.words)(run);
    words.unwrap_or_else(|| format!("{property} is false in the last state of this run.").into())
}

/// The sentence on a run that reaches this witness. A user's own witness has only its name.
fn event(witness: &str) -> String {
    match Record::named(witness) {
        Some(Record { event, .. }) => format!("At the end of this run, {event}."),
        None => format!("The last state of this run decides {witness}."),
    }
}

pub(crate) fn refines(run: &Steps) -> Option<Words> {
    let step = first(run, &|state| servers_of(state).any(|it| !it.past.rejections.is_empty()))?;
    let text = format!(
        "The monitor rejects what happens {}. It checks the proof's rules and some stricter ones, so \
         the proof may no longer cover this code. That need not mean harm.",
        when(step)
    );
    Some(Words { may_be_harmless: true, ..text.into() })
}

pub(crate) fn quorum_intersection(run: &Steps) -> Option<Words> {
    let (a, b) = disjoint_quorums(end(run))?;
    let left = a.quorums.split(&b.quorums)?;
    let rest = Group::ALL.without(left);
    let right = smallest(rest, &|group| b.quorums.elects(group) || b.quorums.commits(group));

    let first = possible_quorum(end(run), left, a);
    let second = possible_quorum(end(run), right, b);
    let mut text = if id(a) == id(b) {
        format!(
            "{:?} takes both {left:?} and {right:?} for a quorum of {}, but they share no server.",
            id(a),
            first.among
        )
    } else {
        format!(
            "{} under {}, and {} under {}: these two quorums share no server.",
            first.deed, first.among, second.deed, second.among
        )
    };

    for holder in Group::of([id(a), id(b)]).ids() {
        let members = &server(end(run), holder).quorums.members;
        let step = since(run, &|state| server(state, holder).quorums.members == *members);
        if step > 0 {
            text += &format!(" {holder:?} got its configuration in step {step}.");
        }
    }
    Some(Words { quorums: vec![first, second], ..text.into() })
}

fn possible_quorum(state: &State, group: Group, candidate: &Server) -> Quorum {
    let last = candidate.node.log().last();
    let mut members = servers_of(state).filter(|it| group.has(id(it)));

    let verb = if !candidate.quorums.elects(group) {
        "is a commit quorum of"
    } else if members.any(|it| it.node.log().last() > last) {
        // That member would refuse its vote.
        "is an election quorum of"
    } else {
        "could elect"
    };
    Quorum { group, deed: format!("{group:?} {verb} {:?}", id(candidate)), among: among(candidate) }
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

pub(crate) fn election_safety(run: &Steps) -> Option<Words> {
    let (a, b) = two_leaders(end(run))?;
    let term = *a.past.led.intersection(&b.past.led).next()?;
    let (first, first_win) = election(run, id(a), term)?;
    let (second, second_win) = election(run, id(b), term)?;

    let cause = match first.group.and(second.group).ids().next() {
        Some(voter) => double_vote(run, voter, [id(a), id(b)], term),
        None => "these two groups share no server".into(),
    };

    let still_leads = |it: &Server| it.node.is_leader() && it.node.current_term() == term;
    let verb = if still_leads(a) && still_leads(b) { "both lead" } else { "have both led" };

    let text = format!(
        "{a:?} and {b:?} {verb} term {term}: {a:?} counted {:?} under {} {}, {b:?} counted {:?} \
         under {} {}, and {cause}.",
        first.group,
        first.among,
        when(first_win),
        second.group,
        second.among,
        when(second_win),
        a = id(a),
        b = id(b)
    );
    Some(Words { quorums: vec![first, second], ..text.into() })
}

/// The servers whose votes the winner has counted, and the step in which it won.
fn election(run: &Steps, winner: NodeId, term: Term) -> Option<(Quorum, usize)> {
    let start = &run[0].0;
    let (group, candidate, step) = if server(start, winner).past.led.contains(&term) {
        let voters = servers_of(start).filter(|it| has_voted(it, winner, term));
        (Group::of(voters.map(id)), server(start, winner), 0)
    } else {
        let leads = |it: &Server| it.node.is_leader() && it.node.current_term() == term;
        let (step, change) = first_change(run, winner, &|it| leads(&it.new))?;
        (change.electors(), &change.old, step)
    };

    let deed = format!("{winner:?} won {term:?} by counting {group:?}");
    Some((Quorum { group, deed, among: among(candidate) }, step))
}

fn has_voted(voter: &Server, candidate: NodeId, term: Term) -> bool {
    voter.node.hard_state() == HardState { current_term: term, voted_for: Some(candidate) }
}

/// How both candidates came to count this voter.
fn double_vote(run: &Steps, voter: NodeId, candidates: [NodeId; 2], term: Term) -> String {
    let mut votes = Vec::new();
    for candidate in candidates {
        let name = whom(voter, candidate);
        match first_change(run, voter, &|it| it.vote() == Some((candidate, term))) {
            _ if has_voted(server(&run[0].0, voter), candidate, term) => votes.push((0, name)),
            Some((step, _)) => votes.push((step, name)),
            None => return format!("{voter:?} never voted for {name} in that term"),
        }
    }
    votes.sort_unstable();

    let (early, one) = &votes[0];
    let (late, other) = &votes[1];
    let mut text = format!(
        "{voter:?} voted for both: for {one} {}, and for {other} {}",
        when(*early),
        when(*late)
    );

    for (timer, deed) in [(Timer::Crash, "crashed"), (Timer::LoseDisk, "lost its disk")] {
        if let Some(step) = (*early..*late).find(|step| fires(run, *step, voter, timer)) {
            text += &format!(". Between these votes, {voter:?} {deed} in step {step}");
        }
    }
    text
}

pub(crate) fn lease_exclusive(run: &Steps) -> Option<Words> {
    let (holder, rival) = overtaken_lease(end(run))?;
    let until = lease(holder)?;
    let term = *rival.past.led.last()?;
    let (electors, won) = election(run, id(rival), term)?;

    let name = id(holder);
    let now = holder.now;
    let held = if now < until {
        format!("holds a lease {}, and its clock shows only {now}", lasting(until))
    } else {
        format!("would still serve a read at {now} under a lease that ends at {until}")
    };
    let mut sentences = vec![format!("{name:?} {held}, but {} {}.", electors.deed, when(won))];

    let got = since(run, &|state| lease(server(state, name)) == Some(until));
    let then = server(&run[got].0, name);
    sentences.push(format!(
        "{name:?} got this lease {}. By then it had counted {}, under {}.",
        when(got),
        answered(then),
        among(then)
    ));

    let votes =
        electors.group.ids().filter_map(|voter| promise_at_vote(run, voter, id(rival), term));
    sentences.extend(votes);
    Some(sentences.join(" ").into())
}

/// When this server voted, and what had become of its promise by then.
fn promise_at_vote(run: &Steps, voter: NodeId, candidate: NodeId, term: Term) -> Option<String> {
    let (voted, change) = first_change(run, voter, &|it| it.vote() == Some((candidate, term)))?;
    let occasion = match change.body() {
        Some(Body::TimeoutNow) => " on a TimeoutNow",
        Some(Body::RequestVote { handover: true, .. }) => " on a request that names a handover",
        _ => "",
    };
    let text = format!("{voter:?} voted in step {voted}{occasion}");

    if let Some(until) = promise(&change.old) {
        let exception =
            if occasion.is_empty() { "" } else { ", which does not bind it in a handover" };
        return Some(format!("{text}, during its promise until {until}{exception}."));
    }

    let step = since(&run[..voted], &|state| promise(server(state, voter)).is_none());
    let fate = if step == 0 {
        return Some(format!("{text}, and had no promise in force."));
    } else if fires(run, step, voter, Timer::Clock) {
        let now = server(&run[step].0, voter).now;
        format!("ended in step {step}, when its own clock showed {now}")
    } else if fires(run, step, voter, Timer::Crash) {
        format!("it lost in a crash in step {step}")
    } else {
        format!("it forgot in step {step}")
    };
    Some(format!("{text}, free of its promise not to vote, which {fate}."))
}

pub(crate) fn non_disruption(run: &Steps) -> Option<Words> {
    let (leader, led) = disrupted_leader(end(run))?;
    let begun = first(run, &|state| servers_of(state).any(|it| it.node.current_term() > led))?;
    let rival = servers_of(&run[begun].0).find(|it| it.node.current_term() > led)?;

    let leader = id(leader);
    let deposed = since(run, &|state| server(state, leader).past.deposed == Some(led));

    let text = format!(
        "{:?} entered term {} {} without the pre-votes of a quorum that heard no leader. A higher \
         term deposed {leader:?} {}. Yet {leader:?} and the servers that have accepted it as leader \
         within an election timeout are a quorum: {:?}.",
        id(rival),
        rival.node.current_term(),
        when(begun),
        when(deposed),
        hearers(end(run), led).with(leader)
    );
    Some(text.into())
}

pub(crate) fn no_stale_read(run: &Steps) -> Option<Words> {
    stale_lease_read(run).or_else(|| stale_answer(run)).map(Words::from)
}

fn stale_lease_read(run: &Steps) -> Option<String> {
    let (holder, other) = stale_lease(end(run))?;
    let missed = *other.past.committed.last()?;
    let read = format!(
        "{:?} may serve reads under a lease from entry {}, so a read there would miss the entry \
         {missed:?}. {}",
        id(holder),
        holder.view.lease_read(holder.now).ok()?,
        commit_of(run, missed)?
    );

    match lease_exclusive(run) {
        Some(Words { text, .. }) => Some(format!("{read} {text}")),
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

pub(crate) fn commit_survives(run: &Steps) -> Option<Words> {
    let state = end(run);
    let (winner, entry) = losable_commit(state)?;
    let lacking = Group::of(servers_of(state).filter(|it| !it.disk.log.covers(entry)).map(id));
    let members = winner.disk.log.configuration();
    let electors = voters_after_blackout(state, winner);
    let electors = smallest(electors, &|group| winner.disk_quorums.elects(group));

    let mut text = commit_of(run, entry)?;
    text += &match Vec::from_iter(lacking.ids())[..] {
        [only] => format!(" {only:?}'s disk lacks that entry."),
        _ => format!(" That entry is on no disk of {lacking:?}."),
    };
    for loser in lacking.ids() {
        let step = since(run, &|state| !server(state, loser).disk.log.covers(entry));
        if step > 0 {
            text += &format!(" {loser:?} erased it in step {step}.");
        }
    }

    let source = if other_members_on_disk(winner).is_some() { "its disk's" } else { "its" };
    text += &format!(
        " If all crashed now, {electors:?} could elect {winner:?} under {source} {}, because \
         the log on {winner:?}'s disk ends at {:?}, and none of theirs is more up to date.",
        voters(members),
        winner.disk.log.last(),
        winner = id(winner)
    );
    Some(text.into())
}

pub(crate) fn state_machine_safety(run: &Steps) -> Option<Words> {
    let [(_, first), (_, second)] = conflicting_commits(end(run))?;
    let text = format!(
        "Two different entries are committed at index {}. {} {}",
        first.index,
        commit_of(run, first)?,
        commit_of(run, second)?
    );
    Some(text.into())
}

pub(crate) fn no_fatal_error(run: &Steps) -> Option<Words> {
    servers_of(end(run)).find_map(|server| fatal_error(run, server)).map(Words::from)
}

fn fatal_error(run: &Steps, stopped: &Server) -> Option<String> {
    let has_stopped = |it: &Server| it.past.fatal.is_some() || it.past.panicked;
    let step = first(run, &|state| has_stopped(server(state, id(stopped))))?;
    let text = format!("{:?} stops {}, because", id(stopped), when(step));

    let Some(Fatal::CommittedConflict(index)) = stopped.past.fatal else {
        return Some(format!("{text} the protocol's code panics."));
    };
    let mut text =
        format!("{text} it reports that its leader's log contradicts the committed entry {index}.");

    let entry = stopped.past.committed.iter().find(|entry| entry.index == index);
    if let Some(commit) = entry.and_then(|entry| commit_of(run, *entry)) {
        text += &format!(" {commit}");
    }
    if let Some(request) = changes_in(run, step).into_iter().find_map(Change::received)
        && let Some((electors, won)) = election(run, request.from, request.message.term)
    {
        let Quorum { deed, among, .. } = electors;
        text += &format!(" {deed} {}, under {among}.", when(won));
    }
    Some(text)
}

/// Who first committed this entry, when, and with which copies.
fn commit_of(run: &Steps, entry: EntryId) -> Option<String> {
    let has_committed = |it: &Server| it.past.committed.contains(&entry);
    let step = first(run, &|state| servers_of(state).any(has_committed))?;
    let committer = servers_of(&run[step].0).find(|it| has_committed(it))?;
    let text = format!("{:?} committed {entry:?} {}", id(committer), when(step));

    let change = first_change(run, id(committer), &|it| has_committed(&it.new));
    Some(match change.filter(|_| step > 0) {
        Some((_, change)) if change.is_told_of_commit() => {
            format!("{text}, on the word of its store or of a peer, and before any other server.")
        }
        Some((_, change)) if change.leads() => format!(
            "{text} under {}, with that entry recorded as stored on {:?}.",
            among(&change.old),
            change.holders(entry.index)
        ),
        Some(_) => format!("{text}, as a follower and before any leader."),
        None => format!("{text}."),
    })
}

/// This server's first change from step 1 on that meets the condition, and the number of its step.
fn first_change<'a>(
    run: &'a Steps,
    id: NodeId,
    holds: &dyn Fn(&Change) -> bool,
) -> Option<(usize, &'a Change)> {
    (1..run.len()).find_map(|step| {
        let change = changes_in(run, step).into_iter().find(|it| it.id() == id && holds(it))?;
        Some((step, change))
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
