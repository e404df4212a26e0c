//! Writes the text of a state whose hash is the state's fingerprint in exports and links.

use quorate_testbed::frozen::Frozen;

use crate::state_space::state::{Budget, State};

impl State {
    /// The servers, messages, budgets and clocks, and the names of these false claims or invariants.
    /// Every release writes the same text.
    #[must_use]
    pub fn saved_text(&self, broken: &[&str]) -> String {
        let servers = Vec::from_iter(self.servers.iter().map(|server| &**server)).text();
        let net = Vec::from_iter(self.net.iter().map(|envelope| &**envelope)).text();
        let budget = budget_text(self.budget);
        let clocks = self.clocks.packed();
        let broken = Vec::from_iter(broken.iter().copied().map(quoted)).join(", ");
        format!("({servers}, {net}, {budget}, Leeway({clocks}), [{broken}])")
    }
}

fn budget_text(budget: Budget) -> String {
    let Budget { crashes, commands, changes, wipes, snapshots, reads, transfers, cut, .. } = budget;
    format!(
        "Budget {{ crashes: {crashes}, commands: {commands}, changes: {changes}, wipes: {wipes}, \
         snapshots: {snapshots}, reads: {reads}, transfers: {transfers}, cut: {cut} }}"
    )
}

/// The name as a string literal of Rust.
fn quoted(name: &str) -> String {
    let escaped = name.chars().map(|character| match character {
        '\'' => character.to_string(),
        _ => character.escape_debug().to_string(),
    });
    format!("\"{}\"", String::from_iter(escaped))
}
