//! Serves a run, or a model from its start, in Stateright's own Explorer. Both programs use this page.

mod address;
mod browsing;
mod front;
mod opening;
mod picture;
mod trail;

use std::error::Error;
use std::io::{self, Write, stdout};
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

pub use quorate_actors_core::register::PHANTOM;
use quorate_relay::{avoid_ui_folder, choose, listen, permitted, relay, request, url};
use stateright::actor::Id;
use stateright::{Expectation, Model};

use super::saved::saved_action;
use super::{Steps, describe};
use crate::{Action, Bug, Scenario, State};
use browsing::RaftActors;
use front::Front;
use trail::Trail;

/// Where `explore` listens, unless the user chooses another address.
pub const DEFAULT_ADDRESS: &str = "127.0.0.1:3000";

/// What the Explorer shows.
pub struct Page {
    /// The bounds of the model.
    pub scenario: Scenario,
    /// The planted bug.
    pub bug: Bug,
    /// The model's first state.
    pub start: Arc<dyn Position>,
    /// The run that the link opens: the property that it decides, and its steps.
    pub run: Option<(&'static str, Vec<Step>)>,
    /// Explains why a run breaks a property, or how it shows a witness.
    pub story: fn(&str, &Steps) -> String,
    /// The properties and witnesses whose runs the page links to.
    pub goals: Vec<Goal>,
}

/// A property or a witness. The search for its run begins when the browser first asks for it.
pub struct Goal {
    /// Its name.
    pub name: &'static str,
    /// Otherwise it is a property.
    pub is_witness: bool,
    /// Whether the scenario must reach this witness, or whether this property may well be broken. If any
    /// property is listed, the page searches for each listed goal unasked.
    pub is_listed: bool,
    /// The first state of the model in which its run is shown.
    pub start: Arc<dyn Position>,
    /// Looks for the run. It may give up after [`MOST_STATES`].
    pub search: Box<dyn Fn() -> Finding + Send + Sync>,
}

/// How the page's search for a goal has ended.
pub enum Finding {
    /// These steps lead to the goal.
    Run(Vec<Step>),
    /// The search has visited every state, or the walks have taken all their steps.
    NoRun,
    /// The search has stopped at a limit.
    GaveUp,
}

/// The page's search for one run visits at least so many states, or takes so many steps of walks.
pub const MOST_STATES: usize = 500_000;

/// A state of a model. Behind this trait, Stateright's Explorer is compiled once for all models.
pub trait Position: Send + Sync {
    /// The servers, and the messages between them.
    fn cluster(&self) -> State;
    /// A hash of the whole state.
    fn fingerprint(&self) -> u64;
    /// The steps to try. [`Position::after`] may still refuse each.
    fn steps(&self) -> Vec<Step>;
    /// The next state, unless the step has no effect or leaves the scenario's bounds.
    fn after(&self, step: &Step) -> Option<Arc<dyn Position>>;
    /// The model's properties and witnesses.
    fn properties(&self) -> Vec<(Expectation, &'static str)>;
    /// Whether this property's condition is true here.
    fn satisfies(&self, property: &str) -> bool;
}

/// One step of a model.
#[derive(Clone, PartialEq, Debug)]
pub enum Step {
    /// A step of the servers or of their network.
    Cluster(Action),
    /// A step between a client and this server, as a sentence.
    Client(Id, String),
}

impl Step {
    /// The step as a sentence.
    pub fn sentence(&self) -> String {
        match self {
            Step::Cluster(action) => describe(action),
            Step::Client(_, sentence) => sentence.clone(),
        }
    }

    /// A text that stands for this step and for no other. Addresses depend on it, so it never changes.
    fn key(&self) -> String {
        match self {
            Step::Cluster(action) => {
                // With one of serde_json's features, fields keep the order of their insertion.
                let mut saved = saved_action(action);
                saved.sort_all_objects();
                saved.to_string()
            }
            Step::Client(_, sentence) => sentence.clone(),
        }
    }

    /// The servers' action, unless this is a client's step.
    pub fn action(&self) -> Option<Action> {
        match self {
            Step::Cluster(action) => Some(action.clone()),
            Step::Client(..) => None,
        }
    }
}

/// An address on which the page will listen.
pub struct Reserved {
    listener: TcpListener,
    allows_remote: bool,
}

/// Takes the address before the search, so that a wrong address fails at once.
pub fn reserve(address: &str, allows_remote: bool) -> Result<Reserved, Box<dyn Error>> {
    Ok(Reserved { listener: listen(permitted(address, allows_remote)?)?, allows_remote })
}

impl Page {
    /// Prints the introduction and the link, and serves until the process ends. This may change the
    /// working directory.
    pub fn serve(self, introduction: &str, reserved: Reserved) -> io::Result<()> {
        let Reserved { listener, allows_remote } = reserved;
        let address = listener.local_addr()?;
        let mut flags = String::new();
        if address.to_string() != DEFAULT_ADDRESS {
            flags += &format!(" --address {address}");
        }
        if allows_remote {
            flags += " --allow-remote";
        }

        let model = RaftActors::new(self);
        let end = Trail::own(&model).addresses(&model).pop().expect("a trail has a state");
        let front = Front::new(model.clone(), start_stateright(model)?, flags);

        writeln!(stdout(), "{introduction}\n{}{end}\nPress Ctrl-C to stop.", url(address))?;
        relay(&listener, &front, allows_remote);
        Ok(())
    }
}

/// Starts Stateright's server on a free port of this machine, and waits until it answers.
fn start_stateright(model: RaftActors) -> io::Result<SocketAddr> {
    avoid_ui_folder()?;
    let address = choose("127.0.0.1:0", false).map_err(io::Error::other)?;
    let has_run = model.page.run.is_some();
    let server = thread::spawn(move || drop(model.checker().serve(address)));

    while !is_ready(address, has_run).unwrap_or(false) {
        if server.is_finished() {
            return Err(io::Error::other("Stateright's web server has failed."));
        }
        thread::sleep(Duration::from_millis(20));
    }
    Ok(address)
}

/// Whether the server answers. The Explorer lists a run only after its own search has followed it.
fn is_ready(address: SocketAddr, has_run: bool) -> io::Result<bool> {
    if has_run {
        request(address, "POST", ".runtocompletion")?;
    }
    let status = request(address, "GET", ".status")?;
    Ok(!has_run || status.contains(r#""done":true"#))
}
