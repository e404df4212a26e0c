//! Checks that the README shows the state diagram that the table of transitions generates.
#![allow(missing_docs)]
#![allow(clippy::disallowed_methods)] // A test may read its environment; the specification not.

use std::path::Path;

const BEGIN: &str = "```mermaid\n";
const END: &str = "```\n";

/// Claim StateTransitions. `just record` rewrites the README instead.
#[test]
fn the_readme_shows_the_current_state_diagram() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../README.md");
    let readme = std::fs::read_to_string(&path).expect("spec/README.md exists");
    let (before, rest) = readme.split_once(BEGIN).expect("a fenced mermaid block");
    let (block, after) = rest.split_once(END).expect("the mermaid block has an end");
    let diagram = quorate_spec::role::diagram();
    if std::env::var("QUORATE_BLESS").is_ok_and(|bless| bless == "1") {
        let blessed = format!("{before}{BEGIN}{diagram}{END}{after}");
        std::fs::write(&path, blessed).expect("spec/README.md can be written");
        return;
    }
    assert_eq!(
        block, diagram,
        "spec/README.md shows another diagram than role::TRANSITIONS draws. If the change is \
         meant: just record"
    );
}
