//! One node of the model: the real protocol and the real [`Snapshots`], between a modelled machine, disk and transport.

use std::collections::{BTreeMap, BTreeSet};

use quorate_spec::{
    Body, Durable, Duration, Effects, Envelope, Index, Input, Instant, Message, Moment, Node,
    NodeId, Params, Protocol, Sound,
};

use super::claims::Observed;
use crate::driver::snapshots::{Facts, SnapshotAction, SnapshotEvent, SnapshotSettings, Snapshots};

/// The clock stands still. Time passes by moving timers to this instant.
pub(super) const NOW: Instant = Instant(1000);
pub(super) const E: Duration = Duration(10);

/// Each request is due at once, and waits for its answer.
pub(super) const PROTOCOL: Protocol = Protocol {
    rules: Sound,
    params: Params { stickiness: false, max_in_flight: 0, ..Params::new(E, Duration(0)) },
};

/// What the files of a snapshot hold.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) enum File {
    Data,
    Stub,
    /// Damaged, and the node does not know.
    Rotten,
    /// The scrub has reported the damage.
    Reported,
    /// A reader has failed.
    Unreadable,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct InTransit {
    pub(super) message: Message,
    pub(super) last: Index,
    pub(super) is_readable: bool,
    /// Whether bytes have moved since the last long wait.
    pub(super) moves: bool,
    pub(super) has_stalled: bool,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Member {
    pub(super) settings: SnapshotSettings,
    pub(super) node: Node,
    pub(super) snapshots: Snapshots,
    pub(super) life: u64,
    pub(super) applied: Index,
    pub(super) lacks_state: bool,
    /// Whether the machine applies entries only in an action of its own.
    pub(super) is_slow: bool,
    /// The snapshot that the machine writes.
    pub(super) taking: Option<(Index, File)>,
    /// The storage's queue, and its work beside that queue.
    pub(super) keeping: Vec<(Index, File)>,
    pub(super) rewriting: Option<(Index, File)>,
    /// The storage's report: the latest kept and the latest abandoned snapshot.
    pub(super) report: [Index; 2],
    pub(super) files: BTreeMap<Index, File>,
    pub(super) damaged_log: Option<Index>,
    pub(super) needs_room: Option<Index>,
    pub(super) is_full: bool,
    pub(super) is_long: bool,
    pub(super) operators: BTreeSet<Index>,
    pub(super) sending: BTreeMap<NodeId, InTransit>,
    pub(super) moved: BTreeMap<NodeId, u64>,
    pub(super) observed: Observed,
}

impl Member {
    /// `file` is the snapshot with which the log begins. `store` is what a durable machine has applied.
    pub(super) fn start(
        settings: SnapshotSettings,
        id: NodeId,
        disk: Durable,
        file: File,
        store: Index,
    ) -> Member {
        let base = disk.log.base().index;
        let store = Some(store).filter(|it| settings.is_durable && *it >= base);
        let applied = store.or((file == File::Data).then_some(base));
        let file = if applied.is_some() { file.min(File::Rotten) } else { File::Unreadable };
        let mut member = Member {
            settings,
            node: PROTOCOL.start(id, disk, Moment { now: NOW, draw: 0 }),
            snapshots: Snapshots::new(base),
            life: 0,
            applied: applied.unwrap_or_default(),
            lacks_state: applied.is_none(),
            is_slow: false,
            taking: None,
            keeping: Vec::new(),
            rewriting: None,
            report: [Index::ZERO; 2],
            files: BTreeMap::from([(base, file)]),
            damaged_log: None,
            needs_room: None,
            is_full: false,
            is_long: false,
            operators: BTreeSet::new(),
            sending: BTreeMap::new(),
            moved: BTreeMap::new(),
            observed: Observed { is_lost: applied.is_none(), ..Observed::default() },
        };
        if member.lacks_state {
            member.tell(SnapshotEvent::Lost);
        }
        member.tell(SnapshotEvent::Started);
        member
    }

    pub(super) fn base(&self) -> Index {
        self.node.log().base().index
    }

    /// The latest snapshot on the disk.
    pub(super) fn latest(&self) -> Index {
        self.files.keys().last().copied().unwrap_or_default()
    }

    /// The write that installs a snapshot waits for its files, and so does everything after it.
    pub(super) fn is_installing(&self) -> bool {
        !self.files.contains_key(&self.base())
    }

    pub(super) fn is_sendable(&self) -> bool {
        !matches!(self.files.get(&self.base()), Some(File::Stub | File::Unreadable))
    }

    pub(super) fn apply(&mut self) {
        if !self.lacks_state {
            self.applied = self.applied.max(self.node.commit_index());
        }
    }

    /// The machine ignores the request while it writes another snapshot.
    pub(super) fn take(&mut self, needs_data: bool) {
        let file = if needs_data || !self.settings.is_durable { File::Data } else { File::Stub };
        self.taking.get_or_insert((self.applied, file));
    }

    /// Polls as the driver does after each event.
    pub(super) fn settle(&mut self) {
        for _ in 0..8 {
            let (base, commit) = (self.base(), self.node.commit_index());
            if !self.is_slow {
                self.apply();
            }
            self.files.retain(|last, _| *last >= base);
            let end = self.node.log().last().index;
            self.damaged_log = self.damaged_log.map(|it| it.min(end)).filter(|it| *it > base);
            if self.needs_room.take_if(|last| *last <= base).is_some() {
                self.is_full = false;
            }
            self.needs_room = self.needs_room.or((self.is_full && commit > base).then_some(commit));
            if !self.tell(SnapshotEvent::Poll) {
                return self.judge_rest();
            }
        }
        self.require("StepsAreTaken", false);
    }

    /// Returns whether the event has brought an action.
    pub(super) fn tell(&mut self, event: SnapshotEvent) -> bool {
        let is_sendable = self.is_sendable();
        let facts = Facts {
            settings: self.settings,
            node: &self.node,
            now: NOW,
            applied: self.applied,
            needs_room: self.needs_room,
            is_full: self.is_full,
            is_long: &|| self.is_long,
            catches_up: &|_| false,
            is_sendable: &|| is_sendable,
            moved: &|peer| self.moved.get(&peer).copied().unwrap_or(0),
        };
        let actions = self.snapshots.step(event, &facts);
        let snapshot = match event {
            SnapshotEvent::Taken { last, has_data: true } => Some((last, File::Data)),
            SnapshotEvent::Taken { last, has_data: false } => Some((last, File::Stub)),
            SnapshotEvent::Arrived(last) => Some((last.index, File::Data)),
            _ => None,
        };
        for action in &actions {
            self.judge_action(action, event, snapshot);
            self.act(action, snapshot);
        }
        !actions.is_empty()
    }

    fn act(&mut self, action: &SnapshotAction, snapshot: Option<(Index, File)>) {
        match *action {
            SnapshotAction::Step(ref input) => {
                let repeats = self.node.leadership().is_some_and(|it| it.transfer.is_some());
                let is_taken = self.step(input.clone(), NOW).refused.is_empty();
                self.require("StepsAreTaken", is_taken || repeats);
            }
            SnapshotAction::Take { needs_data } => self.take(needs_data),
            SnapshotAction::SendStored(to) => {
                let index = self.base();
                let effects = self.step(Input::SendSnapshot { to, index }, NOW);
                self.require("StepsAreTaken", effects.refused.is_empty());
                let is_readable = self.files.get(&index) == Some(&File::Data);
                self.sending.entry(to).and_modify(|sent| sent.is_readable = is_readable);
            }
            SnapshotAction::Keep => self.keeping.extend(snapshot),
            SnapshotAction::Rewrite => self.rewriting = snapshot,
            SnapshotAction::Restore => self.restore(snapshot.expect("one has arrived").0),
            SnapshotAction::Answer { last, .. } => self.operators.retain(|wanted| *wanted > last),
        }
    }

    fn restore(&mut self, last: Index) {
        self.lacks_state = false;
        if !self.is_slow {
            self.applied = last;
        }
    }

    /// Takes a step of the protocol. A write to the log is durable at once.
    pub(super) fn step(&mut self, input: Input, now: Instant) -> Effects {
        let mut effects = Effects::default();
        let Some(input) = self.snapshots.admit(input) else { return effects };
        PROTOCOL.step(&mut self.node, Moment { now, draw: 0 }, input, &mut effects);
        self.judge_effects(&effects);
        if let Some(last) = effects.install.as_ref().map(|it| it.last.index) {
            self.tell(SnapshotEvent::Installed(last));
            self.keeping.push((last, File::Data));
            self.restore(last);
        }
        effects.send.retain(|it| !self.send(it.to, it.message.clone(), true));
        if let Some(persist) = &effects.persist {
            self.step(Input::Persisted(persist.id), now);
            self.node.renumber_writes();
        }
        effects
    }

    /// Begins a transfer. Returns false for a message without a snapshot.
    pub(super) fn send(&mut self, to: NodeId, message: Message, is_readable: bool) -> bool {
        let Some(snapshot) = message.body.snapshot() else { return false };
        let last = snapshot.last.index;
        self.judge_transfer(to, last);
        self.sending
            .insert(to, InTransit { message, last, is_readable, moves: false, has_stalled: false });
        true
    }

    /// Takes a packet as `driver/receive.rs` does, and returns the reply.
    pub(super) fn receive(
        &mut self,
        from: NodeId,
        mut message: Message,
        now: Instant,
    ) -> Option<Message> {
        let to = self.node.id();
        let mut arrived = None;
        match &mut message.body {
            Body::InstallSnapshot { snapshot } | Body::SnapshotCopy(snapshot) => {
                arrived = Some(snapshot.last)
            }
            Body::AppendEntries { entries, .. } if self.snapshots.holds_log() => {
                *entries = quorate_spec::Entries::default();
            }
            _ => {}
        }
        let is_copy = matches!(message.body, Body::SnapshotCopy(_));
        let is_taken = !is_copy || self.snapshots.takes_copies();
        let input = Input::Receive(Envelope { from, to, message });
        let reply = if is_taken { self.step(input, now).send.pop() } else { None };
        if let Some(last) = arrived {
            self.tell(SnapshotEvent::Arrived(last));
        }
        self.settle();
        reply.filter(|_| !self.is_installing()).map(|it| it.message)
    }
}
