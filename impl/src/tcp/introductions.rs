//! Sends and receives introductions, and saves the addresses that they bring.

use std::sync::Arc;
use std::time::Duration;

use quorate_spec::NodeId;
use tokio::time::{sleep, timeout};

use super::fault::Fault;
use super::frame::{self, FrameKind};
use super::peer_verification::{note, take_introduction};
use super::shared::TransportState;
use super::wire_error::WireError;
use crate::peers::introduction::{Introduction, Locations};

/// The time between two saves of the peers' watermarks, which rise with every write.
const HISTORY_INTERVAL: Duration = Duration::from_secs(2);

/// Remembers what was said on one connection.
#[derive(Default)]
pub(crate) struct Introducer {
    changes: u64,
    said: Option<Introduction>,
}

impl Introducer {
    /// Appends this node's introduction, unless the peer has it.
    pub(crate) fn put(&mut self, shared: &TransportState, version: u8, buffer: &mut Vec<u8>) {
        if !shared.book.has_changed(&mut self.changes) {
            return;
        }

        let introduction = shared.book.introduction();
        let news = Some(introduction.news());
        if self.said == news {
            return;
        }

        let kind = FrameKind::Introduction;
        let put = frame::append(buffer, version, kind, shared.limits.max_frame, |body| {
            body.extend(introduction.to_bytes());
            Ok(())
        });
        if let Err(error) = put {
            tracing::error!(node = %shared.me.id, %error, "cannot send the addresses of the members");
        }
        self.said = news;
    }
}

/// Takes in a peer's introduction. Returns once its addresses are saved, unless the disk is slow or fails.
/// `known` has the addresses of the connection's last introduction.
pub(crate) async fn receive(
    shared: &TransportState,
    from: NodeId,
    body: &[u8],
    known: &mut Locations,
) -> Result<(), Fault> {
    let introduction = Introduction::from_bytes(body).ok_or(WireError::Malformed)?;
    let has_news = *known != introduction.nodes;
    known.clone_from(&introduction.nodes);

    take_introduction(shared, from, introduction).await?;
    if has_news {
        let saved = shared.book.wait_until(|book| !book.is_unsaved());
        let _ = timeout(shared.limits.ping_interval, saved).await;
    }
    Ok(())
}

/// Saves the address book after each change, and again after a failure.
pub(crate) async fn keep_saving(shared: Arc<TransportState>) {
    let mut has_failed = false;
    loop {
        let changed = shared.book.wait_until(|book| book.is_unsaved());
        if has_failed {
            let _ = timeout(shared.limits.silence, changed).await;
        } else {
            changed.await;
        }

        let book = shared.book.clone();
        let saved = note(&shared, move |_| {
            // The history says which saved addresses are void, so it goes first. Its own task reports failures.
            let _ = book.save_history();
            book.save()
        })
        .await;

        if !has_failed && let Err(error) = &saved {
            tracing::warn!(node = %shared.me.id, %error, "cannot save the addresses of the members");
        }
        has_failed = saved.is_err();
    }
}

/// Saves the history of the peers after each change, but rising watermarks only now and then.
pub(crate) async fn keep_saving_history(shared: &TransportState) {
    let mut has_failed = false;
    loop {
        shared.book.wait_until(|book| book.has_unsaved_history(false)).await;
        let book = shared.book.clone();
        let saved = note(shared, move |_| book.save_history()).await;

        if !has_failed && let Err(error) = &saved {
            tracing::warn!(node = %shared.me.id, %error, "cannot save how far the peers have come");
        }
        has_failed = saved.is_err();

        if has_failed {
            sleep(HISTORY_INTERVAL).await;
        }
        let urgent = shared.book.wait_until(|book| book.has_unsaved_history(true));
        let _ = timeout(HISTORY_INTERVAL, urgent).await;
    }
}
