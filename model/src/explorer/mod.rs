//! Shows slices, counterexamples, the actor model and recorded runs in Stateright's Explorer, with
//! this project's own page.
//!
//! ```text
//!  SliceWalk  ActorWalk  TraceWalk     the things to explore: trait Walk
//!       └─────────┼─────────┘
//!              Explored                a stateright::Model of plain states; Debug is JSON
//!                 │
//!       Stateright's serve()           /.states/0/3/2…: action indices, as in links
//!                 │
//!               front                  a new connection for each request
//!                 │
//!        model/ui, embedded            only displays; every verdict comes from the server
//! ```

mod actors;
mod address;
mod asked;
mod counted;
mod diagram;
mod explored;
mod export;
mod fields;
mod front;
mod link;
mod page;
mod quorum;
mod recorded;
mod refused;
mod scenario;
mod shown;
mod slice;
mod source;
mod story;
mod tally;
mod title;
mod trace;
mod view;
mod walk;

use std::io;
use std::net::SocketAddr;
use std::thread;

use stateright::Model;

pub use actors::ActorWalk;
pub use address::{AddressError, choose, url};
pub use asked::Asked;
pub(crate) use asked::GUARDS_CHECKED;
pub use counted::{Commit, Counted, Election};

pub use explored::{Choice, Explored, drawing};
pub use export::{explain, export};
pub use fields::{Changed, StepView};
pub use link::{follow, hash};
pub use page::{clean_up, clean_up_at_the_end};
pub use quorum::{Case, Explanation, Mark};
pub use recorded::{ReplayError, replay, tell};
pub use refused::{RefusedView, Trial};
pub use scenario::{Replayed, Scenario, ScenarioError};
pub use shown::Shown;
pub(crate) use shown::json;
pub use slice::{Counterexample, SliceWalk};
pub(crate) use source::SOURCES;
pub use source::{Source, find, instead};
pub use story::{Event, Told};
pub(crate) use tally::capital;
pub use trace::TraceWalk;
pub use view::{CommittedView, EntryView, MessageView, NodeView, PeerView, StateView, state};
pub use walk::{Header, Lease, MutantView, Verdict, Walk};

/// The link to the state after these actions.
///
/// # Panics
/// If one of the actions is not possible.
#[must_use]
pub fn link<W: Walk>(walk: &W, at: SocketAddr, actions: &[W::Action]) -> String {
    let hash = hash(walk, &walk.header(), actions).expect("the path belongs to the model");
    format!("{}{hash}", url(at))
}

/// Why the Explorer cannot start, and what to do.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The page's files cannot be written.
    #[error("cannot unpack the page: {0}; is TMPDIR writable?")]
    Page(#[from] io::Error),
    /// Another program took the address after [`choose`] had checked it.
    #[error(transparent)]
    Address(#[from] AddressError),
}

/// Serves the Explorer until the process ends. This changes the working directory, so read all
/// files before.
///
/// # Errors
/// If the page cannot be unpacked, or the address is no longer free.
pub fn serve<W: Walk>(walk: W, at: SocketAddr) -> Result<(), ServeError> {
    let front = address::listen(at)?;
    let inner = choose("127.0.0.1:0", false)?;
    page::unpack()?;
    thread::spawn(move || front::relay(&front, inner));
    Explored::new(walk).checker().serve(inner);
    Ok(())
}
