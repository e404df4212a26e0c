//! Durability: a message never says more than a crash would recover (thesis §3.8, rules P1 to P7).
#![allow(clippy::unwrap_used, missing_docs)]

use crate::common::cluster::Cluster;
use crate::common::*;
use quorate_spec::{
    Body, Effects, Gate, HardState, Index, Input, Instant, Outgoing, Refusal, RoleName, Term,
    WriteId,
};

fn server(log: &[u64]) -> Server {
    Setup { log: log.to_vec(), ..Setup::default() }.start()
}

/// The only server of its cluster.
fn alone() -> Server {
    Setup { configuration: voters(&[1]), ..Setup::default() }.start()
}

/// Rule P1, bugs A6, A7, A9: the vote is on disk before the reply leaves.
#[test]
fn a_vote_reply_waits_until_the_vote_is_durable() {
    let mut server = server(&[]);
    let effects = server.receive(2, 1, request_vote(entry(0, 0)));
    let persist = effects.persist.clone().unwrap();
    let vote_for_2 = HardState { current_term: Term(1), voted_for: Some(n(2)) };
    assert_eq!(persist.write.hard_state, Some(vote_for_2), "term and vote are one record (bug A8)");
    assert_eq!(needs(&effects), persist.id);
    let again = server.receive(2, 1, request_vote(entry(0, 0)));
    assert_eq!(
        (again.persist.as_ref(), needs(&again)),
        (None, persist.id),
        "a repeated reply waits for the same write"
    );
    server.sync();
    let again = server.receive(2, 1, request_vote(entry(0, 0)));
    assert_eq!(needs(&again), WriteId::NONE);
}

/// Rule P1: a refusal also says that the sender has reached the term.
#[test]
fn a_rejection_in_a_new_term_waits_until_the_term_is_durable() {
    let mut server = server(&[1]);
    let effects = server.receive(2, 5, request_vote(entry(0, 0)));
    let persist = effects.persist.clone().unwrap();
    let in_5 = HardState { current_term: Term(5), voted_for: None };
    assert_eq!((persist.write.hard_state, needs(&effects)), (Some(in_5), persist.id));
    for body in [pre_vote(entry(0, 0), 7), heartbeat(entry(9, 1), 0)] {
        assert_eq!(needs(&server.receive(2, 5, body)), persist.id);
    }
}

/// Rule P1, bug A7: a RequestVote says that the candidate has voted for itself.
#[test]
fn a_vote_request_waits_until_the_candidates_own_vote_is_durable() {
    let mut server = server(&[]);
    server.be_pre_candidate();
    assert_eq!(server.poll(2).unwrap().needs, WriteId::NONE);
    server.be_candidate(&[2]);
    let own_vote = server.node.last_write();
    assert_ne!(own_vote, WriteId::NONE);
    assert_eq!(server.poll(2).unwrap().needs, own_vote);
}

/// Rule P2, bug H1: the reply waits for the write that completes the acknowledged entries.
#[test]
fn an_acknowledgement_waits_until_its_entries_are_durable() {
    let mut server = Setup { term: 1, ..Setup::default() }.start();
    let first = server.receive(2, 1, append(entry(0, 0), &[1, 1], 0));
    let second = server.receive(2, 1, append(entry(2, 1), &[1, 1], 0));
    let last = |effects: &Effects| effects.send.last().map(|reply| reply.needs).unwrap();
    assert_eq!((needs(&first), last(&second)), (WriteId(1), WriteId(2)));
    let covered = |server: &mut Server, prev| last(&server.receive(2, 1, heartbeat(prev, 0)));
    assert_eq!(covered(&mut server, entry(2, 1)), WriteId(1), "a heartbeat that validates 2");
    assert_eq!(covered(&mut server, entry(3, 1)), WriteId(2), "a heartbeat that validates 3");
    server.sync_one();
    assert_eq!(covered(&mut server, entry(2, 1)), WriteId::NONE);
    assert_eq!(covered(&mut server, entry(3, 1)), WriteId(2));
    server.sync_one();
    assert_eq!(covered(&mut server, entry(4, 1)), WriteId::NONE);
}

/// Rule P2, §6.2: the early answer shows the leader that the follower is alive. It covers only what
/// is durable. If the term is not durable either, the follower may not answer yet.
#[test]
fn a_follower_with_a_slow_disk_acknowledges_its_durable_entries_at_once() {
    let mut server = server(&[1]);
    let answers = |effects: &Effects| -> Vec<(WriteId, Body)> {
        let reply = |reply: &Outgoing| (reply.needs, reply.message.body.clone());
        effects.send.iter().map(reply).collect()
    };
    let term = server.node.current_term().0;
    let first = server.receive(2, term, append(entry(1, 1), &[1], 0));
    let full = |write, index| (WriteId(write), accepted(index));
    assert_eq!(answers(&first), [full(1, 2)], "the disk was idle, so one reply is enough");
    let second = server.receive(2, term, append(entry(2, 1), &[1], 0));
    assert_eq!(answers(&second), [full(0, 1), full(2, 3)]);
    let again = server.receive(2, term, heartbeat(entry(3, 1), 0));
    assert_eq!(answers(&again), [full(0, 1), full(2, 3)]);
    let next = server.receive(3, term + 1, append(entry(3, 1), &[term + 1], 0));
    assert_eq!(answers(&next), [full(3, 4)], "the new term is not durable");
}

/// Rules P1, P2: the reply waits for the term as well as for the entries.
#[test]
fn an_acknowledgement_in_a_new_term_waits_until_the_term_is_durable() {
    let mut server = server(&[1, 1]);
    let effects = server.receive(2, 3, heartbeat(entry(2, 1), 0));
    assert_eq!(needs(&effects), WriteId(1));
}

/// Rule P3: entries leave before they are on the leader's own disk.
#[test]
fn a_leader_sends_entries_without_waiting_for_its_own_disk() {
    let mut server = Setup::default().lead(&[2]);
    server.step(Input::Propose { count: 1 });
    let request = server.poll(3).unwrap();
    assert!(
        matches!(&request.message.body, Body::AppendEntries { entries, .. } if !entries.is_empty())
    );
    assert_eq!(request.needs, WriteId::NONE);
}

/// Rule P3, bugs D8, H2.
#[test]
fn a_leader_counts_itself_only_for_durable_entries() {
    let mut server = Setup::default().lead(&[2]);
    server.step(Input::Propose { count: 1 });
    server.receive(3, 1, accepted(2));
    assert_eq!(server.commit(), 1, "only one copy of the second entry is durable");
    let effects = server.sync_one();
    assert_eq!((server.commit(), effects.commit), (2, Some(Index(2))));
}

/// Thesis §10.2.1: the followers can be a quorum without the leader's disk.
#[test]
fn followers_can_commit_an_entry_before_the_leaders_disk_has_it() {
    let mut server = Setup::default().lead(&[2]);
    server.step(Input::Propose { count: 1 });
    server.receive(3, 1, accepted(2));
    server.receive(2, 1, accepted(2));
    assert_eq!((server.commit(), server.node.durable_index()), (2, Index(1)));
}

/// Bugs A7, H9, D8: in a cluster of one, no other server's answer hides a mistake.
#[test]
fn a_single_server_leads_and_commits_only_after_its_writes() {
    let mut server = alone();
    server.time_out();
    assert_eq!(
        (server.role(), server.term()),
        (RoleName::Candidate, 1),
        "the server needs no pre-votes"
    );
    server.sync_one();
    assert_eq!((server.role(), server.commit()), (RoleName::Leader, 0));
    server.sync_one();
    assert_eq!((server.terms(), server.commit()), (vec![1], 1));
}

/// Bug A7: the candidate's own vote may complete the majority.
#[test]
fn a_candidate_does_not_count_its_own_vote_before_it_is_durable() {
    let mut server = server(&[]);
    server.be_candidate(&[2]);
    server.receive(2, 1, vote(true));
    assert_eq!(server.role(), RoleName::Candidate);
    server.sync_one();
    assert_eq!(server.role(), RoleName::Leader);
}

/// Thesis §3.8: entries that were not durable are lost.
#[test]
fn a_restart_keeps_everything_that_is_durable() {
    let mut server = server(&[1]);
    server.receive(2, 2, append(entry(1, 1), &[2, 2], 2));
    assert!(!server.votes_for(3, 2, entry(9, 2)), "the server has promised not to vote");
    server.sync();
    server.receive(2, 2, append(entry(3, 2), &[2], 2));
    server.crash(500);
    assert_eq!((server.term(), server.terms()), (2, vec![1, 2, 2]));
    assert_eq!(server.node.durable_index(), Index(3));
    assert_eq!(server.commit(), 0, "the server learns the commit index again (rule P4)");
    server.now = 500 + E;
    assert!(server.votes_for(3, 4, entry(9, 3)));
    server.sync();
    server.crash(900);
    server.now = 900 + E;
    assert!(!server.votes_for(2, 4, entry(9, 3)), "the vote survives a restart (bug A9)");
    assert!(server.votes_for(3, 4, entry(9, 3)));
}

/// Rule L8, bug F8: the server may have heard a leader just before the crash.
#[test]
fn a_restarted_server_grants_no_vote_for_an_election_timeout() {
    let mut server = server(&[]);
    server.crash(500);
    assert_eq!(server.node.promised_until(), Instant(500 + E));
    assert!(server.node.election_deadline() >= server.node.promised_until());
    server.now = 500 + E - 1;
    assert!(!server.votes_for(2, 1, entry(0, 0)));
    assert!(!server.pre_votes_for(2, 0, entry(0, 0)));
    assert!(refused(&server.step(Input::Campaign), Refusal::PromiseInForce));
    assert_eq!(server.term(), 0);
    server.now = 500 + E;
    assert!(server.votes_for(2, 1, entry(0, 0)));
}

/// Rule P7, bug A16.
#[test]
fn a_restarted_leader_cannot_lead_in_the_same_term() {
    let mut server = Setup::default().lead(&[2]);
    server.crash(500);
    assert_eq!((server.role(), server.node.leader()), (RoleName::Follower, None));
    server.receive(2, 1, vote(true));
    server.receive(3, 1, accepted(1));
    assert_eq!((server.role(), server.commit()), (RoleName::Follower, 0));
    server.be_elected(&[2]);
    assert_eq!((server.term(), server.terms()), (2, vec![1, 2]));
}

/// Rule P5, bug H4: one report may stand for several writes.
#[test]
fn reports_of_writes_may_be_late_repeated_or_skipped() {
    let mut server = Setup { term: 1, ..Setup::default() }.start();
    for i in 0..4 {
        server.receive(2, 1, append(entry(i, i.min(1)), &[1], 0));
    }
    let mut durable_after = |id| {
        server.step(Input::Persisted(WriteId(id)));
        (server.node.durable_index().0, server.node.unwritten().len())
    };
    assert_eq!(durable_after(0), (0, 4));
    assert_eq!(durable_after(3), (3, 1), "a report covers all earlier writes");
    assert_eq!(durable_after(1), (3, 1), "late");
    assert_eq!(durable_after(3), (3, 1), "twice");
    assert_eq!(durable_after(4), (4, 0));
}

/// Bug C10.
#[test]
fn truncation_lowers_the_durable_index_at_once() {
    let mut server = server(&[1, 1, 1, 1]);
    assert_eq!(server.node.durable_index(), Index(4));
    let effects = server.receive(2, 2, append(entry(1, 1), &[2, 2, 2], 0));
    assert_eq!((server.node.durable_index(), needs(&effects)), (Index(1), WriteId(1)));
    server.sync();
    assert_eq!(server.node.durable_index(), Index(4));
}

/// The completed write says nothing about the entries that have replaced its own.
#[test]
fn a_write_of_truncated_entries_does_not_raise_the_durable_index() {
    let mut server = Setup { term: 1, ..Setup::default() }.start();
    server.receive(2, 1, append(entry(0, 0), &[1, 1, 1], 0));
    let effects = server.receive(3, 2, append(entry(1, 1), &[2, 2], 0));
    assert_eq!((server.terms(), needs(&effects)), (vec![1, 2, 2], WriteId(2)));
    server.sync_one();
    assert_eq!(server.node.durable_index(), Index(1), "the first write had 3 entries");
    let heartbeat = server.receive(3, 2, heartbeat(entry(3, 2), 0));
    assert_eq!(needs(&heartbeat), WriteId(2));
    server.sync_one();
    assert_eq!(server.node.durable_index(), Index(3));
    assert_eq!(terms(&server.disk.log), [1, 2, 2]);
}

/// The leader's new entries are not the entries that were durable at the same indices.
#[test]
fn a_new_leader_does_not_count_truncated_entries_as_durable() {
    let mut server = server(&[1, 1, 1]);
    server.receive(2, 2, append(entry(1, 1), &[2], 0));
    server.now = server.node.election_deadline().0;
    server.be_candidate(&[3]);
    server.receive(2, 3, vote(true));
    server.receive(3, 3, vote(true));
    assert!(server.node.is_leader(), "the two other servers are a majority");
    assert_eq!((server.terms(), server.node.durable_index()), (vec![1, 2, 3], Index(1)));
    server.receive(3, 3, accepted(3));
    assert_eq!(server.commit(), 0);
    server.sync();
    assert_eq!(server.commit(), 3);
}

/// Writes reach the disk in the order of their numbers.
#[test]
fn only_changes_are_written_and_writes_are_numbered_in_order() {
    let mut server = server(&[]);
    let mut ids = Vec::new();
    for (term, body) in [
        (1, request_vote(entry(0, 0))),
        (1, request_vote(entry(0, 0))),
        (1, append(entry(0, 0), &[1], 0)),
        (1, append(entry(0, 0), &[1], 1)),
        (2, append(entry(1, 1), &[2], 1)),
    ] {
        ids.push(server.receive(2, term, body).persist.map(|persist| persist.id.0));
    }
    assert_eq!(ids, [Some(1), None, Some(2), None, Some(3)]);
}

/// The gate keeps the order of waiting messages, and lets the others pass.
#[test]
fn the_gate_holds_a_message_until_its_write_is_durable() {
    let mut gate = Gate::default();
    assert_eq!(gate.pass(WriteId::NONE, "term"), Some("term"));
    assert_eq!(gate.pass(WriteId(2), "ack"), None);
    assert_eq!(gate.pass(WriteId(1), "vote"), None);
    assert_eq!(gate.pass(WriteId(2), "ack 2"), None);
    assert_eq!(gate.persisted(WriteId(1)), ["vote"]);
    assert_eq!(gate.held().count(), 2);
    assert_eq!(gate.persisted(WriteId(3)), ["ack", "ack 2"]);
    assert_eq!(gate.persisted(WriteId(1)), [""; 0]);
    assert_eq!(gate.pass(WriteId(3), "more"), Some("more"));
}

/// Thesis §3.8: every server of the cluster restarts.
#[test]
fn a_restarted_cluster_keeps_its_committed_entries() {
    let mut cluster = Cluster::new(3, params());
    cluster.elect();
    (0..5).for_each(|_| cluster.propose());
    let now = cluster.now;
    for id in cluster.ids() {
        let draw = cluster.at(id).draw;
        cluster.at(id).crash(now);
        cluster.at(id).draw = draw;
    }
    assert_eq!(cluster.leader(), None);
    let leader = cluster.elect();
    assert_eq!(cluster.at(leader).terms(), [1, 1, 1, 1, 1, 1, 2]);
    assert_eq!(cluster.at(leader).commit(), 7);
}

/// The disks of both followers hang but all messages arrive. The leader stays and commits nothing.
#[test]
fn stalled_follower_disks_do_not_depose_the_leader() {
    let mut leader = Setup::default().lead(&[2]);
    let term = leader.term();
    let start = leader.now;
    let follower = |id| Setup { id, term, ..Setup::default() }.start();
    let mut followers = [follower(2), follower(3)];
    leader.step(Input::Propose { count: 1 });
    leader.sync();
    while leader.now < start + 5 * E {
        let next = leader.now + HEARTBEAT;
        leader.tick_at(next);
        for follower in &mut followers {
            let id = follower.node.id().0;
            let Some(request) = leader.poll(id) else { continue };
            follower.now = leader.now;
            let effects = follower.receive(1, term, request.message.body);
            // No write is ever reported durable, so only these replies leave.
            for reply in effects.send.into_iter().filter(|reply| reply.needs == WriteId::NONE) {
                leader.receive(id, term, reply.message.body);
            }
        }
    }
    assert_eq!((leader.role(), leader.term(), leader.commit()), (RoleName::Leader, term, 0));
    assert!(
        followers.iter().all(|follower| follower.node.log().last() == leader.node.log().last())
    );
}

#[test]
fn sorted_gates_do_not_depend_on_the_order_of_arrival() {
    let gate = |items: [(u64, char); 3]| {
        let mut gate = Gate::default();
        let passed = items.map(|(needs, item)| gate.pass(WriteId(needs), item));
        assert_eq!(passed, [None; 3]);
        gate.sort();
        gate
    };
    assert_eq!(gate([(2, 'a'), (1, 'c'), (1, 'b')]), gate([(1, 'b'), (2, 'a'), (1, 'c')]));
}

#[test]
fn a_repeated_report_does_not_retry_a_refused_commit() {
    let mut server = Setup { log: vec![1], ..Setup::default() }.lead(&[2]);
    assert!(refused(&server.receive(2, 2, accepted(1)), Refusal::EarlierTerm));
    assert_eq!(server.step(Input::Persisted(server.node.last_write())).refused, []);
}

#[test]
fn the_gate_holds_an_item_once_for_each_write_that_it_waits_for() {
    let mut gate = Gate::default();
    for write in [1, 1, 2] {
        assert_eq!(gate.pass(WriteId(write), "reply"), None);
    }
    assert!(gate.held().eq(&[(WriteId(1), "reply"), (WriteId(2), "reply")]));
}

#[test]
fn a_renumbered_gate_waits_for_the_new_numbers() {
    let mut gate = Gate::default();
    assert!(gate.persisted(WriteId(2)).is_empty());
    assert_eq!(gate.pass(WriteId(3), "before"), None);

    gate.renumber(2);
    assert_eq!(gate.pass(WriteId(1), "after"), None);
    assert_eq!(gate.persisted(WriteId(1)), ["before", "after"]);
}

#[test]
fn the_write_of_a_vote_makes_no_entry_durable() {
    let mut server = Setup { log: vec![1], ..Setup::default() }.start();
    server.receive(2, 2, request_vote(entry(1, 1)));
    assert_eq!(server.node.unwritten()[0].durable_to, None);
}

#[test]
fn a_pending_write_of_entries_does_not_hold_up_a_durable_state_machine() {
    let mut server = Setup { log: vec![1], ..Setup::default() }.start();
    server.receive(2, 1, append(entry(1, 1), &[1], 2));
    assert_eq!(server.node.storable_index(), Some(Index(1)));
}
