//! Creates and follows links to a state. A link contains the path, as Stateright numbers the
//! actions, and what it was made for. The page can therefore tell when a link is outdated.

use quorate_spec::property::Claim;
use quorate_testbed::rules::released::CORRECTED_CLAIMS;

use super::view;
use super::walk::{PageHeader, Walk};

/// The part of the link after the address: the path to the state after these actions, what is being
/// explored, and the state's fingerprint. `None` if an action is not possible.
#[must_use]
pub fn hash<W: Walk>(walk: &W, header: &PageHeader, actions: &[W::Action]) -> Option<String> {
    let mut state = walk.initial();
    let mut path = header.position.to_string();
    for action in actions {
        let steps = walk.steps(&state);
        let index = steps.iter().position(|(other, _)| other == action)?;
        path.push_str(&format!("/{index}"));
        state = steps[index].1.clone();
    }

    let fingerprint = fingerprint(walk, &state);
    let mut hash = format!("#/steps/{path}?slice={}", escaped(&header.slice));
    if header.kind != "slice" {
        hash.push_str(&format!("&kind={}", header.kind));
    }
    if let Some(mutant) = &header.mutant {
        hash.push_str(&format!("&mutant={}", escaped(mutant.name)));
    }
    hash.push_str(&format!("&state={fingerprint}"));
    Some(hash)
}

pub(super) fn fingerprint<W: Walk>(walk: &W, state: &W::State) -> String {
    view::state(&walk.cluster(state), walk.verdicts(state)).fingerprint
}

/// The corrected claims whose verdict has to be reversed for the state to have this fingerprint. `None` if
/// the fingerprint is that of another state.
pub(super) fn corrections<W: Walk>(
    walk: &W,
    state: &W::State,
    fingerprint: &str,
) -> Option<Vec<Claim>> {
    let subset = |bits: usize| {
        let claims = CORRECTED_CLAIMS.into_iter().enumerate();
        Vec::from_iter(claims.filter(|(at, _)| bits >> at & 1 == 1).map(|(_, claim)| claim))
    };
    (0..1 << CORRECTED_CLAIMS.len()).map(subset).find(|reversed| {
        let mut verdicts = walk.verdicts(state);
        for verdict in &mut verdicts {
            verdict.holds ^= reversed.iter().any(|claim| claim.name() == verdict.claim);
        }
        view::state(&walk.cluster(state), verdicts).fingerprint == fingerprint
    })
}

/// The state that a link leads to. `None` if the path is not possible.
#[must_use]
pub fn follow<W: Walk>(walk: &W, hash: &str) -> Option<W::State> {
    let mut indices = indices(hash)?.into_iter();
    if indices.next()? != walk.header().position {
        return None;
    }

    let mut state = walk.initial();
    for index in indices {
        (_, state) = walk.steps(&state).into_iter().nth(index)?;
    }
    Some(state)
}

/// The numbers of a link's path.
pub(super) fn indices(hash: &str) -> Option<Vec<usize>> {
    let path = hash.strip_prefix("#/steps/")?.split('?').next()?;
    path.split('/').map(|index| index.parse().ok()).collect()
}

/// Escapes a name for a link.
fn escaped(name: &str) -> String {
    let mut text = String::new();
    for byte in name.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_.".contains(&byte) {
            text.push(char::from(byte));
        } else {
            text.push_str(&format!("%{byte:02X}"));
        }
    }
    text
}
