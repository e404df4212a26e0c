//! Check-quorum: a leader that hears from no quorum steps down (thesis §6.2).
#![allow(clippy::unwrap_used, missing_docs)]

use std::assert_matches;

use crate::common::cluster::Cluster;
use crate::common::*;
use quorate_spec::role::Cause;
use quorate_spec::{Body, Configuration, Index, Input, Params, RoleName, Term};

/// A leader in this configuration, elected by n2 and n3.
fn leader(configuration: Configuration) -> Server {
    Setup { configuration, ..Setup::default() }.lead(&[2, 3])
}

/// Whether the server still leads after a tick at `now`.
fn leads_at(server: &mut Server, now: u64) -> bool {
    server.tick_at(now);
    server.node.is_leader()
}

/// Thesis §6.2: "if an election timeout elapses without a successful round to a majority …".
#[test]
fn a_leader_without_answers_steps_down_after_an_election_timeout() {
    let mut server = leader(voters(&[1, 2, 3]));
    let elected = server.now;
    assert!(leads_at(&mut server, elected + E - 1), "votes count as replies");
    assert!(!leads_at(&mut server, elected + E));
    assert_eq!(server.role(), RoleName::Follower);
    assert!(server.next_deadline() > server.now);
}

/// Thesis §6.2: the driver's next deadline is the end of the election timeout, not the next
/// heartbeat.
#[test]
fn the_next_deadline_without_answers_is_the_election_timeout() {
    let mut server = leader(voters(&[1, 2, 3]));
    let elected = server.now;
    server.now = elected + E - HEARTBEAT / 2;
    [2, 3].iter().for_each(|peer| drop(server.poll_all(*peer)));
    assert_eq!(server.next_deadline(), elected + E);
}

/// Bug A3: the server stays in its term and keeps its vote.
#[test]
fn a_leader_that_steps_down_keeps_its_vote() {
    let mut server = leader(voters(&[1, 2, 3]));
    let effects = server.tick_at(server.now + E);
    assert_eq!((server.term(), server.node.voted_for()), (1, Some(n(1))));
    assert_eq!(effects.persist, None);
    let view = effects.publish.unwrap();
    assert_eq!((view.term, view.leader), (Term(1), None), "readers learn that there is no leader");
    assert!(!server.votes_for(2, 1, entry(9, 1)));
}

/// Thesis §6.2: a refusal counts as well as an acknowledgement (bug B15).
#[test]
fn any_answer_in_the_leaders_term_counts_as_contact() {
    for body in [accepted(1), conflict(0, entry(0, 0)), accepted(0)] {
        let mut server = leader(voters(&[1, 2, 3]));
        server.now += 40;
        let contact = server.now;
        server.receive(2, 1, body);
        assert!(leads_at(&mut server, contact + E - 1));
        assert!(!leads_at(&mut server, contact + E));
    }
}

/// Bug F13: the answer was for the leader of another term.
#[test]
fn an_answer_from_an_earlier_term_does_not_count_as_contact() {
    let mut server = Setup { term: 4, ..Setup::default() }.lead(&[2]);
    let elected = server.now;
    server.now += 40;
    server.receive(2, 4, accepted(0));
    server.receive(3, 4, vote(true));
    assert!(!leads_at(&mut server, elected + E));
}

/// Thesis §6.2: a majority has to answer, the leader included.
#[test]
fn a_leader_of_five_servers_needs_two_answers() {
    let mut server = leader(voters(&[1, 2, 3, 4, 5]));
    let elected = server.now;
    for (after, from) in [(30, 4), (50, 5), (90, 5)] {
        server.now = elected + after;
        server.receive(from, 1, accepted(0));
    }
    assert!(leads_at(&mut server, elected + 30 + E - 1), "n4 and n5 answered within the timeout");
    assert!(!leads_at(&mut server, elected + 30 + E), "only n4 or n5 answered within the timeout");
}

/// Bug F13, rule J12.
#[test]
fn answers_of_learners_and_non_members_do_not_count() {
    let learners = voters(&[4]).voters;
    let mut server = leader(Configuration { learners, ..voters(&[1, 2, 3]) });
    let elected = server.now;
    server.now += 50;
    server.receive(4, 1, accepted(0));
    server.receive(9, 1, accepted(0));
    assert!(!leads_at(&mut server, elected + E));
}

/// Rule J12: the leader needs a majority of each half.
#[test]
fn a_joint_configuration_needs_answers_from_both_majorities() {
    for (answers, stays) in [(&[2, 3][..], false), (&[4, 5], false), (&[3, 4], true)] {
        let configuration = joint(&[1, 2, 3], &[1, 4, 5]);
        let mut server = Setup { configuration, ..Setup::default() }.lead(&[2, 5]);
        let elected = server.now;
        server.now += 50;
        answers.iter().for_each(|from| drop(server.receive(*from, 1, accepted(0))));
        assert_eq!(leads_at(&mut server, elected + E), stays, "answers of {answers:?}");
    }
}

/// Bug B16: the only voter needs no answer.
#[test]
fn the_leader_of_a_cluster_of_one_needs_no_answers() {
    let mut server = Setup { configuration: voters(&[1]), ..Setup::default() }.start();
    server.time_out();
    server.sync();
    let elected = server.now;
    assert!(leads_at(&mut server, elected + 1000 * E));
    assert_eq!(server.node.leader(), Some(n(1)));
}

/// For comparison: check-quorum prevents this.
#[test]
fn without_check_quorum_an_isolated_leader_never_steps_down() {
    let params = Params { check_quorum: false, ..params() };
    let mut server = Setup { params, ..Setup::default() }.lead(&[2]);
    let elected = server.now;
    assert!(leads_at(&mut server, elected + 1000 * E));
}

/// Thesis §6.2: the old leader steps down by itself, or when it learns of the new term.
#[test]
fn an_isolated_leader_steps_down_and_the_majority_elects_another() {
    let mut cluster = Cluster::new(5, params());
    let old = cluster.elect();
    cluster.isolate(old);
    cluster.run(5 * E);
    let new = cluster.leader().unwrap();
    assert_ne!(new, old);
    assert!(!cluster.at(old).node.is_leader());
    assert_eq!(
        cluster.at(old).term(),
        1,
        "the old leader cannot raise its term alone (thesis §9.6)"
    );
    cluster.heal();
    cluster.run(2 * HEARTBEAT);
    assert_eq!(cluster.leader(), Some(new), "the old leader returns without deposing the new one");
    assert_eq!(cluster.at(old).node.leader(), Some(n(new)));
}

/// Thesis §3.5: a new leader replaces the entries that the isolated leader could not commit.
#[test]
fn uncommitted_entries_of_an_isolated_leader_are_overwritten() {
    let mut cluster = Cluster::new(3, params());
    let old = cluster.elect();
    cluster.isolate(old);
    cluster.step(old, Input::Propose { count: 3 });
    assert_eq!((cluster.at(old).terms(), cluster.at(old).commit()), (vec![1; 4], 1));
    cluster.run(5 * E);
    let term = cluster.leader().map(|new| cluster.at(new).term()).unwrap();
    cluster.heal();
    cluster.run(2 * HEARTBEAT);
    assert_eq!((cluster.at(old).terms(), cluster.at(old).commit()), (vec![1, term], 2));
}

/// Cloudflare 2020, bug B1: the leader's messages arrive, but the answers do not reach it.
#[test]
fn a_leader_that_receives_no_answers_is_replaced() {
    let mut cluster = Cluster::new(3, params());
    let deaf = cluster.elect();
    for other in cluster.ids().into_iter().filter(|other| *other != deaf) {
        cluster.cut.insert((other, deaf));
    }
    cluster.run(5 * E);
    let leader = cluster.leader().unwrap();
    assert_ne!(leader, deaf);
    assert_eq!(cluster.at(deaf).role(), RoleName::PreCandidate);
    cluster.propose();
    assert_eq!(cluster.at(leader).commit(), 3, "the leader and one follower still commit");
}

/// Bug B1: one link of a cluster of three is down, and the leader stays.
#[test]
fn one_broken_link_does_not_depose_the_leader() {
    let mut cluster = Cluster::new(3, params());
    let leader = cluster.elect();
    let other = cluster.ids().into_iter().find(|id| *id != leader).unwrap();
    cluster.cut.extend([(leader, other), (other, leader)]);
    cluster.run(50 * E);
    assert_eq!((cluster.leader(), cluster.at(leader).term()), (Some(leader), 1));
}

/// Thesis §6.2: the server has already voted for itself in the old term.
#[test]
fn a_deposed_leader_is_reelected_only_in_a_later_term() {
    let mut server = leader(voters(&[1, 2, 3]));
    server.tick_at(server.now + E);
    assert_eq!(server.role(), RoleName::Follower);
    server.receive(2, 1, vote(true));
    assert_eq!(server.role(), RoleName::Follower);
    server.be_elected(&[3]);
    assert_eq!((server.term(), server.terms()), (2, vec![1, 2]));
    assert_matches!(server.poll(2).unwrap().message.body, Body::AppendEntries { .. });
}

// The leader's own disk (bug H11).

/// A leader of three whose disk has stopped before this command. Its followers answer every
/// request.
fn leader_with_a_stalled_disk(params: Params) -> (Server, u64) {
    let mut server = Setup { params, ..Setup::default() }.lead(&[2, 3]);
    server.now += 20;
    server.step(Input::Propose { count: 1 });
    let proposed = server.now;
    server.now += E - 1;
    server.receive(2, 1, accepted(1));
    server.receive(3, 1, accepted(1));
    (server, proposed)
}

/// Bug H11: every follower hears the leader, but a leader with a working disk would be better.
#[test]
fn a_leader_whose_disk_stalls_for_an_election_timeout_steps_down() {
    let (mut server, proposed) = leader_with_a_stalled_disk(params());
    assert!(leads_at(&mut server, proposed + E - 1));
    let effects = server.tick_at(proposed + E);
    assert_eq!(server.role(), RoleName::Follower);
    let lost = (RoleName::Leader, RoleName::Follower, Cause::LostQuorum);
    assert_eq!(effects.changed, [lost]);
    assert_eq!((server.term(), server.node.voted_for()), (1, Some(n(1))), "bug A3");
}

/// The driver's next deadline is the moment to step down, though no heartbeat is due then.
#[test]
fn the_next_deadline_with_a_stalled_disk_is_the_election_timeout() {
    let (mut server, proposed) = leader_with_a_stalled_disk(params());
    [2, 3].iter().for_each(|peer| drop(server.poll_all(*peer)));
    assert_eq!(server.next_deadline(), proposed + E);
}

/// A slow disk is not a stalled one. Each write has its own deadline, and the oldest write counts.
#[test]
fn a_leader_with_a_slow_disk_stays_leader() {
    let (mut server, proposed) = leader_with_a_stalled_disk(params());
    server.step(Input::Propose { count: 1 });
    let second = server.now;
    assert!(second > proposed);
    server.sync_one();
    assert!(leads_at(&mut server, second + E - 2));
    server.receive(2, 1, accepted(3));
    server.receive(3, 1, accepted(3));
    assert_eq!(server.commit(), 3, "two disks of three suffice to commit");
    assert!(leads_at(&mut server, second + E - 1));
    assert!(!leads_at(&mut server, second + E));
}

/// A write from before the election has no deadline. But the leader's first write waits behind it,
/// and so reveals the stall.
#[test]
fn a_new_leader_notices_a_disk_that_stalled_before_its_election() {
    let mut server = Setup { log: vec![1], ..Setup::default() }.start();
    server.receive(3, 1, heartbeat(entry(1, 1), 1));
    server.now = server.node.promised_until().0;
    server.be_candidate(&[2]);
    server.sync();
    server.step(Input::SnapshotTaken { index: Index(1) });
    server.receive(2, 2, vote(true));
    let elected = server.now;
    assert_eq!((server.role(), server.node.unwritten().len()), (RoleName::Leader, 2));
    server.now += E / 2;
    server.receive(2, 2, accepted(2));
    [2, 3].iter().for_each(|peer| drop(server.poll_all(*peer)));
    assert!(leads_at(&mut server, elected + E - 1));
    assert!(server.next_deadline() <= elected + E);
    assert!(!leads_at(&mut server, elected + E), "the leader's first entry waits for the snapshot");
}

/// A stalled disk does harm only while its server leads.
#[test]
fn writes_of_a_follower_have_no_deadline() {
    let mut server = Setup::default().start();
    server.receive(2, 1, append(entry(0, 0), &[1], 0));
    assert!(server.node.unwritten().iter().all(|write| write.due_by.is_none()));
    assert_eq!(server.next_deadline(), server.node.election_deadline().0);
}

/// Bug H11, for comparison: without check-quorum the leader stays and commits with the other disks.
#[test]
fn without_check_quorum_a_leader_with_a_stalled_disk_stays_leader() {
    let (mut server, _) = leader_with_a_stalled_disk(Params { check_quorum: false, ..params() });
    assert!(leads_at(&mut server, 1000 * E));
}

/// Bug H11: a leader without followers steps down, too.
#[test]
fn the_leader_of_a_cluster_of_one_steps_down_when_its_disk_stalls() {
    let mut server = Setup { configuration: voters(&[1]), ..Setup::default() }.start();
    server.time_out();
    server.sync();
    server.step(Input::Propose { count: 1 });
    let proposed = server.now;
    assert!(leads_at(&mut server, proposed + E - 1));
    assert!(!leads_at(&mut server, proposed + E));
}

/// Rule P5: the disk may skip reports.
#[test]
fn a_report_of_a_later_write_covers_all_earlier_ones() {
    let (mut server, proposed) = leader_with_a_stalled_disk(params());
    server.step(Input::Propose { count: 1 });
    let last = server.node.last_write();
    server.step(Input::Persisted(last));
    server.writes.clear();
    assert!(leads_at(&mut server, proposed + E));
}
