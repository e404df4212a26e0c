//! Tells a model that this crate has built from one that another crate has built or changed.
//!
//! All fields of Stateright's model are public, so a mark would survive a change. A comparison does not.

use std::ptr::fn_addr_eq;

use stateright::Property;

use crate::names::is_same;
use crate::{RaftModel, Scenario, Setup, Shared, State, is_within_bounds, network_of};

/// One function may have several addresses. A static has the same in each crate.
pub(crate) static USUAL_BOUNDARY: fn(&Setup, &State) -> bool = is_within_bounds;

/// The parts of a model, as [`model_for`](crate::model_for) has returned them.
pub(crate) struct Origin {
    /// Rules cannot be compared. So the address of an actor's first state stands for that actor.
    first_servers: Vec<Shared>,
    properties: Vec<Property<RaftModel>>,
}

impl Origin {
    pub(crate) fn of(model: &RaftModel) -> Origin {
        Origin {
            first_servers: model.actors.iter().map(|actor| actor.initial.clone()).collect(),
            properties: model.properties.clone(),
        }
    }
}

/// Whether the model is as this crate has built it, except that it may have fewer properties.
pub(crate) fn is_original(model: &RaftModel) -> bool {
    let Some(origin) = &model.cfg.origin else { return false };

    let actors = model.actors.iter().map(|actor| actor.initial.address());
    let is_known = |property| origin.properties.iter().any(|it| is_same(it, property));

    actors.eq(origin.first_servers.iter().map(Shared::address))
        && keeps_scenario(model)
        && has_usual_boundary(model)
        && model.properties.iter().all(is_known)
}

/// Whether the model's boundary is [`is_within_bounds`].
pub(crate) fn has_usual_boundary(model: &RaftModel) -> bool {
    fn_addr_eq(model.within_boundary, USUAL_BOUNDARY)
}

/// Whether the actors and the network match the scenario in `cfg`, which reports describe.
pub(crate) fn keeps_scenario(model: &RaftModel) -> bool {
    let Scenario { is_monitored, keeps_journals, .. } = model.cfg.scenario;
    let (network, losses) = network_of(&model.cfg);

    // A replay turns the monitor and the journals on, which changes no step.
    let mut built =
        model.actors.iter().map(|it| Scenario { is_monitored, keeps_journals, ..it.scenario });

    built.all(|it| it == model.cfg.scenario)
        && model.actors.len() == model.cfg.servers.ids().count()
        && model.init_network == network
        && model.lossy_network == losses
        && model.max_crashes == 0
}
