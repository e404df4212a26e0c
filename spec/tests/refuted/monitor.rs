//! The monitor accepts whatever a correct server does with any input, and names the guard that a
//! broken rule violates.

use std::assert_matches;
use std::collections::BTreeSet;

use quickcheck::{Arbitrary, Gen};
use quorate_spec::monitor::{BrokenStep, Monitor, Observation};
use quorate_spec::property::Claim;
use quorate_spec::rules::{Pledge, Unwritten};
use quorate_spec::{
    Body, Configuration, Durable, Duration, Effects, Entries, Envelope, Index, Input, Instant,
    Kind, Lease, Message, Moment, Node, NodeId, Params, Protocol, Refusal, Rules, Sound, Term,
    WriteId,
};
use quorate_test_seed::chosen_seed_or;

use super::{VotesAgain, broken_rules};
use crate::common::dice::Dice;
use crate::common::script::{BEGIN, Move, Start, Turn, some_rare_input};
use crate::common::*;

type Checked = Result<(), Box<BrokenStep>>;

/// The scripts of this seed reach every broken rule. Those of most other seeds miss one.
const USUAL_SEED: u64 = 40;

/// Server n1 under these rules, with a monitor.
struct Watched<R> {
    protocol: Protocol<R>,
    node: Node,
    now: u64,
    monitor: Monitor,
}

impl<R: Rules> Watched<R> {
    fn start(rules: R, params: Params, disk: Durable) -> Result<Self, Box<BrokenStep>> {
        let (protocol, now) = (Protocol { rules, params }, Instant(BEGIN));
        let node = protocol.start(n(1), disk.clone(), Moment { now, draw: 0 });
        let monitor = Monitor::start(params, now, disk, &node)?;
        Ok(Watched { protocol, node, now: BEGIN, monitor })
    }

    fn play(&mut self, (chosen, draw): (Move, u64)) -> Checked {
        let now = Instant(self.now);
        match chosen {
            Move::Wait(time) => self.now += time,
            Move::Poll(peer, limit) => {
                let request = self.protocol.poll_transmit(&mut self.node, peer, now, limit);
                self.monitor.poll(now, &self.node, request.as_ref())?;
            }
            Move::Input(input) => {
                let (moment, mut effects) = (Moment { now, draw }, Effects::default());
                self.protocol.step(&mut self.node, moment, input.clone(), &mut effects);
                self.monitor.step(moment, input, &self.node, &effects)?;
            }
        }
        Ok(())
    }

    fn step(&mut self, input: Input) -> Checked {
        self.play((Move::Input(input), 0))
    }

    fn receive(&mut self, from: u64, term: u64, body: Body) -> Checked {
        let message = Message::new(Term(term), body);
        self.step(Input::Receive(Envelope { from: n(from), to: n(1), message }))
    }

    /// The servers n2 to `last` each send this reply, and all writes become durable.
    fn all_reply(&mut self, last: u64, reply: impl Fn(&Node) -> Body) -> Checked {
        for from in 2..=last {
            self.receive(from, self.node.current_term().0, reply(&self.node))?;
            self.step(Input::Persisted(self.node.last_write()))?;
        }
        Ok(())
    }

    /// The servers up to `last` elect this one if it may campaign.
    fn lead(&mut self, last: u64) -> Checked {
        self.now += 2 * E;
        self.step(Input::Campaign)?;
        let (term, round) = (self.node.current_term().0, self.now);
        self.all_reply(last, |_| pre_vote_reply(term, round, true))?;
        self.all_reply(last, |_| vote(true))
    }
}

/// Plays seeded random scripts, with rare inputs between their turns, until the monitor objects.
fn random_scripts<R: Rules>(rules: impl Fn() -> R, seed: u64) -> Checked {
    let random = &mut Gen::from_size_and_seed(60, seed);
    let dice = &mut Dice(seed);
    for script in 0..10_000 {
        let begun = Start::arbitrary(random).server();
        let mut server = Watched::start(rules(), begun.protocol.params, begun.disk)?;
        if script % 3 > 0 {
            server.lead(4)?;
        }
        if script % 3 > 1 {
            server.all_reply(4, |node| accepted(node.log().last().index.0))?;
        }
        for turn in Vec::<Turn>::arbitrary(random) {
            server.play(turn.resolve(&server.node))?;
            if dice.one_in(8) {
                server.step(some_rare_input(dice, &server.node))?;
            }
        }
    }
    Ok(())
}

#[test]
fn prop_no_input_makes_the_monitor_stop_a_correct_server() {
    assert_eq!(random_scripts(|| Sound, chosen_seed_or(USUAL_SEED)), Ok(()));
}

type Allowed = Result<(), Refusal>;

broken_rules! {
    VotesInPromise: promise_permits_vote(_now: Instant, _until: Instant) -> Allowed = Ok(());
    CampaignsInPromise: promise_permits_campaign(_now: Instant, _until: Instant) -> Allowed = Ok(());
    AlwaysOverrides: overrides_promise(_handover: bool) -> bool = true;
    AlwaysHeir: claims_handover(_told: bool) -> bool = true;
    ObeysAnyLeader: obeys_timeout_now(_of: Term, _current: Term) -> Allowed = Ok(());
    ShortPromise: promise_on_contact(was: Instant, now: Instant, e: Duration) -> Instant =
        was.max(Instant(now.0 + e.0 - 1));
    TermEndsPromise: promise_on_term_change(_promised: Instant) -> Instant = Instant(0);
    RestartEndsPromise: promise_on_restart(now: Instant, _e: Duration) -> Instant = now;
    LeaseFromAnswer: lease_start(_sent: Instant, now: Instant) -> Instant = now;
    LongLease: lease_end(start: Instant, lease: Duration) -> Instant = start.after(Duration(lease.0 + 1));
    LeaseAtOnce: may_hold_lease(_committed: Option<Term>, _current: Term) -> Allowed = Ok(());
    LeaseAfterHandover: lease_survives(_transferring: bool, _told: bool) -> Allowed = Ok(());
    WaitsForNoWrite: needs(_pledge: Pledge, _unwritten: Unwritten) -> WriteId = WriteId::NONE;
    PreVotesInPromise: promise_permits_pre_vote(_now: Instant, _until: Instant) -> Allowed = Ok(());
    LeaderPreVotes: leader_may_vote() -> Allowed = Ok(());
    CountsOtherRounds: counts_pre_vote(asked: (Term, Instant), present: (Term, Instant)) -> Allowed =
        if asked.0 == present.0 { Ok(()) } else { Err(Refusal::AnotherRound) };
    CountsOtherTerms: counts_pre_vote(asked: (Term, Instant), present: (Term, Instant)) -> Allowed =
        if asked.1 == present.1 { Ok(()) } else { Err(Refusal::AnotherRound) };
    AdoptsEveryTerm: adopts_term(_kind: Kind, _promise: Allowed) -> Allowed = Ok(());
    PromisesOnPreVote: promise_on_pre_vote(_was: Instant, now: Instant, e: Duration) -> Instant =
        now.after(e);
}

#[test]
fn the_monitor_names_the_guard_of_each_broken_rule() {
    fn guard<R: Rules>(rules: impl Fn() -> R) -> Option<&'static str> {
        random_scripts(rules, USUAL_SEED).err()?.finding().guard
    }
    assert_eq!(guard(|| VotesInPromise), Some("promise_permits_vote"));
    assert_eq!(guard(|| CampaignsInPromise), Some("promise_permits_campaign"));
    assert_eq!(guard(|| AlwaysOverrides), Some("leader_may_vote"));
    assert_eq!(guard(|| AlwaysHeir), Some("claims_handover"));
    assert_eq!(guard(|| ObeysAnyLeader), Some("obeys_timeout_now"));
    assert_eq!(guard(|| ShortPromise), Some("promise_on_contact"));
    assert_eq!(guard(|| TermEndsPromise), Some("promise_on_term_change"));
    assert_eq!(guard(|| RestartEndsPromise), Some("promise_on_restart"));
    assert_eq!(guard(|| LeaseFromAnswer), Some("confirms"));
    assert_eq!(guard(|| LongLease), Some("lease_end"));
    assert_eq!(guard(|| LeaseAtOnce), Some("read_index"));
    assert_eq!(guard(|| LeaseAfterHandover), Some("lease_survives"));
    assert_eq!(guard(|| WaitsForNoWrite), Some("term on disk"));
    assert_eq!(guard(|| PreVotesInPromise), Some("promise_permits_pre_vote"));
    assert_eq!(guard(|| LeaderPreVotes), Some("leader_may_vote"));
    assert_eq!(guard(|| AdoptsEveryTerm), Some("adopts_term"));
    assert_eq!(guard(|| PromisesOnPreVote), Some("promise_on_pre_vote"));
}

/// Among three voters, one wrong grant completes a quorum. Among five, the server only notes it.
#[test]
fn the_monitor_stops_a_server_that_counts_a_pre_vote_of_another_round_or_term() {
    fn guard(
        rules: impl Rules,
        members: &[u64],
        (term, early): (u64, u64),
    ) -> Option<&'static str> {
        let mut server =
            Watched::start(rules, params(), Durable::genesis(voters(members))).unwrap();
        server.now += 2 * E;
        server.step(Input::Campaign).unwrap();
        server.receive(2, 0, pre_vote_reply(term, server.now - early, true)).err()?.finding().guard
    }
    for (members, broken) in
        [(&[1, 2, 3][..], "tally_pre_votes"), (&[1, 2, 3, 4, 5], "counts_pre_vote")]
    {
        assert_eq!(guard(CountsOtherRounds, members, (0, 0)), None);
        assert_eq!(guard(CountsOtherRounds, members, (0, 1)), Some(broken));
        assert_eq!(guard(CountsOtherTerms, members, (1, 0)), Some(broken));
    }
}

fn three() -> Durable {
    Durable::genesis(voters(&[1, 2, 3]))
}

#[test]
fn a_violation_has_the_step_and_the_inputs_before_it() {
    let mut server = Watched::start(VotesAgain, params(), three()).unwrap();
    (0..100).for_each(|_| server.step(Input::Tick).unwrap());
    server.now += E;
    server.receive(2, 1, request_vote(entry(0, 0))).unwrap();
    let violation = server.receive(3, 1, request_vote(entry(0, 0))).unwrap_err();
    assert_eq!(
        violation.to_string(),
        "the step breaks VoteOncePerTerm, VoteStable, Refines (guard `vote_is_free`)"
    );
    assert_eq!(violation.before().voted_for(), Some(n(2)));
    let Observation::Step { after, .. } = violation.observed() else { panic!("{violation:?}") };
    assert_eq!(after.voted_for(), Some(n(3)));
    assert_eq!(violation.recent().count(), 16);
    assert_matches!(violation.recent().last(), Some((_, Input::Receive(it))) if it.from == n(2));
}

#[test]
fn a_lease_without_its_margin_is_refused_at_the_start() {
    let longest = Lease::longest(Duration(E), 50_000, Duration(2));
    let start = |lease| Watched::start(Sound, Params { lease: Some(lease), ..params() }, three());
    assert!(start(longest).is_ok());
    let longer = Lease { duration: Duration(longest.duration.0 + 1), ..longest };
    let finding = start(longer).err().unwrap().finding();
    assert_eq!((finding.guard, finding.claims.contains(Claim::Refines)), (Some("Drift"), true));
}

/// A check that visited every entry would not end.
#[test]
fn the_monitor_checks_a_log_of_a_trillion_entries() {
    let (mut disk, long) = (three(), 1 << 40);
    disk.log.append(&Entries::of_term(Index::ZERO, Term(1), long));
    disk.hard_state.current_term = Term(1);
    let mut server = Watched::start(Sound, params(), disk).unwrap();
    server.receive(2, 2, append(entry(long - 1, 1), &[2], long)).unwrap();
    server.lead(3).unwrap();
    server.all_reply(3, |_| accepted(long + 1)).unwrap();
    server.step(Input::SnapshotTaken { index: Index(long / 2) }).unwrap();
    assert_eq!((server.node.is_leader(), server.node.commit_index()), (true, Index(long + 1)));
}

/// A check that tried every set of servers would not end.
#[test]
fn the_monitor_checks_a_change_of_the_largest_cluster() {
    let most = Configuration::MAX_MEMBERS as u64;
    let all: Vec<u64> = (1..=most).collect();
    let mut server = Watched::start(Sound, params(), Durable::genesis(voters(&all))).unwrap();
    let acknowledges = |node: &Node| accepted(node.log().last().index.0);
    server.lead(most).unwrap();
    server.all_reply(most, acknowledges).unwrap();
    server.step(ask_for(&all[..40], &[])).unwrap();
    (0..3).for_each(|_| server.all_reply(most, acknowledges).unwrap());
    let members = server.node.settled_members().unwrap().voters;
    assert_eq!(members.iter().copied().collect::<BTreeSet<_>>(), (1..=40).map(NodeId).collect());
}

/// The text shows everything that the monitor holds. Only its numbers get longer.
#[test]
fn the_monitor_holds_no_more_after_ten_thousand_writes() {
    let mut server = Watched::start(Sound, params(), three()).unwrap();
    server.lead(3).unwrap();
    let mut held_after = |writes: u64| {
        for _ in 0..writes {
            server.step(Input::Propose { count: 1 }).unwrap();
            server.all_reply(3, |node| accepted(node.log().last().index.0)).unwrap();
        }
        format!("{:?}", server.monitor).chars().filter(|it| !it.is_ascii_digit()).count()
    };
    assert_eq!(held_after(10), held_after(10_000));
}
