//! Commits an entry that changes nothing. A node that has it on disk has just shown that its disk works.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use quorate::{Index, ProposeError};
use tokio::time::{sleep, timeout};

use super::report::BarrierEntry;
use super::{Admin, Refused};

/// How long an operator waits for the commit.
const COMMIT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(50);

/// `POST /barrier`.
pub(super) async fn barrier(
    State(admin): State<Arc<Admin>>,
) -> Result<Json<BarrierEntry>, Refused> {
    Ok(Json(BarrierEntry { index: admin.commit_barrier(COMMIT).await?.0 }))
}

impl Admin {
    /// Returns the index of the entry.
    pub(super) async fn commit_barrier(&self, patience: Duration) -> Result<Index, Refused> {
        let commit = async {
            loop {
                match self.node.barrier().await {
                    Err(error) if error != ProposeError::Stopped => sleep(PAUSE).await,
                    outcome => return outcome.map_err(Refused::unavailable),
                }
            }
        };

        let late = || Err(Refused::unavailable("the cluster commits no new entry"));
        timeout(patience, commit).await.unwrap_or_else(|_| late())
    }
}
