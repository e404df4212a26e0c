//! What a node remembers of earlier runs, its own and those of its peers, and the files that hold it.
//!
//! The file `history` has the form of release 4. The file `evidence` has the rest. A crash or release 4 may leave
//! it outdated, so its line about a peer counts only if `history` names the same run.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use quorate_spec::watermark::Watermark;
use quorate_spec::{EntryId, Index, NodeId, Term};
use serde::{Deserialize, Serialize};

use super::admission::evidence::{Kept, LogOutline};
use super::files::sealed;
use super::testimony::Directories;

/// The contents of both files. The register limits the number of peers.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct PeerHistory {
    /// Whether a peer has found this directory to be an old copy.
    pub(super) is_old_copy: bool,
    /// The entries that this node has committed.
    pub(super) committed: LogOutline,
    pub(super) marks: BTreeMap<NodeId, PeerMark>,
    /// For each peer, the entries of its register that this node's register lacks or contradicts.
    pub(super) hearsay: BTreeMap<NodeId, Directories>,
    /// The program's list of addresses at the last start.
    pub(super) listed: BTreeMap<NodeId, String>,
    /// The nodes whose saved addresses are void: see `relocation.rs`.
    pub(super) left_behind: BTreeSet<NodeId>,
}

/// How far a peer's directory has come. Introductions carry it, so never change the fields.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub(super) struct PeerMark {
    pub(super) directory: u64,
    /// The number of the peer's latest run that was not on an old copy.
    pub(super) run: u64,
    /// The accepted run before that one. If it speaks again, two processes run side by side.
    pub(super) earlier_run: u64,
    pub(super) kept: Kept,
}

/// Whether the file `history` with this text says that its directory is an old copy.
pub(crate) fn says_old_copy(text: &str) -> bool {
    PeerHistory::parse(text).is_some_and(|history| history.is_old_copy)
}

impl PeerHistory {
    /// Whether the history should be saved now, and not with the next periodic save.
    pub(super) fn is_urgent_after(&self, saved: &PeerHistory) -> bool {
        self.is_old_copy != saved.is_old_copy || self.hearsay != saved.hearsay
    }

    /// The texts of `history` and `evidence`.
    pub(super) fn print(&self) -> [String; 2] {
        [self.print_history(), self.print_evidence()]
    }

    fn print_history(&self) -> String {
        let mut text = "quorate history 1\n".to_owned();
        if self.is_old_copy {
            text += "old copy\n";
        }

        // Writing to a string cannot fail.
        for (id, PeerMark { directory, run, kept, .. }) in &self.marks {
            let term = kept.term.0;
            let index = kept.length.0;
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
        for line in text.lines() {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["old", "copy"] => history.is_old_copy = true,
                ["node", id, _, directory, _, run, _, term, _, index] => {
                    let term = Term(term.parse().ok()?);
                    let index = Index(index.parse().ok()?);
                    let mark = PeerMark {
                        directory: hex(directory)?,
                        run: hex(run)?,
                        kept: Watermark { term, index }.into(),
                        ..PeerMark::default()
                    };
                    history.marks.insert(node(id)?, mark);
                }
                ["peer", peer, _, id, _, directory] => {
                    let met = history.hearsay.entry(node(peer)?).or_default();
                    met.insert(node(id)?, hex(directory)?);
                }
                ["listed", id, _, address] => {
                    history.listed.insert(node(id)?, address.to_owned());
                }
                ["left", id] => {
                    history.left_behind.insert(node(id)?);
                }
                _ => {}
            }
        }

        // Printing the history again checks the rest of the text, with its checksum.
        if history.print_history() == text { Some(history) } else { None }
    }

    fn print_evidence(&self) -> String {
        let mut text = "quorate evidence 1\n".to_owned();
        for EntryId { term, index } in &self.committed.0 {
            text += &format!("committed {} of {}\n", index.0, term.0);
        }

        for (id, PeerMark { run, earlier_run, kept, .. }) in &self.marks {
            let EntryId { term: Term(of), index: Index(index) } = kept.entry;
            let term = kept.term.0;
            text += &format!(
                "node {id} run {run} after {earlier_run} entry {index} of {of} term {term}"
            );
            if let Some(vote) = kept.vote {
                text += &format!(" vote {vote}");
            }
            text.push('\n');
        }
        sealed(text)
    }

    /// Adds the contents of the file `evidence`. `None` if it is damaged.
    pub(super) fn add_evidence(&mut self, text: &str) -> Option<()> {
        let (body, _) = text.rsplit_once("checksum")?;
        if sealed(body.to_owned()) != text {
            return None;
        }

        for line in body.strip_prefix("quorate evidence 1\n")?.lines() {
            let numbers: Vec<u64> = line.split(' ').filter_map(|it| it.parse().ok()).collect();
            match (line.split(' ').next()?, &numbers[..]) {
                ("committed", &[index, term]) => self.committed.0.push(entry_id(index, term)),
                ("node", &[peer, run, earlier, index, of, term, ref vote @ ..]) => {
                    let mark = self.marks.get_mut(&NodeId(peer)).filter(|it| it.run == run);
                    let Some(mark) = mark else { continue };

                    let vote = vote.first().copied().map(NodeId);
                    let entry = entry_id(index, of);
                    let kept = Kept { term: Term(term), vote, length: entry.index, entry };
                    mark.earlier_run = earlier;
                    mark.kept = mark.kept.raised_to(kept);
                }
                _ => {}
            }
        }
        Some(())
    }
}

fn node(text: &str) -> Option<NodeId> {
    text.parse().ok().map(NodeId)
}

fn hex(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok()
}

fn entry_id(index: u64, term: u64) -> EntryId {
    EntryId { term: Term(term), index: Index(index) }
}
