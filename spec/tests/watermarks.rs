//! A server on an old copy of its disk is recognised, and a server on its own disk never is.
#![allow(missing_docs)]

use crate::common::*;
use quorate_spec::watermark::{Watermark, denies_acknowledgement};
use quorate_spec::{Body, Envelope, Index, Input, Message, Term};

fn mark(term: u64, index: u64) -> Watermark {
    Watermark { term: Term(term), index: Index(index) }
}

fn from(sender: u64, term: u64, body: Body) -> Envelope {
    Envelope { from: n(sender), to: n(1), message: Message::new(Term(term), body) }
}

/// n1 leads term 1 with three entries. n2 has acknowledged two, which are committed.
fn leader() -> Server {
    let mut leader = Setup::default().lead(&[2]);
    leader.step(Input::Propose { count: 2 });
    leader.sync();
    leader.receive(2, 1, accepted(2));
    leader
}

#[test]
fn a_start_with_an_earlier_term_or_fewer_entries_is_below_the_watermark() {
    let start = |term, log: &[u64]| {
        Watermark::at_start(&Setup { term, log: log.to_vec(), ..Setup::default() }.start().node)
    };
    let starts = [start(1, &[1, 1, 1]), start(3, &[1]), start(2, &[1, 1]), start(3, &[1, 1, 1])];
    assert_eq!(starts.map(|it| it.is_below(mark(2, 2))), [true, true, false, false]);
    assert_eq!(mark(1, 5).raised_to(mark(2, 3)), mark(2, 5));
    assert_eq!(Watermark::of_sender(&from(2, 7, vote(false))), mark(7, 0));
}

#[test]
fn a_crash_never_takes_a_server_below_its_own_watermark() {
    for writes in 0..=1 {
        let mut server = Setup { term: 1, log: vec![1], ..Setup::default() }.start();
        server.receive(2, 2, append(entry(1, 1), &[2, 2], 2));
        (0..writes).for_each(|_| drop(server.sync_one()));
        let kept = Watermark::kept_by(&server.node);
        assert_eq!(kept, [mark(0, 0), mark(2, 2)][writes]);
        server.crash(server.now);
        assert!(!Watermark::at_start(&server.node).is_below(kept));
    }
}

#[test]
fn a_leader_vouches_only_for_committed_entries_that_a_follower_has_acknowledged() {
    let mut leader = leader();
    leader.step(Input::Propose { count: 1 });
    leader.receive(2, 1, accepted(4));
    let marks: Vec<_> = Watermark::of_followers(&leader.node).collect();
    assert_eq!(marks, [(n(2), mark(0, 3)), (n(3), mark(0, 0))], "entry 4 is on one disk");
}

#[test]
fn only_a_conflict_within_the_acknowledged_entries_of_this_term_is_a_denial() {
    let leader = leader();
    let denies =
        |sender, term, body| denies_acknowledgement(&leader.node, &from(sender, term, body));
    let lacks = |index| conflict(index, entry(0, 0));
    assert_eq!([1, 2, 3].map(|index| denies(2, 1, lacks(index))), [true, true, false]);
    assert!(!denies(3, 1, lacks(2)) && !denies(9, 1, lacks(2)) && !denies(2, 1, accepted(1)));
    assert!(!denies(2, 2, lacks(2)), "the leader must learn of a later term");
}

#[test]
fn a_leader_that_drops_denials_asks_an_old_copy_only_with_its_heartbeats() {
    let (mut leader, mut copy) = (leader(), Setup { id: 2, ..Setup::default() }.start());
    leader.receive(2, 1, conflict(3, entry(0, 0)));
    let mut requests = 0;
    while let Some(request) = leader.poll(2).filter(|_| requests < 100) {
        requests += 1;
        let answer = copy.receive(1, 1, request.message.body).send.remove(0).message;
        if !denies_acknowledgement(&leader.node, &from(2, 1, answer.body.clone())) {
            leader.receive(2, 1, answer.body);
        }
    }
    assert_eq!(requests, 1);
}
