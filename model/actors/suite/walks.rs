//! The quick step of the walks is Stateright's step.

use quorate_actors::{Bug, Scenario, WALKS, model};
use quorate_actors_core::step_into;
use quorate_testbed::draws::Draws;
use stateright::Model;
use stateright::actor::ActorModelAction::Timeout;

#[test]
fn each_action_along_a_random_run_has_the_same_result_in_both() {
    for walk in WALKS.into_iter().chain([Scenario { duplicates: true, ..WALKS[0] }]) {
        let model = model(walk, Bug::None);
        let mut state = model.init_states().remove(0);
        let mut next = state.clone();
        let mut draws = Draws(1);
        let mut deliveries = 0;

        for _ in 0..200 {
            let mut actions = Vec::new();
            model.actions(&state, &mut actions);
            // The order of Stateright's actions differs between machines.
            actions.sort_by_cached_key(|it| format!("{it:?}"));

            let mut successors = Vec::new();
            for action in actions {
                let quick = step_into(&model, &state, &action, &mut next).then_some(&next);
                let plain = model.next_state(&state, action.clone());
                assert!(quick == plain.as_ref(), "{}: {action:?}", walk.name);

                deliveries += usize::from(!matches!(action, Timeout(..)));
                successors.extend(plain.filter(|it| Model::within_boundary(&model, it)));
            }
            state = successors.swap_remove(draws.below(successors.len() as u64) as usize);
        }
        assert!(deliveries > 0, "{} has sent no message", walk.name);
    }
}
