//! Reads all that a restart would need, once in each period and at a bounded rate. So a node finds damage while its
//! state machine can still repair it.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_spec::NodeId;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};
use tracing::{error, info, warn};

use super::{UpkeepEvent, on_files, tell};
use crate::driver::control::Control;
use crate::runtime::host::NodeHost;
use crate::runtime::safeguards::Safeguard;
use crate::runtime::task::panics;
use crate::storage::stored_files::{FileDamage, StoredFile, StoredFiles};
use crate::telemetry::metrics::{Metrics, signed};

/// The scrub looks at the small files and for missing ones after this many election timeouts, also during a pass.
const REST: u32 = 5;

const DEFAULT_PERIOD: Duration = Duration::from_secs(6 * 3_600);

/// A pass over fewer bytes costs about as much as a look at the small files, so it has no default period.
const SMALL_PASS_BYTES: u64 = 64 << 10;

/// A shutdown waits for repairs for at most this many election timeouts.
const LAST_REPAIRS: u32 = 20;

/// The log names this many damaged files at a time. A cleaner may have removed thousands.
const MOST_NAMED: usize = 8;

/// How fast and how often the scrub reads.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ScrubPace {
    /// 0 turns the scrub off.
    pub(crate) bytes_per_second: u64,
    /// From the start of one pass to the start of the next. `None` is the default.
    pub(crate) period: Option<Duration>,
}

/// The task of the scrub.
pub(super) struct Scrub<H> {
    node: NodeId,
    host: H,
    files: Weak<dyn StoredFiles>,
    control: mpsc::WeakSender<Control>,
    metrics: Arc<Metrics>,
    pace: ScrubPace,
    election_timeout: Duration,
    /// The start of the last pass, and the time from then to the next one. `None` if a pass is due.
    pause: Option<(Instant, Duration)>,
    /// The files that wait for their repair.
    damaged: BTreeSet<StoredFile>,
}

impl<H: NodeHost> Scrub<H> {
    pub(super) fn new(
        node: NodeId,
        host: H,
        files: Weak<dyn StoredFiles>,
        control: mpsc::WeakSender<Control>,
        metrics: Arc<Metrics>,
        pace: ScrubPace,
        election_timeout: quorate_spec::Duration,
    ) -> Scrub<H> {
        Scrub {
            node,
            host,
            files,
            control,
            metrics,
            pace,
            election_timeout: Duration::from_nanos(election_timeout.0),
            pause: None,
            damaged: BTreeSet::new(),
        }
    }

    /// Runs until the storage is closed. After `shutdown`, it makes the last repairs, and then stops the node.
    pub(super) async fn run(mut self, shutdown: oneshot::Receiver<()>) {
        tokio::select! {
            biased;
            asked = shutdown => if asked.is_err() { return },
            () = self.passes() => return,
        }

        let patience = self.election_timeout.saturating_mul(LAST_REPAIRS);
        panics(self.node, "scrubbing", async {
            drop(timeout(patience, self.last_repairs()).await)
        })
        .await;
        if !self.damaged.is_empty() {
            error!(
                files = self.damaged.len(),
                "the node stops with damaged files, and may not start again"
            );
        }

        if let Some(control) = self.control.upgrade() {
            let _ = control.send(Control::Shutdown).await;
        }
    }

    /// The state machine may have the only copy of what a damaged or missing file held.
    async fn last_repairs(&mut self) -> Option<()> {
        loop {
            self.check_quickly().await?;
            if self.damaged.is_empty() {
                return Some(());
            }
            sleep(self.election_timeout / 10).await;
        }
    }

    /// Checks the small files, the missing ones, and those that wait for their repair.
    async fn check_quickly(&mut self) -> Option<()> {
        let quick = self.list(true).await?.into_iter().chain(self.damaged.clone());
        self.check_all(BTreeSet::from_iter(quick)).await
    }

    async fn passes(&mut self) {
        while self.files.strong_count() > 0 {
            panics(self.node, "scrubbing", async {
                self.rest_and_pass().await;
            })
            .await;
        }
    }

    /// Rests, looks at the small files, and then makes a pass if one is due. `None` if the files could not be
    /// reached: see [`on_files`].
    async fn rest_and_pass(&mut self) -> Option<()> {
        for _ in 0..REST {
            sleep(self.election_timeout).await;
            self.check_all(self.damaged.clone()).await?;
        }
        self.check_all(self.list(true).await?).await?;

        let is_due = self.pause.is_none_or(|(began, period)| began.elapsed() >= period);
        if is_due {
            self.pass().await?;
        }
        Some(())
    }

    /// Reads all files, and sets the time of the next pass.
    async fn pass(&mut self) -> Option<()> {
        let began = Instant::now();
        let read_before = self.metrics.stored.scrubbed_bytes.get();

        let mut looked = began;
        for file in self.list(false).await? {
            if looked.elapsed() >= self.election_timeout.saturating_mul(REST) {
                self.check_quickly().await?;
                looked = Instant::now();
            }
            self.check(file).await?;
        }

        let read = self.metrics.stored.scrubbed_bytes.get() - read_before;
        self.pause = match self.pace.period {
            Some(period) => Some((began, period)),
            None if read < SMALL_PASS_BYTES => None,
            None => Some((began, DEFAULT_PERIOD)),
        };
        self.metrics.stored.scrubs.inc();
        Some(())
    }

    async fn list(&self, only_quick: bool) -> Option<Vec<StoredFile>> {
        let list = move |files: &dyn StoredFiles| {
            files.measure();
            files.list(only_quick)
        };
        on_files(&self.host, &self.files, list).await
    }

    async fn check_all(&mut self, files: impl IntoIterator<Item = StoredFile>) -> Option<()> {
        for file in files {
            self.check(file).await?;
        }
        Some(())
    }

    /// Reads a file piece by piece. After each piece, it sleeps for as long as the rate allows for that piece.
    async fn check(&mut self, file: StoredFile) -> Option<()> {
        let mut next = Some(0);
        while let Some(from) = next {
            let which = file.clone();
            match on_files(&self.host, &self.files, move |files| files.check(&which, from)).await? {
                Ok(piece) => {
                    self.metrics.stored.scrubbed_bytes.inc_by(piece.bytes);
                    self.sleep_for(piece.bytes).await;
                    next = piece.next;
                }
                Err(damage) => return self.repair(file, damage).await,
            }
        }

        self.note_intact(&file);
        Some(())
    }

    async fn repair(&mut self, file: StoredFile, damage: FileDamage) -> Option<()> {
        self.note_damage(&file, &damage);
        // The failed check has read the chunk, which counts against the rate.
        let read = match &file {
            StoredFile::Chunk(name) if damage.error.kind() != std::io::ErrorKind::NotFound => {
                name.length
            }
            _ => 0,
        };

        if Safeguard::Repairs.is_on() {
            let remedy =
                on_files(&self.host, &self.files, move |files| files.repair(&file)).await?;
            if let Some(remedy) = remedy {
                tell(&self.control, UpkeepEvent::Damaged(remedy)).await;
            }
        }

        self.sleep_for(read.into()).await;
        Some(())
    }

    fn note_damage(&mut self, file: &StoredFile, FileDamage { path, error }: &FileDamage) {
        let is_new = self.damaged.insert(file.clone());
        if !is_new {
            return;
        }
        // The cause may have harmed other files too.
        self.pause = None;

        self.metrics.stored.damages.inc();
        self.metrics.stored.damaged_files.set(signed(self.damaged.len() as u64));
        if self.damaged.len() <= MOST_NAMED {
            warn!(file = %path.display(), %error, "a stored file is damaged, so the node repairs it: check the disk");
        }
    }

    fn note_intact(&mut self, file: &StoredFile) {
        let was_damaged = self.damaged.remove(file);
        if !was_damaged {
            return;
        }

        self.metrics.stored.repairs.inc();
        self.metrics.stored.damaged_files.set(signed(self.damaged.len() as u64));
        if self.damaged.is_empty() {
            info!("the damage is repaired");
        }
    }

    async fn sleep_for(&self, bytes: u64) {
        sleep(Duration::from_secs_f64(bytes as f64 / self.pace.bytes_per_second as f64)).await;
    }
}
