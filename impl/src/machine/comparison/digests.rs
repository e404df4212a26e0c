//! The part of the comparison that runs on the state machine's thread: it captures the state at a mark.

use std::io::{self, BufWriter, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use quorate_spec::{EntryId, Instant};
use tracing::warn;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use super::pace::WEIGHT_OF_CAPTURE;
use super::standing::{Standing, StandingEvent, ValueCopy};
use super::{Digest, Summary};
use crate::machine::StateMachine;
use crate::machine::sessions::Sessions;
use crate::machine::thread::MachineThread;
use crate::machine::typed::TypedParts;
use crate::runtime::background::{BYTES_PER_PAUSE, pause};
use crate::runtime::host::NodeHost;

/// Hashes a captured state, and encodes it if the round has copies. The argument says whether that is still wanted.
type DigestWork =
    Box<dyn FnOnce(&dyn Fn() -> bool) -> Result<(Summary, Option<ValueCopy>), String> + Send>;

/// How often the check of a replay shows that the node is not stuck.
const PULSE: Duration = Duration::from_millis(500);

impl<M: StateMachine> Sessions<M> {
    pub(crate) fn offers_digest(&self) -> bool {
        self.typed_parts().is_some() || self.has_canonical_store || self.machine.digest().is_some()
    }

    fn capture_for_digest(&self) -> Option<DigestWork> {
        if let Some(typed) = self.typed_parts() {
            Some(self.capture_value(&typed))
        } else if let Some(write) = self.machine.digest() {
            Some(digest_work(write))
        } else {
            self.has_canonical_store.then(|| digest_work(self.machine.snapshot()))
        }
    }

    fn capture_value(&self, typed: &TypedParts) -> DigestWork {
        let hash = typed.digest();
        let encode = self.standing.look(|it| it.comparison.has_copies()).then(|| typed.copy());
        let dropped_fields = self.dropped_fields();

        Box::new(move |_| {
            let summary = hash()?;
            let Some(encode) = encode else { return Ok((summary, None)) };
            let bytes = encode()?;
            Ok((summary, Some(ValueCopy { checksum: xxh3_64(&bytes), bytes, dropped_fields })))
        })
    }
}

impl<M: StateMachine, H: NodeHost> MachineThread<M, H> {
    /// Captures the state right after a mark, and hashes it on another thread.
    pub(in crate::machine) fn begin_digest(&mut self, mark: EntryId) -> Result<(), String> {
        // The replay has yet to reach the rounds that matter.
        if self.logged_digest.is_some() {
            return Ok(());
        }
        let Some(hash) = self.capture(mark)? else { return Ok(()) };

        if self.host.spawn(hash).is_err() {
            let failed = StandingEvent::Hashed { summary: None, copy: None, cost: Duration::ZERO };
            self.machine.standing.step(failed);
        }
        Ok(())
    }

    /// Hashes the state at the mark of the node's last report. No later entry is applied meanwhile, so no read sees
    /// a state that fails this check.
    pub(in crate::machine) fn check_replay(&mut self, mark: EntryId) -> Result<(), String> {
        if let Some(hash) = self.capture(mark)? {
            let progress = &self.stalls.progress;
            thread::scope(|scope| {
                // A large state takes long, and a restart would only begin this check again.
                let (_hashing, ended) = mpsc::channel::<()>();
                let _ = thread::Builder::new().spawn_scoped(scope, move || {
                    while ended.recv_timeout(PULSE) == Err(RecvTimeoutError::Timeout) {
                        progress.advance();
                    }
                });
                hash();
            });
        }

        let logged = self.logged_digest.take().filter(|_| !self.machine.has_lost_fields());
        self.machine.standing.step(StandingEvent::Replayed(logged.map(|it| it.summary)));
        Ok(())
    }

    /// Returns the work that hashes the state, and gives the result to the standing. `None` if no digest is wanted.
    fn capture(
        &mut self,
        mark: EntryId,
    ) -> Result<Option<impl FnOnce() + Send + use<M, H>>, String> {
        let standing = Arc::clone(&self.machine.standing);
        if !self.machine.is_at_comparable_level() || !standing.look(Standing::wants_digest) {
            return Ok(None);
        }
        if self.machine.is_durable() {
            self.commit(mark)?;
        }

        let clock = Arc::clone(&self.stalls.clock);
        let since =
            move |began: Instant| Duration::from_nanos(clock.now().0.saturating_sub(began.0));
        let began = self.stalls.clock.now();
        let Some(hash) = self.machine.capture_for_digest() else { return Ok(None) };
        let capturing = since(began) * WEIGHT_OF_CAPTURE;

        let has_failed_before = standing.look(Standing::has_failed_to_hash);
        standing.step(StandingEvent::Hashing);
        self.stalls.progress.advance();

        let stalls = Arc::clone(&self.stalls);
        let alive = self.snapshots.alive.clone();
        Ok(Some(move || {
            let began = stalls.clock.now();
            let hashed = catch_unwind(AssertUnwindSafe(|| hash(&|| !stalls.has_stopped())))
                .unwrap_or_else(|_| Err("the state machine has panicked".to_owned()));

            if let Err(why) = &hashed
                && !has_failed_before
                && !stalls.has_stopped()
            {
                warn!(why, "the node cannot hash its state, so that state is not compared");
            }

            let (summary, copy) = hashed.ok().unzip();
            let copy = copy.flatten().map(Arc::new);
            standing.step(StandingEvent::Hashed { summary, copy, cost: capturing + since(began) });
            drop(alive);
        }))
    }
}

fn digest_work(
    write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
) -> DigestWork {
    Box::new(|is_wanted| {
        let digest = hash_bytes(write, is_wanted).map_err(|why| why.to_string())?;
        Ok((Summary { digest, form: 0 }, None))
    })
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
