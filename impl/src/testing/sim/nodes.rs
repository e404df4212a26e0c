//! Runs the production nodes of a simulated cluster on simulated parts, and restarts them from
//! their disks after each crash.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::property::TakenStep;
use quorate_spec::{Body, Effects, Input, Moment, Node, NodeId, Protocol};
use tokio::sync::{Notify, broadcast, mpsc};
use tokio::time::{Instant, sleep};

use super::boundary::Boundary;
use super::comparison;
use super::dice::Dice;
use super::machine::{SimMachine, Tape};
use super::network::{SimInboxes, SimMessage};
use super::plan::{E, FaultScenario, Plan};
use super::workload::Workload;
use super::world::{ObservedStep, SimWorld};
use crate::driver::verifier::Verify;
use crate::driver::{Drive, Driver, Driving};
use crate::node::builder::Builder;
use crate::node::{RunningNode, StartError};
use crate::peers::files::SETTINGS;
use crate::peers::settings::Settings;
use crate::peers::{AddressBook, Register};
use crate::runtime::host::NodeHost;
use crate::runtime::lock::lock;
use crate::storage::Storage;
use crate::storage::record::Payload;
use crate::testing::broken::{Falsifier, Liar};
use crate::transport::inbox::{MOST_BYTES, inbox};
use crate::transport::{Disconnection, Packet, Transport, Wire};

/// One life of a node: from a start to the next crash or shutdown.
#[derive(Clone)]
struct NodeLife {
    world: Arc<SimWorld>,
    id: NodeId,
    life: u64,
    dice: Arc<std::sync::Mutex<Dice>>,
    falsifier: Falsifier,
    /// `None` in runs in which every node knows every address.
    book: Option<AddressBook>,
    /// See [`Transport::moved`].
    moved: Arc<std::sync::Mutex<BTreeMap<NodeId, u64>>>,
}

/// Restarts the node after a pause whenever it has died.
pub(super) async fn keep_running(world: Arc<SimWorld>, id: NodeId, workload: impl Workload) {
    let mut dice = Dice::new(world.plan.seed, 200 + id.0);
    loop {
        let running = match start(&world, id, &workload).await {
            Ok(Some(started)) => Some(watch(&world, started).await),
            Ok(None) => None,
            // What a crash leaves is a beginning, unless the state machine cannot read its snapshot.
            Err(error) => return world.require(false, || format!("{id} does not start: {error}")),
        };
        // The old tasks end in the background. Nothing that follows depends on when they end.
        let ended = running.map(|running| tokio::spawn(running.kill()));
        let away = if dice.chance(20) { dice.millis(300, 1500) } else { dice.millis(20, 200) };
        let away = if world.is_quiet() { Duration::from_millis(20) } else { away };
        tokio::time::sleep(away).await;
        while !world.is_quiet() && world.lock().servers[&id].down_until > Instant::now() {
            sleep(Duration::from_millis(20)).await;
        }
        if let Some(ended) = ended {
            world.require(ended.await.is_ok(), || format!("{id}: killing it failed"));
        }
    }
}

struct StartedNode {
    running: RunningNode,
    life: u64,
    down: Arc<Notify>,
}

/// Returns the node when it has crashed or stopped.
async fn watch(world: &SimWorld, started: StartedNode) -> RunningNode {
    let StartedNode { running, life, down } = started;
    let handle = running.handle();
    let id = handle.id();
    tokio::select! {
        biased;
        () = down.notified() => {}
        () = comparison::watch(world, handle, life) => {}
        reason = handle.stopped() => match handle.verify_error() {
            Some(error) => world.require(false, || format!("{id}: {}", error.step())),
            None => world.stopped(id, life, &reason),
        },
    }
    running
}

/// `None` if the node has crashed during its start.
async fn start(
    world: &Arc<SimWorld>,
    id: NodeId,
    workload: &impl Workload,
) -> Result<Option<StartedNode>, StartError> {
    let plan = &world.plan;
    let (packets_in, packets) = inbox(64, MOST_BYTES);
    let (letters_in, letters) = inbox(64, MOST_BYTES);
    let (tape, down) = (Tape::default(), Arc::new(Notify::new()));
    let (life, disk, clock, params) = {
        let mut state = world.lock();
        let server = state.servers.get_mut(&id).expect("it is a server of this cluster");
        server.life += 1;
        server.live = true;
        (server.tape, server.down) = (tape.clone(), Arc::clone(&down));
        let (life, disk, clock) = (server.life, server.disk.clone(), Arc::clone(&server.clock));
        let timeout = server.next_timeout;
        let params = Plan::params(timeout);
        server.protocol.params = params;
        state.say(|| format!("{id} starts its life {life}, with a timeout of {timeout:?}"));
        (life, disk, clock, params)
    };
    let mut dice = Dice::new(plan.seed, (id.0 << 32) + life);
    let seed = dice.next();
    let dice = Arc::new(std::sync::Mutex::new(dice));
    let falsifier = Falsifier::new(plan.broken);
    let moved = Arc::default();
    let mut here =
        NodeLife { world: Arc::clone(world), id, life, dice, book: None, falsifier, moved };
    let hook = here.clone();
    let storage = disk.open(Arc::new(move |boundary| {
        let is_fetch = boundary == Boundary::Fetched;
        if hook.passes(boundary) && is_fetch {
            hook.world.count("fetches");
        }
    }));
    let mut builder = Builder::new(id)
        .params(params)
        .limits(plan.limits())
        .stuck_after(E * 3)
        .scrub_rate(if plan.scrubs { 1 << 20 } else { 0 })
        .scrub_period(std::time::Duration::ZERO)
        .preferred_leaders((plan.preferred)(id));
    builder.stamper = workload.stamper(world, id);
    // Timeouts differ only in the runs that have handshakes.
    builder.trusts_promises = true;
    if plan.broken.is_none() {
        // This also checks requests and starts. A broken promise is for the cluster's claims to find.
        builder.verify = Verify::WithoutFile;
    }
    let register = disk.register().expect("a crash leaves the small files intact");
    register.follow_log(&storage.recovered().log);
    let saved = register.saved_settings();
    let last_entry = storage.recovered().log.last().index;
    let save = |settings| std::future::ready(here.save_settings(&register, settings));
    let reconciled = tokio::select! {
        biased;
        () = down.notified() => None,
        done = builder.reconcile_with(saved, last_entry, &*clock, save) => done.ok(),
    };
    if reconciled.is_none() {
        world.count("crashes during a start");
        return Ok(None);
    }
    world.network.attach(id, SimInboxes { life, packets: packets_in, letters: letters_in });
    if plan.faults == FaultScenario::Operations {
        // A node that joins knows no other address.
        let is_founder = plan.founders().any(|founder| founder == id);
        here.book =
            Some(world.connections.start(id, register, plan.founders().filter(|_| is_founder)));
    }
    let wire = Wire { transport: Arc::new(here.clone()), packets, letters: Some(letters) };
    let machine = workload.machine(SimMachine { world: Arc::clone(world), id, life, tape });
    let running = builder.clock(clock).seed(seed).start_in(
        here,
        Box::new(Liar::new(storage, plan.broken)),
        wire,
        machine,
    )?;
    let mut state = world.lock();
    if let Some(server) = state.servers.get_mut(&id) {
        server.handle = Some(running.handle().clone());
    }
    Ok(Some(StartedNode { running, life, down }))
}

/// Puts arriving messages into the nodes' inboxes.
pub(super) async fn deliver(world: Arc<SimWorld>) {
    loop {
        let arrival = world.network.arrival().await;
        let (from, to) = arrival.link;
        if !world.passes(to, arrival.inbox.life, Boundary::Arriving) {
            continue;
        }
        // A full or closed inbox loses the message.
        let taken = match arrival.cargo {
            SimMessage::Packet(packet) => arrival.inbox.packets.try_send(*packet).is_ok(),
            SimMessage::Letter(letter) => arrival.inbox.letters.try_send((from, letter)).is_ok(),
        };
        world.count(if taken { "arrivals" } else { "arrivals that found no room" });
    }
}

impl NodeLife {
    fn passes(&self, boundary: Boundary) -> bool {
        self.world.passes(self.id, self.life, boundary)
    }

    /// Fails if the node has crashed, or has given its start up because the disk has failed.
    fn save_settings(&self, register: &Register, settings: Settings) -> Result<(), ()> {
        if !self.passes(Boundary::SavingSettings) {
            return Err(());
        }
        if register.save(SETTINGS, &settings.print()).is_err() {
            self.world.lose_power(self.id);
        }
        self.passes(Boundary::SavedSettings).then_some(()).ok_or(())
    }

    fn dice<T>(&self, roll: impl FnOnce(&mut Dice) -> T) -> T {
        roll(&mut lock(&self.dice))
    }

    /// Whether the state machine hangs. A crash ends that.
    fn is_stuck(&self) -> bool {
        let until = self.world.lock().servers[&self.id].stuck_until;
        until > Instant::now() && !self.world.is_quiet() && self.world.is_live(self.id, self.life)
    }

    /// Reports the leader that the node follows as gone, at random moments until the quiet phase.
    async fn report_losses(self, reports: broadcast::Sender<NodeId>) {
        while self.world.is_live(self.id, self.life) && !self.world.is_quiet() {
            let leader = self.world.handle(self.id).and_then(|(node, _)| node.view().leader);
            if leader.is_some_and(|id| id != self.id && reports.send(id).is_ok()) {
                self.world.count("leaders reported as gone");
            }
            sleep(self.dice(|dice| dice.millis(5, 200))).await;
        }
    }

    /// How long a piece of work takes.
    fn takes(&self) -> Duration {
        self.dice(|dice| {
            let slow = dice.chance(10);
            dice.millis(0, if slow { 40 } else { 2 })
        })
    }

    /// A snapshot has a connection of its own, which may open before the one for packets.
    async fn send_snapshot(self, to: NodeId, cargo: SimMessage) {
        let (SimWorld { network, connections, .. }, began) = (&*self.world, Instant::now());
        while self.world.is_live(self.id, self.life) && began.elapsed() < E * 8 {
            if !network.is_cut(self.id, to) && connections.opens(self.id, to) {
                return self.move_snapshot(to, cargo).await;
            }
            sleep(self.dice(|dice| dice.millis(5, 100))).await;
        }
    }

    /// A crash of the sender or a cut link ends the transfer.
    async fn move_snapshot(&self, to: NodeId, cargo: SimMessage) {
        let network = &self.world.network;
        let began = Instant::now();
        while began.elapsed() < self.world.plan.transfer_time {
            sleep(E / 2).await;
            if !self.world.is_live(self.id, self.life) || network.is_cut(self.id, to) {
                return;
            }
            *lock(&self.moved).entry(to).or_default() += 1;
        }
        network.send((self.id, to), cargo);
    }

    fn send(&self, to: NodeId, cargo: SimMessage) {
        let SimWorld { network, connections, .. } = &*self.world;
        let is_connected = self.book.is_none() || connections.carries(self.id, to, network);
        let left = is_connected && network.send((self.id, to), cargo);
        self.world.count(if left { "packets and letters" } else { "packets and letters lost" });
        self.passes(Boundary::Sent);
    }
}

impl Transport for NodeLife {
    fn send(&self, mut packet: Packet) {
        if self.passes(Boundary::Sending) {
            if let Some(state) = &packet.state {
                // The receiver cannot read the sender's disk.
                let Ok(bytes) = state.to_vec() else { return };
                packet.state = Some(bytes.into());
            }
            if let Body::SnapshotCopy(_) = packet.envelope.message.body {
                self.world.count("copies of snapshots");
            }
            self.world.released(&packet.envelope);
            let to = packet.envelope.to;
            let has_own_connection = packet.state.is_some() && self.book.is_some();
            let cargo = SimMessage::Packet(Box::new(packet));
            match has_own_connection {
                true => drop(tokio::spawn(self.clone().send_snapshot(to, cargo))),
                false => NodeLife::send(self, to, cargo),
            }
        }
    }

    fn knows(&self, id: NodeId) -> bool {
        self.book
            .as_ref()
            .map_or(self.world.network.knows(id), |book| !book.addresses(id).is_empty())
    }

    fn moved(&self, to: NodeId) -> u64 {
        lock(&self.moved).get(&to).copied().unwrap_or(0)
    }

    fn watch_connection(&self, _: NodeId) -> Option<Disconnection> {
        Some(self.world.network.watch_connection())
    }

    fn lost_peers(&self) -> Option<broadcast::Receiver<NodeId>> {
        if !self.world.plan.reports_losses {
            return None;
        }

        let (reports, lost) = broadcast::channel(1);
        tokio::spawn(self.clone().report_losses(reports));
        Some(lost)
    }

    fn address_book(&self) -> Option<AddressBook> {
        self.book.clone()
    }

    fn send_letter(&self, to: NodeId, letter: Payload) -> bool {
        if self.passes(Boundary::Sending) {
            NodeLife::send(self, to, SimMessage::Letter(letter));
        }
        self.world.network.knows(to)
    }
}

impl Drive for NodeLife {
    fn drive(driver: Driver<Self>) -> Driving {
        Box::pin(driver.run())
    }
}

/// Tasks replace the threads, because a run must be repeatable. Each piece of work takes a while.
impl NodeHost for NodeLife {
    fn unique(&self) -> u64 {
        self.dice(Dice::next)
    }

    fn calls_take_time(&self) -> bool {
        false
    }

    fn default_entries_kept(&self) -> u64 {
        self.world.plan.limits().entries_kept_for_peers
    }

    fn spawn(&self, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
        let takes = self.takes() + self.world.plan.disk_size.map_or(Duration::ZERO, |_| E * 5);
        tokio::spawn(async move {
            sleep(takes).await;
            work();
        });
        Ok(())
    }

    fn serve<T: Send + 'static>(
        &self,
        mut queue: mpsc::Receiver<T>,
        mut work: impl FnMut(T) -> bool + Send + 'static,
    ) {
        let life = self.clone();
        tokio::spawn(async move {
            while let Some(item) = queue.recv().await {
                sleep(life.takes()).await;
                while life.is_stuck() {
                    sleep(Duration::from_millis(20)).await;
                }
                if !work(item) {
                    return;
                }
            }
        });
    }

    fn step(
        &self,
        protocol: &Protocol,
        node: &mut Node,
        moment: Moment,
        input: Input,
        effects: &mut Effects,
    ) {
        let before = &node.clone();
        let view = protocol.read_view(before);
        protocol.step(node, moment, input.clone(), effects);

        let input = &input;
        let after = &*node;
        let taken = TakenStep { now: moment.now, before, view, input, after, effects };
        let broken = taken.judge(&protocol.params).claims;
        let step = ObservedStep { protocol, before, input, after, effects, broken };
        self.world.stepped(self.id, self.life, &step);
        self.falsifier.falsify(node, effects);
    }
}
