//! The form of the reply to `INFO`.

use super::keyword;

/// A heading, and the lines below it.
pub(crate) type InfoSection = (&'static str, Vec<String>);

/// As in Redis, only its own name, `all` and `everything` ask for this section.
pub(crate) const COMMANDSTATS: &str = "Commandstats";

/// The text of the sections that a client has asked for.
pub(crate) fn chosen_sections(sections: &[InfoSection], asked: &[&[u8]]) -> String {
    let names = |names: &[&'static str]| asked.iter().any(|word| keyword(word, names).is_some());
    let wants_default = asked.is_empty() || names(&["default"]);

    let mut texts = Vec::new();
    for (name, lines) in sections {
        if names(&[name, "all", "everything"]) || (wants_default && *name != COMMANDSTATS) {
            let lines: String = lines.iter().flat_map(|line| [line, "\r\n"]).collect();
            texts.push(format!("# {name}\r\n{lines}"));
        }
    }
    texts.join("\r\n")
}
