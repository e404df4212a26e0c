//! Founds the cluster: `POST /init`.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use tokio::time::{sleep, timeout};

use super::report::Founded;
use super::{Admin, Refused};

/// How long the answer waits for the other founders to follow, and the pause between two looks at them.
const FOLLOWING: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(20);

pub(super) async fn init(State(admin): State<Arc<Admin>>) -> Result<Json<Founded>, Refused> {
    let founding = admin.network.init().await.map_err(Refused::conflict)?;

    // Otherwise the operator's next command could reach a node that still asks for `quorate init`.
    // The cluster exists, even if a founder fails now.
    let _ = timeout(FOLLOWING, admin.await_founders()).await;
    Ok(Json(Founded { founding: founding.to_string() }))
}

impl Admin {
    /// Waits until the cluster has begun at each of the other founders.
    async fn await_founders(&self) -> Result<(), Refused> {
        let own = self.report().await?;
        let mut waiting = own.voters;
        waiting.remove(&own.id);

        loop {
            let reports = self.reports_of(waiting.iter().copied()).await;
            waiting.retain(|id| reports.get(id).is_none_or(|it| it.waits_for_init));
            if waiting.is_empty() {
                return Ok(());
            }
            sleep(PAUSE).await;
        }
    }
}
