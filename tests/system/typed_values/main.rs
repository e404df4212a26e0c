//! Typed values of many kinds, and changes of their types.
//!
//! Each further `State` compiles the encoders, the decoders and the node's start once more. These tests have dozens,
//! so only the full suite builds them. `impl/tests/embedding` has the other tests of typed programs.

mod depth;
mod hash_order;
mod type_changes;
mod upgrade_check;
mod value_types;

#[allow(dead_code, reason = "the library's other tests use the rest")]
#[path = "../../../impl/tests/embedding/rig.rs"]
mod rig;

use quorate_test_support::patience;
