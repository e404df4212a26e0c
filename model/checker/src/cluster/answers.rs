//! Names the checks of the catalogue that answer a user's question.

use quorate_testbed::server::narrate::{counted, grouped};

use super::prepared::Prepared;
use super::warnings::hazards;
use crate::slices::{self, custom::quorums};
use crate::state_space::slice::{Declared, NetworkModel, Slice};

/// A sentence for each such check.
pub(super) fn known_answers(check: &Prepared) -> Vec<String> {
    let slice = &check.slice;
    let rules = check.guards.apart();
    if check.rules.is_some() || !check.invariants.is_empty() {
        return Vec::new();
    }
    if let Some(name) = rules.mutation().map(|it| it.name()) {
        return vec![format!(
            "`quorate-model check one-server --mutant {name}` looks for a wrong step of this mutant."
        )];
    }

    let mut answers = Vec::new();
    let containing = slices::all().into_iter().filter(|it| contains(it, slice));
    let smallest = containing.filter_map(|it| Some((it.pinned?, it.name))).min();
    if let Some((states, name)) = smallest {
        let states = counted(grouped(states), "state");
        answers.push(format!(
            "The slice {name} contains this cluster, and these claims hold in its {states}."
        ));
    }

    let is_sound = quorums::are_majorities(slice, &rules)
        && hazards(slice, &rules).iter().all(Option::is_none)
        && slice.runs_a_node();
    if is_sound {
        answers.push(
            "`quorate-model check one-server` checks the safety of each server, in clusters of up \
             to seven, within its bounds. It says nothing of a whole cluster's progress."
                .to_owned(),
        );
    }
    answers
}

/// Whether `whole` has every run and every claim of `part`, and passes.
fn contains(whole: &Slice, part: &Slice) -> bool {
    let network = match (whole.network, part.network) {
        (NetworkModel::Pull { parked: most }, NetworkModel::Pull { parked }) if parked <= most => {
            whole.network
        }
        (_, other) => other,
    };

    // Without a crash, all writes are durable at once.
    let pending =
        if whole.crashes == 0 && whole.instant_writes { whole.pending } else { part.pending };

    // `part` gets the labels and reductions of `whole`, and each bound that is larger there. Any
    // difference that remains rules `whole` out.
    let Slice { name, about, declared, pinned, deep, symmetric, reduced, forgets, .. } = *whole;
    let widened = Slice {
        name,
        about,
        declared,
        pinned,
        deep,
        symmetric,
        reduced,
        forgets,
        network,
        pending,
        claims: part.claims.union(whole.claims),
        max_term: part.max_term.max(whole.max_term),
        commands: part.commands.max(whole.commands),
        reads: part.reads.max(whole.reads),
        transfers: part.transfers.max(whole.transfers),
        snapshots: part.snapshots.max(whole.snapshots),
        ..*part
    };
    declared == Declared::Exhausted && widened == *whole
}
