//! Reads what the Explorer has exported, and finds the run again.
//!
//! An export names its model and its path. The import takes the same steps, and compares the last state
//! with the exported one. So it shows what the protocol does, whatever else the file says.

use quorate_checker::cluster::saved::{MARK, SavedRun};
use quorate_checker::search::shortest::Trace;
use quorate_checker::slices;
use quorate_checker::state_space::slice::Slice;
use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::Mutation;
use serde_json::Value;
use stateright::Model;

use super::actors::ActorWalk;
use super::link;
use super::saved::SavedWalk;
use super::scenario::Regression;
use super::slice::SliceWalk;
use super::walk::Walk;

/// What a file contains.
pub enum Imported {
    /// A path through a slice or its actor model.
    Route(ImportedRoute),
    /// A run that a user's test has saved.
    Saved(Box<SavedWalk>),
    /// A path through a recorded run.
    Within {
        /// The name of the run.
        name: String,
        /// The text from which the run was opened.
        source: String,
        /// The link to the end of the path.
        link: String,
    },
    /// Something that the Explorer has not written.
    Other,
}

/// A path through a slice.
pub struct ImportedRoute {
    /// The slice.
    pub slice: Box<Slice>,
    /// The mutant, if the rules are not sound.
    pub mutation: Option<Mutation>,
    /// The claim that the path breaks, if the file names it.
    pub claim: Option<Claim>,
    /// Whether the path belongs to the actor model.
    pub actors: bool,
    /// The path, as `explore --steps` takes it.
    pub route: Vec<usize>,
    /// How the path differs from what the file says.
    pub remark: Option<String>,
}

const OUTDATED: &str = "these steps do not lead to the exported state. The file was changed, or \
                        belongs to another version of the protocol: export it again";

/// Reads an export in JSON or ITF, a scenario, or a saved run.
///
/// # Errors
/// If the file is one of these, but damaged or outdated.
pub fn import(name: &str, text: &str) -> Result<Imported, String> {
    if text.lines().any(|line| line.trim_start().starts_with("slice ")) {
        return scenario(text).map(Imported::Route);
    }
    if !text.trim_start().starts_with('{') {
        return Ok(Imported::Other);
    }
    let file: Value =
        serde_json::from_str(text).map_err(|error| format!("this is not JSON: {error}"))?;
    if file.get(MARK).is_some() {
        return SavedWalk::of(name, text, &SavedRun::parse(&file)?)
            .map(|it| Imported::Saved(it.into()));
    }
    let export = file.get("#meta").map_or(&file, |meta| &meta["quorate"]);
    // ITF has this as text. Release 3 wrote it as an object.
    let unpacked: Option<Value> = export.as_str().and_then(|text| text.parse().ok());
    let export = unpacked.as_ref().unwrap_or(export);
    let (served, link) = (&export["served"], export["link"].as_str());
    let (Some(kind), Some(name), Some(link)) =
        (served["kind"].as_str(), served["slice"].as_str(), link)
    else {
        return Err(
            "this is no trace that Quorate has exported: choose a file from --export".to_owned()
        );
    };
    if kind == "trace" {
        let source = served["source"]
            .as_str()
            .ok_or("this export lacks its run: open the original trace file")?;
        return Ok(Imported::Within {
            name: name.into(),
            source: source.into(),
            link: link.into(),
        });
    }
    let slice = slices::named(name).ok_or_else(|| format!("there is no slice {name:?}"))?;
    let mutant = |name| Mutation::named(name).ok_or_else(|| format!("there is no mutant {name:?}"));
    let mutation = served["mutant"]["name"].as_str().map(mutant).transpose()?;
    let actors = kind == "actors";
    let route = if actors {
        let walk = ActorWalk::of(&slice, mutation);
        walk.and_then(|walk| route(&walk, &walk.model().init_states(), link))
    } else {
        let walk = SliceWalk::of(slice, mutation);
        route(&walk, &walk.model().plain_initials(), link)
    };
    let (slice, route) = (slice.into(), route.ok_or(OUTDATED)?);
    Ok(Imported::Route(ImportedRoute { slice, mutation, claim: None, actors, route, remark: None }))
}

/// The actions of the path that a link names.
///
/// # Errors
/// If the path does not lead to the link's state.
pub fn actions_of<W: Walk>(walk: &W, link: &str) -> Result<Vec<W::Action>, &'static str> {
    path(walk, &[walk.initial()], link).map(|(_, trace)| trace.actions()).ok_or(OUTDATED)
}

fn route<W: Walk>(walk: &W, initial: &[W::State], link: &str) -> Option<Vec<usize>> {
    path(walk, initial, link).map(|(route, _)| route)
}

/// The numbers of a path, and the path itself.
type NumberedPath<W> = (Vec<usize>, Trace<<W as Walk>::Action, <W as Walk>::State>);

/// A link does not say in which initial state its path begins, so this tries each.
fn path<W: Walk>(walk: &W, initial: &[W::State], link: &str) -> Option<NumberedPath<W>> {
    let (numbers, query) = link.strip_prefix("#/steps/")?.split_once('?')?;
    let fingerprint = query.split('&').find_map(|part| part.strip_prefix("state="))?;
    let mut route: Vec<usize> =
        numbers.split('/').map(|it| it.parse().ok()).collect::<Option<_>>()?;
    (0..initial.len()).find_map(|start| {
        route[0] = start;
        let trace = Trace::follow(&route, initial, |state| walk.steps(state)).ok()?;
        (link::fingerprint(walk, trace.end()) == fingerprint).then(|| (route.clone(), trace))
    })
}

/// A scenario whose bug has been fixed opens as far as its steps are possible.
fn scenario(text: &str) -> Result<ImportedRoute, String> {
    let scenario = Regression::parse(text).map_err(|error| error.to_string())?;
    let slice = slices::named(&scenario.slice).expect("the parser has found the slice");
    let (mutation, claim) = (scenario.mutation, scenario.claim);
    let walk = SliceWalk::of(slice, mutation);
    let (trace, remark) = match scenario.violation(walk.model()) {
        Ok(trace) => (trace, None),
        Err(_) => {
            let steps = scenario.follow(walk.model(), &walk.initial()).into_iter();
            let steps: Vec<_> = steps.map_while(|step| step).collect();
            let (taken, all) = (steps.len(), scenario.steps.len());
            let remark = format!(
                "This scenario does not break {claim}. {taken} of its {all} steps are possible."
            );
            (Trace { initial: walk.initial(), steps }, Some(remark))
        }
    };
    let route = trace.route(&walk.model().plain_initials(), |state| walk.steps(state));
    let (route, claim) =
        (route.expect("the trace is the model's"), remark.is_none().then_some(claim));
    Ok(ImportedRoute { slice: slice.into(), mutation, claim, actors: false, route, remark })
}
