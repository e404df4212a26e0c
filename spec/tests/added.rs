//! Added inputs, messages and claims have their names, and the monitor checks them.

use quorate_spec::monitor::Monitor;
use quorate_spec::property::{AddedClaim, Claim, TakenStep};
use quorate_spec::{
    AddedBody, AddedEnvelope, AddedInput, AddedOutgoing, AnyInput, Body, Durable, Effects, EntryId,
    Envelope, Index, Input, Instant, Message, MessageView, Moment, Node, Protocol, Refusal,
    Snapshot, Sound, Term, WriteId, lost_snapshot,
};

use crate::common::*;

const MOMENT: Moment = Moment { now: Instant(0), draw: 0 };

fn three_entries() -> Setup {
    Setup { log: vec![1, 1, 2], ..Setup::default() }
}

fn committed(index: u64, term: u64) -> AnyInput {
    AddedInput::Committed { entry: entry(index, term), term: Term(term) }.into()
}

/// Takes a step, which must break no claim.
pub(crate) fn step(before: &Node, input: &AnyInput) -> (Node, Effects) {
    let (mut node, mut effects) = (before.clone(), Effects::default());
    let protocol = Protocol { rules: Sound, params: params() };
    let added = &protocol.step_any(&mut node, MOMENT, input.clone(), &mut effects);
    let taken =
        TakenStep { now: MOMENT.now, before, input, after: &node, effects: &effects, added };
    assert_eq!(taken.judge(&params()).to_string(), "the step breaks no claim");
    (node, effects)
}

fn monitor(node: &Node) -> Monitor {
    let disk = Durable { hard_state: node.hard_state(), log: node.log().clone() };
    Monitor::start(params(), MOMENT.now, disk, node).unwrap()
}

#[test]
fn a_follower_commits_a_known_entry_only_if_it_has_that_very_entry() {
    let (node, effects) = step(&three_entries().restart().node, &committed(2, 1));
    assert_eq!((node.commit_index(), effects.commit), (Index(2), Some(Index(2))));
    for other in [committed(1, 1), committed(3, 1), committed(3, 3), committed(4, 2)] {
        assert_eq!(step(&node, &other), (node.clone(), Effects::default()));
    }
}

#[test]
fn a_candidate_and_a_leader_take_a_known_commit_and_keep_their_roles() {
    let mut candidate = three_entries().start();
    candidate.be_pre_candidate();
    for before in [candidate.node, three_entries().lead(&[2]).node] {
        let (after, effects) = step(&before, &committed(2, 1));
        assert_eq!((after.role(), effects.commit), (before.role(), Some(Index(2))));
    }
}

#[test]
fn a_step_that_ignores_a_rule_for_snapshots_breaks_its_claim() {
    let before = &three_entries().restart().node;
    let broken = |input: AddedInput, taken: AnyInput, added: &[AddedOutgoing]| {
        let ((after, effects), input) = (&step(before, &taken), &input.into());
        TakenStep { now: MOMENT.now, before, input, after, effects, added }.judge(&params()).added
    };
    let (from, to, term) = (n(2), n(1), before.current_term());
    let later = AddedInput::Committed { entry: entry(2, 1), term: term.next() };
    assert_eq!(broken(later, committed(2, 1), &[]), Some(AddedClaim::KnownCommitInTerm));

    let request = Envelope { from, to, message: Message::new(term, heartbeat(entry(3, 2), 0)) };
    let lost = AddedInput::ReceiveWithoutSnapshot(request.clone());
    let acknowledges = Input::Receive(request).into();
    assert_eq!(broken(lost, acknowledges, &[]), Some(AddedClaim::LostSnapshotSilent));

    let body = AddedBody::SnapshotCopy(Snapshot::new(entry(2, 1), voters(&[1])));
    let envelope = AddedEnvelope { from: to, to: from, term, body };
    let send = AddedInput::SendSnapshot { to: from, index: Index(2) };
    let sent = [AddedOutgoing { needs: WriteId::NONE, envelope }];
    assert_eq!(broken(send.clone(), send.into(), &sent), Some(AddedClaim::CopyCommitted));
}

#[test]
fn the_monitor_refuses_the_commit_of_another_entry() {
    let before = three_entries().restart().node;
    let (after, effects) = step(&before, &committed(3, 2));
    let verdict = |input| monitor(&before).step_any(MOMENT, input, &after, &effects, &[]);
    assert_eq!(verdict(committed(3, 2)), Ok(()));
    for other in [committed(3, 1), committed(2, 1)] {
        assert_eq!(verdict(other).unwrap_err().finding().guard, Some("follower_commit"));
    }
}

#[test]
fn an_added_claim_fails_under_its_own_name() {
    let mut server = three_entries().restart();
    let mut monitor = monitor(&server.node);
    server.hear_leader(2, 2);
    let verdict = monitor.step_any(MOMENT, committed(1, 1), &server.node, &Effects::default(), &[]);
    let finding = verdict.unwrap_err().finding();
    assert!(finding.to_string().contains("KnownCommitSilent"), "{finding}");
    assert!(finding.claims.contains(Claim::CommitRule));
}

#[test]
fn an_added_message_must_wait_for_its_term() {
    let mut server = Setup::default().start();
    server.receive(2, 5, heartbeat(EntryId::ZERO, 0));
    let (node, input, effects) = (&server.node, &Input::Tick.into(), &Effects::default());
    let broken = |needs, term| {
        let envelope =
            AddedEnvelope { from: n(1), to: n(2), term, body: AddedBody::RemovalInquiry };
        let added = &[AddedOutgoing { needs, envelope }];
        TakenStep { now: MOMENT.now, before: node, input, after: node, effects, added }
            .judge(&params())
            .added
    };
    assert_eq!(broken(WriteId(1), Term(5)), None);
    assert_eq!(broken(WriteId::NONE, Term(5)), Some(AddedClaim::AddedTermPersisted));
    assert_eq!(broken(WriteId(1), Term(6)), Some(AddedClaim::AddedTermPersisted));
}

#[test]
fn an_added_message_is_refused_for_the_same_reasons_as_any_other() {
    let node = three_entries().restart().node;
    let refused = |from, to, term| {
        let body = AddedBody::SnapshotCopy(Snapshot::new(entry(9, 2), voters(&[1])));
        let envelope = AddedEnvelope { from: n(from), to: n(to), term, body };
        let (after, effects) = step(&node, &AddedInput::Receive(envelope).into());
        assert_eq!(after, node);
        effects.refused
    };
    assert_eq!(refused(2, 1, node.current_term()), []);
    assert_eq!(refused(2, 3, Term(9)), [Refusal::AnotherIncarnation { to: n(3) }]);
    assert_eq!(refused(1, 1, Term(9)), [Refusal::Malformed]);
    assert_eq!(refused(2, 1, Term::LIMIT), [Refusal::TermTooHigh]);
}

#[test]
fn the_view_names_the_messages_that_travel_as_others() {
    let message = |body| Message::new(Term(1), body);
    let snapshot = Snapshot::new(entry(1, 1), voters(&[1]));
    let reply = AddedBody::RemovalInquiryReply { asked_in: Term(1), granted: false };
    for (sent, name) in [
        (message(pre_vote(EntryId::ZERO, u64::MAX)), AddedBody::RemovalInquiry),
        (message(pre_vote_reply(1, u64::MAX, false)), reply),
        (lost_snapshot::copy(snapshot.clone()), AddedBody::SnapshotCopy(snapshot)),
    ] {
        assert_eq!(sent.view(), MessageView::Added(name));
    }
    for body in [
        pre_vote(EntryId::ZERO, 7),
        pre_vote_reply(1, 7, false),
        install(entry(1, 1), voters(&[1])),
    ] {
        assert_eq!(message(body.clone()).view(), MessageView::Base(&body));
    }
}

#[test]
fn the_claims_see_only_the_messages_that_a_server_without_its_snapshot_takes() {
    let envelope = |body| Envelope { from: n(2), to: n(1), message: Message::new(Term(1), body) };
    let input = |body| AnyInput::Added(AddedInput::ReceiveWithoutSnapshot(envelope(body)));
    assert_eq!(*input(vote(true)).base(), Input::Receive(envelope(vote(true))));
    assert_eq!(*input(Body::TimeoutNow).base(), Input::Persisted(WriteId::NONE));
}

#[test]
fn a_heartbeat_with_the_stamp_of_a_copy_is_no_copy() {
    let copy = lost_snapshot::copy(Snapshot::new(entry(1, 1), voters(&[1])));
    assert!(!lost_snapshot::is_copy(&Message { body: heartbeat(entry(1, 1), 0), ..copy }));
}
