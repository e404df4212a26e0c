//! The work of the state machine's thread: it applies, restores, commits, and begins snapshots.

use std::io::{self, Read};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use quorate_spec::EntryId;
use quorate_sync::{MachineProgress, Published};
use tokio::sync::mpsc;
use tracing::{error, warn};

use crate::machine::apply::{Committed, MachineWork};
use crate::machine::batch_pace::BatchPace;
use crate::machine::comparison::ComparisonEntry;
use crate::machine::comparison::pace::SnapshotRest;
use crate::machine::comparison::replay::LoggedDigest;
use crate::machine::comparison::standing::StandingEvent;
use crate::machine::durable::stub;
use crate::machine::errors::ProposeError;
use crate::machine::outcomes::RecentOutcomes;
use crate::machine::pending::Answers;
use crate::machine::schedule::{BYTES_PER_ENTRY, SnapshotSchedule};
use crate::machine::sessions::{CommandOutcome, Sessions, command_end, comparison_in};
use crate::machine::snapshots::Snapshots;
use crate::machine::{Applied, StateMachine};
use crate::runtime::host::NodeHost;
use crate::storage::record::MachineState;
use crate::telemetry::health::Stalls;

/// Whether a peer's wish for a snapshot with data is open.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum RealSnapshot {
    #[default]
    Unwanted,
    /// The next snapshot must be no stub.
    Wanted,
    /// The latest snapshot was no stub.
    Begun,
}

/// The state of the machine's thread.
pub(super) struct MachineThread<M: StateMachine, H> {
    pub(super) machine: Sessions<M>,
    /// The last entry that this thread has applied or restored.
    pub(super) last: Option<EntryId>,
    /// The last entry that the machine held when this thread began.
    pub(super) resumed: EntryId,
    /// Whether the machine holds exactly the entries up to `last`, and has not committed them all.
    pub(super) can_commit: bool,
    pub(super) real: RealSnapshot,
    /// Whether this node's state differed at its latest snapshot.
    pub(super) has_saved_verdict: bool,
    /// The digest that the replay has yet to reach.
    pub(super) logged_digest: Option<LoggedDigest>,
    pub(super) rest: SnapshotRest,
    pub(super) stalls: Arc<Stalls>,
    /// `None` if the machine always gets whole batches.
    pub(super) pace: Option<BatchPace>,
    pub(super) outcomes: Arc<RecentOutcomes>,
    pub(super) answers: mpsc::UnboundedSender<Answers>,
    pub(super) schedule: SnapshotSchedule,
    pub(super) published: Arc<Published>,
    pub(super) host: H,
    pub(super) snapshots: Snapshots,
}

/// Commits when the thread ends. Many stores sync everything when they are closed, and their data would then
/// be ahead of their checkpoint.
impl<M: StateMachine, H> Drop for MachineThread<M, H> {
    fn drop(&mut self) {
        if self.can_commit
            && !std::thread::panicking()
            && let Some(last) = self.last
            && let Err(error) = self.machine.commit(last)
        {
            warn!(error, "the state machine ends without a commit");
        }
    }
}

impl<M: StateMachine, H: NodeHost> MachineThread<M, H> {
    /// Does one job. After an error, the thread ends and the node stops.
    pub(super) fn perform(&mut self, work: MachineWork) -> Result<(), String> {
        match work {
            MachineWork::Apply(batch) => self.apply_batch(batch),
            MachineWork::Restore(state) => self.restore(state),
            MachineWork::Snapshot => self.snapshot(),
            MachineWork::SnapshotCopy => self.snapshot_for_peer(),
            MachineWork::Export(job) => self.export(job),
        }
    }

    /// Applies a batch, and then takes a snapshot or commits if that is due.
    fn apply_batch(&mut self, mut batch: Vec<Committed>) -> Result<(), String> {
        let Some(last) = batch.last().map(|committed| committed.id) else { return Ok(()) };
        let bytes = batch.iter().map(logged_bytes).sum();
        self.machine.end_founding()?;

        if let Some(logged) = self.logged_digest
            && let Some(place) = batch.iter().position(|entry| logged.is_at(entry.id))
        {
            let mark = self.apply_through(place, &mut batch)?;
            self.check_replay(mark)?;
        }
        // Each mark ends the round of the one before it, so only the last one needs a digest.
        if let Some(place) = batch.iter().rposition(is_mark) {
            let mark = self.apply_through(place, &mut batch)?;
            self.begin_digest(mark)?;
        }
        if batch.iter().any(|entry| comparison_bytes(entry).is_none()) {
            self.machine.standing.step(StandingEvent::Changed);
        }

        self.apply_at_pace(batch)?;
        self.save_if_due(last, bytes)
    }

    /// Applies the entries up to this place, and leaves the others in the batch. Returns the last applied one.
    fn apply_through(
        &mut self,
        place: usize,
        batch: &mut Vec<Committed>,
    ) -> Result<EntryId, String> {
        let last = batch[place].id;
        let rest = batch.split_off(place + 1);
        self.apply_at_pace(std::mem::replace(batch, rest)).map(|()| last)
    }

    /// Divides a batch among several calls of the machine, if one call would take too long.
    fn apply_at_pace(&mut self, mut batch: Vec<Committed>) -> Result<(), String> {
        let Some(mut pace) = self.pace.take() else { return self.apply_and_answer(batch) };

        while !batch.is_empty() {
            let began = self.stalls.clock.now();
            let entries = pace.entries(began).min(batch.len());
            let rest = batch.split_off(entries);

            self.stalls.progress.begin_call(entries);
            self.apply_and_answer(batch)?;
            pace.applied(entries, began, self.stalls.clock.now());
            batch = rest;
        }

        self.stalls.progress.begin_call(0);
        self.pace = Some(pace);
        Ok(())
    }

    fn apply_and_answer(&mut self, batch: Vec<Committed>) -> Result<(), String> {
        let Some(last) = batch.last().map(|committed| committed.id) else { return Ok(()) };

        // After an error or a panic, the machine may hold a part of the batch, which it must never commit.
        self.can_commit = false;
        let outcomes = self.call_machine(&batch, last)?;
        self.can_commit = true;

        // Publish first, so that a client's next read on this node sees its command.
        self.applied(last);
        self.answer_clients(batch, outcomes, last);
        Ok(())
    }

    /// Returns an outcome for each entry that has a command. `last` ends the batch.
    fn call_machine(
        &mut self,
        batch: &[Committed],
        last: EntryId,
    ) -> Result<Vec<CommandOutcome>, String> {
        let commands: Vec<(EntryId, &[u8])> =
            batch.iter().filter_map(|it| Some((it.id, it.command.as_deref()?))).collect();

        match catch_unwind(AssertUnwindSafe(|| self.machine.apply(&commands))) {
            Ok(outcomes) => outcomes.map_err(|error| error.to_string()),
            Err(panic) => {
                // `StopReason::MachineGone` has no room for the entries.
                let first = batch[0].id.index.0;
                error!(
                    first,
                    last = last.index.0,
                    "the state machine panicked at one of these entries"
                );
                resume_unwind(panic)
            }
        }
    }

    /// Also keeps the outcomes that have no client here, because this node may have forwarded their commands.
    fn answer_clients(&self, batch: Vec<Committed>, outcomes: Vec<CommandOutcome>, last: EntryId) {
        let commands = batch.into_iter().filter(|committed| committed.command.is_some());
        let mut answers = Answers { outcomes: Vec::new(), last: last.index };
        let mut unclaimed = Vec::new();
        let differs = self.machine.standing.differs();

        for (Committed { id, answer, command }, mut outcome) in commands.zip(outcomes) {
            if differs && outcome.is_ok() && command.is_some_and(|it| command_end(&it).is_some()) {
                outcome = Err(ProposeError::OutcomeUnknown);
            }
            match answer {
                Some(answer) => {
                    let outcome = outcome.map(|response| Applied { entry: id, response });
                    answers.outcomes.push((answer, outcome));
                }
                None => unclaimed.push((id, outcome)),
            }
        }
        self.outcomes.add(unclaimed);

        if !answers.outcomes.is_empty() {
            // If the driver has stopped, this thread drops and thus sends the answers.
            let _ = self.answers.send(answers);
        }
    }

    /// Takes a snapshot or commits, if that is due after a batch of so many bytes.
    fn save_if_due(&mut self, last: EntryId, bytes: u64) -> Result<(), String> {
        let is_due = self.schedule.applied(last.index, bytes);
        let is_needed = self.machine.typed_parts().is_some_and(|it| it.needs_snapshot());
        let saves_verdict = self.owes_verdict();

        if (is_due && self.may_begin_snapshot())
            || is_needed
            || saves_verdict
            || self.real == RealSnapshot::Wanted
        {
            self.snapshot()?;
        }

        // `snapshot` has not committed if one for a peer is still being written, which may take hours.
        if is_due && self.can_commit && self.machine.is_durable() {
            self.schedule.covered(last.index);
            self.commit(last)?;
        }

        if self.can_commit && self.machine.wants_commit() {
            self.commit(last)?;
        }
        Ok(())
    }

    /// A restart must find the state that differs, and its verdict, because a replay could give another state. But
    /// after a wrong replay, the log is what the earlier program needs for the right state.
    fn owes_verdict(&mut self) -> bool {
        let differs =
            self.machine.standing.look(|it| it.differs_since.is_some() && !it.was_contradicted());
        self.has_saved_verdict &= differs;
        differs && !self.has_saved_verdict && self.schedule.is_on()
    }

    fn may_begin_snapshot(&mut self) -> bool {
        let is_writing = !self.snapshots.has_room();
        let now = self.stalls.clock.now();
        self.machine.standing.look(|standing| {
            // A restart from this snapshot would forget the wrong replay.
            let hides_replay = standing.contradicts_log() && !standing.is_known_to_contradict();
            !hides_replay && self.rest.is_over(standing, is_writing, now)
        })
    }

    fn restore(&mut self, state: MachineState) -> Result<(), String> {
        let index = state.last.index;
        self.logged_digest = None;
        self.can_commit = false;
        self.machine.end_founding()?;
        self.machine.save_replaced_state(|| self.stalls.progress.advance())?;

        let bytes = Counted(state.bytes.reader(), &self.stalls.progress);
        self.machine
            .restore(bytes)
            .map_err(|error| format!("it cannot read the snapshot up to entry {index}: {error}"))?;
        self.machine.commit_restored(state.last)?;

        self.schedule.covered(index);
        self.applied(state.last);
        Ok(())
    }

    fn snapshot_for_peer(&mut self) -> Result<(), String> {
        // The driver gets the snapshot that is being written, and asks again if that one will not do.
        if self.real == RealSnapshot::Begun && !self.snapshots.has_room() {
            return Ok(());
        }

        self.real = RealSnapshot::Wanted;
        self.snapshot()
    }

    /// Publishes that the machine contains every entry up to this one.
    fn applied(&mut self, last: EntryId) {
        self.last = Some(last);
        self.published.applied(last.index);
        self.stalls.progress.advance();
        self.snapshots.alive.send_replace(last.index);
    }

    pub(super) fn commit(&mut self, last: EntryId) -> Result<(), String> {
        // The store has this entry, and stays a founder's until its cluster begins.
        if self.machine.founding_entry == Some(last) {
            return Ok(());
        }

        self.can_commit = false;
        self.machine.commit(last)?;
        self.stalls.progress.advance();
        Ok(())
    }

    /// Begins a snapshot, unless the previous one is still being written. A durable machine commits, and
    /// writes a stub unless a peer waits.
    fn snapshot(&mut self) -> Result<(), String> {
        let Some(last) = self.last else { return Ok(()) };
        if !self.snapshots.has_room() {
            return Ok(());
        }
        self.commit(last)?;

        if self.machine.is_durable() && self.real != RealSnapshot::Wanted {
            self.real = RealSnapshot::Unwanted;
            // Fails only if the node has stopped.
            let _ = self.snapshots.taken.try_send(Ok(Ok(stub(last))));
        } else if self.snapshots.take(&self.machine, last, &self.host) {
            self.real = RealSnapshot::Begun;
            self.stalls.progress.advance();
        } else {
            return Ok(());
        }

        self.has_saved_verdict = self.machine.standing.differs();
        self.schedule.covered(last.index);
        Ok(())
    }
}

fn comparison_bytes(entry: &Committed) -> Option<&[u8]> {
    comparison_in(entry.command.as_deref()?)
}

fn is_mark(entry: &Committed) -> bool {
    let entry = comparison_bytes(entry).and_then(ComparisonEntry::from_bytes);
    entry.is_some_and(|entry| entry.is_mark())
}

/// About the bytes that this entry has on the disk.
fn logged_bytes(entry: &Committed) -> u64 {
    entry.command.as_ref().map_or(0, |command| command.len() as u64) + BYTES_PER_ENTRY
}

/// Counts each read as progress, so that a long restore does not look stuck.
struct Counted<'a, R>(R, &'a MachineProgress);

impl<R: Read> Read for Counted<'_, R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.1.advance();
        self.0.read(into)
    }
}
