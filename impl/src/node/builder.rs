//! Configures a node. Only its id is required; everything else has a default.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::{EntryId, NodeId, Params};

use crate::client::preferred::PreferredLeaders;
use crate::driver::upkeep::scrub::ScrubPace;
use crate::driver::verifier::Verify;
use crate::machine::StateMachine;
use crate::machine::first_state::FirstState;
use crate::machine::pending::Stamper;
use crate::runtime::clock::{Clock, MonotonicClock, span};
use crate::runtime::host::{NodeHost, Process};
use crate::runtime::limits::Limits;
use crate::tcp::NetLimits;
use crate::tcp::screen::PeerScreen;

/// Configures a node before it starts.
///
/// ```
/// # use quorate::Builder;
/// # use quorate::testing::NoState;
/// # use quorate::memory::{MemoryDisk, Network};
/// # use quorate_spec::{Configuration, NodeId};
/// # tokio::runtime::Runtime::new()?.block_on(async {
/// let id = NodeId(1);
/// let wire = Network::new(7).attach(id, 1024);
/// let disk = MemoryDisk::new(Configuration::of([id]));
/// let node = Builder::new(id).start(disk.open(), wire, NoState)?;
/// node.handle().campaign().await.ok();
/// node.shutdown().await;
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// # })?;
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct Builder {
    pub(super) id: NodeId,
    pub(super) params: Params,
    pub(super) seed: u64,
    pub(super) limits: Limits,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) network: NetLimits,
    pub(super) screen: PeerScreen,
    pub(super) bytes_per_snapshot: Option<u64>,
    pub(super) recent_bytes: Option<usize>,
    pub(super) scrub: ScrubPace,
    pub(super) level: u32,
    pub(super) compares: bool,
    pub(super) stuck_after: Duration,
    pub(super) preferred: PreferredLeaders,
    pub(crate) stamper: Option<Stamper>,
    /// A test's cluster also starts a state machine that lacks its stamp.
    pub(crate) may_lack_stamp: bool,
    /// In some tests, a lease needs no letter from the peers.
    pub(crate) trusts_promises: bool,
    pub(crate) verify: Verify,
    pub(super) first_state: FirstState,
    /// See [`Builder::found_after`].
    pub(super) after: EntryId,
}

/// An election timeout that disks and networks within one site meet easily.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(1_000);
const HEARTBEAT: Duration = Duration::from_millis(100);

impl Builder {
    /// Configures the node with this id. The id belongs to the node's storage and must never be
    /// used for another one.
    ///
    /// The defaults are an election timeout of one second, a heartbeat every 100 ms, no leases, and
    /// the system's clock.
    #[must_use]
    pub fn new(id: NodeId) -> Builder {
        Builder {
            id,
            params: Params::new(span(ELECTION_TIMEOUT), span(HEARTBEAT)),
            // Nodes with the same seed would start elections at the same time and split the votes.
            seed: Process.unique(),
            limits: Limits::default(),
            clock: Arc::new(MonotonicClock::new()),
            network: NetLimits::default(),
            screen: PeerScreen::default(),
            bytes_per_snapshot: None,
            recent_bytes: None,
            scrub: ScrubPace { bytes_per_second: 4 << 20, period: None },
            level: 0,
            compares: true,
            stuck_after: Duration::from_secs(5),
            preferred: PreferredLeaders::default(),
            stamper: None,
            may_lack_stamp: false,
            trusts_promises: false,
            verify: Verify::Off,
            first_state: FirstState::Unowned,
            after: EntryId::ZERO,
        }
    }

    /// Sets the protocol's parameters. [`Params::with_lease`] enables reads without a network round trip.
    ///
    /// You can change them node by node. Lease reads may ask a quorum while a member has another election
    /// timeout, or no lease. A lease needs a transport that carries [letters](crate::transport::Wire::letters),
    /// and a storage that [saves settings](crate::storage::Storage::save_settings).
    #[must_use]
    pub fn params(self, params: Params) -> Builder {
        Builder { params, ..self }
    }

    /// Sets the limits of queues and memory.
    #[must_use]
    pub fn limits(self, limits: Limits) -> Builder {
        Builder { limits, ..self }
    }

    /// Sets the limits of the built-in TCP transport.
    #[must_use]
    pub fn network(self, network: NetLimits) -> Builder {
        Builder { network, ..self }
    }

    /// Has `judge` decide on each TCP connection to or from another node, before this node sends a byte.
    /// It gets this node's end and then the other one. Its error is the reason that the log and the status show.
    /// With a screen, a node without TLS does not warn that it is open.
    #[must_use]
    pub fn screen_peers<F>(
        self,
        judge: impl Fn(SocketAddr, SocketAddr) -> F + Send + Sync + 'static,
    ) -> Builder
    where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        Builder { screen: PeerScreen::new(judge), ..self }
    }

    /// Sets after how many bytes of the log a snapshot is due, if [`Limits::entries_per_snapshot`] does
    /// not come first. The default is 64 MiB. A larger state waits for as many bytes as its last snapshot
    /// had. On a small disk, a snapshot is due once the log has half of the room that the next snapshot leaves.
    ///
    /// A leader keeps four times as many bytes for followers that are catching up. Without this call, a leader on
    /// the built-in storage keeps more for a follower that gets a snapshot, as far as its disk has room.
    #[must_use]
    pub fn bytes_per_snapshot(self, bytes: u64) -> Builder {
        Builder { bytes_per_snapshot: Some(bytes), ..self }
    }

    /// Sets [`DiskOptions::recent_bytes`](crate::disk::DiskOptions::recent_bytes) for [`Builder::open`]: how much
    /// of the log's end stays in memory. A peer that is further behind gets its entries from the disk.
    #[must_use]
    pub fn recent_bytes(self, bytes: usize) -> Builder {
        Builder { recent_bytes: Some(bytes), ..self }
    }

    /// Sets how many bytes a second the scrub reads. The default is 4 MiB, and 0 turns the scrub off.
    ///
    /// The scrub reads all files of a [`DiskStorage`](crate::disk::DiskStorage) that a restart would need, and
    /// the node repairs the damaged ones. [`Builder::scrub_period`] sets how often.
    #[must_use]
    pub fn scrub_rate(self, bytes_per_second: u64) -> Builder {
        Builder { scrub: ScrubPace { bytes_per_second, ..self.scrub }, ..self }
    }

    /// Sets the time from the start of one pass of the scrub to the start of the next. The default is six
    /// hours, or zero while a pass reads less than 64 KiB.
    ///
    /// The first pass begins five election timeouts after the node's start, and the scrub rests at least that
    /// long between two passes. It looks for missing files and reads the small ones just as often, whatever the
    /// period is. If that finds damage, a pass begins at once.
    #[must_use]
    pub fn scrub_period(self, period: std::time::Duration) -> Builder {
        Builder { scrub: ScrubPace { period: Some(period), ..self.scrub }, ..self }
    }

    /// Declares the newest level that your state machine knows. The default is 0. Raise the number in
    /// each release that has new commands or a new form of snapshots.
    ///
    /// The leader raises the cluster's level by a log entry once all members, learners too, have
    /// announced a higher one. The level never falls. Propose a new command only once
    /// [`Handle::level`](crate::Handle::level) has reached its level. A program that knows only a
    /// lower level stops at that entry, with an error. Members announce their level in
    /// [letters](crate::transport::Wire::letters). For a typed machine, [`State::LEVEL`](crate::State::LEVEL) counts instead.
    #[must_use]
    pub fn level(self, level: u32) -> Builder {
        Builder { level, ..self }
    }

    /// Takes this node out of the comparison of the replicas. **It then serves its state even if that differs**
    /// from the other members' states. Use it on all nodes, and only for a state whose copies are meant to differ.
    #[must_use]
    pub fn without_comparison(self) -> Builder {
        Builder { compares: false, ..self }
    }

    /// A typed machine declares its own level.
    pub(super) fn adopt_level(&mut self, machine: &impl StateMachine) {
        self.level = machine.typed_parts().map_or(self.level, |typed| typed.level);
    }

    /// Appends up to 64 bytes to each command that this node accepts as the leader, for example the
    /// time. Every state machine gets the same bytes, so `apply` may depend on them. A leader without
    /// a stamp logs commands as they are, so your state machine must tell both forms apart.
    ///
    /// `stamp` must not wait. While it returns `None`, a leader refuses commands as
    /// [`Overloaded`](crate::ProposeError::Overloaded). A later stamp may reach the log before an
    /// earlier one.
    ///
    /// Without this call, a node refuses to start a state machine that [needs a stamp](StateMachine::needs_stamp).
    #[must_use]
    pub fn stamp<const N: usize>(
        self,
        stamp: impl Fn() -> Option<[u8; N]> + Send + Sync + 'static,
    ) -> Builder {
        Builder { stamper: Some(Stamper::of(stamp)), ..self }
    }

    /// Makes the node check each of its steps against the proof and against the claims about one
    /// server, before any effect of the step leaves. The metric `quorate_verified_steps_total` counts
    /// the steps.
    ///
    /// If a step fails, the node stops with [`StopReason::Killed`](crate::StopReason::Killed), and
    /// [`Handle::verify_error`](crate::Handle::verify_error) says why. The node writes the step to a
    /// file in `folder`, which `quorate-model explore --trace` explains. The file has no commands, keys
    /// or values. The node creates the folder when it needs it, and writes at most 16 files there.
    #[must_use]
    pub fn verify(self, folder: impl Into<PathBuf>) -> Builder {
        Builder { verify: Verify::Into(folder.into()), ..self }
    }

    /// Sets after how long without progress the state machine, the disk or the node's own task counts as
    /// stuck. The default is five seconds. [`VitalsWatch::health`](crate::VitalsWatch::health) then says
    /// so, and a leader whose state machine is stuck hands its leadership over.
    ///
    /// A slow machine gets fewer commands in each call of `apply`. Each further entry in a call adds a
    /// fiftieth of this time. Choose more than twice the time of your slowest command.
    #[must_use]
    pub fn stuck_after(self, stuck_after: Duration) -> Builder {
        Builder { stuck_after, ..self }
    }

    /// Names the members that should lead, the best first. Give all nodes the same list. By default, no
    /// member is preferred.
    ///
    /// A leader hands over to a voter that comes before it in the list, once that voter has been healthy and
    /// up to date for ten election timeouts. This time doubles with each transfer, up to 256-fold. Any
    /// voter can still be elected. The preference also undoes your own [`Handle::transfer`](crate::Handle::transfer).
    #[must_use]
    pub fn preferred_leaders(self, members: impl IntoIterator<Item = NodeId>) -> Builder {
        Builder { preferred: PreferredLeaders(members.into_iter().collect()), ..self }
    }

    /// Sets the clock.
    #[must_use]
    pub fn clock(self, clock: Arc<dyn Clock>) -> Builder {
        Builder { clock, ..self }
    }

    /// Sets the seed of the random numbers, to make them repeatable.
    #[must_use]
    pub fn seed(self, seed: u64) -> Builder {
        Builder { seed, ..self }
    }
}
