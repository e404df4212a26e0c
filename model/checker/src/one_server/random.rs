//! Random runs of the one server, with more features at once and wider bounds than a search can take.
//!
//! Each run leaves out some groups of inputs. With all of them, a leader would rarely stay in office.

use std::time::Instant;

use quorate_spec::RoleName;
use quorate_testbed::draws::Draws;
use quorate_testbed::rules::guards::Guards;

use super::bounds::{AGES, InputSet, Inputs, LONG_WAIT, OneServerCheck, TIMEOUT};
use super::choices::Choices;
use super::inputs::Generator;
use super::judge::Judge;
use super::members::Membership;
use super::run::{FIRST_STEP, OneServerRun};
use super::search::{Limits, OneServerResult};
use super::state::Model;

/// How many inputs a run tries.
const LENGTH: usize = 250;

/// The groups that can depose a leader.
const DEPOSING: InputSet = Inputs::set(&[
    Inputs::Crashes,
    Inputs::Entries,
    Inputs::Heartbeats,
    Inputs::Snapshots,
    Inputs::VoteReplies,
    Inputs::VoteRequests,
]);

/// The chance that a run has a group of inputs, in eighths.
const USUAL_EIGHTHS: u64 = 5;

/// The same for a deposing group in a leader's run. That run does not go on from a state without
/// the leader, so such inputs would waste its tries.
const DEPOSING_EIGHTHS: u64 = 1;

/// The model of the run with this seed. Its bounds lie within those of the check.
pub(super) fn model(widest: OneServerCheck, rules: &Guards, seed: u64) -> Model {
    let mut draws = Draws(seed);
    let leads = draws.below(3) > 0;

    let check = OneServerCheck {
        inputs: random_inputs(widest.inputs, leads, &mut draws),
        is_new: draws.below(8) == 0,
        roles: if leads { &[RoleName::Leader] } else { widest.roles },
        writes: draws.below(widest.writes as u64 + 1) as usize,
        lease: draws.below(2) == 0,
        window: 1 + draws.below(widest.window as u64) as usize,
        heartbeat: 1 + draws.below(TIMEOUT / 2),
        uncommitted: 2 + draws.below(3),
        wait: [1, 2, 3, LONG_WAIT, AGES][draws.below(5) as usize],
        keeps_times: draws.below(2) == 0,
        ..widest
    };
    Model::new(check, rules, Membership::random(&mut draws))
}

/// Some of the allowed groups. `leads` says whether the server leads throughout the run.
fn random_inputs(allowed: InputSet, leads: bool, draws: &mut Draws) -> InputSet {
    let mut groups = Vec::new();
    for group in Inputs::GROUPS.into_iter().filter(|group| allowed.contains(*group)) {
        let is_needed = match group {
            Inputs::Reports => true,
            Inputs::Acks | Inputs::Broadcasts => leads,
            Inputs::Grants | Inputs::Timers => !leads,
            _ => false,
        };

        let deposes = leads && DEPOSING.contains(group);
        let eighths = if deposes { DEPOSING_EIGHTHS } else { USUAL_EIGHTHS };
        if is_needed || draws.below(8) < eighths {
            groups.push(group);
        }
    }
    Inputs::set(&groups)
}

/// Makes the runs of the check. Returns a short route to the first violation.
pub(super) fn simulate(
    rules: &Guards,
    limits: &Limits,
    result: &mut OneServerResult,
) -> Option<Vec<u64>> {
    let check = result.check;
    let begun = Instant::now();
    for seed in 0..check.runs {
        if result.gives_up(limits, begun) {
            break;
        }
        if let Some(route) = run(&model(check, rules, seed), seed, limits, result) {
            return Some(shortened(check, rules, limits, route));
        }
    }
    None
}

/// Makes one run. Returns its route if it breaks a claim.
fn run(
    model: &Model,
    seed: u64,
    limits: &Limits,
    result: &mut OneServerResult,
) -> Option<Vec<u64>> {
    let mut draws = Draws(!seed);
    let mut choose = Choices::numbered(draws.draw());
    let mut fails = false;
    let first = model.begin(&mut choose, |state, action| {
        let outcome = Judge::new(model, state).take(&action);
        fails = limits.fails(&outcome.findings);
        if fails {
            return None;
        }
        Some(outcome.next.unwrap_or_else(|| state.clone()))
    });

    let mut route = vec![seed, choose.number()];
    let Some(mut state) = first else { return fails.then_some(route) };

    let mut tries_left = LENGTH;
    while tries_left > 0 {
        result.states += 1;
        if limits.fails(&model.at_rest(&state)) {
            return Some(route);
        }

        // The route keeps only the inputs that lead to another state, or that break a claim.
        let generator = Generator::new(model, &state);
        let mut judge = Judge::new(model, &state);
        let mut next = None;
        while next.is_none() && tries_left > 0 {
            tries_left -= 1;
            let mut choose = Choices::numbered(draws.draw());
            let Some((action, _)) = generator.action(&mut choose) else { continue };

            let outcome = judge.take(&action);
            result.steps += 1;
            result.witnesses.add(outcome.witnesses);
            next = outcome.next.filter(|next| *next != state && model.is_within_bounds(next));

            let fails = limits.fails(&outcome.findings);
            if fails || next.is_some() {
                route.push(choose.number());
            }
            if fails {
                return Some(route);
            }
        }
        state = next?;
    }
    None
}

/// Leaves out steps as long as a claim still fails.
fn shortened(
    check: OneServerCheck,
    rules: &Guards,
    limits: &Limits,
    mut route: Vec<u64>,
) -> Vec<u64> {
    let without = |route: &[u64], from: usize, count: usize| {
        let shorter = [route.get(..from)?, route.get(from + count..)?].concat();
        let run = OneServerRun::follow(check, rules, limits.claims, &shorter).ok()?;
        (!run.findings.is_empty()).then_some(run.route)
    };

    let mut length = usize::MAX;
    while route.len() < length {
        length = route.len();
        for count in [16, 4, 2, 1] {
            for from in (FIRST_STEP..route.len()).rev() {
                route = without(&route, from, count).unwrap_or(route);
            }
        }
    }
    route
}
