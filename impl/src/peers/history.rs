//! What a node remembers of earlier runs, its own and those of its peers, and the file that holds it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use quorate_spec::watermark::Watermark;
use quorate_spec::{Index, NodeId, Term};

use super::files::sealed;
use super::testimony::Directories;

/// The contents of the file `history`. The register limits the number of peers.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct PeerHistory {
    /// Whether a peer has found this directory to be an old copy.
    pub(super) is_old_copy: bool,
    pub(super) marks: BTreeMap<NodeId, PeerMark>,
    /// For each peer, the entries of its register that this node's register lacks or contradicts.
    pub(super) hearsay: BTreeMap<NodeId, Directories>,
    /// The program's list of addresses at the last start.
    pub(super) listed: BTreeMap<NodeId, String>,
    /// The nodes whose saved addresses are void: see `relocation.rs`.
    pub(super) left_behind: BTreeSet<NodeId>,
}

/// How far a peer's directory has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct PeerMark {
    pub(super) directory: u64,
    /// The number of the peer's latest run that was not on an old copy.
    pub(super) run: u64,
    pub(super) kept: Watermark,
}

/// Whether the file `history` with this text says that its directory is an old copy.
pub(crate) fn says_old_copy(text: &str) -> bool {
    PeerHistory::parse(text).is_some_and(|history| history.is_old_copy)
}

impl PeerHistory {
    pub(super) fn print(&self) -> String {
        let mut text = "quorate history 1\n".to_owned();
        text.extend(self.is_old_copy.then_some("old copy\n"));
        // Writing to a string cannot fail.
        for (id, PeerMark { directory, run, kept: Watermark { term, index } }) in &self.marks {
            let (term, index) = (term.0, index.0);
            let _ = writeln!(
                text,
                "node {id} directory {directory:016x} run {run:016x} term {term} entry {index}"
            );
        }
        for (peer, met) in &self.hearsay {
            for (id, directory) in met {
                let _ = writeln!(text, "peer {peer} met {id} directory {directory:016x}");
            }
        }
        for (id, address) in &self.listed {
            let _ = writeln!(text, "listed {id} at {address}");
        }
        for id in &self.left_behind {
            let _ = writeln!(text, "left {id}");
        }
        sealed(text)
    }

    pub(super) fn parse(text: &str) -> Option<PeerHistory> {
        let mut history = PeerHistory::default();
        let node = |text: &str| text.parse().ok().map(NodeId);
        let hex = |text: &str| u64::from_str_radix(text, 16).ok();
        for line in text.lines() {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["old", "copy"] => history.is_old_copy = true,
                ["node", id, _, directory, _, run, _, term, _, index] => {
                    let (term, index) = (Term(term.parse().ok()?), Index(index.parse().ok()?));
                    let (directory, run) = (hex(directory)?, hex(run)?);
                    let mark = PeerMark { directory, run, kept: Watermark { term, index } };
                    history.marks.insert(node(id)?, mark);
                }
                ["peer", peer, _, id, _, directory] => {
                    let met = history.hearsay.entry(node(peer)?).or_default();
                    met.insert(node(id)?, hex(directory)?);
                }
                ["listed", id, _, address] => {
                    history.listed.insert(node(id)?, address.to_owned());
                }
                ["left", id] => history.left_behind.extend([node(id)?]),
                _ => {}
            }
        }
        (history.print() == text).then_some(history)
    }
}
