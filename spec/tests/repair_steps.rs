//! What a server does with inquiries, lost snapshots and known commits (rules J13, S13 to S18).

use quorate_spec::{
    Body, Effects, EntryId, Envelope, Index, Input, Message, Outgoing, Refusal, RoleName, Snapshot,
    Term, WriteId,
};

use crate::common::reading::leader;
use crate::common::*;

/// A follower in term 1 with two entries. It knows of no commit.
fn follower() -> Server {
    Setup { log: vec![1, 1], ..Setup::default() }.start()
}

fn learn_commit(server: &mut Server, entry: EntryId, term: u64) -> Effects {
    server.step(Input::Committed { entry, term: Term(term) })
}

fn receive_without_snapshot(server: &mut Server, term: u64, body: Body) -> Effects {
    let envelope = Envelope { from: n(2), to: n(1), message: Message::new(Term(term), body) };
    server.step(Input::ReceiveWithoutSnapshot(envelope))
}

fn send_snapshot(server: &mut Server, to: u64, index: u64) -> Effects {
    server.step(Input::SendSnapshot { to: n(to), index: Index(index) })
}

/// The effects of a step that does nothing but refuse.
fn refusal(reason: Refusal) -> Effects {
    Effects { refused: vec![reason], ..Effects::default() }
}

#[test]
fn a_server_refuses_a_commit_that_is_known_only_in_a_later_term() {
    assert_eq!(learn_commit(&mut follower(), entry(2, 1), 2), refusal(Refusal::NotCommitted));
}

#[test]
fn a_server_ignores_a_commit_that_it_already_knows() {
    assert_eq!(learn_commit(&mut leader(), entry(1, 1), 1), Effects::default());
}

#[test]
fn a_leader_commits_its_own_entries_only_by_counting() {
    let mut server = Setup::default().lead(&[2]);
    assert_eq!(learn_commit(&mut server, entry(1, 1), 1), refusal(Refusal::NotCommitted));
}

#[test]
fn a_leader_announces_a_known_commit_before_the_next_heartbeat() {
    let mut server = follower();
    server.be_elected(&[2]);
    server.receive(2, 2, accepted(2));
    server.poll_all(2);

    learn_commit(&mut server, entry(2, 1), 1);
    assert_eq!(server.poll_append(2), Some((entry(3, 2), vec![], 2)));
}

/// A follower of n2 whose entry 2 removes it. It does not know that the entry is committed.
fn leaving_follower() -> Server {
    let configuration = joint(&[1, 2, 3], &[2, 3]);
    let mut server = Setup { configuration, log: vec![1], ..Setup::default() }.start();
    server.receive(2, 1, append_configuration(entry(1, 1), 1, voters(&[2, 3]), 1));
    server.sync();
    server
}

#[test]
fn a_candidate_gives_up_when_it_learns_that_its_removal_is_committed() {
    let mut server = leaving_follower();
    server.be_candidate(&[2, 3]);

    learn_commit(&mut server, entry(2, 1), 1);
    assert_eq!(server.role(), RoleName::Follower);
}

#[test]
fn a_leader_steps_down_when_it_learns_that_its_removal_is_committed() {
    let mut server = leaving_follower();
    server.be_elected(&[2, 3]);

    learn_commit(&mut server, entry(2, 1), 1);
    assert_eq!(server.role(), RoleName::Follower);
}

#[test]
fn a_follower_keeps_its_leader_when_it_learns_that_its_removal_is_committed() {
    let mut server = leaving_follower();
    learn_commit(&mut server, entry(2, 1), 1);
    assert_eq!(server.node.leader(), Some(n(2)));
}

#[test]
fn news_of_a_snapshot_commits_its_last_entry_in_the_senders_term() {
    let copy = Snapshot::new(entry(2, 1), voters(&[1, 2, 3]));
    for body in [Body::SnapshotLost(copy.last), Body::SnapshotCopy(copy)] {
        let mut server = follower();
        server.receive(2, 3, body);
        assert_eq!((server.term(), server.commit()), (3, 2));
    }
}

#[test]
fn news_of_a_snapshot_in_the_same_term_deposes_no_leader() {
    let mut server = leader();
    server.receive(2, 1, Body::SnapshotLost(entry(1, 1)));
    assert_eq!(server.role(), RoleName::Leader);
}

#[test]
fn a_removal_inquiry_is_answered_like_a_pre_vote() {
    let effects = follower().receive(4, 1, Body::RemovalInquiry);
    assert_eq!(
        sent(&effects),
        [(4, Body::RemovalInquiryReply { asked_in: Term(1), granted: false })]
    );
}

#[test]
fn the_reply_to_a_removal_inquiry_has_no_effect_even_from_a_later_term() {
    let reply = Body::RemovalInquiryReply { asked_in: Term(1), granted: false };
    assert_eq!(follower().receive(2, 5, reply), Effects::default());
}

#[test]
fn a_server_without_its_snapshot_acknowledges_no_entries() {
    let effects = receive_without_snapshot(&mut follower(), 1, append(entry(2, 1), &[1], 0));
    assert_eq!(sent(&effects), [(2, stale())]);
}

#[test]
fn a_server_without_its_snapshot_answers_before_the_entries_are_durable() {
    let effects = receive_without_snapshot(&mut follower(), 1, append(entry(2, 1), &[1], 0));
    assert_eq!(needs(&effects), WriteId::NONE);
}

#[test]
fn a_server_without_its_snapshot_votes_once_the_vote_is_durable() {
    let effects = receive_without_snapshot(&mut follower(), 2, request_vote(entry(2, 1)));
    assert_eq!(sent(&effects), [(2, vote(true))]);
    assert_eq!(needs(&effects), WriteId(1));
}

#[test]
fn a_server_without_its_snapshot_ignores_a_handover() {
    assert_eq!(receive_without_snapshot(&mut follower(), 1, Body::TimeoutNow), Effects::default());
}

#[test]
fn a_leader_sends_a_snapshot_to_install_and_stays_unchanged() {
    let mut server = leader();
    let before = server.node.clone();

    let effects = send_snapshot(&mut server, 2, 1);
    assert_eq!(sent(&effects), [(2, install(entry(1, 1), voters(&[1, 2, 3])))]);
    assert_eq!(server.node, before);
}

#[test]
fn a_follower_sends_a_snapshot_as_a_copy_once_its_term_is_durable() {
    let mut server = follower();
    server.receive(2, 2, heartbeat(entry(2, 1), 2));

    let body = Body::SnapshotCopy(Snapshot::new(entry(1, 1), voters(&[1, 2, 3])));
    let copy = Outgoing { needs: WriteId(1), to: n(3), message: Message::new(Term(2), body) };
    assert_eq!(
        send_snapshot(&mut server, 3, 1),
        Effects { send: vec![copy], ..Effects::default() }
    );
}

#[test]
fn a_leader_sends_a_snapshot_without_voters_only_as_a_copy() {
    // This server has joined, so it knows no configuration before entry 2.
    let mut server = Setup { configuration: voters(&[]), log: vec![1], ..Setup::default() }.start();
    server.receive(2, 1, append_configuration(entry(1, 1), 1, voters(&[1, 2, 3]), 2));
    server.be_elected(&[2]);

    let effects = send_snapshot(&mut server, 2, 1);
    assert_eq!(sent(&effects), [(2, Body::SnapshotCopy(Snapshot::new(entry(1, 1), voters(&[]))))]);
}

#[test]
fn a_snapshot_of_uncommitted_entries_is_not_sent() {
    assert_eq!(send_snapshot(&mut follower(), 2, 1), refusal(Refusal::NotCommitted));
}

#[test]
fn a_snapshot_for_the_server_itself_is_malformed() {
    assert_eq!(send_snapshot(&mut leader(), 1, 1), refusal(Refusal::Malformed));
}

#[test]
fn a_snapshot_of_no_entries_is_malformed() {
    assert_eq!(send_snapshot(&mut leader(), 2, 0), refusal(Refusal::Malformed));
}

#[test]
fn a_snapshot_that_ends_before_the_log_begins_is_malformed() {
    let mut server = follower();
    learn_commit(&mut server, entry(2, 1), 1);
    server.step(Input::SnapshotTaken { index: Index(2) });

    assert_eq!(send_snapshot(&mut server, 2, 1), refusal(Refusal::Malformed));
}
