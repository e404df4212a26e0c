//! Runs steps of the protocol, and performs their effects in the order of the fields of
//! [`Effects`](quorate_spec::Effects).

use quorate_spec::durable::SnapshotWrite;
use quorate_spec::{EntryId, Index, Input, Instant, Moment, Persist, ReadView};
use tracing::trace_span;

use super::Driver;
use super::snapshots::SnapshotEvent;
use crate::driver::errors::StopReason;
use crate::machine::apply::MissingEntry;
use crate::runtime::host::NodeHost;
use crate::storage::record::{ContentSource, MachineState};
use crate::telemetry::metrics::signed;
use crate::telemetry::vitals::Vitals;

impl<H: NodeHost> Driver<H> {
    /// Runs one step of the checked protocol, and performs its effects. `source` has the commands or the snapshot
    /// that the input stands for. Returns the time of the step.
    pub(super) fn take_step(
        &mut self,
        input: Input,
        source: ContentSource,
    ) -> Result<Instant, StopReason> {
        let moment = self.begin_step();
        let _within = trace_span!("step", now = moment.now.0, ?input).entered();
        let kept = self.verifier.keep(&input);

        // This is `Protocol::step`, the function that the models check. The call goes through the host only
        // so that tests can watch or falsify a step.
        self.host.step(&self.protocol, &mut self.node, moment, input, &mut self.effects);

        // A step that breaks a claim must have no effect, so the verifier goes first.
        self.verifier.step(moment, kept, &self.node, &self.effects)?;
        self.watch_step(moment.now);
        self.perform(source, moment.now)?;

        self.report();
        self.operators.stepped(&self.node, &self.protocol.params, moment.now);
        Ok(moment.now)
    }

    /// Takes a step, unless the node must withhold this input from the protocol. Then sends the requests that
    /// are due.
    pub(super) fn step(&mut self, input: Input, source: ContentSource) -> Result<(), StopReason> {
        let now = match self.admit(input) {
            Some(input) => self.take_step(input, source)?,
            None => self.clock.now(),
        };
        self.transmit(now)
    }

    /// The form in which the protocol gets this input, if at all.
    fn admit(&self, input: Input) -> Option<Input> {
        let input = self.snapshots.admit(input)?;

        let is_early_tick = input == Input::Tick && self.members.waits_alone();
        if is_early_tick { None } else { Some(input) }
    }

    /// Reads the time and draws the random number of a step.
    fn begin_step(&mut self) -> Moment {
        self.members.agreement.refresh();
        let moment = Moment { now: self.clock.now(), draw: self.random.next() };
        self.observer.wakes(moment.now);
        moment
    }

    /// Performs the effects of the latest step in the order of their fields.
    fn perform(&mut self, source: ContentSource, now: Instant) -> Result<(), StopReason> {
        // The calls below borrow the whole driver, so the effects leave it meanwhile.
        let mut effects = std::mem::take(&mut self.effects);
        if let Some(fatal) = effects.fatal {
            return Err(StopReason::SafetyViolated(fatal));
        }
        let snapshot = match &source {
            ContentSource::Snapshot(bytes) => Some(bytes.clone()),
            _ => None,
        };

        let mut installed = None;
        if let Some(persist) = effects.persist.take() {
            self.observer.issued(persist.id, now);
            installed = self.persist(persist, source)?;
        }

        let is_led_anew = effects.publish.is_some_and(|view| self.publish(view, now));
        for outgoing in effects.send.drain(..) {
            self.send(outgoing, snapshot.as_ref());
        }

        if let Some(install) = effects.install.take() {
            self.install(install.last, installed)?;
        }
        self.feed_machine(effects.commit)?;

        self.settle_proposals(&effects);
        if is_led_anew && let Some(view) = effects.publish {
            self.clients.pending.viewed(self.node.id(), view);
        }
        for answer in effects.reads.drain(..) {
            self.clients.reads.answered(answer);
        }
        self.effects = effects;
        Ok(())
    }

    /// Submits a write to the storage, together with the contents of its entries. If the write installs a
    /// leader's snapshot, returns that snapshot, because it is still in memory.
    fn persist(
        &mut self,
        persist: Persist,
        source: ContentSource,
    ) -> Result<Option<MachineState>, StopReason> {
        if persist.write.snapshot.is_some() {
            self.upkeep.kept_log.compacted();
        }
        if let Some(SnapshotWrite::Install(snapshot)) = &persist.write.snapshot {
            return self.persist_snapshot(snapshot.last, persist, source).map(Some);
        }

        let mut records = Vec::new();
        if let Some(log) = &persist.write.log {
            self.fetches.truncated(log.keep);
            records =
                source.records(log).ok_or_else(|| StopReason::ContentMissing(log.keep.next()))?;
        }

        self.upkeep.kept_log.logged(&records);
        self.storage.passed_on(self.passed_on());
        self.storage.submit(persist, records);
        Ok(None)
    }

    /// The last entry that neither the state machine nor a peer still needs from this node.
    fn passed_on(&self) -> Index {
        let peers = self.node.leadership().into_iter().flat_map(|it| it.peers.values());
        peers.map(|peer| peer.match_index).fold(self.delivery.delivered(), Index::min)
    }

    /// Submits a leader's snapshot up to `last`, and then the write that installs it.
    fn persist_snapshot(
        &mut self,
        last: EntryId,
        persist: Persist,
        source: ContentSource,
    ) -> Result<MachineState, StopReason> {
        let ContentSource::Snapshot(bytes) = source else {
            return Err(StopReason::ContentMissing(last.index));
        };
        self.tell_snapshots(SnapshotEvent::Installed(last.index))?;

        let state = MachineState { last, bytes };
        self.submit_snapshot(state.clone());
        self.storage.submit(persist, Vec::new());
        Ok(state)
    }

    /// Publishes this view to readers. Returns whether its term or leader is new.
    fn publish(&self, mut view: ReadView, now: Instant) -> bool {
        if self.protocol.params.lease.is_some()
            && !self.members.agreement.allows_lease(&self.node, now)
        {
            view.lease_until = None;
        }
        self.clients.publish(view)
    }

    /// Lets the state machine restore the snapshot up to `last`, which the same step has persisted.
    fn install(
        &mut self,
        last: EntryId,
        persisted: Option<MachineState>,
    ) -> Result<(), StopReason> {
        let state = persisted.filter(|state| state.last == last);
        let state = state.ok_or_else(|| self.missing(last.index))?;

        self.clients.pending.covered(last.index);
        self.delivery.restore(state);
        Ok(())
    }

    /// Raises the limits up to which the state machine may get entries, and delivers those entries.
    fn feed_machine(&mut self, commit: Option<Index>) -> Result<(), StopReason> {
        if let Some(index) = commit {
            self.delivery.commit(index);
        }
        if self.delivery.is_durable()
            && let Some(index) = self.node.storable_index()
        {
            self.delivery.persisted(index);
        }

        if self.delivery.is_behind() {
            self.deliver()?;
        }
        Ok(())
    }

    /// Hands committed entries to the state machine, as many as its queue has room for.
    pub(super) fn deliver(&mut self) -> Result<(), StopReason> {
        self.delivery
            .advance(self.node.log(), &*self.storage, &mut self.fetches, &mut self.clients.pending)
            .map_err(|MissingEntry(index)| self.missing(index))
    }

    /// Shows the node after a step to the metrics, and to the watches for a removal and for old copies.
    fn watch_step(&mut self, now: Instant) {
        self.observer.stepped(&self.node, &self.effects, now);
        let old_copies = self.members.stepped(&self.node, &self.protocol.params, now);
        self.observer.metrics.old_copies.set(signed(old_copies as u64));
    }

    /// Updates the metrics that a step's effects change, and the node's vitals.
    fn report(&self) {
        let metrics = &self.observer.metrics;
        metrics.held.set(signed(self.outbox.held() as u64));
        metrics.waiting.set(signed(self.clients.pending.len() as u64));
        metrics.moving.set(signed(self.snapshots.transfers() as u64));

        self.observer.show(Vitals::of(&self.node, self.clients.published.last_applied()));
    }
}
