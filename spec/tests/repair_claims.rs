//! The claims about lost snapshots and known commits hold in correct steps, and the monitor checks them.

use quorate_spec::monitor::Monitor;
use quorate_spec::property::{Claim, ClaimSet, TakenStep};
use quorate_spec::{
    Body, Durable, Effects, EntryId, Envelope, Index, Input, Instant, Log, Message, Moment, Node,
    Outgoing, Protocol, Refusal, Rules, Snapshot, Sound, Term, WriteId,
};

use crate::common::*;

const MOMENT: Moment = Moment { now: Instant(0), draw: 0 };

fn three_entries() -> Setup {
    Setup { log: vec![1, 1, 2], ..Setup::default() }
}

fn committed(index: u64, term: u64) -> Input {
    Input::Committed { entry: entry(index, term), term: Term(term) }
}

/// The claims that a step with these results breaks.
fn broken(before: &Node, input: &Input, (after, effects): &(Node, Effects)) -> ClaimSet {
    let view = Protocol { rules: Sound, params: params() }.read_view(before);
    TakenStep { now: MOMENT.now, before, view, input, after, effects }.judge(&params()).claims
}

fn step_under(rules: impl Rules, before: &Node, input: &Input) -> (Node, Effects) {
    let mut node = before.clone();
    let mut effects = Effects::default();
    Protocol { rules, params: params() }.step(&mut node, MOMENT, input.clone(), &mut effects);
    (node, effects)
}

/// Takes a step, which must break no claim.
pub(crate) fn step(before: &Node, input: &Input) -> (Node, Effects) {
    let taken = step_under(Sound, before, input);
    assert_eq!(broken(before, input, &taken), ClaimSet::NONE);
    taken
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

/// The broken claims of a correct step, and of a similar step that breaks this claim.
pub(crate) fn near_and_refuted(claim: Claim) -> [ClaimSet; 2] {
    let mut server = three_entries().restart();
    let before = &server.node.clone();
    let term = before.current_term();
    let request =
        Envelope { from: n(2), to: n(1), message: Message::new(term, heartbeat(entry(3, 2), 0)) };

    match claim {
        Claim::KnownCommitInTerm => {
            let later = Input::Committed { entry: entry(2, 1), term: term.next() };
            let taken = step(before, &committed(2, 1));
            [committed(2, 1), later].map(|input| broken(before, &input, &taken))
        }
        Claim::KnownCommitSilent => {
            server.hear_leader(2, 2);
            let input = committed(9, 1);
            [before.clone(), server.node]
                .map(|after| broken(before, &input, &(after, Effects::default())))
        }
        Claim::LostSnapshotSilent => {
            let lost = Input::ReceiveWithoutSnapshot(request.clone());
            [&lost, &Input::Receive(request)]
                .map(|taken| broken(before, &lost, &step(before, taken)))
        }
        Claim::CopyCommitted => [2, 3].map(|index| with_copy(index, |_| {})),
        Claim::AddedTermPersisted => {
            [WriteId(1), WriteId::NONE].map(|needs| with_copy(2, |sent| sent.needs = needs))
        }
        _ => panic!("{claim} is not about a repair"),
    }
}

/// A follower has committed entry 2, and its term waits for write 1. It sends a copy up to `index`.
fn with_copy(index: u64, change: impl Fn(&mut Outgoing)) -> ClaimSet {
    let mut server = three_entries().restart();
    server.receive(2, 5, heartbeat(entry(3, 2), 2));

    let copy = server.node.log().snapshot_at(Index(index)).unwrap();
    let message = Message::new(Term(5), Body::SnapshotCopy(copy));
    let mut sent = Outgoing { needs: WriteId(1), to: n(3), message };
    change(&mut sent);

    let input = Input::SendSnapshot { to: n(3), index: Index(index) };
    let effects = Effects { send: vec![sent], ..Effects::default() };
    broken(&server.node, &input, &(server.node.clone(), effects))
}

#[test]
fn a_copy_carries_the_term_of_its_sender() {
    assert!(with_copy(2, |sent| sent.message.term = Term(6)).contains(Claim::AddedTermPersisted));
}

#[test]
fn a_step_asks_the_rules_for_a_lost_snapshot_and_a_wrong_answer_breaks_a_claim() {
    struct Careless;
    impl Rules for Careless {
        fn takes_without_snapshot(&self, _: &Input) -> bool {
            true
        }
        fn says_without_snapshot(&self, body: &Body) -> Body {
            body.clone()
        }
        fn may_apply_for_peer(&self, log: &Log, lost: EntryId) -> bool {
            lost.index <= log.last().index
        }
    }

    let before = &three_entries().restart().node;
    let from_n2 = |body| Envelope {
        from: n(2),
        to: n(1),
        message: Message::new(before.current_term(), body),
    };
    for (input, claim) in [
        (Input::ReceiveWithoutSnapshot(from_n2(Body::TimeoutNow)), Claim::LostSnapshotSilent),
        (
            Input::ReceiveWithoutSnapshot(from_n2(heartbeat(entry(3, 2), 0))),
            Claim::LostSnapshotSilent,
        ),
        (Input::Receive(from_n2(Body::SnapshotLost(entry(3, 1)))), Claim::Refines),
    ] {
        step(before, &input);
        let claims = broken(before, &input, &step_under(Careless, before, &input));
        assert!(claims.contains(claim), "{input:?} breaks {claims:?}");
    }
}

#[test]
fn the_monitor_refuses_the_commit_of_another_entry() {
    let before = three_entries().restart().node;
    let (after, effects) = step(&before, &committed(3, 2));
    let verdict = |input| monitor(&before).step(MOMENT, input, &after, &effects);
    assert_eq!(verdict(committed(3, 2)), Ok(()));
    for other in [committed(3, 1), committed(2, 1)] {
        assert_eq!(verdict(other).unwrap_err().finding().guard, Some("follower_commit"));
    }
}

#[test]
fn a_copy_is_refused_for_the_same_reasons_as_any_other() {
    let node = three_entries().restart().node;
    let refused = |from, to, term| {
        let body = Body::SnapshotCopy(Snapshot::new(entry(9, 2), voters(&[1])));
        let envelope = Envelope { from: n(from), to: n(to), message: Message::new(term, body) };
        let (after, effects) = step(&node, &Input::Receive(envelope));
        assert_eq!(after, node);
        effects.refused
    };
    assert_eq!(refused(2, 1, node.current_term()), []);
    assert_eq!(refused(2, 3, Term(9)), [Refusal::AnotherIncarnation { to: n(3) }]);
    assert_eq!(refused(1, 1, Term(9)), [Refusal::Malformed]);
    assert_eq!(refused(2, 1, Term::LIMIT), [Refusal::TermTooHigh]);
}
