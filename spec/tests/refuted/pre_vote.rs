//! Counterexamples for the claims about pre-votes and the promise not to vote.

use quorate_spec::property::step::broken_by_restart;
use quorate_spec::{Duration, Instant, Moment, Node, Protocol, Refusal, Rules, Sound, Term};

use super::{Case, broken_rules, follower, from, with_and_without};
use crate::common::*;
use crate::failover::{lost, timed_heartbeat};

broken_rules! {
    CountsAnyRound: counts_pre_vote(_a: (Term, Instant), _b: (Term, Instant)) -> Result<(), Refusal>
        = Ok(());
    ForgetsPromise: promise_on_term_change(_promised: Instant) -> Instant = Instant(0);
    RestartsWithoutPromise: promise_on_restart(_now: Instant, _e: Duration) -> Instant = Instant(0);
    PreVotePromises: promise_on_pre_vote(_promised: Instant, now: Instant, e: Duration) -> Instant
        = now.after(e);
    LossEndsLease: promise_on_leader_lost(_promised: Instant, _leased: Instant, now: Instant) -> Instant
        = now;
}

pub(crate) fn pre_vote_sound() -> Case {
    let mut server = follower(1, &[]);
    let another_round = server.be_pre_candidate().0 - 1;
    with_and_without(CountsAnyRound, &server, &[from(2, 1, pre_vote_reply(1, another_round, true))])
}

pub(crate) fn pre_vote_silent() -> Case {
    with_and_without(PreVotePromises, &follower(1, &[]), &[from(2, 1, pre_vote(entry(0, 0), 7))])
}

pub(crate) fn promise_kept() -> Case {
    let mut server = follower(1, &[]);
    server.hear_leader(2, 1);
    with_and_without(ForgetsPromise, &server, &[from(3, 5, vote(false))])
}

/// Rule L14.
pub(crate) fn promise_kept_without_leader() -> Case {
    with_and_without(LossEndsLease, &follower(1, &[]), &[timed_heartbeat(), lost(2, 1)])
}

/// Bug F8.
pub(crate) fn promise_kept_at_restart() -> Case {
    let mut before = follower(1, &[]);
    before.hear_leader(2, 1);
    let moment = Moment { now: Instant(before.now), draw: 0 };
    let with = |node: Node| broken_by_restart(&before.node, &before.disk, &before.disk, &node);
    let params = params();
    let sound = Protocol { rules: Sound, params };
    let broken = Protocol { rules: RestartsWithoutPromise, params };
    Case {
        near: with(sound.start(n(1), before.disk.clone(), moment)),
        refuted: with(broken.start(n(1), before.disk.clone(), moment)),
    }
}
