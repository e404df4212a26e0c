//! The limits and timeouts of the TCP transport.

use std::time::Duration;

use super::codec::MAX_HEAD;
use crate::machine::sessions::pieces;
use crate::runtime::limits::{Limits, LimitsError};
use crate::storage::chunks::DEFAULT_PATIENCE;
use crate::transport::inbox::MOST_BYTES;

/// How much a transport accepts, and how long it waits. Use the same `max_frame` and `max_snapshot`
/// on all nodes. Otherwise one node sends what another one refuses.
#[derive(Clone, Copy, Debug)]
pub struct NetLimits {
    /// The maximum size of a frame, in bytes. It must be larger than a request: see
    /// [`Limits::bytes_per_request`](crate::Limits). It also limits the answer to a forwarded
    /// command.
    pub max_frame: usize,
    /// Packets that wait for one peer. Further ones are dropped. The same limit applies to letters.
    pub queued_packets: usize,
    /// Bytes of these packets. The same limit applies to letters. A longer packet waits alone. A
    /// leader sends no entries while the queue is more than an eighth full.
    pub queued_bytes: usize,
    /// Received packets that wait for the node. At this limit, the peers have to wait. The same
    /// limit applies to received letters, but further letters are dropped.
    pub inbox: usize,
    /// Bytes of these packets. The same limit applies to the letters, and to incoming frames of
    /// more than 1 MiB. It must be at least twice `max_frame`, so that one connection cannot use
    /// all of it.
    pub inbox_bytes: usize,
    /// Bytes of commands that are written at once if several packets wait.
    pub batch_bytes: usize,
    /// Connections from nodes whose address is unknown. A node whose address is known can always
    /// connect, with at most three connections.
    pub connections: usize,
    /// Connections that have not finished their handshake. If there is one too many, the address
    /// with the most connections loses its oldest one. So silent connections keep nobody out.
    pub handshakes: usize,
    /// The time limit for a handshake, from the first byte of TLS to the answer.
    pub handshake_patience: Duration,
    /// The time limit for opening a connection.
    pub connect_patience: Duration,
    /// How often each side of a connection shows that it is still there.
    pub ping_interval: Duration,
    /// How long the other side may be silent, or accept no bytes, before the connection is closed.
    /// Allow for several pings of every node. After a long network failure a new connection is faster than TCP,
    /// whose next attempt may be minutes away.
    pub silence: Duration,
    /// The pause after the first failed attempt to connect. It doubles after each further one, up
    /// to `longest_backoff`. Each pause is shortened by a random part, and may end when the peer connects.
    pub first_backoff: Duration,
    /// The longest pause between two attempts to connect.
    pub longest_backoff: Duration,
    /// The maximum rate at which a snapshot is sent to one peer, in bytes per second. Sender and
    /// receiver shorten their pauses to reach their own value, so give all nodes the same one.
    pub snapshot_rate: u64,
    /// The maximum size of a received snapshot, in bytes. It protects the disk. Lower it for a
    /// storage that keeps snapshots in memory.
    pub max_snapshot: u64,
    /// How long a snapshot transfer may make no progress. Then the sender gives up, and the receiver
    /// drops the chunks that have arrived. Allow for more than eight election timeouts, after which a
    /// leader sends the snapshot again.
    pub snapshot_patience: Duration,
}

/// The most bytes of a chunk that are sent at once.
const LONGEST_PART: usize = 256 << 10;

impl Default for NetLimits {
    fn default() -> NetLimits {
        NetLimits {
            max_frame: 72 << 20,
            queued_packets: 4096,
            queued_bytes: 32 << 20,
            inbox: 1024,
            inbox_bytes: 144 << 20,
            batch_bytes: 256 << 10,
            connections: 256,
            handshakes: 64,
            handshake_patience: Duration::from_secs(5),
            connect_patience: Duration::from_secs(2),
            ping_interval: Duration::from_millis(500),
            silence: Duration::from_secs(3),
            first_backoff: Duration::from_millis(20),
            longest_backoff: Duration::from_secs(1),
            snapshot_rate: 64 << 20,
            max_snapshot: 1 << 40,
            snapshot_patience: DEFAULT_PATIENCE,
        }
    }
}

impl NetLimits {
    /// Checks whether a transport can run with these limits.
    ///
    /// # Errors
    /// The first invalid limit, and what would be valid.
    pub fn validate(&self) -> Result<(), LimitsError> {
        let NetLimits { inbox_bytes, max_frame, .. } = *self;
        if inbox_bytes / 2 < max_frame {
            return Err(LimitsError::InboxTooSmall { inbox_bytes, max_frame });
        }
        if inbox_bytes > MOST_BYTES {
            let limit = "inbox_bytes";
            return Err(LimitsError::TooMany { limit, value: inbox_bytes, most: MOST_BYTES });
        }
        Ok(())
    }

    /// How many bytes of a chunk are sent at once. Several parts are sent each second, so the receiver
    /// notices that the transfer continues.
    pub(crate) fn part_of_chunk(&self) -> usize {
        let eighth = usize::try_from(self.snapshot_rate / 8).unwrap_or(usize::MAX);
        eighth.min(self.max_frame / 2).clamp(1, LONGEST_PART)
    }
}

/// Upper bounds for the head of a request: the bytes for each entry, and the bytes for everything
/// else. The second one includes what a session adds to a command.
const BYTES_OF_A_NAME: usize = 64;
const BYTES_BESIDE_THE_NAMES: usize = 16 << 10;

impl Limits {
    /// Checks whether a node can run with these limits on such a network. Every logged entry must fit
    /// into a frame.
    ///
    /// # Errors
    /// The first invalid limit, and what would be valid.
    pub fn validate_with(&self, network: &NetLimits) -> Result<(), LimitsError> {
        self.validate()?;
        network.validate()?;

        let most = (MAX_HEAD - BYTES_BESIDE_THE_NAMES) / BYTES_OF_A_NAME;
        let names = usize::try_from(self.entries_per_request).unwrap_or(usize::MAX);
        if names > most {
            let value = self.entries_per_request;
            return Err(LimitsError::TooManyNames { value, most: most as u64 });
        }

        let head = BYTES_BESIDE_THE_NAMES + names * BYTES_OF_A_NAME;
        let needed = pieces::ENTRY.max(self.bytes_per_request).saturating_add(head);
        if network.max_frame < needed {
            return Err(LimitsError::FrameTooShort { max_frame: network.max_frame, needed });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::Semaphore;

    use super::*;
    use crate::tcp::frame::KEPT;

    type Change = fn(&mut Limits, &mut NetLimits);

    const TOO_MANY: usize = Semaphore::MAX_PERMITS + 1;

    /// A longer request would wait for its share of the room for long frames, and heartbeats would
    /// wait behind it.
    #[test]
    fn a_full_request_fits_into_a_short_frame() {
        let Limits { bytes_per_request, entries_per_request, .. } = Limits::default();
        let head = BYTES_BESIDE_THE_NAMES + entries_per_request as usize * BYTES_OF_A_NAME;
        assert!(bytes_per_request + head <= KEPT, "{head} bytes of a head");
    }

    #[test]
    fn limits_that_do_not_fit_the_network_limits_are_refused() {
        let network = NetLimits::default();
        assert_eq!(Limits::default().validate_with(&network), Ok(()));
        let refused: [(&str, Change); 6] = [
            ("`max_frame` is 1048576 bytes, but a request may have 1081344", |it, network| {
                network.max_frame = it.bytes_per_request;
            }),
            ("`max_frame` is 75497472 bytes, but a request may have 104890368", |it, _| {
                it.bytes_per_request = 100 << 20;
                it.entries_per_request = 256;
            }),
            ("`entries_per_request` is 16129, but a frame holds at most 16128", |it, _| {
                it.entries_per_request = 16_129;
            }),
            ("`batches` is 0", |it, _| it.batches = 0),
            ("`inbox_bytes` is 150994943, but a frame may have 75497472", |_, network| {
                network.inbox_bytes = 2 * network.max_frame - 1;
            }),
            ("`inbox_bytes` is 23", |_, network| network.inbox_bytes = TOO_MANY),
        ];
        for (why, change) in refused {
            let (mut limits, mut network) = (Limits::default(), network);
            change(&mut limits, &mut network);
            let said = limits.validate_with(&network).map_err(|error| error.to_string());
            assert!(said.as_ref().is_err_and(|said| said.starts_with(why)), "{why}: {said:?}");
        }
    }
}
