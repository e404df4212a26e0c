//! Shows slices, counterexamples, the actor model and recorded runs in Stateright's Explorer, with
//! this project's own page. Stateright's stock page stands beside it, on a model of its own (`stock`).
//!
//! ```text
//!  SliceWalk  ActorWalk  TraceWalk     the things to explore: trait Walk
//!       └─────────┼─────────┘
//!              Explored                a stateright::Model of plain states; Debug is JSON
//!                 │
//!       Stateright's serve()           /.states/0/3/2…: action indices, as in links
//!                 │
//!       quorate-relay, routes          a new connection for each request; which page gets it
//!                 │
//!        model/ui, embedded            only displays; every verdict comes from the server
//! ```

mod explanations;
mod files;
mod serving;
mod views;
mod walks;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread;

use stateright::Model;

pub use explanations::decisions::Decisions;
pub use explanations::explanation::Explanation;
pub(crate) use explanations::guards::GUARDS_CHECKED;
pub(crate) use explanations::tally::capital;
pub use files::export::{explain, export};
pub use files::import::{Imported, ImportedRoute, actions_of, import, import_link};
pub use files::itf::itf;
pub use files::scenario::{Regression, RegressionError, Replayed};
pub use files::violation::ViolationStory;
pub use files::violation_file::ViolationFileError;
pub use quorate_relay::{ListenError, choose, url};
pub use quorate_spec::property::entry::guard_sentence as meaning;
pub use serving::explored::{Choice, Explored, drawing};
pub use serving::link::{follow, hash};
pub use serving::process::exit_at_signal;
pub use serving::routes::Page;
pub use serving::stock_page::{StockPage, stock_page};
pub use serving::tours::{Tour, with_tours};
pub use views::path::PathState;
pub(crate) use views::path::json;
pub(crate) use views::source::SOURCES;
pub use views::source::{FunctionSource, find, instead};
pub use views::story::{StepEvent, StepStory};
pub use views::view::StateView;
pub use walks::actors::ActorWalk;
pub use walks::one_server::OneServerWalk;
pub use walks::recorded::{ReplayError, replay, tell};
pub use walks::replays::{DatedRoute, recorded_walk};
pub use walks::saved::SavedWalk;
pub use walks::slice::{Counterexample, SliceWalk};
pub use walks::trace::TraceWalk;
pub use walks::walk::{ClaimView, HeldLease, MutantView, PageHeader, Walk};

/// The link to the state after these actions.
///
/// # Panics
/// If one of the actions is not possible.
#[must_use]
pub fn link<W: Walk>(walk: &W, at: SocketAddr, actions: &[W::Action]) -> String {
    let hash = hash(walk, &walk.header(), actions).expect("the path belongs to the model");
    format!("{}{hash}", url(at))
}

/// The link to the same state on Stateright's page. `None` for a recorded run, which has no model.
#[must_use]
pub fn stateright_link<W: Walk>(
    walk: &Arc<W>,
    at: SocketAddr,
    actions: &[W::Action],
) -> Option<String> {
    let hash = hash(&**walk, &walk.header(), actions)?;
    let page = stock_page(Arc::clone(walk))?;
    let path = page.path_of(walk, &serving::link::indices(&hash)?)?;
    Some(format!("{}{}", url(at), page.link(&path)?))
}

/// Why the Explorer cannot start, and what to do.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The working directory has a folder `ui`, and the process cannot move elsewhere.
    #[error("Stateright would serve ./ui as its page ({0}): start in another directory")]
    Page(#[from] io::Error),
    /// Another program took the address after [`choose`] had checked it.
    #[error(transparent)]
    Address(#[from] ListenError),
}

/// Serves the Explorer until the process ends. This may change the working directory, so read all
/// files before.
///
/// # Errors
/// If the process cannot leave a working directory with a folder `ui`, or the address is no longer free.
pub fn serve<W: Walk>(walk: W, at: SocketAddr) -> Result<(), ServeError> {
    serve_all(vec![walk], at, Page::Quorate, false)
}

/// The same for several walks, each with a first state of its own. `home` is the page at `/`. With
/// `remote`, requests may name any host.
///
/// # Errors
/// As [`serve`].
pub fn serve_all<W: Walk>(
    walks: Vec<W>,
    at: SocketAddr,
    home: Page,
    remote: bool,
) -> Result<(), ServeError> {
    let front = quorate_relay::listen(at)?;
    let inner = choose("127.0.0.1:0", false)?;
    quorate_relay::avoid_ui_folder()?;

    let model = Explored::of_all(walks);
    let routes = serving::routes::Routes::new(model.walks(), inner, home);
    thread::spawn(move || quorate_relay::relay(&front, &routes, remote));
    model.checker().serve(inner);
    Ok(())
}
