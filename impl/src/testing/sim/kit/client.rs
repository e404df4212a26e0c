//! A client of the user's state machine.

use std::fmt::Debug;
use std::sync::{Arc, Mutex};

use quorate_spec::NodeId;
use tokio::time::sleep;

use super::super::clients;
use super::super::dice::Dice;
use super::super::world::SimWorld;
use super::history::ClientHistory;
use super::machine::END_OF_NAME;
use super::typed::text;
use crate::client::session::Session;
use crate::driver::clients::reads::ReadLevel;
use crate::machine::{Response, StateMachine};
use crate::runtime::lock::lock;

/// A simulated client. It uses all nodes in turn, and waits a moment before each operation.
pub struct Client<M> {
    world: Arc<SimWorld>,
    history: Arc<Mutex<ClientHistory<M>>>,
    dice: Dice,
    nodes: Vec<NodeId>,
    number: u64,
    written: u64,
    session: Option<Session>,
}

impl<M: StateMachine> Client<M> {
    pub(super) fn new(
        world: Arc<SimWorld>,
        history: Arc<Mutex<ClientHistory<M>>>,
        number: u64,
    ) -> Self {
        let (dice, nodes) = (Dice::new(world.plan.seed, 500 + number), world.plan.ids().collect());
        Client { world, history, dice, nodes, number, written: 0, session: None }
    }

    /// The client's number, from 0.
    #[must_use]
    pub fn number(&self) -> u64 {
        self.number
    }

    /// A random number below `limit`, which the seed decides.
    ///
    /// # Panics
    /// If `limit` is 0.
    pub fn random(&mut self, limit: u64) -> u64 {
        self.dice.below(limit)
    }

    /// Applies a command exactly once, however many nodes fail meanwhile. Returns the answer, or
    /// `None` when the run is over.
    pub async fn write(&mut self, command: impl AsRef<[u8]>) -> Option<Response> {
        self.pause().await;
        let name = format!("{}.{}", self.number, self.written);
        self.written += 1;
        let mut bytes = name.clone().into_bytes();
        bytes.push(END_OF_NAME);
        bytes.extend_from_slice(command.as_ref());
        while !self.world.is_quiet() {
            if self.session.is_none() {
                let id = self.dice.one_of(&self.nodes);
                self.session = clients::open(&self.world, id).await;
                self.pause().await;
                continue;
            }
            let (session, client) = (self.session.as_ref()?, self.number);
            self.world.say(|| {
                let command = text(command.as_ref());
                format!("client {client} writes `{command}` as {name}")
            });
            let (world, dice, nodes) = (&self.world, &mut self.dice, &self.nodes);
            return clients::write_once(world, session, name.as_bytes(), &bytes, dice, nodes).await;
        }
        None
    }

    /// Reads the state machine of some node. The answer shows every write that was acknowledged
    /// before. Returns `None` when the run is over.
    ///
    /// `query` must not change the machine, not even through a lock inside.
    pub async fn read<T: PartialEq + Debug + Clone + Send + 'static>(
        &mut self,
        query: impl Fn(&M) -> T + Send + 'static,
    ) -> Option<T> {
        while !self.world.is_quiet() {
            self.pause().await;
            let id = self.dice.one_of(&self.nodes);
            let level = self.dice.one_of(&[ReadLevel::ReadIndex, ReadLevel::Lease]);
            let turn = Arc::clone(lock(&self.history).turns.entry(id).or_default());
            let Ok(_turn) = turn.try_lock() else { continue };
            if !clients::read_once(&self.world, id, level).await {
                continue;
            }
            let machine = lock(&self.history).machines.get(&id).cloned();
            let Some(machine) = machine else { continue };
            let machine = lock(&machine);
            let (found, query) = machine.machine.call(|machine| (query(machine), query));
            let (at, who) = (machine.applied, machine.who);
            let answer = found.clone();
            let check = move |other: &M| {
                let expected = query(other);
                let line = || format!("node {who} shows {found:?}, but a new machine {expected:?}");
                (expected != found).then(line)
            };
            lock(&self.history).read(at, Box::new(check));
            self.world.say(|| format!("client {} reads {answer:?} at node {id}", self.number));
            return Some(answer);
        }
        None
    }

    async fn pause(&mut self) {
        sleep(self.dice.millis(1, 40)).await;
    }
}
