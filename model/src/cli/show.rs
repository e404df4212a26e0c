//! Shows a run in the Explorer, or writes it to a file. `explore` and `check --export` end here.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use quorate_checker::search::narrate;
use quorate_model::explorer::{
    Counterexample, OneServerWalk, Page, Walk, actions_of, exit_at_signal, export, itf, link,
    recorded_walk, serve_all, stateright_link, with_tours,
};
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::rules::released::Release;

use super::question::{Answer, Question};
use super::traces::ClaimRoute;
use super::{AS_DECLARED, Usage, folded, is_standard_output, slice_named, write_document};

pub(super) const ONLY_COUNTEREXAMPLES: &str = "only a counterexample in a slice can be saved as a regression \
    scenario: add --mutant or --claim and leave out --actors, or choose a file name that ends in .json";

/// Where to show a walk: in the browser or in a file.
pub(super) struct Destination<'a> {
    pub(super) at: SocketAddr,
    pub(super) export: Option<&'a Path>,
    pub(super) remote: bool,
    /// The page that the printed link opens.
    pub(super) page: Page,
    /// The link of an imported path. It replaces the path to the end of a recorded run.
    pub(super) link: Option<&'a str>,
    /// Whether the trace has been printed already.
    pub(super) is_printed: bool,
}

/// Writes a run that `check` has found, if there is a file for it.
pub(super) fn export_route(
    file: Option<&Path>,
    found: Option<ClaimRoute<'_>>,
) -> Result<(), Usage> {
    let Some(path) = file else { return Ok(()) };
    let Some(ClaimRoute { slice, mutation, claim, route }) = found else {
        say!("There is no violation, so {} is not written.", path.display());
        return Ok(());
    };

    // `check --claim` drops the other claims, but an import has all claims of the slice.
    let slice = slice_named(slice.name)?;
    let question = Question {
        slice: Some(slice),
        mutation,
        claim: Some(claim),
        steps: Some(route),
        ..Question::default()
    };
    answer(&question, slice.actors, &Destination::file(path)).map(|_| ())
}

/// Writes a run of a one-server check.
pub(super) fn export_run(file: &Path, walk: OneServerWalk) -> Result<(), Usage> {
    let actions = walk.actions();
    finish(vec![walk], &actions, "The violation", &Destination::file(file)).map(|_| ())
}

/// Finds the run that the question asks for, and serves or exports it.
pub(super) fn answer(question: &Question<'_>, actors: bool, to: &Destination) -> Result<u8, Usage> {
    let dated = question.dated(actors);
    let question = &Question {
        steps: dated.as_ref().map(|dated| &dated.route[..]).or(question.steps),
        release: dated.as_ref().map_or(question.release, |dated| dated.release),
        ..*question
    };

    let to = &to.for_replay(question.release);
    let mutation = question.mutation;
    if !actors {
        return match question.of_slices()? {
            Answer::Start(walk) => open(vec![walk], to),
            Answer::Run(walk, trace) => finish(vec![walk], &trace.actions(), "The last step", to),
            Answer::Violation(found) => show(found, mutation, to),
        };
    }

    let (walk, run) = question.of_actors()?;
    let Some((run, claim)) = run else {
        if let Some(file) = to.export.filter(|_| question.is_search()) {
            return Err(nothing_to_export(file));
        }
        return open(if mutation.is_none() { with_tours(walk) } else { vec![walk] }, to);
    };
    let Some(claim) = claim else {
        return finish(vec![walk], &run.actions(), "The last step", to);
    };

    to.print_trace(mutation, &narrate::trace(&walk.model().raft, &run.trace(walk.model()), claim));
    finish(vec![walk], &run.actions(), "The violation", to)
}

impl Destination<'_> {
    /// The file for a run that has been printed already.
    fn file(file: &Path) -> Destination<'_> {
        let at = SocketAddr::from(([127, 0, 0, 1], 0));
        Destination {
            at,
            export: Some(file),
            remote: false,
            page: Page::Quorate,
            link: None,
            is_printed: true,
        }
    }

    /// Prints the note about a replay under the rules of an earlier release. Stateright's page would search
    /// under these rules, so such a replay opens on Quorate's page.
    fn for_replay(&self, release: Option<Release>) -> Destination<'_> {
        let Some(release) = release else { return Destination { ..*self } };
        say_folded!("{}\n", release.note());
        if self.page == Page::Stateright {
            say!(
                "Stateright's page has only today's rules, so this run opens on Quorate's page.\n"
            );
        }
        Destination { page: Page::Quorate, ..*self }
    }

    /// A recorded run under the rules that it needs, with their release.
    pub(super) fn replay<W: Walk<State = usize>>(
        &self,
        walk_of: impl Fn(Option<Release>) -> Result<W, Usage>,
    ) -> Result<(Option<Release>, W), Usage> {
        let (release, walk) = recorded_walk(self.link, walk_of)?;
        if let Some(release) = release {
            say_folded!("{}\n", release.note());
        }
        Ok((release, walk))
    }

    pub(super) fn print_trace(&self, mutation: Option<Mutation>, trace: &str) {
        if !self.is_printed {
            introduce(mutation);
            say!("{}\n", folded(trace));
        }
    }
}

pub(super) fn nothing_to_export(file: &Path) -> Usage {
    Usage(format!("the search has found no violation, so {} is not written", file.display()))
}

pub(super) fn introduce(mutation: Option<Mutation>) {
    if let Some(mutation) = mutation {
        say_folded!("{}: {}", mutation.name(), mutation.about());
    }
}

/// Prints the trace, then serves it or writes it to a file.
fn show(found: Counterexample, mutation: Option<Mutation>, to: &Destination) -> Result<u8, Usage> {
    to.print_trace(mutation, &narrate::trace(found.walk.model(), &found.trace, found.claim));
    if let Some(file) = to.export.filter(|file| is_scenario(file)) {
        return write(file, found.scenario().to_string().trim_end());
    }
    finish(vec![found.walk], &found.trace.actions(), "The violation", to)
}

pub(super) fn is_itf(file: &Path) -> bool {
    file.to_string_lossy().to_ascii_lowercase().ends_with(".itf.json")
}

pub(super) fn is_scenario(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "scenario")
}

/// Serves the walks, or writes the path of the first one through these actions to a file. `end` names
/// the path's last state.
pub(super) fn finish<W: Walk>(
    walks: Vec<W>,
    actions: &[W::Action],
    end: &str,
    to: &Destination,
) -> Result<u8, Usage> {
    let imported = to.link.map(|link| actions_of(&walks[0], link)).transpose();
    let imported = imported.map_err(|why| Usage(why.to_owned()))?;
    let actions = imported.as_deref().unwrap_or(actions);

    match to.export {
        Some(file) => export_path(walks, actions, file),
        None => serve(walks, actions, end, to),
    }
}

fn serve<W: Walk>(
    mut walks: Vec<W>,
    actions: &[W::Action],
    end: &str,
    to: &Destination,
) -> Result<u8, Usage> {
    exit_at_signal();
    match to.page {
        Page::Quorate => say!("{end} in the Explorer: {}", link(&walks[0], to.at, actions)),
        Page::Stateright => {
            let first = Arc::new(walks.remove(0));
            let why =
                "Stateright's page needs a model, and this is a single run: leave out --stateright";
            let link =
                stateright_link(&first, to.at, actions).ok_or_else(|| Usage(why.to_owned()))?;
            walks.insert(0, Arc::into_inner(first).expect("a link keeps no walk"));
            say!("{end} in Stateright's Explorer: {link}");
        }
    }

    say!("Press Ctrl-C to stop.");
    serve_all(walks, to.at, to.page, to.remote).map_err(|error| Usage(error.to_string()))?;
    Ok(AS_DECLARED)
}

fn export_path<W: Walk>(
    mut walks: Vec<W>,
    actions: &[W::Action],
    file: &Path,
) -> Result<u8, Usage> {
    if is_scenario(file) {
        return Err(Usage(ONLY_COUNTEREXAMPLES.to_owned()));
    }

    let document = export(walks.swap_remove(0), actions).expect("the path belongs to the walk");
    let document = if is_itf(file) { itf(&document) } else { document };
    let text =
        serde_json::to_string_pretty(&document).expect("the keys of the document are strings");
    write(file, &text)
}

pub(super) fn write(file: &Path, text: &str) -> Result<u8, Usage> {
    write_document(file, text)?;
    if !is_standard_output(file) {
        say!("written to {}", file.display());
    }
    Ok(AS_DECLARED)
}

fn open<W: Walk>(walks: Vec<W>, to: &Destination) -> Result<u8, Usage> {
    let header = walks[0].header();
    say!("{} {}: {}", header.kind, header.slice, header.about);
    say!("{}\n", header.bounds);
    finish(walks, &[], "The start", to)
}
