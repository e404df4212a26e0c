//! Tells a model that this crate has built from one that another crate has built or changed.
//!
//! All fields of Stateright's model are public, so a mark would survive a change. A comparison does not.

use std::ptr::fn_addr_eq;

use stateright::Property;
use stateright::actor::{LossyNetwork, Network};

use crate::names::is_same;
use crate::{Msg, RaftModel, Scenario, Setup, Shared, State};

/// The parts of a model, as [`model_for`](crate::model_for) has returned them.
pub(crate) struct Origin {
    /// Rules cannot be compared. So the address of an actor's first state stands for that actor.
    first_servers: Vec<Shared>,
    network: Network<Msg>,
    losses: LossyNetwork,
    boundary: fn(&Setup, &State) -> bool,
    properties: Vec<Property<RaftModel>>,
}

impl Origin {
    pub(crate) fn of(model: &RaftModel) -> Origin {
        Origin {
            first_servers: model.actors.iter().map(|actor| actor.initial.clone()).collect(),
            network: model.init_network.clone(),
            losses: model.lossy_network,
            boundary: model.within_boundary,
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
        && model.init_network == origin.network
        && model.lossy_network == origin.losses
        && model.max_crashes == 0
        && fn_addr_eq(model.within_boundary, origin.boundary)
        && model.properties.iter().all(is_known)
}

/// Whether the scenario in `cfg` has the same runs as the one from which the actors were built.
pub(crate) fn keeps_scenario(model: &RaftModel) -> bool {
    let Scenario { name, witnesses, steps, is_monitored, keeps_journals, .. } = model.cfg.scenario;

    model.actors.iter().all(|actor| {
        let built =
            Scenario { name, witnesses, steps, is_monitored, keeps_journals, ..actor.scenario };
        built == model.cfg.scenario && built.is_sampled() == actor.scenario.is_sampled()
    })
}
