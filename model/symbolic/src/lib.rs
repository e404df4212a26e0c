//! Searches a Stateright actor model by whole sets of states.
//!
//! Billions of states consist of only some thousand states of single servers. So a search calls the real
//! actor once for each such state and each timer or message, and keeps that step in a [`Table`].
//!
//! - [`AnyNetwork`] has no bound on messages. `classes/mod.rs` explains its method.
//! - [`Search`] bounds each *link* from one server to another, and so reaches larger clusters. It stores
//!   all states in one decision diagram, by *saturation* (Ciardo, Lüttgen and Siminiceanu, 2001).
//!
//! [`Plain`] defines how many messages a link holds, and lets Stateright search the same states one by one.
//!
//! | file | what it holds |
//! |---|---|
//! | `classes/` | the search on any network |
//! | `search.rs` | the rounds of the search with diagrams: saturate, judge, free memory |
//! | `run.rs` | the way back from a violation to the first state |
//! | `judge.rs` | which states a condition gets to see |
//! | `saturation.rs`, `inboxes.rs` | finds the reachable states, and the messages that can arrive in them |
//! | `relations.rs`, `changes.rs`, `layout.rs` | what a step does to each level of the diagram, and the order of the levels |
//! | `actors.rs` | the model and its guide as plain numbers |
//! | `boundary.rs` | compares the guide with the model's boundary |
//! | `table.rs`, `shown.rs` | the [`Table`] of learned steps, which other searches can use too |
//! | `diagrams/`, `cache.rs` | sets of states |

mod actors;
mod boundary;
mod cache;
mod changes;
mod classes;
mod diagrams;
mod inboxes;
mod interner;
mod judge;
mod layout;
mod plain;
mod relations;
mod run;
mod saturation;
mod search;
mod shown;
mod slots;
mod table;
#[cfg(test)]
mod tests;
mod watch;

use std::fmt::{self, Display, Formatter};
use std::hash::Hash;

use stateright::actor::{Actor, ActorModelAction, Envelope};

use changes::LARGEST_BURST;
pub use classes::{AnyNetwork, Merge};
pub use plain::{Plain, next_state};
pub use search::{Outcome, Search};
pub use shown::Shown;
pub use slots::Slots;
pub use table::{Event, Start, Step, Table, Turn};
pub use watch::{Progress, Stage};

/// A timer fires, or a message arrives or is lost.
pub type Action<A> = ActorModelAction<<A as Actor>::Msg, <A as Actor>::Timer, <A as Actor>::Random>;

/// What the search must know about a model, and cannot learn from its actors.
///
/// The search cannot take the model's `within_boundary` apart. So [`Guide::allows`] must say the same,
/// and the boundary must read no messages. A search that has found all states tests both on samples,
/// and returns an error if they fail. The samples have each state of a server, but not each combination.
pub trait Guide<A: Actor> {
    /// All that the boundary compares or adds up across servers.
    type Summary: Eq + Hash;

    /// All that most conditions read of one server.
    type Outline: Eq + Hash;

    /// Whether these servers are within the boundary. The search asks about one server, or about all.
    /// It never enters a state with a server that is refused alone.
    fn allows(&self, servers: &[&A::State]) -> bool;

    /// Among servers that are each allowed, one may replace another that has the same summary.
    fn summary(&self, server: &A::State) -> Self::Summary;

    /// For a condition that [reads only outlines](Reads::Outlines), one server stands for all that have its outline.
    fn outline(&self, server: &A::State) -> Self::Outline;

    /// Whether an actor may send itself a message. A wrong `false` ends the search with an error.
    fn has_links_to_self(&self) -> bool {
        true
    }

    /// The servers from the top of the diagram to its bottom. Only the speed depends on this order,
    /// and the busiest servers belong at the top.
    fn order(&self, servers: usize) -> Vec<usize> {
        (0..servers).collect()
    }

    /// The search takes up the states of a low rank first. It is fastest if no step lowers the rank.
    fn rank(&self, _server: &A::State) -> u128 {
        0
    }

    /// A bit for each *milestone* that the server has reached: a fact that no later step should undo.
    /// Only a search on [any network](AnyNetwork) asks, and it ignores each bit that some step clears.
    fn milestones(&self, _server: &A::State) -> u64 {
        0
    }

    /// What may stand for this message on [any network](AnyNetwork). The last merge whose milestones are
    /// reached counts. A wrong one never changes a verdict, but can keep the search from ending.
    /// Stand-ins are merged too, and must not be endless.
    fn merges(&self, _message: &Envelope<A::Msg>) -> Vec<Merge<A::Msg>> {
        Vec::new()
    }
}

/// A property or witness to judge. A state *decides* an `Always` property by breaking it, and a
/// `Sometimes` property by satisfying it.
#[derive(Clone, Copy, Debug)]
pub struct Question {
    /// The position in the model's `properties`.
    pub property: usize,
    /// What its condition reads. The search trusts this.
    pub reads: Reads,
    /// Whether the search ends, with a run, as soon as a state decides the question.
    pub is_goal: bool,
}

/// The part of a state that a condition reads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reads {
    /// Only [the outline](Guide::outline) of each server. The condition sees each combination of outlines once.
    Outlines,
    /// The servers and their timers. The condition sees each combination of servers once, without messages.
    Servers,
    /// Also whether some one message is in flight. The condition sees each combination of servers with the
    /// messages of each link in turn, or on any network with each message.
    OneLink,
    /// Like [`Reads::OneLink`], but of each server only its outline.
    OutlinesAndOneLink,
    /// All servers and messages. The condition sees every state, which takes too long beyond some billion
    /// states. It [never sees which message has arrived last](Outcome::hides_last_delivery).
    Everything,
}

/// Why a search has no result.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Error {
    /// The model has this feature, whose steps the search would miss.
    Unsupported(&'static str),
    /// An actor has sent a message to itself against its guide, or to an actor that does not exist.
    NoLink {
        /// The sender.
        from: usize,
        /// The receiver.
        to: usize,
    },
    /// The guide's order does not name each server once.
    BadOrder,
    /// The first state is outside the boundary.
    BadStart,
    /// The model's boundary and the guide disagree about some servers.
    BoundaryOnServers,
    /// The model's boundary reads messages.
    BoundaryOnMessages,
    /// A lossy link gets so many messages at once. Too many different parts of them could remain.
    Burst(usize),
    /// On any network, this condition would have to see each subset of all messages.
    ReadsEverything(&'static str),
    /// There are 2^128 states or more.
    TooManyStates,
    /// The plain model does not confirm the run that the search has found for this property.
    FalseRun(&'static str),
}

impl Display for Error {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        match self {
            Error::Unsupported(feature) => {
                write!(f, "The symbolic search cannot follow {feature}. Use Stateright's search.")
            }
            Error::NoLink { from, to } => write!(
                f,
                "Actor {from} sends to actor {to}, but there is no such link. Correct the receiver, \
                 or the guide's `has_links_to_self`."
            ),
            Error::BadOrder => f.write_str("The guide's order must name each server once."),
            Error::BadStart => {
                f.write_str("The first state is outside the bounds. Widen the bounds.")
            }
            Error::BoundaryOnServers => f.write_str(
                "The guide and the model's boundary disagree about some servers. Let the guide refuse \
                 a single server only if no other servers make it allowed, and put all that the \
                 boundary compares into its summary.",
            ),
            Error::BoundaryOnMessages => f.write_str(
                "The symbolic search cannot obey a boundary that reads messages. Bound each link \
                 with `room` instead, or use Stateright's search.",
            ),
            Error::Burst(messages) => write!(
                f,
                "A lossy link gets {messages} messages at once, and the symbolic search cannot list \
                 all ways to lose some of them. Send at most {LARGEST_BURST} different messages at once."
            ),
            Error::ReadsEverything(property) => write!(
                f,
                "{property} may read all messages, and any network has too many sets of them. Say \
                 what that condition reads, or bound the messages."
            ),
            Error::TooManyStates => {
                f.write_str("The count of states needs more than 128 bits. Lower a bound.")
            }
            Error::FalseRun(property) => write!(
                f,
                "The plain model does not confirm the symbolic search's run for {property}. Check \
                 that the guide agrees with the boundary, and that the actors are deterministic."
            ),
        }
    }
}

impl std::error::Error for Error {}
