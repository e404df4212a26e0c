//! Lets another crate add a condition that cannot read any message.
//!
//! Nobody can see what a condition on a whole [`State`] reads, so a symbolic search must show it every
//! state. A condition that gets only the servers needs to see each combination of them only once.

use std::ptr::fn_addr_eq;

use smallvec::SmallVec;
use stateright::{Expectation, Property};

use crate::{RaftModel, Server, State, servers_of};

/// A condition on all servers, from n0 on.
pub type ServerCondition = fn(&[&Server]) -> bool;

/// Stateright's conditions capture nothing. So the condition at each position has a caller of its own.
static CALLERS: [fn(&RaftModel, &State) -> bool; 16] = [
    call::<0>, call::<1>, call::<2>, call::<3>, call::<4>, call::<5>, call::<6>, call::<7>,
    call::<8>, call::<9>, call::<10>, call::<11>, call::<12>, call::<13>, call::<14>, call::<15>,
];

/// Adds your own properties and witnesses to a [`RaftModel`].
pub trait AboutServers {
    /// Like Stateright's `property`, for a condition that reads only the servers. It works in every
    /// scenario, also on any network.
    ///
    /// # Panics
    /// If the model already has 16 such conditions.
    #[must_use]
    fn property_of_servers(
        self,
        expectation: Expectation,
        name: &'static str,
        condition: ServerCondition,
    ) -> Self;
}

impl AboutServers for RaftModel {
    fn property_of_servers(
        mut self,
        expectation: Expectation,
        name: &'static str,
        condition: ServerCondition,
    ) -> Self {
        let Some(caller) = CALLERS.get(self.cfg.own_conditions.len()) else {
            panic!(
                "A model takes {} conditions on servers. Join {name} with another.",
                CALLERS.len()
            );
        };

        self.cfg.own_conditions.push(condition);
        self.property(expectation, name, *caller)
    }
}

/// Whether [`AboutServers::property_of_servers`] has added this property.
pub(crate) fn is_about_servers(property: &Property<RaftModel>) -> bool {
    CALLERS.iter().any(|caller| fn_addr_eq(*caller, property.condition))
}

fn call<const POSITION: usize>(model: &RaftModel, state: &State) -> bool {
    let servers = SmallVec::<&Server, 5>::from_iter(servers_of(state));
    model.cfg.own_conditions[POSITION](&servers)
}
