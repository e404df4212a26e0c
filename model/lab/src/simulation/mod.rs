//! Simulates clusters of any size under random faults, and checks the same claims as the model.
//!
//! ```text
//!   SimulationTrace ──▶ SimulatedCluster::apply ──▶ spec's Protocol, one server at a time
//!   (a file, or drawn)          │
//!                               └──▶ Findings: claims of spec::property, and Invariants
//! ```
//!
//! The model checks every run of small clusters. The simulation checks long runs of larger
//! clusters, with clocks that advance, pipelined requests and production timeouts.
//!
//! A [`TraceStep`] is a verb and three numbers that have a meaning in every state. So any sequence of
//! steps is a valid run, even what remains of a failing run after shrinking. This module draws no
//! random numbers: the crate in `tests/runs` generates and shrinks the runs.
//!
//! | file | subject |
//! |---|---|
//! | `step`, `trace` | the steps of a run, as data and as text |
//! | `cluster`, `apply` | a cluster, and the effect of each step |
//! | `server`, `network`, `clock` | a single server; messages under way; time |
//! | `fair` | the scheduler without faults |
//! | `calm` | whether a copy of the cluster makes progress, if nothing fails any more |
//! | `check`, `finding` | what must hold, and what was false |
//! | `property` | runs a scenario and returns the verdict |
//! | `counts` | how often events happened |
//! | `story`, `replay`, `report` | a run as sentences, for people and the Explorer |

/// Defines an enum. Each value has a text, which is also its documentation.
macro_rules! texts {
    ($(#[$about:meta])* $vis:vis enum $type:ident $($name:ident $text:literal;)*) => {
        $(#[$about])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
        $vis enum $type { $(#[doc = $text] $name),* }

        impl $type {
            /// All values.
            $vis const ALL: &'static [$type] = &[$($type::$name),*];

            /// The value in words.
            #[must_use]
            $vis fn words(self) -> &'static str {
                match self { $($type::$name => $text),* }
            }
        }
    };
}

mod apply;
mod calm;
mod check;
mod clock;
mod cluster;
mod counts;
mod fair;
mod finding;
mod network;
mod property;
mod replay;
pub mod report;
mod server;
mod step;
mod story;
mod trace;

pub use calm::PATIENCE;
pub use clock::Drift;
pub use cluster::SimulatedCluster;
pub use counts::{Count, EventCounts};
pub use fair::{BOUND, Settled, Unsettled};
pub use finding::{Finding, Findings, Invariant, Watch};
pub use property::{FailedRun, PassedRun, Scenario, Setup, run, run_as_in};
pub use replay::{ClusterState, replay, replay_as_in};
pub use step::{TraceStep, Verb};
pub use trace::{SimulationTrace, TraceError};
