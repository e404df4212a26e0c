//! The command `quorate-model record`, the first part of `just record`. It accepts new counts, and never a
//! new verdict.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use quorate_checker::one_server::{self as servers, OneServerCheck};
use quorate_checker::slices::{self, counts};
use quorate_checker::state_space::slice::Slice;
use quorate_model::ledger;
use quorate_model::ledger::results::{Record, RecordedResult};

use super::catalogue_run::CatalogueRun;
use super::claims::{DEEP, RESULTS, load, refused};
use super::{
    AS_DECLARED, Usage, VIOLATED, grouped, mutants, number_of_threads, one_server, slice_named,
    threads,
};

const COUNTS: &str = "model/checker/counts.txt";
const COUNTEREXAMPLES: &str = "model/counterexamples.txt";
const LEDGER: &str = "CLAIMS.md";
/// The pages that quote the counts of slices.
const PAGES: [&str; 2] = ["README.md", "docs/audit/one-claim.md"];

/// A smaller number on a page may mean something else than a count of states.
const LEAST_QUOTED_COUNT: u64 = 10_000;

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// Record only these slices and one-server checks (default: all but the deep slices, and the mutants)
    names: Vec<String>,
    /// Then also record the deep slices that have no present result. This takes much longer
    #[arg(long)]
    deep: bool,
    /// The number of checker threads (default: one for each core)
    #[arg(long, value_name = "N", value_parser = number_of_threads)]
    threads: Option<usize>,
}

pub(super) fn run(arguments: &Arguments) -> Result<u8, Usage> {
    let threads = threads(arguments.threads);
    let (slices, servers) = chosen(&arguments.names)?;
    let mut files = RecordedFiles::read()?;

    let check = if arguments.names.is_empty() { CatalogueRun::whole } else { CatalogueRun::part };
    let mut code = files.accept(check(&slices, &servers, threads))?;
    if !arguments.deep {
        return Ok(code);
    }

    // Each deep slice is saved by itself, so an interruption loses only one.
    for slice in slices::larger() {
        let is_present = files.record.deep.of(slice.name).is_some_and(|it| it.is_present(&slice));
        if code == AS_DECLARED && !is_present {
            let unpinned = Slice { pinned: None, ..slice };
            code = files.accept(CatalogueRun::part(&[unpinned], &[], threads))?;
        }
    }
    Ok(code)
}

/// The checks to run, without their counts.
fn chosen(names: &[String]) -> Result<(Vec<Slice>, Vec<OneServerCheck>), Usage> {
    let mut slices = Vec::new();
    let mut servers = Vec::new();
    if names.is_empty() {
        // The slices that run only by name have counts too.
        slices.extend(slices::all().into_iter().filter(|slice| !slice.deep));
        servers = servers::all();
    }

    for name in names {
        if one_server::is_named(name) {
            servers.extend(one_server::named(name)?);
        } else {
            slices.push(slice_named(name)?);
        }
    }

    slices.iter_mut().for_each(|slice| slice.pinned = None);
    servers.iter_mut().for_each(|check| check.pinned = 0);
    Ok((slices, servers))
}

/// The contents of the files, which may be newer than this program.
struct RecordedFiles {
    counts: String,
    record: Record,
}

impl RecordedFiles {
    fn read() -> Result<RecordedFiles, Usage> {
        let counts =
            fs::read_to_string(COUNTS).map_err(|it| refused("read", COUNTS.as_ref(), &it))?;
        let record = Record { results: load(RESULTS.as_ref())?, deep: load(DEEP.as_ref())? };
        Ok(RecordedFiles { counts, record })
    }

    /// Writes the files if every verdict is both the declared and the recorded one. Returns the exit code.
    fn accept(&mut self, mut run: CatalogueRun) -> Result<u8, Usage> {
        // A new count is no unexpected result here.
        run.servers.iter_mut().for_each(|result| result.check.pinned = result.states);
        let code = run.conclude().max(self.take_results(&run));
        if code != AS_DECLARED {
            say!("Only counts may change, so nothing of this run was recorded");
            return Ok(code);
        }

        let before = self.counts.clone();
        self.take_counts(&run);
        for path in PAGES {
            if let Ok(page) = fs::read_to_string(path) {
                write(path, &with_new_counts(page, &before, &self.counts))?;
            }
        }

        write(COUNTS, &self.counts)?;
        write(RESULTS, &self.record.results.text())?;
        write(DEEP, &self.record.deep.text())?;
        if let Some(killed) = &run.mutants {
            write(COUNTEREXAMPLES, &mutants::scenarios(killed))?;
        }
        write(LEDGER, &ledger::page(&self.record))?;
        Ok(code)
    }

    fn take_results(&mut self, run: &CatalogueRun) -> u8 {
        let mut code = AS_DECLARED;
        for result in run.slices.iter().filter(|it| it.complaint().is_none()) {
            let Record { results, deep } = &mut self.record;
            let (path, file) = if result.slice.deep { (DEEP, deep) } else { (RESULTS, results) };
            let fresh = RecordedResult::of(result);

            match file.of(&fresh.slice) {
                Some(kept) if kept.verdict != fresh.verdict => {
                    let name = &fresh.slice;
                    let was = &kept.verdict;
                    let is = &fresh.verdict;
                    say_folded!(
                        "{name} was {was}, and is now {is}. If you meant that, delete its line in {path}"
                    );
                    code = VIOLATED;
                }
                // A new date and duration would only hide the real changes in the diff.
                Some(kept) if kept.agrees_with(&fresh) => {}
                _ => file.take(fresh),
            }
        }
        code
    }

    fn take_counts(&mut self, run: &CatalogueRun) {
        let mut counts = counts::parse(&self.counts);
        let of_slices = run.slices.iter().map(|it| (it.slice.name, it.unique));
        let of_servers = run.servers.iter().map(|it| (it.check.name, it.states));
        for (name, count) in of_slices.chain(of_servers) {
            let before = counts.insert(name, count);
            if before != Some(count) {
                say!(
                    "{name}: {} states, before {}",
                    grouped(count),
                    before.map_or("none".to_owned(), grouped)
                );
            }
        }

        let mut known = BTreeSet::from_iter(slices::all().iter().map(|it| it.name));
        known.extend(servers::all().iter().map(|it| it.name));
        counts.retain(|name, _| known.contains(name));
        self.counts = counts::text(&counts);
    }
}

/// Replaces the counts of the slices that the page names.
fn with_new_counts(mut page: String, before: &str, after: &str) -> String {
    let after = counts::parse(after);
    for (name, old) in counts::parse(before) {
        if old >= LEAST_QUOTED_COUNT
            && page.contains(name)
            && let Some(new) = after.get(name)
        {
            page = page.replace(&format!(" {} ", grouped(old)), &format!(" {} ", grouped(*new)));
        }
    }
    page
}

/// Leaves an equal file alone, because Cargo would build the checker again.
fn write(path: &str, text: &str) -> Result<(), Usage> {
    if fs::read_to_string(path).ok().as_deref() != Some(text) {
        fs::write(path, text).map_err(|error| refused("write", Path::new(path), &error))?;
        say!("{path} is written");
    }
    Ok(())
}
