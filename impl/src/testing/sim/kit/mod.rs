//! Runs a user's own state machine and clients in the simulation.

mod client;
mod file;
mod history;
mod machine;
#[cfg(all(test, feature = "optimised"))]
mod tests;
mod threaded;
pub(crate) mod typed;

use std::fmt;
use std::ops::Range;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_spec::NodeId;
use tokio::runtime::Handle;
use tokio::time::Instant;

pub use self::client::Client;
pub use self::file::SimulatedFile;
use self::history::ClientHistory;
use self::machine::Recorded;
use super::boundary::Boundary;
use super::dice::Dice;
use super::journal::Journal;
use super::machine::SimMachine;
use super::plan::Plan;
use super::run;
use super::workload::Workload;
use super::world::SimWorld;
use crate::machine::StateMachine;
use crate::machine::pending::Stamper;
use crate::runtime::host::off_runtime;
use crate::runtime::lock::lock;

/// A cluster to simulate: your state machine and your clients, under faults.
pub struct Simulation<M> {
    machine: Arc<dyn Fn(SimulatedFile) -> M + Send + Sync>,
    client: Arc<dyn Fn(Client<M>) -> Running + Send + Sync>,
    clients: u64,
    nodes: u64,
    lasts: Duration,
    faults: Faults,
    stamp: Option<SimulatedStamp>,
}

/// See [`Simulation::stamp`].
#[derive(Clone)]
struct SimulatedStamp {
    length: usize,
    /// Makes the stamp of a node. It gets the run's beginning, and how far the node's clock is ahead.
    for_node: Arc<dyn Fn(Instant, Duration) -> Stamper + Send + Sync>,
}

/// With faulty clocks, each node's time is so far ahead of the previous node's.
const CLOCK_SKEW: Duration = Duration::from_millis(500);

type Running = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Which faults happen. By default, all of them do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Faults {
    /// Nodes lose their power between any two of their actions, or are shut down.
    pub crashes: bool,
    /// Disks fail, stall, and are full for a while.
    pub disks: bool,
    /// Links are cut in one or both directions, lose packets, and are slow.
    pub network: bool,
    /// Clocks run too fast or too slow.
    pub clocks: bool,
}

impl Faults {
    /// Every fault.
    pub const ALL: Faults = Faults { crashes: true, disks: true, network: true, clocks: true };
    /// No fault.
    pub const NONE: Faults = Faults { crashes: false, disks: false, network: false, clocks: false };
}

/// A run that went wrong.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Violation {
    /// The seed, which repeats the run.
    pub seed: u64,
    /// What went wrong, and when in simulated time.
    pub what: Vec<String>,
    /// The last lines of the run.
    pub lines: Vec<String>,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines.iter().try_for_each(|line| writeln!(f, "{line}"))?;
        writeln!(f, "The run with seed {} went wrong:", self.seed)?;
        self.what.iter().try_for_each(|what| writeln!(f, "  {what}"))
    }
}

impl std::error::Error for Violation {}

/// How many lines of a failed run are kept.
const LINES: usize = 40;

impl<M: StateMachine> Simulation<M> {
    /// A cluster of three nodes and four clients, for ten simulated seconds under all faults.
    /// `machine` creates an empty state machine. It must not return clones that share their state, for
    /// example through an `Arc`: each node needs a state of its own. `client` is what each client does.
    /// Assert your own rules there: a client that panics fails the run.
    pub fn new<F: Future<Output = ()> + Send + 'static>(
        machine: impl Fn() -> M + Send + Sync + 'static,
        client: impl Fn(Client<M>) -> F + Send + Sync + 'static,
    ) -> Simulation<M> {
        Simulation::durable(move |_| machine(), client)
    }

    /// Like [`Simulation::new`], for a machine with a [`DurableState`](crate::DurableState). At each start of a
    /// node, `open` gets that node's file as the last crash has left it. So a run finds a `commit` that
    /// returns before its sync, and data that becomes durable without its checkpoint.
    pub fn durable<F: Future<Output = ()> + Send + 'static>(
        open: impl Fn(SimulatedFile) -> M + Send + Sync + 'static,
        client: impl Fn(Client<M>) -> F + Send + Sync + 'static,
    ) -> Simulation<M> {
        Simulation {
            machine: Arc::new(open),
            client: Arc::new(move |it| Box::pin(client(it))),
            clients: 4,
            nodes: 3,
            lasts: Duration::from_secs(10),
            faults: Faults::ALL,
            stamp: None,
        }
    }

    /// Sets the number of nodes.
    #[must_use]
    pub fn nodes(self, nodes: u64) -> Self {
        Simulation { nodes, ..self }
    }

    /// Sets the number of clients.
    #[must_use]
    pub fn clients(self, clients: u64) -> Self {
        Simulation { clients, ..self }
    }

    /// Sets how long the clients work and faults happen, in simulated time.
    #[must_use]
    pub fn lasting(self, lasts: Duration) -> Self {
        Simulation { lasts, ..self }
    }

    /// Chooses the faults.
    #[must_use]
    pub fn faults(self, faults: Faults) -> Self {
        Simulation { faults, ..self }
    }

    /// Sets the [stamp](crate::Builder::stamp) of every node. `stamp` gets the node's simulated time, which begins near
    /// zero. With faulty clocks, the nodes' times differ, so a new leader's time may be behind.
    #[must_use]
    pub fn stamp<const N: usize>(
        self,
        stamp: impl Fn(Duration) -> [u8; N] + Send + Sync + 'static,
    ) -> Self {
        let stamp = Arc::new(stamp);
        let for_node = move |began: Instant, ahead: Duration| {
            let stamp = Arc::clone(&stamp);
            Stamper::of(move || Some(stamp(began.elapsed() + ahead)))
        };
        Simulation {
            stamp: Some(SimulatedStamp { length: N, for_node: Arc::new(for_node) }),
            ..self
        }
    }

    /// Runs the simulation with each of these seeds.
    ///
    /// With the environment variable `QUORATE_SEED`, runs only that seed, and prints every line of
    /// it.
    ///
    /// # Panics
    /// In the first run that goes wrong. The message shows its last lines, and says how to repeat it.
    pub fn check(&self, seeds: Range<u64>) {
        let chosen = std::env::var("QUORATE_SEED").ok().and_then(|seed| seed.parse().ok());
        let (seeds, lines) = match chosen {
            Some(seed) => (seed..seed + 1, usize::MAX),
            None => (seeds, LINES),
        };
        for seed in seeds {
            if let Err(violation) = self.run_keeping(seed, lines) {
                let again = format!("Set QUORATE_SEED={seed} to repeat it and to see every line.");
                panic!("{violation}{again}");
            }
        }
    }

    /// Runs the simulation once. The same seed always gives the same run.
    ///
    /// # Errors
    /// What went wrong.
    pub fn run(&self, seed: u64) -> Result<(), Violation> {
        self.run_keeping(seed, LINES)
    }

    fn run_keeping(&self, seed: u64, lines: usize) -> Result<(), Violation> {
        let plan = Plan {
            servers: self.nodes,
            chaos: self.lasts,
            kinds: self.faults,
            lines,
            ..Plan::random(seed)
        };
        // A run has a runtime of its own, which cannot start inside an async test.
        let (journal, what) = match Handle::try_current() {
            Ok(_) => off_runtime(|| self.run_plan(plan)),
            Err(_) => self.run_plan(plan),
        };
        if what.is_empty() {
            return Ok(());
        }
        Err(Violation { seed, what, lines: journal.lines().cloned().collect() })
    }

    /// Also returns what went wrong.
    fn run_plan(&self, plan: Plan) -> (Journal, Vec<String>) {
        let history = Arc::new(Mutex::new(ClientHistory::default()));
        let own = UserWorkload { simulation: self.clone(), history: Arc::clone(&history) };
        let journal = run(plan, own);
        let mut what = journal.wrong.clone();
        let replayed = std::mem::take(&mut *lock(&history));
        what.extend(replayed.check((self.machine)(SimulatedFile::empty())));
        (journal, what)
    }
}

impl<M> Clone for Simulation<M> {
    fn clone(&self) -> Self {
        Simulation {
            machine: Arc::clone(&self.machine),
            client: Arc::clone(&self.client),
            stamp: self.stamp.clone(),
            ..*self
        }
    }
}

impl<M> fmt::Debug for Simulation<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("Simulation");
        shown.field("nodes", &self.nodes).field("clients", &self.clients);
        shown.field("lasts", &self.lasts).field("faults", &self.faults).finish_non_exhaustive()
    }
}

/// The user's machine and clients in one run.
struct UserWorkload<M> {
    simulation: Simulation<M>,
    history: Arc<Mutex<ClientHistory<M>>>,
}

impl<M> Clone for UserWorkload<M> {
    fn clone(&self) -> Self {
        UserWorkload { simulation: self.simulation.clone(), history: Arc::clone(&self.history) }
    }
}

impl<M: StateMachine> Workload for UserWorkload<M> {
    type Machine = Recorded<M>;

    fn machine(&self, tape: SimMachine) -> Recorded<M> {
        let (world, id, life) = (Arc::clone(&tape.world), tape.id, tape.life);
        let mut dice = Dice::new(world.plan.seed, (id.0 << 48) + life);
        let before = lock(&self.history).files.remove(&id).unwrap_or_else(SimulatedFile::empty);
        let runtime = Handle::current();
        let file = before.after_crash(&mut dice, move || {
            // A crash reads the simulated time, which the machine's thread does not have.
            let _within = runtime.enter();
            world.passes(id, life, Boundary::Applied)
        });
        lock(&self.history).files.insert(id, file.clone());
        let stamp_length = self.simulation.stamp.as_ref().map_or(0, |stamp| stamp.length);
        Recorded::new(
            (self.simulation.machine)(file),
            tape,
            Arc::clone(&self.history),
            stamp_length,
        )
    }

    fn stamper(&self, world: &SimWorld, id: NodeId) -> Option<Stamper> {
        let stamp = self.simulation.stamp.as_ref()?;
        let steps = if self.simulation.faults.clocks { id.0 as u32 - 1 } else { 0 };
        let began = world.lock().began;
        Some((stamp.for_node)(began, CLOCK_SKEW * steps))
    }

    fn start_clients(&self, world: &Arc<SimWorld>) {
        for number in 0..self.simulation.clients {
            let client = Client::new(Arc::clone(world), Arc::clone(&self.history), number);
            let (work, world) = (tokio::spawn((self.simulation.client)(client)), Arc::clone(world));
            tokio::spawn(async move {
                // At the end of the run, the clients are cancelled.
                let Some(panic) = work.await.err().and_then(|it| it.try_into_panic().ok()) else {
                    return;
                };
                let said = panic.downcast_ref::<String>().map(String::as_str);
                let said = said.or_else(|| panic.downcast_ref::<&str>().copied());
                world.require(false, || {
                    format!("client {number} panicked: {}", said.unwrap_or("without a message"))
                });
            });
        }
    }
}
