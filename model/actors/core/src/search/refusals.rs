//! Objects to the questions that a search would answer with a false pass.

use stateright::{Expectation, Model, Property};

use crate::RaftModel;
use crate::names::{assert_unambiguous, is_built_in};
use crate::origin::keeps_scenario;

pub(super) fn assert_can_judge(model: &RaftModel, wanted: Option<&str>) {
    assert!(
        keeps_scenario(model),
        "The model's servers, network or crashes differ from its scenario `{}`, so a report would name \
         the wrong bounds. Change the scenario, and build a new model from it.",
        model.cfg.name
    );
    assert!(
        model.cfg.ticks > 0 || !model.cfg.has_leases(),
        "`{}` has a lease but no clocks, so no lease would be checked. Raise its `ticks`.",
        model.cfg.name
    );
    assert_unambiguous(&model.properties);

    for Property { expectation, name, .. } in &model.properties {
        assert!(
            *expectation != Expectation::Eventually,
            "{name} is an `Eventually` property, but this search checks no progress. Use `Always`, \
             or `Sometimes` for a witness."
        );
    }

    // A model may leave out built-in conditions, as a planted bug leaves out Refines.
    let asked = model.cfg.witnesses.iter().copied().chain(wanted);
    for name in asked.filter(|name| !is_built_in(name)) {
        assert!(
            model.properties.iter().any(|it| it.name == name),
            "The model has no property or witness {name}. Correct the name, or add it to the model."
        );
    }

    assert!(
        Model::within_boundary(model, &model.init_states()[0]),
        "The first state of `{}` is outside the bounds, so no state would be checked. Widen the bounds.",
        model.cfg.name
    );
}
