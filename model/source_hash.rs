//! Hashes the code that decides the recorded results: one hash for the specification, and one for each model.

use std::collections::BTreeMap;
use std::path::Path;

use sha2::{Digest, Sha256};

/// The text of each file, by a name such as `spec/transition/term.rs`.
pub(crate) type Sources = BTreeMap<String, String>;

/// What decides no result. Every other file is hashed, so a new file is too.
const UNHASHED: &[&str] = &[
    // Each result has the bounds and the claims of its slice.
    "spec/property/entry.rs",
    "checker/slices/",
    "checker/one_server/catalogue.rs",
    // The clusters of users, with their warnings and advice.
    "checker/cluster/",
    "checker/lib.rs",
    // Words for people.
    "checker/links/story.rs",
    "checker/links/table.rs",
    "checker/search/explain.rs",
    "checker/search/narrate.rs",
    "checker/search/progress.rs",
    "checker/search/whole.rs",
    "checker/state_space/render.rs",
    "spec/property/entry/guards.rs",
    "testbed/rules/exempt.rs",
    "testbed/rules/mutants.rs",
    "testbed/rules/spec_functions.rs",
    "testbed/server/narrate.rs",
    // Only replays use the rules of earlier releases.
    "testbed/rules/released.rs",
    // A search that meets these limits has no result.
    "checker/search/interrupt.rs",
    "checker/search/resources.rs",
    "checker/search/usable_memory.rs",
    "actors/search/memory.rs",
    // It only sizes the tables and the rounds.
    "checker/search/breadth_first/memory.rs",
    // Of the actor model, only the verdicts and counts of exhaustive searches are recorded.
    "actors/register.rs",
    "actors/scenarios/walks.rs",
    "actors/search/coverage.rs",
    "actors/walk/",
    "actors/words/",
    "actors/symbolic/tests/",
];

/// Every source file below this folder. The names begin with `name`.
pub(crate) fn read(name: &str, folder: &Path) -> Sources {
    let mut sources = Sources::new();
    for entry in std::fs::read_dir(folder).expect("the sources are beside the model") {
        let entry = entry.expect("an entry of the folder can be read");
        let (name, path) = (format!("{name}/{}", entry.file_name().display()), entry.path());
        if path.is_dir() {
            sources.extend(read(&name, &path));
        } else if name.ends_with(".rs") {
            sources.insert(name, std::fs::read_to_string(path).expect("a source file is text"));
        }
    }
    sources
}

/// The specification's hash, and the hash of the larger checker's model.
pub(crate) fn hashes(sources: &Sources) -> [String; 2] {
    [
        hash(sources, is_protocol),
        hash(sources, |name| !is_protocol(name) && !name.starts_with("actors/")),
    ]
}

/// The hash of the actor model, with its table of steps and the monitor that judges its steps.
pub(crate) fn hash_of_actors(sources: &Sources) -> String {
    hash(sources, |name| name.starts_with("actors/") || name.starts_with("spec/monitor/"))
}

/// The hash of the code that says whether a claim holds.
pub(crate) fn hash_of_claims(sources: &Sources) -> String {
    hash(sources, |name| {
        name.starts_with("spec/property/")
            || name.starts_with("checker/") && name.ends_with("/properties.rs")
    })
}

/// The monitor takes no step. The models judge with it.
fn is_protocol(name: &str) -> bool {
    name.starts_with("spec/") && !name.starts_with("spec/monitor/")
}

fn hash(sources: &Sources, covers: fn(&str) -> bool) -> String {
    let mut hash = Sha256::new();
    for (name, text) in sources {
        if covers(name) && !UNHASHED.iter().any(|start| name.starts_with(start)) {
            hash.update(format!("{name}\n{}\n", deciding_lines(text).join("\n")));
        }
    }
    hash.finalize().iter().take(6).map(|byte| format!("{byte:02x}")).collect()
}

/// The lines without comments and without the items that format. rustfmt ends an item at the indentation
/// at which it begins.
fn deciding_lines(text: &str) -> Vec<&str> {
    let (mut lines, mut kept) = (text.lines(), Vec::new());
    while let Some(line) = lines.next() {
        let code = line.trim();
        if begins_formatting(code) {
            let end = format!("{}}}", &line[..line.len() - line.trim_start().len()]);
            lines.find(|line| *line == end);
        } else if !code.is_empty()
            && !imports_wording(code)
            && !["//", "#[must_use]", "use core::fmt", "use std::fmt"]
                .iter()
                .any(|it| code.starts_with(it))
        {
            kept.push(code);
        }
    }
    kept
}

/// Whether this line only imports from a file `narrate.rs`, which is not hashed either.
fn imports_wording(line: &str) -> bool {
    line.starts_with("use ") && line.contains("::narrate::") && line.ends_with(';')
}

/// Whether this line begins an implementation of `Display` or `Debug`, or a function that makes text.
fn begins_formatting(line: &str) -> bool {
    let Some(head) = line.strip_suffix(" {").filter(|_| !line.starts_with("//")) else {
        return false;
    };
    let shows =
        head.starts_with("impl") && (head.contains("Display for ") || head.contains("Debug for "));
    shows
        || head.contains("fn ") && (head.ends_with("-> String") || head.ends_with("-> fmt::Result"))
}
