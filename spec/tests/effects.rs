//! A driver may use one `Effects` for all steps.

use quorate_spec::role::TRANSITIONS;
use quorate_spec::{
    Effects, Fatal, Index, Input, Instant, Moment, Proposed, ReadAnswer, Refusal, Token,
};

use crate::common::*;

#[test]
fn a_step_leaves_no_effect_of_an_earlier_step() {
    // An installed snapshot fills the other fields.
    let mut server = Setup::default().start();
    let mut effects = Effects {
        fatal: Some(Fatal::CommittedConflict(Index(1))),
        proposed: Some(Proposed { first: entry(1, 1), count: 1 }),
        reads: vec![ReadAnswer { token: Token(1), outcome: Ok(Index(1)) }],
        refused: vec![Refusal::Malformed],
        changed: TRANSITIONS.to_vec(),
        ..server.receive(2, 1, install(entry(1, 1), voters(&[1, 2, 3])))
    };

    let moment = Moment { now: Instant(server.now), draw: 0 };
    server.protocol.step(&mut server.node, moment, Input::Tick, &mut effects);
    assert_eq!(effects, Effects::default());
}
