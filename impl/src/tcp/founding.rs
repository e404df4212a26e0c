//! Founds a new cluster: until every founder has confirmed this node, the transport uses no
//! connection. `peers/founding.rs` has the rules, and the reason why they never allow a second
//! cluster.

use std::sync::Arc;
use std::time::Duration;

use quorate_spec::NodeId;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::fault::Fault;
use super::identity::Identity;
use super::peer_verification::{Greeter, note, take_begun};
use super::shared::{Stream, TransportState};
use crate::peers::DirectoryId;
use crate::peers::first_state::StateOffer;
use crate::peers::founding::{DirectoryMatch, FoundingEvent};

/// How often the log names the missing founders.
const REMINDER: Duration = Duration::from_secs(30);

/// Reads the offer that may follow a refusal of this node's fingerprint. Returns whether the two founders can still
/// agree on a state.
pub(crate) async fn takes_offer(
    shared: &TransportState,
    peer: &Identity,
    stream: &mut Stream,
) -> Result<bool, Fault> {
    let register = &shared.register;
    let is_founder = register.is_founder(peer.id)
        && register.judge(peer.id, peer.directory) != DirectoryMatch::Other;
    if !is_founder || !register.choice().is_open() {
        return Ok(false);
    }

    let mut sent = [0; StateOffer::LENGTH];
    if stream.read_exact(&mut sent).await.is_err() {
        return Ok(false);
    }
    let Some(offer) = register.read_offer(&sent) else { return Ok(false) };

    let offered = FoundingEvent::Offered(peer.id, offer);
    let is_taken = note(shared, move |register| register.step(offered)).await?;
    if is_taken {
        tracing::warn!(
            node = %shared.me.id,
            "the snapshots of the founders differ, so this node will save its own data and begin with another founder's"
        );
    }
    Ok(register.can_agree_with(offer))
}

/// Follows a late founder's refusal, with the founders' directories and a checksum.
const BEGUN: &[u8; 8] = b"QBEGUN 1";

fn begun_bytes(directories: &[Option<DirectoryId>]) -> Vec<u8> {
    let mut bytes = BEGUN.to_vec();
    for directory in directories {
        bytes.extend(DirectoryId::number(*directory).to_le_bytes());
    }
    let checksum = crc32c::crc32c(&bytes);
    bytes.extend(checksum.to_le_bytes());
    bytes
}

/// Tells a late founder that the cluster has begun, if it has.
pub(crate) async fn tell_begun(shared: &TransportState, stream: &mut Stream) {
    if let Some(directories) = shared.book.begun_with() {
        // After an error, the next attempt repeats it.
        let _ = stream.write_all(&begun_bytes(&directories)).await;
        let _ = stream.shutdown().await;
    }
}

/// Reads what [`tell_begun`] sends. Any other caller closes the connection.
pub(crate) async fn hear_begun(
    shared: &TransportState,
    caller: &Identity,
    stream: &mut Stream,
) -> Result<(), Fault> {
    // The message has the same length for any directories.
    let mut sent = begun_bytes(&vec![None; shared.register.founder_count()]);
    if stream.read_exact(&mut sent).await.is_err() {
        return Ok(());
    }

    let numbers = sent[BEGUN.len()..].as_chunks().0.iter().copied().map(u64::from_le_bytes);
    let directories: Vec<_> = numbers.map(DirectoryId::new).collect();
    // Encoding the directories again checks the first bytes and the checksum.
    if sent == begun_bytes(&directories) {
        take_begun(shared, caller, &directories).await?;
    }
    Ok(())
}

/// Logs the missing founders, until there are none.
pub(crate) async fn warn_of_missing(shared: Arc<TransportState>) {
    let mut wait = shared.limits.silence;
    while shared.is_founding() {
        tokio::time::sleep(wait).await;

        let missing = shared.register.missing_founders();
        if !missing.is_empty() {
            let missing: Vec<_> = missing.iter().map(NodeId::to_string).collect();
            tracing::warn!(
                node = %shared.me.id, missing = missing.join(" "),
                "the new cluster has not begun: this node waits until the missing founders confirm \
                 it. If this node should have data, check its mount and its path. Otherwise start the \
                 others with the same list of founders. If one of them refuses this node, the warning \
                 `no connection` gives the reason"
            );
        }
        wait = REMINDER;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_of_directories_has_the_bytes_of_release_5() {
        let sent = begun_bytes(&[DirectoryId::new(0x0102), None]);
        assert_eq!(sent, b"QBEGUN 1\x02\x01\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x43\x6d\xb7\xa0");
    }
}
