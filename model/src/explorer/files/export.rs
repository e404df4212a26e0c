//! Exports a path through the Explorer as one JSON document, with everything that the page shows
//! for each step. The page's download button creates the same format.

use serde_json::{Value, json};
use stateright::Model;

use crate::explorer::explanations::explanation::Explanation;
use crate::explorer::serving::explored::{Choice, Explored, step};
use crate::explorer::serving::link;
use crate::explorer::walks::walk::Walk;

/// Why each false claim is false at the end of the path through these actions. `None` if one of them
/// is not possible.
#[must_use]
pub fn explain<W: Walk>(walk: W, actions: &[W::Action]) -> Option<Vec<Explanation>> {
    let model = Explored::new(walk);
    let mut path = model.init_states().pop()?;
    for action in actions {
        path = model.next_state(&path, Choice::Step(action.clone()))?;
    }
    Some(path.view().explained)
}

/// The document of the path through these actions. `None` if one of them is not possible.
#[must_use]
pub fn export<W: Walk>(walk: W, actions: &[W::Action]) -> Option<Value> {
    let header = walk.header();
    let hash = link::hash(&walk, &header, actions)?;
    let model = Explored::new(walk);

    let mut shown = model.init_states().pop()?;
    let mut path = vec![json!({ "step": null, "state": shown.view() })];
    for action in actions {
        let next = model.next_state(&shown, Choice::Step(action.clone()))?;
        path.push(json!({ "step": step(&shown, &next)?, "state": next.view() }));
        shown = next;
    }

    let release = env!("CARGO_PKG_VERSION");
    Some(json!({ "release": release, "served": header, "link": hash, "path": path }))
}
