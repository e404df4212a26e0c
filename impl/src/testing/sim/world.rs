//! The truth about a simulated cluster, whatever its nodes believe: the last known state of every
//! node, the disks, all committed entries, and what clients were told.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use quorate_spec::property::history::{Event, History};
use quorate_spec::property::release::{broken_by_release, vote_in};
use quorate_spec::property::step::broken_by_restart;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{
    Configuration, Durable, Effects, EntryId, Envelope, Index, Input, Moment, Node, NodeId,
    Protocol, ReadView,
};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::boundary::Boundary;
use super::claims;
use super::connections::SimConnections;
use super::dice::Dice;
use super::files::FULL;
use super::journal::Journal;
use super::machine::{SHORTENED, beginning};
use super::narration::{crashes, is_seen, line};
use super::network::SimNetwork;
use super::plan::{FaultScenario, Plan};
use super::server::SimServer;
use crate::client::handle::Handle;
use crate::driver::errors::StopReason;
use crate::runtime::clock::{Clock, span};
use crate::runtime::lock::lock;
use crate::storage::StorageError;

/// The world of one run.
pub(super) struct SimWorld {
    state: Mutex<WorldState>,
    pub(super) plan: Plan,
    pub(super) network: SimNetwork,
    pub(super) connections: Arc<SimConnections>,
    /// Notified when a check fails.
    alarm: Arc<Notify>,
}

/// The state of the world.
pub(super) struct WorldState {
    pub(super) first: Configuration,
    pub(super) servers: BTreeMap<NodeId, SimServer>,
    pub(super) history: History,
    /// Like `history`, but without the entries that every log and every disk has compacted. No
    /// quorum can lack those.
    pub(super) recent: History,
    pub(super) journal: Journal,
    /// The faults are over.
    pub(super) quiet: bool,
    /// The next planned crash.
    pub(super) trap: Option<Trap>,
    /// The writes that were acknowledged to clients.
    pub(super) acked: Vec<Ack>,
    /// Commands that were sent once, and whose error claimed that nothing happened.
    pub(super) refused: Vec<Vec<u8>>,
    /// Only report what is visible from outside the nodes.
    from_outside: bool,
    /// See [`Plan::timeouts_differ`].
    pub(super) may_withhold_leases: bool,
    connections: Arc<SimConnections>,
    alarm: Arc<Notify>,
    pub(super) began: Instant,
}

/// Crashes a node after `left` more boundaries of the kind `at`, or of any kind.
#[derive(Clone, Copy, Debug)]
pub(super) struct Trap {
    pub(super) at: Option<Boundary>,
    pub(super) left: u64,
}

/// A step of a node.
pub(super) struct ObservedStep<'a> {
    pub(super) protocol: &'a Protocol,
    pub(super) before: &'a Node,
    pub(super) input: &'a Input,
    pub(super) after: &'a Node,
    pub(super) effects: &'a Effects,
    /// The claims that `TakenStep::judge` finds broken.
    pub(super) broken: ClaimSet,
}

/// An acknowledged write.
#[derive(Clone, Debug)]
pub(super) struct Ack {
    pub(super) entry: EntryId,
    pub(super) command: Vec<u8>,
}

impl SimWorld {
    pub(super) fn new(plan: Plan) -> SimWorld {
        let first = Configuration::of(plan.founders());
        let servers = plan.ids().map(|id| (id, SimServer::new(id, &plan, &first))).collect();
        let (alarm, connections) = (Arc::new(Notify::new()), Arc::default());
        let state = WorldState {
            servers,
            first,
            history: History::default(),
            recent: History::default(),
            journal: Journal::keeping(plan.lines),
            quiet: false,
            trap: plan.crash_at.map(|left| Trap { at: plan.crash_kind, left }),
            acked: Vec::new(),
            refused: Vec::new(),
            from_outside: plan.from_outside,
            may_withhold_leases: plan.timeouts_differ,
            connections: Arc::clone(&connections),
            alarm: Arc::clone(&alarm),
            began: Instant::now(),
        };
        let network = SimNetwork::new(Dice::new(plan.seed, 2));
        SimWorld { state: Mutex::new(state), plan, network, connections, alarm }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, WorldState> {
        lock(&self.state)
    }

    /// Waits until a check fails.
    pub(super) async fn alarm(&self) {
        self.alarm.notified().await;
    }

    /// Whether this life of the node is still running.
    pub(super) fn is_live(&self, id: NodeId, life: u64) -> bool {
        self.lock().is_live(id, life)
    }

    pub(super) fn is_quiet(&self) -> bool {
        self.lock().quiet
    }

    /// The handle of a running node, and the number of its life.
    pub(super) fn handle(&self, id: NodeId) -> Option<(Handle, u64)> {
        let state = self.lock();
        let server = state.servers.get(&id).filter(|server| server.live)?;
        Some((server.handle.clone()?, server.life))
    }

    /// The running leader with the latest term.
    pub(super) fn leader(&self) -> Option<NodeId> {
        let state = self.lock();
        let leaders = state.servers.values().filter(|it| it.live && it.node.is_leader());
        leaders.max_by_key(|it| it.node.current_term()).map(|it| it.node.id())
    }

    /// Counts an event.
    pub(super) fn count(&self, what: &'static str) {
        self.lock().journal.counts.add(what, 1);
    }

    /// Adds a line to the journal.
    pub(super) fn say(&self, line: impl FnOnce() -> String) {
        self.lock().say(line);
    }

    /// Checks a condition that is not a claim of the specification.
    pub(super) fn require(&self, holds: bool, what: impl FnOnce() -> String) {
        if !holds {
            self.lock().wrong(what());
        }
    }

    /// The node does something that is visible from outside. Returns false if the node is dead, or
    /// if it crashes here.
    pub(super) fn passes(&self, id: NodeId, life: u64, boundary: Boundary) -> bool {
        let mut state = self.lock();
        if !state.is_live(id, life) {
            return false;
        }
        state.journal.counts.add("boundaries passed", 1);
        let Some(trap) = &mut state.trap else { return true };
        if trap.at.is_some_and(|at| at != boundary) {
            return true;
        }
        trap.left = trap.left.saturating_sub(1);
        if trap.left > 0 {
            return true;
        }
        state.trap = None;
        state.journal.counts.add(crashes(boundary), 1);
        let broken = state.crash(id, &format!("crashes at {boundary:?}"));
        drop(state);
        self.found(broken);
        false
    }

    /// Cuts the node's power. Returns false if the node was already down.
    pub(super) fn lose_power(&self, id: NodeId) -> bool {
        let mut state = self.lock();
        if !state.servers[&id].live {
            return false;
        }
        state.journal.counts.add("losses of power", 1);
        let broken = state.crash(id, "loses its power");
        drop(state);
        self.found(broken);
        true
    }

    /// The node has stopped by itself.
    pub(super) fn stopped(&self, id: NodeId, life: u64, reason: &StopReason) {
        let mut state = self.lock();
        if !state.is_live(id, life) {
            return;
        }
        let has_failed = state.servers[&id].disk.has_failed();
        let unsynced = state.servers[&id].disk.possible().len() - 1;
        let broken = state.crash(id, &format!("stops: {reason}"));
        match reason {
            StopReason::Storage(StorageError::Disk { reason, .. }) if reason == FULL => {
                state.journal.counts.add("nodes that stopped for a full disk", 1);
            }
            StopReason::Storage(_) => {
                state.journal.counts.add("nodes that stopped for a failed sync", 1);
            }
            // A fault of the disk may hit the last writes.
            StopReason::Shutdown if unsynced == 0 || has_failed => {
                state.journal.counts.add("nodes that were shut down", 1);
            }
            other => {
                let left = format!("{unsynced} writes are not durable");
                state.wrong(format!("{id} has stopped: {other}; {left}"));
            }
        }
        drop(state);
        self.found(broken);
    }

    /// The node has taken a step.
    pub(super) fn stepped(&self, id: NodeId, life: u64, step: &ObservedStep<'_>) {
        let mut state = self.lock();
        if !state.is_live(id, life) {
            return;
        }
        let mut broken = claims::by_step(step).union(state.began(id, step.before));
        for event in claims::happened(step) {
            broken = broken.union(state.history.observe(&event));
            match event {
                Event::Elected { .. } => state.journal.counts.add("elections", 1),
                Event::Committed { .. } => {
                    state.recent.observe(&event);
                }
                _ => {}
            }
        }
        state.forget();
        state.count(step);
        if let Input::SnapshotTaken { index } = step.input {
            let kept = state.servers[&id].disk.has_state(*index);
            if !kept && *index > step.before.log().base().index {
                state.wrong(format!("{id}: the state after entry {index} is not durable"));
            }
        }
        let (before, after) = (step.before, step.after);
        if let Some(server) = state.servers.get_mut(&id) {
            server.node = after.clone();
        }
        state.say(|| line(step));
        let persisted = matches!(step.input, Input::Persisted(_));
        let changed = persisted
            || before.log() != after.log()
            || before.commit_index() != after.commit_index();
        // Until its planned crash, a run repeats a run that was checked already.
        let repeats = self.plan.faults == FaultScenario::None && state.trap.is_some();
        if !repeats && !self.plan.from_outside {
            broken = broken.union(claims::around(&state, id, changed));
        }
        drop(state);
        self.found(broken);
    }

    /// A message leaves the node and cannot be recalled.
    pub(super) fn released(&self, envelope: &Envelope) {
        let mut state = self.lock();
        let Some(server) = state.servers.get_mut(&envelope.from) else { return };
        let disk = server.disk.durable();
        let broken = broken_by_release(envelope, &server.node, &disk, server.last_vote);
        let is_hollow = claims::vouches_for_state(envelope) && server.disk.lacks_state();
        server.last_vote = vote_in(envelope).or(server.last_vote);
        let should = server.protocol.read_view(&server.node);
        let withheld = ReadView { lease_until: None, ..should };
        let is_shown = |shown| shown == should || self.plan.timeouts_differ && shown == withheld;
        let is_published = server.handle.as_ref().map(Handle::view).is_none_or(is_shown);
        state.say(|| {
            let Envelope { from, to, message } = envelope;
            format!("{from} says to {to}: {:?} of {}", message.body.kind(), message.term)
        });
        drop(state);
        self.found(broken);
        self.require(!is_hollow, || format!("{} vouches for a state that it lacks", envelope.from));
        self.require(is_published, || {
            format!("{}: a message left before {should:?} was published", envelope.from)
        });
    }

    /// A node's state machine is about to apply these entries.
    pub(super) fn applies(&self, id: NodeId, entries: impl Iterator<Item = EntryId>) {
        let state = self.lock();
        let shown = state.servers[&id].handle.as_ref().map(Handle::view);
        let committed = |entry: &EntryId| {
            let known = state.history.committed.get(&entry.index);
            known.is_some_and(|(term, _)| *term == entry.term)
                && shown.is_none_or(|shown| shown.commit_index >= entry.index)
        };
        let wrong = entries.into_iter().find(|entry| !committed(entry));
        drop(state);
        self.require(wrong.is_none(), || format!("{id}: {wrong:?} is applied and not committed"));
    }

    /// A client learns that its write was applied.
    pub(super) fn acked(&self, entry: EntryId, command: Vec<u8>) {
        let mut state = self.lock();
        state.journal.counts.add("writes acknowledged", 1);
        state.journal.counts.add("writes in pieces", u64::from(command.contains(&SHORTENED)));
        state.say(|| format!("a client hears of {} at {}", beginning(&command), entry.index));
        state.acked.push(Ack { entry, command });
    }

    /// The last write that any client knows of.
    pub(super) fn last_acked(&self) -> Option<Ack> {
        self.lock().acked.iter().max_by_key(|ack| ack.entry.index).cloned()
    }

    fn found(&self, broken: ClaimSet) {
        if !broken.is_empty() {
            self.lock().wrong(format!("{broken:?}"));
        }
    }
}

impl WorldState {
    fn is_live(&self, id: NodeId, life: u64) -> bool {
        self.servers.get(&id).is_some_and(|server| server.live && server.life == life)
    }

    /// The node begins a step in this state. Checks what has changed since its last step: the node
    /// has restarted, or has made requests to its peers.
    fn began(&mut self, id: NodeId, node: &Node) -> ClaimSet {
        let Some(server) = self.servers.get_mut(&id) else { return ClaimSet::NONE };
        let (shown, view) =
            (server.protocol.read_view(&server.node), server.protocol.read_view(node));
        let mut broken = ClaimSet::NONE;
        broken.require(Claim::PublishedInTime, shown == view);
        let Some((before, disk)) = server.before.take() else { return broken };
        server.node = node.clone();
        let restarted = broken_by_restart(&before, &disk, &server.disk.durable(), node);
        broken.union(restarted).union(claims::around(self, id, true))
    }

    pub(super) fn say(&mut self, line: impl FnOnce() -> String) {
        if self.journal.is_kept() {
            let at = span(self.began.elapsed()).0 / 1_000_000;
            self.journal.say(format!("{at:>6} ms  {}", line()));
        }
    }

    pub(super) fn wrong(&mut self, what: String) {
        if self.from_outside && !is_seen(&what) {
            return;
        }
        self.alarm.notify_one();
        self.say(|| format!("WRONG: {what}"));
        let at = span(self.began.elapsed()).0 / 1_000_000;
        self.journal.wrong.push(format!("at {at} ms: {what}"));
    }

    /// Crashes the node. Only its disk remains.
    fn crash(&mut self, id: NodeId, why: &str) -> ClaimSet {
        let Some(server) = self.servers.get_mut(&id) else { return ClaimSet::NONE };
        let disk = server.disk.durable();
        let loss = server.disk.lose_power();
        let recovered = server.disk.durable();
        let base = recovered.log.base().index;
        let has_state = base == Index::ZERO || server.disk.has_state(base);
        let moment = Moment { now: server.clock.now(), draw: 0 };
        let ghost = server.protocol.start(id, Durable::clone(&recovered), moment);
        let before = std::mem::replace(&mut server.node, ghost);
        // A node that has taken no step since its last start has nothing new to lose.
        server.before.get_or_insert((before, disk));
        (server.live, server.handle) = (false, None);
        server.down.notify_one();
        self.connections.stop(id);
        let counts = &mut self.journal.counts;
        counts.add("unsynced writes lost", loss.lost as u64);
        counts.add("unsynced writes that survived", loss.kept as u64);
        self.say(|| format!("{id} {why}; of its writes {} are lost, {} not", loss.lost, loss.kept));
        if let Some(wrong) = loss.wrong {
            self.wrong(format!("{id}: {wrong}"));
        }
        if !has_state {
            self.wrong(format!("{id}: the state after entry {base} is not on the disk"));
        }
        self.history.observe(&Event::Restarted(id)).union(claims::around(self, id, true))
    }

    /// Removes from `recent` what every log and every disk has compacted.
    fn forget(&mut self) {
        let base = |server: &SimServer| {
            server.node.log().base().index.min(server.disk.durable().log.base().index)
        };
        let low = self.servers.values().map(base).min().unwrap_or_default();
        if self.recent.committed.first_key_value().is_some_and(|(first, _)| *first < low) {
            self.recent.committed = self.recent.committed.split_off(&low);
        }
    }

    fn count(&mut self, step: &ObservedStep<'_>) {
        let counts = &mut self.journal.counts;
        counts.add("steps", 1);
        let (before, after) = (step.before, step.after);
        let campaigns = after.campaign().is_some() && before.campaign().is_none();
        counts.add("campaigns", u64::from(campaigns));
        let deposed = before.is_leader() && !after.is_leader();
        counts.add("leaders that stepped down", u64::from(deposed));
        counts.add("snapshots installed", u64::from(step.effects.install.is_some()));
        let compacted = before.log().base() < after.log().base() && step.effects.install.is_none();
        counts.add("snapshots taken", u64::from(compacted));
        if !after.log().covers(before.log().last()) {
            let gone = before.log().ids().filter(|id| !after.log().covers(*id)).count();
            counts.add("entries truncated", gone as u64);
        }
        let committed = after.commit_index().0.saturating_sub(before.commit_index().0);
        counts.add("commits seen", committed);
    }
}
