//! Keeps a restart with other settings from breaking what the node has promised or applied.

use std::future::ready;
use std::io;

use quorate_spec::{Duration, Index};
use tracing::{info, warn};

use super::StartError;
use super::builder::Builder;
use super::open::on_a_thread;
use crate::disk::{DiskStorage, OpenError};
use crate::peers::files::SETTINGS;
use crate::peers::promise::{PromiseAction, PromiseEvent, PromiseKeeper};
use crate::peers::settings::Settings;
use crate::runtime::clock::{Clock, MonotonicClock};
use crate::runtime::host::off_runtime;
use crate::storage::Storage;

impl Builder {
    /// Compares the settings with those in the directory, and saves them.
    pub(super) async fn reconcile(&mut self, storage: &DiskStorage) -> Result<(), OpenError> {
        let saved = storage.register().saved_settings();
        let save = |settings| save(storage, settings);
        let last_entry = storage.recovered().log.last().index;
        self.reconcile_with(saved, last_entry, &MonotonicClock::new(), save).await
    }

    /// Like [`Builder::reconcile`], for [`Builder::start`]. It blocks, and saves nothing for a node that never had leases.
    pub(super) fn reconcile_any(&mut self, storage: &mut impl Storage) -> Result<(), StartError> {
        let saved = storage.saved_settings();
        if saved.is_none() && self.params.lease.is_none() {
            return Ok(());
        }
        let damaged = || StartError::Settings("the saved text is damaged".to_owned());
        let saved = saved.map(|text| Settings::parse(&text).ok_or_else(damaged)).transpose()?;

        let builder = &mut *self;
        let reconciled = off_runtime(move || {
            let last_entry = storage.recovered().log.last().index;
            let save = |settings: Settings| ready(storage.save_settings(&settings.print()));
            // The caller's runtime may have only the thread that waits here.
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
            runtime.block_on(builder.reconcile_with(
                saved,
                last_entry,
                &MonotonicClock::new(),
                save,
            ))
        });

        match reconciled {
            Err(error) if error.kind() == io::ErrorKind::Unsupported && saved.is_none() => {
                warn!(
                    node = %self.id,
                    "the storage cannot save this node's election timeout, so the node runs without leases. \
                     Implement `Storage::save_settings` and `Storage::saved_settings`"
                );
                self.params.lease = None;
                Ok(())
            }
            reconciled => reconciled.map_err(|error| StartError::Settings(error.to_string())),
        }
    }

    /// The part of [`Builder::reconcile`] that the simulation runs too, with its own clock and disk.
    pub(crate) async fn reconcile_with<Error, Saving: Future<Output = Result<(), Error>>>(
        &mut self,
        mut saved: Option<Settings>,
        last_entry: Index,
        clock: &dyn Clock,
        save: impl Fn(Settings) -> Saving,
    ) -> Result<(), Error> {
        // Under other limits, a replay of the log would apply other commands.
        if let Some(saved) = saved
            && last_entry > Index::ZERO
        {
            self.keep_session_limits(saved);
        }

        let settings = Settings::new(&self.params, self.limits.sessions);
        let mut keeper = PromiseKeeper::new(settings.promise());
        let began = clock.now();
        loop {
            let waited = Duration(clock.now().0 - began.0);
            let promise = saved.map_or(Duration(0), Settings::promise);
            let has_limits = saved.map(Settings::sessions) == Some(settings.sessions());

            match keeper.step(PromiseEvent::Starting { saved: promise, waited }) {
                PromiseAction::Wait(Duration(rest)) => {
                    info!(node = %self.id, "the election timeout was longer, or leases are off now, so the node waits for its last promise to end");
                    tokio::time::sleep(std::time::Duration::from_nanos(rest)).await;
                }
                PromiseAction::Proceed if has_limits => return Ok(()),
                _ => {
                    save(settings).await?;
                    saved = Some(settings);
                }
            }
        }
    }

    fn keep_session_limits(&mut self, saved: Settings) {
        let stored = saved.sessions();
        let configured = self.limits.sessions;
        if stored != configured {
            warn!(
                node = %self.id, ?stored, ?configured,
                "this node has applied its log under other session limits than the configured ones, so it \
                 keeps the stored limits"
            );
            self.limits.sessions = stored;
        }
    }
}

async fn save(storage: &DiskStorage, settings: Settings) -> Result<(), OpenError> {
    let register = storage.register();
    let saved = on_a_thread(move || register.save(SETTINGS, &settings.print())).await;

    saved.map_err(|error| OpenError::Io {
        action: "write",
        path: storage.path().join(SETTINGS),
        source: io::Error::other(error),
    })
}
