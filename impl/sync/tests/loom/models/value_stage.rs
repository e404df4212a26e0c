//! A client asks whether a typed value has a first state, while the state machine's thread brings one.

use std::sync::Arc;

use loom::thread;

use crate::backend::TIMEOUTS_COME;
use crate::explore::{finds, holds};
use crate::value_lock::ValueLock;
use crate::value_stage::ValueStage;
use crate::{KeepsPromises, Promises};

/// The default is 0, and the first state 7. Commands and a snapshot follow.
fn a_first_state<P: Promises + 'static>() {
    TIMEOUTS_COME.set(true);
    let typed = Arc::new((ValueLock::<u8>::default(), ValueStage::<P>::default()));
    let shared = Arc::clone(&typed);
    let client = thread::spawn(move || {
        let (value, stage) = &*shared;
        if stage.is_used() {
            assert_ne!(value.blocking_read(|it| *it), 0, "a client sees the default");
            assert!(stage.is_used());
        }
    });

    let (value, stage) = &*typed;
    stage.replace(|| value.write(|it| *it = 7));
    stage.keep_default();
    assert!(!stage.needs_snapshot());
    stage.captured();
    client.join().expect("it does not panic");
}

struct StageFirst;

impl Promises for StageFirst {
    const WRITES_VALUE_BEFORE_STAGE: bool = false;
}

#[test]
fn a_used_value_never_shows_the_default_that_its_first_state_replaces() {
    holds("first state", None, 2, a_first_state::<KeepsPromises>);
    finds("stage first", "sees the default", None, a_first_state::<StageFirst>);
}

#[test]
fn a_kept_default_needs_one_snapshot() {
    holds("kept default", None, 1, || {
        let stage = ValueStage::<KeepsPromises>::default();
        stage.captured();
        assert!(!stage.is_used() && !stage.needs_snapshot());
        stage.keep_default();
        assert!(stage.is_used() && stage.needs_snapshot());
        stage.captured();
        stage.keep_default();
        assert!(stage.is_used() && !stage.needs_snapshot());
    });
}
