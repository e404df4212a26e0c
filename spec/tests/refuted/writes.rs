//! The monitor names the guard behind each kind of false write, and accepts the writes of any first state.

use quorate_spec::durable::SnapshotWrite;
use quorate_spec::{Durable, Entries, HardState, Index, Input, Log, Role, Snapshot, Term, WriteId};

use super::refinement::Step;
use super::{follower, from, leader};
use crate::common::open_node::edited;
use crate::common::*;

#[test]
fn a_compaction_must_write_the_configuration_at_its_last_entry() {
    let mut server = leader(1);
    server.receive(2, 1, accepted(1));
    server.step(ask_for(&[1, 2], &[]));
    let latest = Snapshot::new(entry(1, 1), server.node.log().configuration().clone());

    let mut step = Step::of(server, Input::SnapshotTaken { index: Index(1) });
    step.effects.persist.as_mut().unwrap().write.snapshot = Some(SnapshotWrite::Compact(latest));
    assert_eq!(step.verdict(), Err("the written snapshot"));
}

#[test]
fn the_numbers_of_writes_must_not_start_again() {
    let mut step = Step::of(leader(1), Input::Propose { count: 1 });
    step.effects.persist.as_mut().unwrap().id = WriteId(1);
    step.after = edited(&step.after, |node| {
        node.last_write = WriteId(1);
        node.unwritten[0].id = WriteId(1);
    });
    assert_eq!(step.verdict(), Err("the write's number"));

    let mut step = Step::of(leader(1), Input::Tick);
    step.after = edited(&step.after, |node| node.last_write = WriteId::NONE);
    assert_eq!(step.verdict(), Err("the write's number"));
}

#[test]
fn the_only_voter_must_list_its_vote_as_pending() {
    let server = Setup { configuration: voters(&[1]), ..Setup::default() }.start();

    let mut step = Step::of(server, Input::Campaign);
    step.after = edited(&step.after, |node| node.unwritten[0].hard_state = false);
    assert_eq!(step.verdict(), Err("the pending writes"));
}

#[test]
fn a_write_must_begin_at_the_first_new_entry() {
    for keep in [1, 3] {
        let mut step = Step::of(follower(1, &[1, 1]), from(2, 1, append(entry(2, 1), &[1, 1], 0)));
        step.effects.persist.as_mut().unwrap().write.log.as_mut().unwrap().keep = Index(keep);
        assert_eq!(step.verdict(), Err("the written entries"), "keep {keep}");
    }
}

#[test]
fn a_candidate_must_not_keep_its_votes_for_the_next_term() {
    let configuration = voters(&[1, 2, 3, 4, 5]);
    let mut server = Setup { configuration, params: params().naive(), ..Setup::default() }.start();
    server.time_out();
    server.receive(2, 1, vote(true));
    server.now = server.node.election_deadline().0;

    let mut step = Step::of(server, Input::Tick);
    step.after = edited(&step.after, |node| {
        let Role::Candidate(campaign) = &mut node.role else { panic!("it campaigns again") };
        campaign.granted.insert(n(2));
    });
    assert_eq!(step.verdict(), Err("counts_vote"));
}

#[test]
fn a_server_must_keep_its_id() {
    let mut step = Step::of(follower(1, &[]), Input::Tick);
    step.after = edited(&step.after, |node| node.id = n(2));
    assert_eq!(step.verdict(), Err("the server's id"));
}

/// A restored or imported log begins behind a snapshot, whose term may be 0. [`Server::step`] checks each step.
#[test]
fn the_first_writes_behind_a_snapshot_are_accepted() {
    for term in [0, 1, 7] {
        let base = entry(40, term);
        let log = Log::from_snapshot(Snapshot::new(base, voters(&[1, 2, 3])));
        let hard_state = HardState { current_term: Term(term), voted_for: None };
        let mut server = Server::start(1, Durable { hard_state, log }, params(), 0);
        let mut elected = server.clone();

        // The second leader replaces the first entry after the snapshot, and repeats older entries.
        server.receive(2, term + 1, append(base, &[term + 1], 0));
        server.receive(3, term + 2, append(entry(39, term), &[term, term + 2], 41));
        server.step(Input::SnapshotTaken { index: Index(41) });
        server.sync();
        assert_eq!(server.disk.log.base(), entry(41, term + 2));

        elected.be_elected(&[2]);
        let no_op = Entries::of_term(base.index, Term(term + 1), 1);
        assert_eq!(elected.disk.log.entries_after(base.index, u64::MAX), no_op);
    }
}
