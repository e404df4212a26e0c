//! Ends connections between two pipelines when the node stops.
//!
//! Some clients send a whole pipeline again if they miss one of its replies. So each connection reads the rest of
//! its pipeline, answers all that it has read, and takes no further request.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::timeout;

/// How long a stop waits until all connections have answered.
const PATIENCE: Duration = Duration::from_secs(3);
/// After this time, requests get an error, so that even a slow pipeline has all its replies in time.
const EXECUTION_TIME: Duration = Duration::from_millis(2_500);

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

    pub(super) fn is_out_of_time(&self) -> bool {
        self.began.get().is_some_and(|began| began.elapsed() >= EXECUTION_TIME)
    }

    /// [`PlannedStop::drain`] waits until the result is dropped.
    pub(super) fn enter(&self) -> watch::Receiver<()> {
        self.busy.subscribe()
    }

    pub(super) fn has_reached(&self, stage: StopStage) -> bool {
        *self.stage.borrow() >= stage
    }

    pub(super) async fn reached(&self, stage: StopStage) {
        let mut stages = self.stage.subscribe();
        stages.wait_for(|now| *now >= stage).await.expect("`self` has the sender");
    }
}
