//! Says in one sentence who breaks a property at the end of a run, and how.

use quorate_spec::{Fatal, Kind, NodeId, Term};
use stateright::actor::ActorModelAction::{Deliver, Timeout};

use super::labels::{lasting, lease, promise, voters};
use crate::actor::{actor_id, node_id};
use crate::properties::{
    conflicting_commits, disjoint_quorums, disrupted_leader, hearers, overtaken_lease, stale_lease,
    two_leaders,
};
use crate::{Action, Group, Msg, Server, State, Timer, servers_of};

/// Each state of a run, with the action that follows it.
pub(super) type Steps = [(State, Option<Action>)];

/// A group of servers that decides for one of them.
pub(super) struct Quorum {
    pub(super) group: Group,
    /// Such as "elected n0 in t2".
    pub(super) deed: String,
    /// The configuration in which the group is a quorum.
    pub(super) among: String,
}

/// The sentence on this property or witness.
pub fn story(property: &str, run: &Steps) -> String {
    let told = match property {
        "ElectionSafety" => leaders(run),
        "QuorumIntersection" => quorums(property, run).map(|[a, b]| {
            format!(
                "{:?} {} under {}, and {:?} {} under {}: these two quorums share no server",
                a.group, a.deed, a.among, b.group, b.deed, b.among
            )
        }),
        "LeaseExclusive" => overtaken_lease(end(run)).map(|(holder, rival)| overtaken(run, holder, rival)),
        "NonDisruption" => disruption(run),
        "NoStaleRead" => stale_read(run),
        "StateMachineSafety" => conflicting_commits(end(run)).map(|[(a, first), (b, second)]| {
            format!(
                "{:?} has committed the entry {first:?}, and {:?} the different entry {second:?} at \
                 the same index",
                id(a),
                id(b)
            )
        }),
        "NoFatalError" => servers_of(end(run)).find_map(fatal_error),
        _ => None,
    };
    told.unwrap_or_else(|| format!("The last state of this run decides {property}")) + "."
}

/// The two quorums that the violation of this property is about, if it is about two.
pub(super) fn quorums(property: &str, run: &Steps) -> Option<[Quorum; 2]> {
    match property {
        "ElectionSafety" => {
            let (a, b, term) = shared_term(run)?;
            Some([election(run, a, term)?.0, election(run, b, term)?.0])
        }
        "QuorumIntersection" => {
            let (a, b) = disjoint_quorums(end(run))?;
            let left = a.quorums.split(&b.quorums)?;
            let right = Group::ALL.without(left);
            let elects = b.quorums.elects(right);
            let decides =
                |group| if elects { b.quorums.elects(group) } else { b.quorums.commits(group) };
            let verb = if elects { "elect" } else { "commit for" };
            let quorum = |group: Group, verb: &str, server: &Server| Quorum {
                group,
                deed: format!("could {verb} {:?}", id(server)),
                among: format!("its {}", voters(&server.quorums.members)),
            };
            Some([quorum(left, "elect", a), quorum(smallest(right, decides), verb, b)])
        }
        _ => None,
    }
}

fn smallest(group: Group, is_quorum: impl Fn(Group) -> bool) -> Group {
    let ids = Vec::from_iter(group.ids());
    ids.into_iter().rev().fold(group, |kept, id| {
        let fewer = kept.without(Group::of([id]));
        if is_quorum(fewer) { fewer } else { kept }
    })
}

fn shared_term(run: &Steps) -> Option<(NodeId, NodeId, Term)> {
    let (a, b) = two_leaders(end(run))?;
    Some((id(a), id(b), *a.past.led.intersection(&b.past.led).next()?))
}

/// The servers whose votes the winner has counted, and one whose vote was of another term.
fn election(run: &Steps, winner: NodeId, term: Term) -> Option<(Quorum, Option<NodeId>)> {
    let won = run.iter().position(|(state, _)| server(state, winner).past.led.contains(&term))?;
    let mut group = Group::of([winner]);
    let mut outdated = None;
    for (state, action) in &run[..won] {
        if let Some(Deliver { src, dst, msg: Msg::Raft { message, .. } }) = action
            && *dst == actor_id(winner)
            && message.body.kind() == Kind::VoteGrant
            && server(state, winner).node.current_term() == term
        {
            group = group.with(node_id(*src));
            outdated = outdated.or((message.term != term).then_some(node_id(*src)));
        }
    }
    let among = format!("its {}", voters(&server(&run[won].0, winner).quorums.members));
    Some((Quorum { group, deed: format!("elected {winner:?} in {term:?}"), among }, outdated))
}

fn leaders(run: &Steps) -> Option<String> {
    let (a, b, term) = shared_term(run)?;
    let (first, outdated) = election(run, a, term)?;
    let (second, also_outdated) = election(run, b, term)?;
    let both = first.group.and(second.group).ids().next();
    let cause = match (outdated.or(also_outdated), both) {
        (Some(voter), _) => format!("{voter:?}'s vote was of an earlier term"),
        (None, Some(voter)) if has_crashed(run, voter) => {
            format!("{voter:?} crashed, and voted for both")
        }
        (None, Some(voter)) => format!("{voter:?} voted for both"),
        (None, None) => "these two quorums share no server".into(),
    };
    Some(format!(
        "{a:?} and {b:?} both lead term {term}: {a:?} counted {:?} of {}, {b:?} counted {:?} of {}, \
         and {cause}",
        first.group, first.among, second.group, second.among
    ))
}

/// How the rival could lead during the holder's lease.
fn overtaken(run: &Steps, holder: &Server, rival: &Server) -> String {
    let term = rival.past.led.last().copied().unwrap_or_default();
    let until = lease(holder).map_or(String::new(), lasting);
    let held =
        format!("{:?} holds a lease {until}, and its clock shows only {}", id(holder), holder.now);
    let electors = election(run, id(rival), term).map_or(Group(0), |(quorum, _)| quorum.group);
    let peers = holder.node.leadership().into_iter().flat_map(|it| it.peers.iter());
    let promised = Group::of(peers.filter(|(_, it)| it.heard.sent.is_some()).map(|(id, _)| *id));
    let cause = match electors.and(promised).ids().next() {
        Some(voter) => {
            let end = end_of_promise(run, voter);
            format!("the lease rests on {voter:?}'s promise not to vote, which {end}")
        }
        None => format!("the lease rests on no promise of its electors {electors:?}"),
    };
    format!("{held}, but {:?} already leads term {term}: {cause}", id(rival))
}

fn end_of_promise(run: &Steps, voter: NodeId) -> String {
    let has_promise = |state: &State| promise(server(state, voter)).is_some();
    let ended = run.windows(2).rfind(|two| has_promise(&two[0].0) && !has_promise(&two[1].0));
    match ended {
        Some([(_, Some(Timeout(_, Timer::Clock))), (after, _)]) => {
            format!("ended when {voter:?}'s own clock showed {}", server(after, voter).now)
        }
        Some([(_, Some(Timeout(_, Timer::Crash))), _]) => format!("{voter:?} lost in a crash"),
        Some(_) => format!("{voter:?} gave up early"),
        None => format!("did not keep {voter:?} from voting"),
    }
}

fn disruption(run: &Steps) -> Option<String> {
    let (leader, led) = disrupted_leader(end(run))?;
    let mut all = run.iter().flat_map(|(state, _)| servers_of(state));
    let rival = all.find(|server| server.node.current_term() > led)?;
    Some(format!(
        "{:?} has begun term {} without the pre-votes of a quorum that hears no leader, and so deposed \
         {:?}, although the quorum {:?} still stands by it",
        id(rival),
        rival.node.current_term(),
        id(leader),
        hearers(end(run), led).with(id(leader))
    ))
}

fn stale_read(run: &Steps) -> Option<String> {
    let Some((holder, other)) = stale_lease(end(run)) else {
        let mut reads = servers_of(end(run)).filter_map(|s| Some((id(s), s.past.stale_read?)));
        let (reader, (answer, seen)) = reads.next()?;
        return Some(format!(
            "{reader:?} answers a read from the entries up to {answer}, although the client has seen \
             entry {seen} committed before it asked"
        ));
    };
    let missed = other.past.committed.last()?;
    let read = format!("misses the entry {missed:?}, which {:?} has committed", id(other));
    Some(match overtaken_lease(end(run)) {
        Some((holder, rival)) => {
            format!("{}, so a read there {read}", overtaken(run, holder, rival))
        }
        None => format!(
            "{:?} holds a lease with the commit index {}, so a read there {read}",
            id(holder),
            holder.view.commit_index
        ),
    })
}

fn fatal_error(server: &Server) -> Option<String> {
    let reason = match server.past.fatal {
        Some(Fatal::CommittedConflict(index)) => {
            format!("its leader's log contradicts the committed entry {index}")
        }
        None => server.past.panicked.then(|| "the protocol's code panics".into())?,
    };
    Some(format!("{:?} stops, because {reason}", id(server)))
}

fn has_crashed(run: &Steps, id: NodeId) -> bool {
    run.iter().any(|(_, action)| *action == Some(Timeout(actor_id(id), Timer::Crash)))
}

fn end(run: &Steps) -> &State {
    &run[run.len() - 1].0
}

fn server(state: &State, id: NodeId) -> &Server {
    &state.actor_states[id.0 as usize]
}

fn id(server: &Server) -> NodeId {
    server.node.id()
}
