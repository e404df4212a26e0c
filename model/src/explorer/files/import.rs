//! Reads what the Explorer has exported, and finds the run again.
//!
//! An export names its model and its path. The import takes the same steps, and compares the last state
//! with the exported one. So it shows what the protocol does, whatever else the file says. If the present
//! rules lead to another state, the import tries those of earlier releases.

use std::sync::Arc;

use quorate_checker::cluster::saved::{MARK, SavedRun};
use quorate_checker::search::shortest::Trace;
use quorate_checker::slices;
use quorate_checker::state_space::slice::Slice;
use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::{Mutation, claim_named};
use quorate_testbed::rules::released::{Release, corrected};
use serde_json::Value;

use super::scenario::Regression;
use crate::explorer::serving::link;
use crate::explorer::serving::routes::Page;
use crate::explorer::serving::stock_page::stock_page;
use crate::explorer::walks::actors::ActorWalk;
use crate::explorer::walks::replays::{DatedRoute, WalkTrace};
use crate::explorer::walks::slice::SliceWalk;
use crate::explorer::walks::walk::Walk;

/// What a file contains.
pub enum Imported {
    /// A path through a slice or its actor model.
    Route(ImportedRoute),
    /// A run that a user's test has saved.
    Saved(Box<SavedRun>),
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
    /// The claim that the exported page was about. The path may end before that claim fails.
    pub expected: Option<Claim>,
    /// Whether the path belongs to the actor model.
    pub actors: bool,
    /// The path, as `explore --steps` takes it.
    pub route: Vec<usize>,
    /// The release whose rules the path needs. `None` if the present protocol allows it.
    pub release: Option<Release>,
    /// How the path differs from what the file says.
    pub remark: Option<String>,
}

const OUTDATED: &str = "these steps do not lead to the exported state. The file was changed, or \
                        belongs to a later or unreleased version: export it again";

/// Reads an export in JSON or ITF, a scenario, or a saved run.
///
/// # Errors
/// If the file is one of these, but damaged or outdated.
pub fn import(text: &str) -> Result<Imported, String> {
    if text.lines().any(|line| line.trim_start().starts_with("slice ")) {
        return scenario(text).map(Imported::Route);
    }
    if !text.trim_start().starts_with('{') {
        return Ok(Imported::Other);
    }

    let file: Value =
        serde_json::from_str(text).map_err(|error| format!("this is not JSON: {error}"))?;
    if file.get(MARK).is_some() {
        return SavedRun::parse(&file).map(|run| Imported::Saved(run.into()));
    }

    if file.get("quorate_actors_run").is_some() {
        return Err("this is a run of the actor model: open it with \
                    `cargo run -p quorate-actors -- explore --trace FILE`"
            .to_owned());
    }
    read_export(&file)
}

/// Reads an export in JSON or ITF.
fn read_export(file: &Value) -> Result<Imported, String> {
    let export = file.get("#meta").map_or(file, |meta| &meta["quorate"]);
    // ITF has this as text. Release 3 wrote it as an object.
    let unpacked: Option<Value> = export.as_str().and_then(|text| text.parse().ok());
    let export = unpacked.as_ref().unwrap_or(export);

    let served = &export["served"];
    let link = export["link"].as_str();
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

    let states = file["path"].as_array().into_iter().flatten();
    let passed = Vec::from_iter(states.filter_map(|it| it["state"]["fingerprint"].as_str()));
    let model = NamedModel::of(name, served["mutant"]["name"].as_str(), kind == "actors")?;
    let route = model.route(link, &passed).ok_or(OUTDATED)?;

    let expected = served["claim"].as_str().or(served["mutant"]["claim"].as_str());
    Ok(Imported::Route(ImportedRoute { expected: expected.and_then(claim_named), ..route }))
}

/// Reads a link to either page, with or without the address before its `#`. Also returns that page.
///
/// # Errors
/// If the link is incomplete or outdated, or lacks its run.
pub fn import_link(text: &str) -> Result<(Imported, Page), String> {
    let link = text.find('#').map_or(text, |hash| &text[hash..]);
    let part = |key| link::part(link, key);
    let (Some(steps), Some(name), Some(_)) = (link::indices(link), part("slice"), part("state"))
    else {
        return Err("it is incomplete: copy all of it again, and put it in single quotes".into());
    };

    let kind = part("kind");
    if kind.as_deref() == Some("trace") {
        let source = part("from").ok_or(
            "it belongs to a recorded run: repeat the command that printed it, such as \
             `explore --trace FILE`",
        )?;
        return Ok((Imported::Within { name, source, link: link.into() }, Page::Quorate));
    }

    let model =
        NamedModel::of(&name, part("mutant").as_deref(), kind.as_deref() == Some("actors"))?;
    let (own, page) = match part("page").as_deref() {
        Some("stateright") => (model.link_back(&steps), Page::Stateright),
        _ => (Some(link.to_owned()), Page::Quorate),
    };
    let own = own.filter(|own| link::part(own, "state") == part("state"));
    let route = own.and_then(|own| model.route(&own, &[])).ok_or(
        "its steps do not lead to its state. Copy all of it again, or open it with the version \
         that made it",
    )?;
    Ok((Imported::Route(route), page))
}

/// The model that an export or a link names.
struct NamedModel {
    slice: Slice,
    mutation: Option<Mutation>,
    actors: bool,
}

impl NamedModel {
    fn of(name: &str, mutant: Option<&str>, actors: bool) -> Result<NamedModel, String> {
        let slice = slices::named(name).ok_or_else(|| format!("there is no slice {name:?}"))?;
        let named =
            |name| Mutation::named(name).ok_or_else(|| format!("there is no mutant {name:?}"));
        Ok(NamedModel { slice, mutation: mutant.map(named).transpose()?, actors })
    }

    /// The run of a link to Quorate's page. It should pass through these fingerprints.
    fn route(&self, link: &str, passed: &[&str]) -> Option<ImportedRoute> {
        let NamedModel { slice, mutation, actors } = *self;
        let (DatedRoute { release, route }, reversed) = if actors {
            exported(|release| ActorWalk::as_in(&slice, mutation, release), link, passed)?
        } else {
            exported(|release| Some(SliceWalk::as_in(slice, mutation, release)), link, passed)?
        };

        let remark = reversed.into_iter().map(corrected).reduce(|first, next| first + " " + &next);
        Some(ImportedRoute {
            slice: slice.into(),
            mutation,
            claim: None,
            expected: None,
            actors,
            route,
            release,
            remark,
        })
    }

    /// The link to Quorate's page, for a path on Stateright's page.
    fn link_back(&self, path: &[usize]) -> Option<String> {
        if self.actors {
            return stock_page(Arc::new(ActorWalk::of(&self.slice, self.mutation)?))?
                .link_back(path);
        }
        stock_page(Arc::new(SliceWalk::of(self.slice, self.mutation)))?.link_back(path)
    }
}

/// The run that a link names, and the claims on which the link has an outdated verdict. Other rules can reach
/// the same state on another way, so this prefers a run through the `passed` fingerprints.
fn exported<W: Walk>(
    walk_of: impl Fn(Option<Release>) -> Option<W>,
    link: &str,
    passed: &[&str],
) -> Option<(DatedRoute, Vec<Claim>)> {
    let mut reversed = Vec::new();
    let mut through = |passed: &[&str]| {
        DatedRoute::find(&walk_of, |walk| {
            let trace = path(walk, &walk.initials(), link, &mut reversed)?;
            let mut states = trace.steps.iter().zip(passed.iter().skip(1));
            let is_same = states.all(|((_, state), fingerprint)| {
                link::corrections(walk, state, fingerprint).is_some()
            });
            is_same.then_some(trace)
        })
    };
    let found = through(passed).or_else(|| through(&[]))?;
    Some((found, reversed))
}

/// The actions of the path that a link names.
///
/// # Errors
/// If the path does not lead to the link's state.
pub fn actions_of<W: Walk>(walk: &W, link: &str) -> Result<Vec<W::Action>, &'static str> {
    let trace = path(walk, &[walk.initial()], link, &mut Vec::new());
    trace.map(|trace| trace.actions()).ok_or(OUTDATED)
}

/// A link does not say in which initial state its path begins, so this tries each. `reversed` gets the
/// claims on which the link has an outdated verdict.
fn path<W: Walk>(
    walk: &W,
    initial: &[W::State],
    link: &str,
    reversed: &mut Vec<Claim>,
) -> Option<WalkTrace<W>> {
    let fingerprint = link::part(link, "state")?;
    let mut route = link::indices(link)?;

    (0..initial.len()).find_map(|start| {
        route[0] = start;
        let trace = Trace::follow(&route, initial, |state| walk.steps(state)).ok()?;
        *reversed = link::corrections(walk, trace.end(), &fingerprint)?;
        Some(trace)
    })
}

fn scenario(text: &str) -> Result<ImportedRoute, String> {
    let scenario = Regression::parse(text).map_err(|error| error.to_string())?;
    let slice = slices::named(&scenario.slice).expect("the parser has found the slice");
    let mutation = scenario.mutation;

    let walk_of = |release| Some(SliceWalk::as_in(slice, mutation, release));
    let found = DatedRoute::find(walk_of, |walk| scenario.violation(walk.model()).ok());
    let claim = found.is_some().then_some(scenario.claim);
    let (DatedRoute { release, route }, remark) = match found {
        Some(found) => (found, None),
        None => harmless(&scenario, &SliceWalk::of(slice, mutation)),
    };

    Ok(ImportedRoute {
        slice: slice.into(),
        mutation,
        claim,
        expected: None,
        actors: false,
        route,
        release,
        remark,
    })
}

/// A scenario that breaks its claim under no release's rules opens as far as its steps are possible.
fn harmless(scenario: &Regression, walk: &SliceWalk) -> (DatedRoute, Option<String>) {
    let steps = scenario.follow(walk.model(), &walk.initial()).into_iter().map_while(|step| step);
    let trace = Trace { initial: walk.initial(), steps: steps.collect() };

    let remark = format!(
        "This scenario does not break {}. {} of its {} steps are possible.",
        scenario.claim,
        trace.steps.len(),
        scenario.steps.len()
    );
    let route = trace.route(&walk.initials(), |state| walk.steps(state));
    (DatedRoute { release: None, route: route.expect("the trace is the model's") }, Some(remark))
}
