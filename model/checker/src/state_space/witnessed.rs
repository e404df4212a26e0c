//! Finds the witnesses that the state of a whole cluster shows.

use std::borrow::Borrow;

use quorate_spec::role::{Leadership, Pace};
use quorate_spec::{Envelope, Node, NodeId, Role, RoleName};
use quorate_testbed::rules::witness::Witness;
use quorate_testbed::server::{PRESENT, Server};

use super::model::SliceModel;
use super::slice::Slice;
use super::state::State;

/// Whether the servers and the history show the witness. This may not read the messages, because states that
/// differ only in those are asked once.
pub(super) fn occurs_in(witness: Witness, model: &SliceModel, state: &State) -> bool {
    let nodes = || state.servers.iter().map(|server| &server.node);
    let of = |role| nodes().filter(move |node| node.role().name() == role);

    match witness {
        Witness::TwoLeaders => of(RoleName::Leader).count() > 1,
        Witness::RivalCandidates => of(RoleName::Candidate).any(|a| {
            of(RoleName::Candidate).any(|b| a.id() < b.id() && a.current_term() == b.current_term())
        }),
        Witness::LeaderCommits => of(RoleName::Leader)
            .any(|node| node.log().term_at(node.commit_index()) == Some(node.current_term())),
        Witness::LogsDiverge => nodes().any(|a| nodes().any(|b| logs_diverge(a, b))),
        Witness::LeaderLostVoters => of(RoleName::Leader).any(|leader| {
            let gone = |id: NodeId| state.server(id).node.current_term() > leader.current_term();
            leader.log().configuration().is_quorum(gone)
        }),
        Witness::CommitsOfTwoTerms => {
            let mut terms = state.history.committed.values().map(|(term, _)| *term);
            terms.next().is_some_and(|first| terms.any(|term| term != first))
        }
        Witness::OldEntryOnMajority => {
            of(RoleName::Leader).any(|leader| has_old_entry_on_majority(leader, state))
        }
        Witness::ReadBesideLaterLeader if model.slice.reads > 0 => {
            of(RoleName::Leader).any(|leader| {
                let waits = leader.leadership().is_some_and(|it| !it.reads.is_empty());
                let later = |other: &Node| other.current_term() > leader.current_term();
                waits && of(RoleName::Leader).any(later)
            })
        }
        Witness::LeaseBesideEarlierLeader
        | Witness::LeaseOver
        | Witness::ExpiredLeaseBesideLaterLeader => {
            model.slice.lease.is_some() && occurs_in_leases(witness, model, state)
        }
        Witness::JointCommitted
        | Witness::JointInherited
        | Witness::JointOverruled
        | Witness::LeaderOutside
        | Witness::VotersReplaced
        | Witness::JointInSnapshot => {
            !model.slice.changes.is_empty()
                && nodes().any(|node| occurs_in_log(witness, node, state))
        }
        Witness::PromiseAgainstPreCandidate if model.slice.election.pre_vote => {
            of(RoleName::PreCandidate).next().is_some()
                && nodes().any(|node| node.promised_until() > PRESENT)
        }
        Witness::ChangesCompleted if !model.slice.changes.is_empty() => {
            let committed = state.history.configurations.values();
            let mut settled = committed.filter(|it| !it.is_joint() && it.target.is_none());
            model.slice.changes.iter().all(|to| settled.any(|it| it.destination() == to.target()))
        }
        Witness::LastTermLed => {
            of(RoleName::Leader).any(|node| node.current_term().0 >= model.slice.max_term)
        }
        // For the others, see `note_witness_in_messages`, `occurs_at` and `server::witnessed`.
        _ => false,
    }
}

/// Whether the two logs have different entries at some index.
fn logs_diverge(a: &Node, b: &Node) -> bool {
    a.log().ids().any(|id| b.log().term_at(id.index).is_some_and(|term| term != id.term))
}

/// Whether a quorum stores an uncommitted entry that the leader has from an earlier term.
fn has_old_entry_on_majority(leader: &Node, state: &State) -> bool {
    let log = leader.log();
    log.ids().any(|id| {
        id.term < leader.current_term()
            && !state.history.committed.contains_key(&id.index)
            && log.configuration().is_quorum(|voter| state.server(voter).node.log().contains(id))
    })
}

/// Records the one witness that reads the messages under way.
pub(super) fn note_witness_in_messages<S: Borrow<State>>(
    model: &SliceModel,
    state: impl FnOnce() -> S,
) {
    if model.slice.reads == 0 || model.coverage().has_witness(Witness::ReadsOfTwoRounds) {
        return;
    }

    let state = state();
    let state: &State = state.borrow();
    if state.net.iter().any(|it| is_of_earlier_read_round(it, &state.server(it.to).node)) {
        model.coverage().saw_witness(Witness::ReadsOfTwoRounds);
    }
}

/// Whether one read of the receiver waits for the message's round, and another one for a later round.
fn is_of_earlier_read_round(envelope: &Envelope, receiver: &Node) -> bool {
    let Role::Leader(Leadership { reads, .. }) = receiver.role() else { return false };
    let round = envelope.message.stamp.round;
    envelope.message.term == receiver.current_term()
        && reads.iter().any(|read| read.round == round)
        && reads.iter().any(|read| read.round > round)
}

/// Whether this server of a state shows the witness by itself.
pub(super) fn occurs_at(witness: Witness, slice: &Slice, server: &Server) -> bool {
    let leadership = server.node.leadership();
    let peers = || leadership.into_iter().flat_map(|it| it.peers.values());

    match witness {
        Witness::HeldBack => server.gate.held().next().is_some(),
        Witness::TwoInFlight => {
            peers().any(|peer| matches!(&peer.pace, Pace::Replicate(sent) if sent.len() > 1))
        }
        Witness::WindowFull => peers().any(
            |peer| matches!(&peer.pace, Pace::Replicate(sent) if sent.len() >= slice.window.max(1)),
        ),
        Witness::WritesAtLimit => server.disk.pending.len() >= slice.pending.max(1),
        Witness::RequestTooSmall => peers().any(|peer| {
            server.node.log().last().index.0.saturating_sub(peer.match_index.0) > slice.entries
        }),
        Witness::OverwrittenTwice => pending_overwrites(server) > 1,
        Witness::LeaderUnheardForAWhile => {
            peers().filter_map(|peer| peer.last_contact).max().is_some_and(|at| at < PRESENT)
        }
        Witness::TransferGivenUp => {
            leadership.is_some_and(|it| it.handed_over && it.transfer.is_none())
        }
        _ => false,
    }
}

/// How many of the server's pending writes remove entries from the end of its log.
fn pending_overwrites(server: &Server) -> usize {
    let mut last = server.disk.reported.log.last().index;
    let mut overwrites = 0;
    for write in server.disk.pending.iter().filter_map(|write| write.log.as_ref()) {
        overwrites += usize::from(write.keep < last);
        last = write.entries.last_index(write.keep);
    }
    overwrites
}

/// Whether the published read views show the witness, if it is about a lease.
fn occurs_in_leases(witness: Witness, model: &SliceModel, state: &State) -> bool {
    let leaders = || state.servers.iter().map(|it| &it.node).filter(|it| it.is_leader());
    leaders().any(|leader| {
        let view = model.silent.protocol.read_view(leader);
        let held = view.lease_read(PRESENT).is_ok();
        match witness {
            Witness::LeaseOver => view.lease_until.is_some() && !held,
            Witness::ExpiredLeaseBesideLaterLeader => {
                !held && leaders().any(|it| it.current_term() > leader.current_term())
            }
            _ => held && leaders().any(|it| it.current_term() < leader.current_term()),
        }
    })
}

/// Whether this server's log shows the witness, if it is about a membership change.
fn occurs_in_log(witness: Witness, node: &Node, state: &State) -> bool {
    let log = node.log();
    let (at, latest) = log.latest_configuration();
    let mut joint = log.configurations().filter(|(_, configuration)| configuration.is_joint());

    match witness {
        Witness::JointCommitted => joint.any(|(at, _)| *at <= node.commit_index()),
        Witness::JointInherited => {
            let earlier = log.term_at(at) < Some(node.current_term());
            node.is_leader() && latest.is_joint() && earlier && at > node.commit_index()
        }
        Witness::JointOverruled => joint.any(|(at, _)| {
            let committed = state.history.committed.get(at).map(|(term, _)| *term);
            committed.is_some() && committed != log.term_at(*at)
        }),
        Witness::JointInSnapshot => log.snapshot().configuration.is_joint(),
        Witness::LeaderOutside => node.is_leader() && !latest.is_voter(node.id()),
        Witness::VotersReplaced => joint.any(|(at, configuration)| {
            let done = *at < node.commit_index();
            done && configuration.voters.is_disjoint(&configuration.outgoing)
        }),
        _ => false,
    }
}
