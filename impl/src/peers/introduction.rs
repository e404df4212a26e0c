//! What a node tells a peer after the handshake, and the form in which it saves addresses.

use std::collections::BTreeMap;
use std::fmt::Write;

use quorate_spec::{Index, NodeId};
use serde::{Deserialize, Serialize};

use super::files::sealed;
use super::settings::{Settings, Timing};
use super::testimony::Testimony;

/// The most nodes whose addresses a node learns.
pub(super) const MOST_NODES: usize = 1024;
/// The most bytes of an address: a name in DNS and a port.
const LONGEST_ADDRESS: usize = 260;
/// The most bytes of an introduction. It has room for two addresses of each node.
const LONGEST: usize = 1 << 20;

/// A node's settings, its members and their addresses.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Introduction {
    /// `None` while no node runs on the transport.
    pub(crate) settings: Option<Settings>,
    /// The latest configuration that the sender knows to be committed: its index and its members.
    pub(crate) settled: Option<(Index, Vec<NodeId>)>,
    /// The sender, its members, and the nodes that it is adding.
    pub(crate) nodes: Locations,
    /// `None` while no node runs on the transport. Otherwise the testimony, the timing and the testimony's evidence
    /// follow the other fields.
    #[serde(skip)]
    pub(crate) testimony: Option<Testimony>,
    #[serde(skip)]
    pub(crate) timing: Option<Timing>,
}

pub(crate) type Locations = BTreeMap<NodeId, Location>;

/// Where a node listens.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Location {
    /// The id of the node's directory. Zero if it is unknown, or if the node has none.
    pub(crate) directory: u64,
    /// The address with which an operator added the node.
    pub(crate) added_at: Option<String>,
    pub(crate) announced: Option<Announcement>,
}

impl Location {
    pub(super) fn addresses(&self) -> impl Iterator<Item = &String> {
        self.added_at.iter().chain(self.announced.iter().map(|it| &it.address))
    }
}

/// The address that a node names as its own.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct Announcement {
    /// How often the node has changed its address. Only the node counts, and the highest count wins.
    pub(crate) moves: u64,
    pub(crate) address: String,
}

/// Whether this text can be stored and logged as an address, as in `host:port`.
pub(crate) fn is_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let is_plain = text.len() <= LONGEST_ADDRESS && text.bytes().all(|it| it.is_ascii_graphic());
    let is_host = !host.is_empty() && !host.contains('/');
    is_plain && is_host && port.parse::<u16>().is_ok()
}

impl Introduction {
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let bytes = match (&self.testimony, self.timing) {
            (Some(testimony), Some(timing)) => {
                postcard::to_vec(&(self, testimony, timing, &testimony.evidence))
            }
            _ => postcard::to_vec(self),
        };
        bytes.expect("all lengths are known")
    }

    /// The part whose change is worth a new introduction. The rest changes with each write.
    pub(crate) fn news(&self) -> Introduction {
        let mut news = self.clone();
        if let Some(Testimony { evidence, .. }) = &mut news.testimony {
            evidence.marks.clear();
            evidence.committed.0.clear();
        }
        news
    }

    /// `None` if no node sends these bytes. Ignores bytes at the end, which later versions may add.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Introduction> {
        if bytes.len() > LONGEST {
            return None;
        }

        let (mut introduction, rest) = postcard::take_from_bytes::<Introduction>(bytes).ok()?;
        if let Ok((testimony, timing, evidence)) = postcard::from_bytes(rest) {
            introduction.testimony = Some(Testimony { evidence, ..testimony });
            introduction.timing = Some(timing);
        }

        let is_valid =
            introduction.nodes.values().flat_map(Location::addresses).all(|it| is_address(it));
        if is_valid { Some(introduction) } else { None }
    }
}

/// Stands for a missing value in the file.
const NONE: &str = "-";

const WAS_MEMBER: &str = "was a member";

/// The contents of the file `addresses`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct SavedBook {
    /// Whether this node was ever a member. Its log forgets that when it is compacted.
    pub(super) was_member: bool,
    pub(super) nodes: Locations,
}

pub(super) fn print(SavedBook { was_member, nodes }: &SavedBook) -> String {
    let mut text = "quorate addresses 1\n".to_owned();
    if *was_member {
        text += &format!("{WAS_MEMBER}\n");
    }

    for (id, Location { directory, added_at, announced }) in nodes {
        let added_at = added_at.as_deref().unwrap_or(NONE);
        let (moves, address) = announced.as_ref().map_or((0, NONE), |it| (it.moves, &it.address));
        // Writing to a string cannot fail.
        let _ = writeln!(
            text,
            "node {id} directory {directory:016x} added {added_at} moves {moves} announced {address}"
        );
    }
    sealed(text)
}

pub(super) fn parse(text: &str) -> Option<SavedBook> {
    let was_member = text.lines().any(|line| line == WAS_MEMBER);
    let nodes = text.lines().filter_map(parse_location).collect();
    let book = SavedBook { was_member, nodes };

    // Printing the book again checks the rest of the text, with its checksum.
    if print(&book) == text { Some(book) } else { None }
}

fn parse_location(line: &str) -> Option<(NodeId, Location)> {
    // Labels and values alternate.
    let values: Vec<&str> = line.split(' ').skip(1).step_by(2).collect();
    let [id, directory, added_at, moves, address] = values[..] else { return None };

    let moves = moves.parse().ok()?;
    let location = Location {
        directory: u64::from_str_radix(directory, 16).ok()?,
        added_at: parse_optional(added_at),
        announced: parse_optional(address).map(|address| Announcement { moves, address }),
    };
    Some((NodeId(id.parse().ok()?), location))
}

fn parse_optional(value: &str) -> Option<String> {
    if value == NONE { None } else { Some(value.to_owned()) }
}
