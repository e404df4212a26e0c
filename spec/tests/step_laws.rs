//! Laws that every step of every server must obey, tested with random inputs.
#![allow(clippy::unwrap_used, missing_docs)]

use std::collections::{BTreeMap, BTreeSet};

use crate::common::dice::check;
use crate::common::play::{Outcome, play};
use crate::common::script::{Move, Start, Turn};
use crate::common::{E, HEARTBEAT, Server, Setup};
use quickcheck::{Arbitrary, Gen};
use quorate_spec::role::{TRANSITIONS, Transition};
use quorate_spec::{Effects, Instant, Kind, Limit, Moment, Node, Refusal, RoleName};

/// Checks what holds for every server at any time, whatever it has received.
fn assert_legal(node: &Node) {
    let (log, last) = (node.log(), node.log().last());
    assert!(
        node.commit_index() <= last.index,
        "the commit index passes the end of the log: {node:?}"
    );
    assert!(
        node.durable_index() <= last.index,
        "the durable index passes the end of the log: {node:?}"
    );
    assert!(last.term <= node.current_term(), "the log has an entry of a later term: {node:?}");
    assert!(log.contains(last), "the log does not contain its last entry: {node:?}");
    let ids: Vec<_> = log.ids().collect();
    assert!(
        ids.windows(2).all(|two| two[0].term <= two[1].term),
        "the terms in the log fall: {node:?}"
    );
    let after = log.base().index.0 + 1;
    assert!((after..).zip(&ids).all(|(i, id)| id.index.0 == i), "the log has a gap: {node:?}");
    assert!(log.is_contiguous() && log.base().index <= node.commit_index(), "{node:?}");
    let writes = node.unwritten();
    assert!(
        writes.windows(2).all(|two| two[0].id < two[1].id),
        "the writes are out of order: {node:?}"
    );
    assert!(writes.last().is_none_or(|write| write.id == node.last_write()), "{node:?}");
    let marks = writes.iter().filter_map(|write| write.durable_to);
    let marks: Vec<_> = [node.durable_index()].into_iter().chain(marks).collect();
    assert!(marks.is_sorted() && marks.last() == Some(&last.index), "covered: {node:?}");
    let waiting = node.role().name() != RoleName::Leader;
    assert!(!waiting || node.election_deadline() >= node.promised_until(), "{node:?}");
}

/// `Protocol::step` is total: no input makes it panic, or breaks a local invariant or a claim about
/// one server.
#[test]
fn prop_no_input_puts_a_server_into_an_illegal_state() {
    fn law(start: Start, script: Vec<Turn>) {
        let mut server = start.server();
        for turn in script {
            let chosen = turn.resolve(&server.node);
            play(&mut server, chosen);
            assert_legal(&server.node);
        }
    }
    check(20_000, law as fn(Start, Vec<Turn>));
}

/// Claim StateTransitions: the reported changes form a path through the table, from the role before
/// the step to the role after it.
#[test]
fn prop_a_step_reports_its_role_changes() {
    fn law(start: Start, script: Vec<Turn>) {
        let mut server = start.server();
        for turn in script {
            let chosen = turn.resolve(&server.node);
            let before = server.node.clone();
            let changed = play(&mut server, chosen).effects.changed;
            let mut at = before.role().name();
            for change in &changed {
                assert!(TRANSITIONS.contains(change) && change.0 == at, "{changed:?}");
                at = change.1;
            }
            assert_eq!(at, server.role(), "{changed:?}");
            let round = |node: &Node| node.campaign().map(|campaign| campaign.round);
            let same = before.current_term() == server.node.current_term();
            let renewed =
                round(&before) != round(&server.node) || (at != RoleName::Follower && !same);
            assert!(!renewed || !changed.is_empty(), "{before:?} {:?}", server.node);
        }
    }
    check(5_000, law as fn(Start, Vec<Turn>));
}

/// `Protocol::step` is deterministic. The old content of the effects does not matter.
#[test]
fn prop_steps_are_deterministic() {
    fn law(start: Start, script: Vec<Turn>) {
        let mut server = start.server();
        let mut effects = Effects::default();
        for turn in script {
            let (chosen, draw) = turn.resolve(&server.node);
            let mut node = server.node.clone();
            let outcome = play(&mut server, (chosen.clone(), draw));
            if let Move::Input(input) = chosen {
                let moment = Moment { now: Instant(server.now), draw };
                server.protocol.step(&mut node, moment, input, &mut effects);
                assert_eq!((&node, &effects), (&server.node, &outcome.effects));
            }
        }
    }
    check(2_000, law as fn(Start, Vec<Turn>));
}

/// Checks that the random inputs reach every role, every row of the table of transitions and every
/// refusal. Otherwise the laws would test too little.
#[test]
fn the_random_inputs_reach_every_role_and_every_refusal() {
    let mut g = Gen::from_size_and_seed(60, 1);
    let mut roles: BTreeMap<RoleName, usize> = BTreeMap::new();
    let mut refusals: BTreeSet<String> = BTreeSet::new();
    let mut changes: BTreeSet<Transition> = BTreeSet::new();
    let (mut commits, mut served, mut failed, mut asked) = (0, 0, 0, 0);
    let (mut leased, mut handed_over) = (0, 0);
    for _ in 0..8_250 {
        let mut server = Start::arbitrary(&mut g).server();
        for turn in Vec::<Turn>::arbitrary(&mut g) {
            let chosen = turn.resolve(&server.node);
            let Outcome { effects, request, .. } = play(&mut server, chosen);
            served += effects.reads.iter().filter(|read| read.outcome.is_ok()).count();
            failed += effects.reads.iter().filter(|read| read.outcome.is_err()).count();
            leased += usize::from(effects.publish.is_some_and(|view| view.lease_until.is_some()));
            let kind = request.map(|request| request.message.body.kind());
            asked += usize::from(kind == Some(Kind::ReadIndex));
            handed_over += usize::from(kind == Some(Kind::TimeoutNow));
            *roles.entry(server.role()).or_default() += 1;
            commits += usize::from(effects.commit.is_some());
            changes.extend(effects.changed.iter().copied());
            let name = |refusal: &Refusal| {
                format!("{refusal:?}").split(['(', ' ']).next().unwrap().to_owned()
            };
            refusals.extend(effects.refused.iter().map(name));
        }
    }
    assert!(roles.len() == 4 && roles.values().all(|steps| *steps > 1_000), "{roles:?}");
    assert!(commits > 1_000, "only {commits} steps commit an entry");
    assert!(served > 1_000 && failed > 100 && asked > 100, "reads: {served} {failed} {asked}");
    assert!(leased > 150 && handed_over > 25, "{leased} leases, {handed_over} TimeoutNow");
    assert_eq!(changes, TRANSITIONS.into());
    let seen: Vec<&str> = refusals.iter().map(String::as_str).collect();
    assert_eq!(
        seen,
        [
            "AnotherIncarnation",
            "AnotherRound",
            "CannotLead",
            "ChangeInFlight",
            "EarlierTerm",
            "IsLeader",
            "LastVoter",
            "LogNotUpToDate",
            "Malformed",
            "MembersUnknown",
            "NoCommitInTerm",
            "NoVoters",
            "NotAPeer",
            "NotAVoter",
            "NotCommitted",
            "NotInThatRole",
            "NotLeader",
            "NothingToChange",
            "PreVoteHasNoTerm",
            "PromiseInForce",
            "SameToken",
            "SnapshotCovered",
            "StaleTerm",
            "TermNotAhead",
            "TermTooHigh",
            "TransferInFlight",
            "VotedForAnother",
            "VoterAndLearner",
        ]
    );
}

/// `Durable::apply`: after each write the disk has what the memory had when the write was issued.
#[test]
fn prop_replaying_a_prefix_of_the_writes_gives_the_state_at_that_write() {
    fn law(start: Start, script: Vec<Turn>) {
        let mut server = start.server();
        let mut disk = server.disk.clone();
        server.writes.iter().for_each(|persist| disk.apply(&persist.write));
        for turn in script {
            let chosen = turn.resolve(&server.node);
            let before = server.node.last_write();
            if let Some(persist) = play(&mut server, chosen).effects.persist {
                assert_eq!(persist.id, before.next(), "the writes are numbered in order");
                assert!(!persist.write.is_empty());
                disk.apply(&persist.write);
            }
            assert_eq!((disk.hard_state, &disk.log), (server.node.hard_state(), server.node.log()));
        }
    }
    check(2_000, law as fn(Start, Vec<Turn>));
}

/// The model needs this to keep the number of states finite.
#[test]
fn shifting_the_clock_forgets_expired_times() {
    let later = |by: u64| {
        let mut server = Setup::default().lead(&[2]);
        assert!(server.poll(2).is_some());
        let (now, params) = (Instant(server.now + by), server.protocol.params);
        server.node.rebase(&params, now, Instant(10 * E));
        server
    };
    let answered = |server: &Server| server.progress(2).last_contact.is_some();
    // A probe that is due again keeps one fixed age, because it differs from a probe that never left.
    let sent = |by: u64| later(by).progress(2).sent_at;
    assert_eq!(sent(HEARTBEAT - 1), Some(Instant(10 * E - HEARTBEAT + 1)));
    assert_eq!([sent(HEARTBEAT), sent(HEARTBEAT + 1)], [Some(Instant(10 * E - HEARTBEAT)); 2]);
    assert!(answered(&later(E - 1)) && !answered(&later(E)));
    assert_eq!(later(E).node, later(5 * E).node);
}

/// An untimed model steps at the horizon to let any deadline pass.
#[test]
fn at_the_horizon_every_deadline_has_passed() {
    let horizon = |server: &Server| server.protocol.horizon(&server.node, Instant(server.now)).0;
    let leader = Setup::default().lead(&[2]);
    assert_eq!(horizon(&leader), leader.now + E);
    let mut follower = Setup::default().start();
    follower.hear_leader(2, 1);
    assert_eq!(horizon(&follower), follower.node.election_deadline().0);
    follower.node.forget_election_timer(Instant(follower.now));
    assert_eq!(horizon(&follower), follower.node.promised_until().0);
    follower.now += 5 * E;
    assert_eq!(horizon(&follower), follower.now);
}

/// The driver's contract holds in any state: after a tick at the deadline and a round of polls, the
/// next deadline is later.
#[test]
fn prop_after_a_tick_the_next_deadline_is_later() {
    fn law(start: Start, script: Vec<Turn>) {
        let mut server = start.server();
        for turn in script {
            let chosen = turn.resolve(&server.node);
            play(&mut server, chosen);
            let mut driven = server.clone();
            let now = driven.next_deadline().max(driven.now);
            if now == u64::MAX {
                continue;
            }
            driven.tick_at(now);
            (1..=9).for_each(|peer| drop(driven.poll_all(peer)));
            let next = driven.next_deadline();
            assert!(next > now && next >= now + 1.min(HEARTBEAT), "{:?}", driven.node);
        }
    }
    check(2_000, law as fn(Start, Vec<Turn>));
}

/// The driver's contract holds in any state: no tick and no request is due before the deadline, so
/// a driver that sleeps until then misses nothing.
#[test]
fn prop_nothing_is_due_before_the_next_deadline() {
    fn law(start: Start, script: Vec<Turn>) {
        let mut server = start.server();
        for turn in script {
            let chosen = turn.resolve(&server.node);
            play(&mut server, chosen);
            let deadline = server.next_deadline();
            if deadline <= server.now || deadline == u64::MAX {
                continue;
            }
            let mut driven = server.clone();
            let effects = driven.tick_at(deadline - 1);
            assert_eq!((effects, &driven.node), (Effects::default(), &server.node));
            let due = (1..=9).find_map(|peer| driven.poll_up_to(peer, Limit { entries: 0 }));
            assert_eq!(due, None, "before {deadline}: {:?}", server.node);
        }
    }
    check(2_000, law as fn(Start, Vec<Turn>));
}
