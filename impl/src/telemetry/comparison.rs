//! Shows how far the replicas were compared, and which of them differ.

use std::collections::BTreeSet;

use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use quorate_spec::{Index, NodeId};
use thiserror::Error;

use crate::telemetry::metrics::signed;

/// What one node knows of the comparison of the replicas. See [`Handle::comparison`](crate::Handle::comparison).
#[derive(Clone, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct ComparisonStatus {
    /// The latest entry at which this node's state was compared with another member's. Zero before the first time.
    pub compared: Index,
    /// The members whose states differ. They refuse reads and writes.
    pub differing: BTreeSet<NodeId>,
    /// The differing members whose replay has given another state than they had before their restart. See
    /// [`Handle::accept_replay`](crate::Handle::accept_replay).
    pub contradicted: BTreeSet<NodeId>,
    /// Why this node does not compare its state. `None` if it does.
    pub obstacle: Option<NotCompared>,
}

/// Why a node does not compare its state with the other members' states.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum NotCompared {
    /// See [`Builder::without_comparison`](crate::Builder::without_comparison).
    #[error("the program has turned the comparison off")]
    TurnedOff,
    /// See [`StateMachine::digest`](crate::StateMachine::digest).
    #[error("the state machine offers no digest: implement `StateMachine::digest`")]
    NoDigest,
    /// See [`Wire::letters`](crate::transport::Wire::letters).
    #[error("the transport carries no letters: give the node `Wire::letters`")]
    NoLetters,
    /// The cluster has not reached the [level](crate::Builder::level) of this program, or of its version of Quorate.
    #[error("the cluster has not reached this program's level: upgrade and start all members")]
    LevelTooLow,
    /// The state machine has failed to give its latest digest.
    #[error("the node cannot hash its state: its warnings say why")]
    DigestFailed,
}

impl ComparisonStatus {
    pub(super) fn show(&self, differs: bool, all: &mut Registry) {
        let gauges = [
            (
                "compares",
                "1 if the node compares its state with the other members' states",
                u64::from(self.obstacle.is_none()),
            ),
            (
                "compared_index",
                "Latest entry at which the node's state was compared with another member's",
                self.compared.0,
            ),
            (
                "state_differs",
                "1 while the node refuses reads and writes, because its state differs from the other members' states",
                u64::from(differs),
            ),
            ("differing_members", "Members whose states differ", self.differing.len() as u64),
        ];
        for (name, help, value) in gauges {
            all.register(name, help, ConstGauge::new(signed(value)));
        }
    }
}
