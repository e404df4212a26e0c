//! The part of the comparison that runs on the state machine's thread: it captures the state at a mark, and keeps a
//! copy that differs.

use std::io::{self, BufWriter, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::{EntryId, Index, Instant};
use tracing::warn;
use xxhash_rust::xxh3::Xxh3;

use super::Digest;
use super::standing::StandingEvent;
use crate::machine::StateMachine;
use crate::machine::export;
use crate::machine::sessions::Sessions;
use crate::machine::thread::MachineThread;
use crate::runtime::background::{BYTES_PER_PAUSE, pause};
use crate::runtime::host::NodeHost;

/// Work on another thread pauses for two thirds of its time. The capture has no pauses, so its time counts threefold.
const WEIGHT_OF_CAPTURE: u32 = 3;

/// Hashes a captured state. Its argument says whether the result is still wanted.
type DigestWork = Box<dyn FnOnce(&dyn Fn() -> bool) -> Result<Digest, String> + Send>;

impl<M: StateMachine> Sessions<M> {
    pub(crate) fn offers_digest(&self) -> bool {
        self.typed_parts().is_some() || self.machine.digest().is_some()
    }

    fn capture_for_digest(&self) -> Option<DigestWork> {
        if let Some(typed) = self.typed_parts() {
            let hash = typed.digest();
            return Some(Box::new(|_| hash()));
        }

        let write = self.machine.digest()?;
        Some(Box::new(|is_wanted| hash_bytes(write, is_wanted).map_err(|why| why.to_string())))
    }
}

impl<M: StateMachine, H: NodeHost> MachineThread<M, H> {
    /// Captures the state right after a mark, and hashes it on another thread.
    pub(in crate::machine) fn begin_digest(&mut self, mark: EntryId) -> Result<(), String> {
        let standing = Arc::clone(&self.machine.standing);
        // A program of a higher level may hold the same state in another form.
        if !self.machine.is_at_known_level() || !standing.now().wants_digest() {
            return Ok(());
        }
        if self.machine.is_durable() {
            self.commit(mark)?;
        }

        let clock = Arc::clone(&self.stalls.clock);
        let since =
            move |began: Instant| Duration::from_nanos(clock.now().0.saturating_sub(began.0));
        let began = self.stalls.clock.now();
        let Some(hash) = self.machine.capture_for_digest() else { return Ok(()) };
        let capturing = since(began) * WEIGHT_OF_CAPTURE;

        let has_failed_before = standing.now().has_failed_to_hash();
        standing.step(StandingEvent::Hashing);
        self.stalls.progress.advance();

        let stalls = Arc::clone(&self.stalls);
        let alive = self.snapshots.alive.clone();
        let started = self.host.spawn(move || {
            let began = stalls.clock.now();
            let digest = catch_unwind(AssertUnwindSafe(|| hash(&|| !stalls.has_stopped())))
                .unwrap_or_else(|_| Err("the state machine has panicked".to_owned()));

            if let Err(why) = &digest
                && !has_failed_before
                && !stalls.has_stopped()
            {
                warn!(why, "the node cannot hash its state, so that state is not compared");
            }
            standing.step(StandingEvent::Hashed(digest.ok(), capturing + since(began)));
            drop(alive);
        });

        if started.is_err() {
            self.machine.standing.step(StandingEvent::Hashed(None, capturing));
        }
        Ok(())
    }

    /// Exports a state that differs, before a peer's snapshot replaces it. The node cannot refuse that snapshot,
    /// because a quorum may need its log.
    pub(in crate::machine) fn save_differing_state(&mut self) -> Result<(), String> {
        let since = self.machine.standing.now().differs_since;
        let last = self.last.filter(|last| last.index > Index::ZERO);
        let Some((since, last)) = since.zip(last) else { return Ok(()) };
        let Some(directory) = &self.machine.standing.directory else {
            warn!("a peer's snapshot replaces this node's state, which differs");
            return Ok(());
        };

        let file = directory.join(format!("differing-{since}.export"));
        if file.exists() {
            return Ok(());
        }
        if self.can_commit && self.machine.is_durable() {
            self.commit(last)?;
        }

        let head = self.machine.export_head(last);
        let goes_on = || {
            self.stalls.progress.advance();
            true
        };
        match export::save(&file, head, self.machine.machine.snapshot(), goes_on) {
            Ok(()) => warn!(
                file = %file.display(),
                "a peer's snapshot replaces this node's state, which differs, and is saved as an export"
            ),
            Err(error) => warn!(
                %error,
                "a peer's snapshot replaces this node's state, which differs, and cannot be saved"
            ),
        }
        Ok(())
    }
}

fn hash_bytes(
    write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    is_wanted: &dyn Fn() -> bool,
) -> io::Result<Digest> {
    let sink = DigestSink { hasher: Xxh3::new(), is_wanted };
    let mut buffered = BufWriter::with_capacity(BYTES_PER_PAUSE, sink);
    write(&mut buffered)?;
    buffered.flush()?;

    // The machine may have ignored an error, and a digest of a part would accuse this node.
    if !is_wanted() {
        return Err(stopped());
    }
    Ok(Digest { content: buffered.get_ref().hasher.digest(), ..Digest::default() })
}

struct DigestSink<'a> {
    hasher: Xxh3,
    is_wanted: &'a dyn Fn() -> bool,
}

impl Write for DigestSink<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !(self.is_wanted)() {
            return Err(stopped());
        }

        let bytes = &bytes[..bytes.len().min(BYTES_PER_PAUSE)];
        self.hasher.update(bytes);
        pause();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn stopped() -> io::Error {
    io::Error::other("the node has stopped")
}
