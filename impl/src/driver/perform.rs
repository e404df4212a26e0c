//! Runs steps: performs their effects in the order of the fields of [`Effects`], then sends the
//! requests that are due.

use quorate_spec::durable::SnapshotWrite;
use quorate_spec::{
    AddedBody, AddedOutgoing, AnyInput, Body, Effects, EntryId, Input, Instant, Limit, Moment,
    Outgoing, Persist, ReadView, Refusal, lost_snapshot,
};
use tracing::trace_span;

use super::Driver;
use super::snapshot_work::sendable;
use super::snapshots::SnapshotEvent;
use crate::driver::errors::StopReason;
use crate::driver::outbox::RequestContents;
use crate::machine::apply::MissingEntry;
use crate::machine::errors::ProposeError;
use crate::machine::pending::ProposalAnswer;
use crate::machine::schedule::BYTES_PER_ENTRY;
use crate::runtime::host::NodeHost;
use crate::storage::fetches::Consumer;
use crate::storage::record::{Content, ContentSource, MachineState, Record};
use crate::storage::state::StateBytes;
use crate::telemetry::metrics::signed;
use crate::telemetry::vitals::Vitals;

impl<H: NodeHost> Driver<H> {
    /// Takes one step with this input, performs its effects, then sends the requests that are due.
    pub(super) fn step(
        &mut self,
        input: impl Into<AnyInput>,
        source: ContentSource,
    ) -> Result<(), StopReason> {
        let is_early = |it: &AnyInput| self.upkeep.choosing.is_some() && *it == Input::Tick.into();
        let now = match self.snapshots.admit(input.into()).filter(|it| !is_early(it)) {
            Some(input) => self.take_step(input, source)?,
            None => self.clock.now(),
        };
        self.transmit(now)
    }

    pub(super) fn take_step(
        &mut self,
        input: impl Into<AnyInput>,
        source: ContentSource,
    ) -> Result<Instant, StopReason> {
        let input = input.into();
        self.agreement.refresh();
        let moment = Moment { now: self.clock.now(), draw: self.random.next() };
        self.observer.wakes(moment.now);
        let _within = trace_span!("step", now = moment.now.0, ?input).entered();
        let mut effects = std::mem::take(&mut self.effects);
        let kept = self.verifier.keep(&input);
        let added = self.host.step(&self.protocol, &mut self.node, moment, input, &mut effects);
        self.verifier.step(moment, kept, &self.node, &effects, &added)?;
        self.observer.stepped(&self.node, &effects, moment.now);
        self.removal.stepped(&self.node, self.agreement.standing.dismissed_at);
        let found = (&self.agreement.standing.old_copies, &*self.removal.members);
        let old = self.old_copies.stepped((&self.node, &self.protocol.params), moment.now, found);
        self.observer.metrics.old_copies.set(signed(old as u64));
        let bytes = if let ContentSource::Snapshot(it) = &source { Some(it.clone()) } else { None };
        let performed = self.perform(&mut effects, source, bytes.as_ref(), moment.now);
        self.effects = effects;
        performed?;
        added.into_iter().for_each(|sent| self.send_added(sent, bytes.as_ref()));
        let metrics = &self.observer.metrics;
        metrics.held.set(signed(self.outbox.held() as u64));
        metrics.waiting.set(signed(self.pending.len() as u64));
        metrics.moving.set(signed(self.snapshots.transfers() as u64));
        self.observer.show(Vitals::of(&self.node, self.published.last_applied()));
        self.changes.warn_of_silence(&self.node, &self.protocol.params, moment.now);
        self.changes.answer_if_ended(&self.node);
        self.transfers.answer_if_ended(&self.node, moment.now);
        Ok(moment.now)
    }

    /// Performs the effects of a step in the order of their fields.
    fn perform(
        &mut self,
        effects: &mut Effects,
        source: ContentSource,
        snapshot: Option<&StateBytes>,
        now: Instant,
    ) -> Result<(), StopReason> {
        if let Some(fatal) = effects.fatal {
            return Err(StopReason::SafetyViolated(fatal));
        }
        let mut installed = None;
        if let Some(persist) = effects.persist.take() {
            self.observer.issued(persist.id, now);
            installed = self.persist(persist, source)?;
        }
        let is_led_anew = effects.publish.is_some_and(|view| self.publish(view, now));
        self.send(effects.send.drain(..), snapshot);
        if let Some(snapshot) = effects.install.take() {
            let last = snapshot.last;
            let state = installed.filter(|state| state.last == last);
            let state = state.ok_or_else(|| self.missing(last.index))?;
            self.pending.covered(last.index);
            self.delivery.restore(state);
        }
        if let Some(index) = effects.commit {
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
        let answers = self.inputs.taken.drain(..).map(|proposal| proposal.answer);
        match effects.proposed {
            Some(proposed) => self.pending.proposed(proposed, answers.collect()),
            None => refuse(answers, &effects.refused),
        }
        if let Some(view) = effects.publish.filter(|_| is_led_anew) {
            self.pending.viewed(self.node.id(), view);
        }
        for answer in effects.reads.drain(..) {
            self.reads.answered(answer);
        }
        Ok(())
    }

    /// Sends each message, now or as soon as the write that it depends on is durable.
    fn send(&mut self, messages: impl Iterator<Item = Outgoing>, snapshot: Option<&StateBytes>) {
        for outgoing in messages {
            let records = match &outgoing.message.body {
                // A removed server gets the entry that removes it, which may be long out of memory.
                Body::AppendEntries { prev, entries, .. } => {
                    let changes =
                        |id: EntryId| entries.configurations.iter().any(|(at, _)| *at == id.index);
                    let record = |id| match changes(id) {
                        true => Some(Record { id, content: Content::Configuration }),
                        false => self.storage.read(id).here(),
                    };
                    entries.ids(prev.index).map(record).collect()
                }
                Body::InstallSnapshot { .. } => {
                    self.send_snapshot(outgoing, snapshot);
                    continue;
                }
                _ => Some(Vec::new()),
            };
            match records {
                Some(records) => self.outbox.post(outgoing, records, None),
                None => {
                    self.observer.metrics.dropped.inc();
                }
            }
        }
    }

    fn send_added(&mut self, sent: AddedOutgoing, snapshot: Option<&StateBytes>) {
        let AddedBody::SnapshotCopy(copy) = sent.envelope.body else {
            return self.outbox.post_added(sent);
        };
        let (to, mut message) = (sent.envelope.to, lost_snapshot::copy(copy));
        // Release 4 gets its own form, without the sender's term. It could credit that term to an earlier run.
        if self.snapshots.request_of(to).is_some_and(|it| it.term.is_some()) {
            message.term = sent.envelope.term;
        }
        self.send_snapshot(Outgoing { needs: sent.needs, to, message }, snapshot);
    }

    fn send_snapshot(&mut self, sent: Outgoing, bytes: Option<&StateBytes>) {
        self.upkeep.sent.extend(bytes.map(|it| (sent.to, it.damage())));
        self.outbox.post(sent, Vec::new(), bytes.cloned());
    }

    /// Publishes this view to readers. Returns whether its term or leader is new.
    ///
    /// Subscribers are not woken if only the end of the lease moved: that happens with every answer
    /// of a peer.
    fn publish(&self, mut view: ReadView, now: Instant) -> bool {
        if self.protocol.params.lease.is_some() && !self.agreement.allows_lease(&self.node, now) {
            view.lease_until = None;
        }
        self.published.publish(view);
        let mut before = view;
        self.view.send_if_modified(|shown| {
            before = std::mem::replace(shown, view);
            let still_held = before.lease_until.is_some() && view.lease_until.is_some();
            !still_held || ReadView { lease_until: view.lease_until, ..before } != view
        });
        (before.term, before.leader) != (view.term, view.leader)
    }

    /// Submits a write to the storage, together with the contents of its entries. A leader's
    /// snapshot is submitted before the write that installs it, and returned because it is still in
    /// memory.
    fn persist(
        &mut self,
        persist: Persist,
        source: ContentSource,
    ) -> Result<Option<MachineState>, StopReason> {
        if persist.write.snapshot.is_some() {
            (self.logged_bytes, self.compacted_padding) = (0, self.budget.padding());
        }
        if let Some(SnapshotWrite::Install(snapshot)) = &persist.write.snapshot {
            let last = snapshot.last;
            let ContentSource::Snapshot(bytes) = source else {
                return Err(StopReason::ContentMissing(last.index));
            };
            self.tell_snapshots(SnapshotEvent::Installed(last.index))?;
            let state = MachineState { last, bytes };
            self.submit_snapshot(state.clone());
            self.storage.submit(persist, Vec::new());
            return Ok(Some(state));
        }
        let records = match &persist.write.log {
            Some(log) => {
                self.fetches.truncated(log.keep);
                source.records(log).ok_or_else(|| StopReason::ContentMissing(log.keep.next()))?
            }
            None => Vec::new(),
        };
        self.logged_bytes +=
            records.iter().map(|it| it.len() as u64 + BYTES_PER_ENTRY).sum::<u64>();
        self.storage.submit(persist, records);
        Ok(None)
    }

    /// Hands committed entries to the state machine, as many as its queue has room for.
    pub(super) fn deliver(&mut self) -> Result<(), StopReason> {
        let (log, pending) = (self.node.log(), &mut self.pending);
        let advanced = self.delivery.advance(log, &*self.storage, &mut self.fetches, pending);
        advanced.map_err(|MissingEntry(index)| self.missing(index))
    }

    /// Sends every request that is due. Starts to fetch what a request needs and memory does not
    /// have.
    pub(super) fn transmit(&mut self, now: Instant) -> Result<(), StopReason> {
        self.fetches.release(&self.node);
        let base = self.node.log().base();
        for peer in self.protocol.recipients(&self.node) {
            if self.agreement.has_old_copy(self.node.id(), peer) {
                // The request is dropped. It must be taken, or it would stay due.
                let no_room = Limit { entries: 0 };
                let request = self.protocol.poll_transmit(&mut self.node, peer, now, no_room);
                self.verifier.poll(now, &self.node, request.as_ref())?;
                continue;
            }
            let consumer = Consumer::Peer(peer);
            loop {
                let in_memory = self.fetches.in_memory(consumer, &*self.storage);
                let may_offer =
                    self.snapshots.may_offer(peer, &self.node, self.agreement.book.is_some());
                let snapshot = || may_offer.then(|| sendable(&*self.storage, base)).flatten();
                let room = self.outbox.room(peer, in_memory, &self.limits, &snapshot);
                let request = self.protocol.poll_transmit(&mut self.node, peer, now, &room);
                self.verifier.poll(now, &self.node, request.as_ref())?;
                let RequestContents { records, state, want } = room.found();
                if let Some(first) = want {
                    self.fetches.begin(consumer, first, &*self.storage);
                }
                let Some(request) = request else { break };
                if matches!(request.message.body, Body::InstallSnapshot { .. }) {
                    self.tell_snapshots(SnapshotEvent::Offered(peer))?;
                    self.send_snapshot(request, state.as_ref());
                } else {
                    self.outbox.post(request, records, None);
                }
            }
        }
        Ok(())
    }
}

/// Tells clients why the protocol refused their proposals.
fn refuse(answers: impl Iterator<Item = ProposalAnswer>, refused: &[Refusal]) {
    let reason = refused.iter().find_map(|refusal| match refusal {
        Refusal::NotLeader { leader } => Some(ProposeError::NotLeader { leader: *leader }),
        Refusal::TransferInFlight => Some(ProposeError::HandingOver),
        _ => None,
    });
    let reason = reason.unwrap_or(ProposeError::Overloaded);
    for answer in answers {
        answer.send(Err(reason.clone()));
    }
}
