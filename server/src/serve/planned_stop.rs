//! Ends connections between two pipelines when the node stops.
//!
//! Some clients send a whole pipeline again if they miss one of its replies. So each connection reads the rest of
//! its pipeline, answers all that it has read, and takes no further request.
//!
//! Other clients send a transaction again without its `WATCH`, which can lose an update. So a connection whose last
//! pipeline ends inside a transaction gets an *extension*: it serves on until that transaction ends. If the stop can
//! wait no longer, the connection answers with errors until it closes, because no client sends an answered request again.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::timeout;

/// How long a stop waits until all connections have answered.
const PATIENCE: Duration = Duration::from_secs(3);
/// After this time, requests get an error, so that even a slow pipeline has all its replies in time.
const EXECUTION_TIME: Duration = Duration::from_millis(2_500);
/// How long a stop waits for the next request of a transaction.
const TRANSACTION_PAUSE: Duration = Duration::from_secs(1);

pub(super) const STOPS: &str = "the node stops";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) enum StopStage {
    #[default]
    Serving,
    /// Connections for data answer their last requests, and stay open.
    Draining,
    /// All connections answer their last requests, and close.
    Closing,
}

#[derive(Default)]
pub(crate) struct PlannedStop {
    stage: watch::Sender<StopStage>,
    /// Has a receiver for each connection that may still execute a request.
    busy: watch::Sender<()>,
    began: OnceLock<Instant>,
}

/// The part that one connection has in a stop.
pub(super) struct ConnectionStop<'a> {
    stop: &'a PlannedStop,
    /// From this stage on, the connection takes no new pipeline.
    last_stage: StopStage,
    has_begun: bool,
    /// During an extension: when the connection last answered.
    extended: Option<Instant>,
    /// [`PlannedStop::drain`] waits until this is dropped.
    busy: Option<watch::Receiver<()>>,
}

impl PlannedStop {
    /// Waits until no connection for data executes requests any more, and each client has its replies or pauses.
    pub(super) async fn drain(&self) {
        self.advance(StopStage::Draining);
        // The clients of a connection that takes longer can see the stop as a crash.
        let _ = timeout(PATIENCE, self.busy.closed()).await;
    }

    pub(crate) fn close(&self) {
        self.advance(StopStage::Closing);
    }

    fn advance(&self, stage: StopStage) {
        self.began.get_or_init(Instant::now);
        self.stage.send_replace(stage);
    }

    fn has_reached(&self, stage: StopStage) -> bool {
        *self.stage.borrow() >= stage
    }

    pub(super) async fn reached(&self, stage: StopStage) {
        let mut stages = self.stage.subscribe();
        stages.wait_for(|now| *now >= stage).await.expect("`self` has the sender");
    }
}

impl<'a> ConnectionStop<'a> {
    /// A connection to the port for Sentinel serves until the end, so that its client hears of the next master.
    pub(super) fn new(stop: &'a PlannedStop, is_for_data: bool) -> ConnectionStop<'a> {
        let last_stage = if is_for_data { StopStage::Draining } else { StopStage::Closing };

        // In the other order, a stop could begin in between and not wait for this connection.
        let busy = if is_for_data { Some(stop.busy.subscribe()) } else { None };
        let has_begun = stop.has_reached(last_stage);
        ConnectionStop { stop, last_stage, has_begun, extended: None, busy }
    }

    /// Waits until the stop needs something of this connection.
    pub(super) fn next_stage(&self) -> impl Future<Output = ()> + use<'a> {
        self.stop.reached(if self.has_begun { StopStage::Closing } else { self.last_stage })
    }

    /// Returns true once: when the connection has to read its last pipeline.
    pub(super) fn begin_if_due(&mut self) -> bool {
        let is_due = !self.has_begun && self.stop.has_reached(self.last_stage);
        self.has_begun |= is_due;
        is_due
    }

    pub(super) fn has_begun(&self) -> bool {
        self.has_begun
    }

    /// Begins an extension, or renews it after an answer.
    pub(super) fn extend(&mut self) {
        self.extended = Some(Instant::now());
    }

    pub(super) fn end_extension(&mut self) {
        self.extended = None;
    }

    pub(super) fn is_extended(&self) -> bool {
        self.extended.is_some()
    }

    /// Whether the stop waits for the rest of a transaction.
    pub(super) fn awaits_transaction(&self) -> bool {
        self.is_extended() && self.busy.is_some()
    }

    pub(super) fn is_closing(&self) -> bool {
        self.has_begun && self.stop.has_reached(StopStage::Closing) && !self.awaits_transaction()
    }

    /// Whether requests for data get an error instead of running.
    pub(super) fn is_out_of_time(&self) -> bool {
        let is_draining = self.has_begun && self.last_stage == StopStage::Draining;
        let is_late = || self.stop.began.get().is_some_and(|it| it.elapsed() >= EXECUTION_TIME);
        // The master may change at any moment then, and a client could miss the reply to a write.
        let is_left_behind = self.is_extended() && self.busy.is_none();
        is_draining && (is_left_behind || is_late())
    }

    /// Whether the stop waits for this connection.
    pub(super) fn is_delayed(&self) -> bool {
        self.has_begun && self.busy.is_some()
    }

    /// Lets a stop that has begun go on without this connection, unless its transaction still has time.
    pub(super) fn release(&mut self) {
        let may_pause = self.extended.is_some_and(|it| it.elapsed() < TRANSACTION_PAUSE);
        if self.has_begun && (!may_pause || self.is_out_of_time()) {
            self.busy = None;
        }
    }
}
