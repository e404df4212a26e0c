//! Finds the function behind each step, guard and refusal, with its source text. The page therefore
//! shows the code without network access.
//!
//! The tables below only name functions. Line numbers, descriptions and thesis sections come from
//! the sources that this program was built from, so they are never outdated.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::rules::spec_functions::SpecFunction;
use serde::Serialize;

/// Pairs each path from the root of the repository with the text of its file. `build.rs` finds the folder.
macro_rules! embedded {
    ($($path:literal,)*) => { [$((
        concat!("spec/src/", $path),
        include_str!(concat!("../../../", env!("QUORATE_SPEC_SOURCES"), "/", $path)),
    )),*] };
}

/// The files of the specification that the tables refer to, embedded in this program.
const FILES: [(&str, &str); 18] = embedded![
    "rules.rs",
    "protocol.rs",
    "configuration.rs",
    "read_view.rs",
    "transition/append_entries.rs",
    "transition/durability.rs",
    "transition/election.rs",
    "transition/failover.rs",
    "transition/lost_snapshot.rs",
    "transition/membership.rs",
    "transition/pre_vote.rs",
    "transition/read.rs",
    "transition/replication.rs",
    "transition/request_vote.rs",
    "transition/snapshot.rs",
    "transition/term.rs",
    "transition/transfer.rs",
    "transition/transmit.rs",
];

/// A function with its source text.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct FunctionSource {
    /// The function's file, from the root of the repository.
    pub file: &'static str,
    /// The function's name.
    pub function: &'static str,
    /// The line number of the function's name, counted from 1.
    pub line: usize,
    /// The function's doc comment.
    pub says: String,
    /// The thesis sections that the function or its file cites.
    pub thesis: String,
    /// The source text, including the doc comment.
    pub text: String,
}

/// All functions that the tables name, by key.
pub(crate) static SOURCES: LazyLock<BTreeMap<String, FunctionSource>> = LazyLock::new(|| {
    SpecFunction::all().filter_map(|place| Some((place.key(), find(place)?))).collect()
});

/// Finds the function in its source file. `None` if it does not exist.
#[must_use]
pub fn find(place: SpecFunction) -> Option<FunctionSource> {
    let SpecFunction { file, function } = place;
    let (_, text) =
        FILES.iter().chain(&quorate_checker::SOURCES).find(|(name, _)| *name == file)?;
    let lines: Vec<&str> = text.lines().collect();

    // rustfmt ends a function at the indentation at which it begins.
    let at = lines.iter().position(|line| begins_function(line, function))?;
    let first = at - lines[..at].iter().rev().take_while(|line| is_doc_or_attribute(line)).count();
    let indent = lines[at].len() - lines[at].trim_start().len();
    let end = format!("{}}}", " ".repeat(indent));
    let last = at + lines[at..].iter().position(|line| **line == end)?;

    let docs = lines[first..at].iter().filter_map(|line| line.trim_start().strip_prefix("///"));
    let docs = docs.map(str::trim).collect::<Vec<_>>().join(" ");
    let module = lines.iter().map_while(|line| line.strip_prefix("//!")).map(str::trim);
    let module = module.collect::<Vec<_>>().join(" ");
    let says = if docs.is_empty() { opening(&module) } else { docs.clone() };
    let thesis = thesis_of(function, &docs, &lines[..first], &module);

    let unindented = lines[first..=last].iter().map(|line| line.get(indent..).unwrap_or_default());
    let text = unindented.collect::<Vec<_>>().join("\n");
    Some(FunctionSource { file, function, line: at + 1, says, thesis, text })
}

fn begins_function(line: &str, function: &str) -> bool {
    let after_name = line.split_once("fn ").and_then(|(_, rest)| rest.strip_prefix(function));
    after_name.is_some_and(|rest| rest.starts_with(['(', '<']))
        && !line.trim_start().starts_with("//")
}

fn is_doc_or_attribute(line: &str) -> bool {
    line.trim_start().starts_with("///") || line.contains("#[")
}

/// The thesis sections of a function, from the nearest text that cites some.
fn thesis_of(function: &str, docs: &str, lines_above: &[&str], module: &str) -> String {
    // Guards stand below section comments that cite the thesis.
    let mut above = lines_above.iter().rev().map(|line| line.trim_start());
    let heading = above.find(|line| line.starts_with("// ") && line.contains('§'));

    let listed = UNCITED_SECTIONS.iter().find(|(name, _)| *name == function);
    let listed = listed.map_or("", |(_, sections)| *sections);

    let cited = [docs, heading.unwrap_or_default(), listed, module].map(sections);
    cited.into_iter().find(|sections| !sections.is_empty()).unwrap_or_default()
}

/// What a mutant does instead of its rule: its row in the table of guards.
#[must_use]
pub fn instead(mutation: Mutation) -> String {
    let table = quorate_testbed::GUARDS_SOURCE;
    let opens = |line: &str| {
        let rest = line.trim_start().strip_prefix(mutation.name());
        rest.is_some_and(|rest| rest.starts_with(" =>") || rest.starts_with(" if "))
    };
    let mut lines = table.lines().skip_while(|line| !opens(line)).peekable();
    let indent = lines.peek().map_or(0, |line| line.len() - line.trim_start().len());

    let mut text = String::new();
    for line in lines {
        let line = line.get(indent..).unwrap_or_default();
        text.push_str(if text.is_empty() { &line[mutation.name().len() + 1..] } else { line });
        // A row ends with a comma at its own indentation.
        if line.ends_with(',') && !line.starts_with(' ') {
            break;
        }
        text.push('\n');
    }

    let text = text.trim_start_matches("=> ").trim_end_matches(',');
    match text.strip_prefix("if ").and_then(|rest| rest.split_once(" => ")) {
        Some((when, then)) => format!("if {when} {{\n    {then}\n}}"),
        None => text.to_owned(),
    }
}

/// The thesis sections of functions that cite none, in files that cite none.
const UNCITED_SECTIONS: [(&str, &str); 7] = [
    ("start", "§3.8"),
    ("is_possible", "§4.1"),
    ("lease_read", "§6.4.1"),
    ("advance", "§6.4.1"),
    ("poll_transmit", "§3.5"),
    ("learn_commit", "§3.6.3"),
    ("leader_lost", "§4.2.3"),
];

/// The first sentence of a module's doc comment.
fn opening(module: &str) -> String {
    module.split_inclusive(". ").next().unwrap_or_default().trim().to_owned()
}

/// The thesis sections that a text cites, for example `§3.4, §3.6.1`.
fn sections(text: &str) -> String {
    let cited = text.split('§').skip(1).map(|rest| {
        let section: String =
            rest.chars().take_while(|c| c.is_ascii_digit() || *c == '.').collect();
        format!("§{}", section.trim_end_matches('.'))
    });
    let mut cited: Vec<String> = cited.filter(|section| section.len() > "§".len()).collect();
    cited.dedup();
    cited.join(", ")
}
