//! Creates and follows links to a state. A link contains the path, as Stateright numbers the
//! actions, and what it was made for. The page can therefore tell when a link is outdated.

use quorate_spec::property::Claim;
use quorate_testbed::rules::released::CORRECTED_CLAIMS;
use quorate_testbed::server::narrate::joined;

use super::routes::Page;
use crate::explorer::views::view;
use crate::explorer::walks::walk::{PageHeader, Walk};

/// The parts of a link that say what it shows, apart from the path.
const IDENTITY: [&str; 4] = ["slice", "kind", "mutant", "state"];

/// The part of the link after the address: the path to the state after these actions, what is being
/// explored, and the state's fingerprint. `None` if an action is not possible.
#[must_use]
pub fn hash<W: Walk>(walk: &W, header: &PageHeader, actions: &[W::Action]) -> Option<String> {
    hash_from(walk, header, walk.initial(), actions)
}

/// The same for a run that begins in this state.
pub(crate) fn hash_from<W: Walk>(
    walk: &W,
    header: &PageHeader,
    mut state: W::State,
    actions: &[W::Action],
) -> Option<String> {
    let mut path = vec![header.position];
    for action in actions {
        let mut steps = walk.steps(&state);
        let index = steps.iter().position(|(other, _)| other == action)?;
        path.push(index);
        (_, state) = steps.swap_remove(index);
    }
    Some(written(header, Page::Quorate, &path, &fingerprint(walk, &state)))
}

/// The hash for a path in the numbers of this page. `model/ui/link.js` writes the same.
pub(crate) fn written(header: &PageHeader, page: Page, path: &[usize], state: &str) -> String {
    // The source of a recorded run is a whole file, or else one line that begins with the run's name.
    let is_short = |it: &&str| it.starts_with(&format!("{} ", header.slice)) && !it.contains('\n');
    let parts = [
        ("slice", Some(&*header.slice)),
        ("kind", Some(header.kind).filter(|kind| *kind != "slice")),
        ("mutant", header.mutant.as_ref().map(|mutant| mutant.name)),
        ("from", header.source.as_deref().filter(is_short)),
        ("page", (page == Page::Stateright).then_some("stateright")),
        // This has a fixed length and comes last, so a page notices each cut.
        ("state", Some(state)),
    ];
    let parts = parts.iter().filter_map(|(key, it)| Some(format!("{key}={}", escaped((*it)?))));
    format!("#/steps/{}?{}", joined(path, "/"), joined(parts, "&"))
}

/// The value of a part of a link's query.
pub(crate) fn part(link: &str, key: &str) -> Option<String> {
    let (_, query) = link.split_once('?')?;
    unescaped(query.split('&').find_map(|part| part.strip_prefix(key)?.strip_prefix('='))?)
}

/// Whether both links name the same state of the same model.
pub(crate) fn is_same_state(one: &str, other: &str) -> bool {
    IDENTITY.iter().all(|key| part(one, key) == part(other, key))
}

pub(crate) fn fingerprint<W: Walk>(walk: &W, state: &W::State) -> String {
    view::state(&walk.cluster(state), walk.verdicts(state)).fingerprint
}

/// The corrected claims whose verdict has to be reversed for the state to have this fingerprint. `None` if
/// the fingerprint is that of another state.
pub(crate) fn corrections<W: Walk>(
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
pub(crate) fn indices(hash: &str) -> Option<Vec<usize>> {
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

/// Reverses [`escaped`]. A browser also writes a space as `+`.
fn unescaped(text: &str) -> Option<String> {
    let text = text.replace('+', " ");
    let mut pieces = text.split('%');
    let mut bytes = Vec::from(pieces.next()?);
    for piece in pieces {
        let (code, rest) = piece.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(code, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    String::from_utf8(bytes).ok()
}
