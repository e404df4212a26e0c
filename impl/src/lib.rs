//! A Raft library whose protocol code is model-checked, and then runs unchanged in your server.
//!
//! You implement [`State`]. Every node applies the same commands to its own copy of it, in
//! the same order. This crate does the rest: elections and replication, a log on disk, snapshots,
//! TCP with mutual TLS, linearizable reads, membership changes, exactly-once sessions and metrics.
//!
//! # Where to start
//!
//! * [`State`] makes a serde value replicated, and [`Replica`] writes and reads it.
//! * [`StateMachine`] is the trait below them. Implement it for your own bytes, or for a state on disk.
//! * [`TcpNode::open`] runs a node in production: its log is on disk, and it reaches its peers over
//!   TCP.
//! * [`Handle`] talks to a running node. It proposes commands, reads, changes the members,
//!   transfers leadership, exports a backup and reports metrics.
//! * [`Session`] retries commands by itself, and each is applied at most once. A loop around
//!   [`Handle::propose`] could apply a command twice.
//! * [`Cluster`] runs several nodes in one process, for tests. It can kill, restart and isolate
//!   them.
//! * [`Builder`] starts a node with other timeouts, limits or components.
//!
//! # Example: three nodes in one process
//!
//! ```
//! use quorate::{Replica, State};
//!
//! /// Counts the bytes of all commands, and answers each command with the sum so far.
//! #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
//! struct Counter(usize);
//!
//! impl State for Counter {
//!     type Command = String;
//!     type Answer = usize;
//!
//!     fn apply(&mut self, text: String) -> usize {
//!         self.0 += text.len();
//!         self.0
//!     }
//! }
//!
//! # tokio::runtime::Runtime::new()?.block_on(async {
//! let nodes = Replica::<Counter>::in_memory(3);
//! // Any node accepts a write. It retries across elections, and the command is applied once.
//! assert_eq!(nodes[0].write("hello".into()).await?, 5);
//! // Any node serves a read, with every write that was acknowledged before.
//! assert_eq!(nodes[1].read(|counter| counter.0).await?, 5);
//! # Ok::<_, Box<dyn std::error::Error>>(())
//! # })?;
//! # Ok::<_, Box<dyn std::error::Error>>(())
//! ```
//!
//! # How it works
//!
//! ```text
//! clients ──▶ Handle ────▶ bounded queue ─┐             ┌─▶ Storage       on a thread of its own
//! peers ────▶ Transport ─▶ bounded queue ─┤  ┌────────┐ ├─▶ ReadView      published to readers
//! Storage ──▶ durable writes ─────────────┼─▶│ Driver │─┼─▶ Transport     after the write it needs
//! Clock ────▶ next deadline ──────────────┘  └────────┘ └─▶ StateMachine  then answers clients
//!                                        owns the protocol's state
//! ```
//!
//! The protocol is the function [`quorate_spec::Protocol::step`]. The model checker explores this
//! function, and the driver calls it. So this crate moves bytes, reads the clock and performs the
//! effects of each step. These decisions about safety remain:
//!
//! * With whom a node talks. The built-in transport refuses a node that lost its disk, and waits for all founders of a
//!   new cluster (`src/peers/founding`). To the protocol, this looks like a cut link.
//! * Which peers are old copies or twins, and whether a leader lacks this node's committed entries. The
//!   node refuses all three.
//! * How long a node that restarts with other settings waits for its old promise to end.
//! * Whether a node may start with its log. The node cuts off an incomplete last write, and
//!   refuses any other damage.
//! * Which reads share a round, and that their tokens differ across restarts. The driver also withholds
//!   the lease while a member has another election timeout.
//!
//! The driver also chooses when the protocol hears that a snapshot is durable. Any moment is safe
//! (rule S12).
//!
//! The driver keeps these promises to the protocol:
//!
//! * **One owner.** A single task owns the node's state and feeds it one input at a time.
//! * **Effects in order.** The effects of a step are performed in the order of their fields.
//! * **No half-done steps.** The task waits only between steps, never while it performs effects. So
//!   a shutdown or a kill never separates two effects of one step.
//! * **One clock.** Every step gets its time from one [`clock::Clock`], which includes the time that the
//!   machine was suspended. No timer fires early.
//! * **Publish first.** Readers see a new view before any message leaves that makes the old view
//!   false, and before any client learns of a commit.
//! * **No blocking.** The task never waits for a disk or for your state machine, which have threads
//!   of their own. [`StateMachine`] says which of its methods may take long. Old entries are read
//!   from disk in the background ([`storage::Storage::fetch`]).
//! * **Fail-stop.** After a failed write, the node sends and acknowledges nothing more.
//!
//! # Exactly-once commands
//!
//! After a timeout or a lost leader, a client cannot know whether its command was applied. A
//! [`Session`] numbers its commands, and every node applies each number once, so a retry is safe.
//! The sessions are part of every snapshot.
//!
//! [`SessionLimits`] bounds the memory for sessions. When there are too many, the session that has
//! been idle for the most log entries expires, on every node at the same entry. Its client then
//! gets [`ProposeError::SessionExpired`].
//!
//! # Long commands
//!
//! A command of more than 64 KiB is logged in pieces of that size, and applied when the last piece
//! is committed. So heartbeats and other clients' commands never wait for the whole command.
//!
//! A follower forwards one piece per commit. The leader puts up to eight pieces into one commit, and
//! chooses their number by the time of the last commit. It aims at three times the time of a single
//! piece, or at a quarter of the election timeout if that is shorter.
//!
//! If the client stops before the last piece is logged, the command is never applied, and the nodes
//! drop its pieces: at once, or after about ten seconds if the client's node has died.
//!
//! # Memory is bounded
//!
//! A node that is full refuses new commands with [`ProposeError::Overloaded`]. Such a command was
//! not applied, and the client can retry it. Plan twice the memory of your state machine, and 1 GiB
//! more, for normal operation. A [`State`] needs up to five times its value, plus twice its snapshot,
//! and more under serde's `tag`, `untagged` or `flatten`: see `docs/embed/typed.md`.
//! Faults and hostile input can use more, up to these limits:
//!
//! | In memory | At most, by default | Set by |
//! |---|--:|---|
//! | Commands without an answer | 64 MiB | [`Limits::proposal_bytes`] |
//! | Messages that wait for a write | 64 MiB | [`Limits::held_bytes`] |
//! | Durable entries at the end of the log | 64 MiB | [`DiskOptions::recent_bytes`](disk::DiskOptions::recent_bytes) |
//! | Places of the log's entries on the disk | 8 bytes for each entry | [`Limits::entries_per_snapshot`] |
//! | Uncommitted entries | 65,536 entries | [`Params::max_uncommitted`] |
//! | Incomplete long commands | 256 MiB | fixed |
//! | Answers that sessions can repeat | 1 GiB | the product of the [`SessionLimits`] |
//! | A follower's latest answers, while forwarded commands wait | 16 MiB | fixed |
//! | Addresses | 1,024 nodes | fixed |
//! | Packets and letters to be sent, for each peer | 64 MiB | twice [`NetLimits::queued_bytes`](tcp::NetLimits::queued_bytes) |
//! | Received packets, letters and long frames | 432 MiB | three times [`NetLimits::inbox_bytes`](tcp::NetLimits::inbox_bytes) |
//! | Buffers of connections | 1 MiB each | three for each known node, and [`NetLimits::connections`](tcp::NetLimits::connections) |
//! | Snapshots, with [`disk::DiskStorage`] | 4 MiB for each that is being written, 2 MiB for each that is being sent, received or read, and 0.2 KiB for each MiB of their size | fixed |
//!
//! Snapshots remove applied entries from the log.
//!
//! # Metrics
//!
//! [`Handle::metrics`] renders all metrics as text for Prometheus. Each has the label `node`.
//!
//! | State | Meaning |
//! |---|---|
//! | `quorate_role` | 1 for the current `role`, 0 for the other roles |
//! | `quorate_term` | Current term |
//! | `quorate_index` | Last entry of each `kind`: `last`, `durable`, `committed`, `applied` |
//! | `quorate_lag_entries` | By `kind`: uncommitted (`commit`), committed but unapplied (`apply`) |
//! | `quorate_lease_left_seconds` | How long the leader may still answer reads locally |
//! | `quorate_certificate_expiry_timestamp_seconds` | With TLS: when the node's certificate expires, as a Unix time |
//!
//! | Queues | Meaning |
//! |---|---|
//! | `quorate_queued` | Length of each `queue`, listed below |
//! | `quorate_proposal_bytes` | Bytes of commands that have no answer yet |
//! | `quorate_inbox_bytes` | Bytes of received packets that the node has not processed yet |
//! | `quorate_peer_queued` | Messages that wait to be sent to each `peer` |
//! | `quorate_peer_queued_bytes` | Their bytes |
//!
//! The queues are `proposals`, `reads`, `forwarded proposals`, `packets`, `writes`,
//! `messages held for a write`, `proposals waiting for a commit` and `snapshots under way`.
//!
//! | Latencies (histograms) | Meaning |
//! |---|---|
//! | `quorate_commit_seconds` | From accepting a proposal to its commit |
//! | `quorate_write_seconds` | From issuing a write until it is durable |
//! | `quorate_sync_seconds` | Writing one group of writes to the disk and syncing it |
//!
//! | Snapshots | Meaning |
//! |---|---|
//! | `quorate_snapshots_total` | Snapshots that this node took |
//! | `quorate_snapshots_failed_total` | Snapshots that could not be written |
//! | `quorate_snapshot_bytes` | Size of the last snapshot; while one is written, its bytes so far |
//! | `quorate_snapshot_new_bytes_total` | Bytes of snapshots that were not stored before |
//! | `quorate_transfer_moved_bytes` | Bytes transferred so far, by `peer` and `direction` |
//! | `quorate_transfer_whole_bytes` | Size of the snapshot that is being transferred |
//!
//! The two transfer metrics exist only during a transfer. Their `direction` is `to` or `from`.
//!
//! | Comparison of the replicas | Meaning |
//! |---|---|
//! | `quorate_compares` | 1 if the node [compares its state](Handle::comparison) with the other members' states |
//! | `quorate_compared_index` | Latest entry at which it did |
//! | `quorate_state_differs` | 1 while the node refuses reads and writes, because [its state differs](Handle::state_differs) |
//! | `quorate_differing_members` | Members whose states differ |
//!
//! | Trouble | Meaning |
//! |---|---|
//! | `quorate_changes_of_role_total` | Role changes, by the new role (label `to`) |
//! | `quorate_dropped_messages_total` | Messages that this node dropped |
//! | `quorate_verified_steps_total` | Steps that the node has [checked against the proof](Builder::verify) |
//! | `quorate_pauses_total` | Times that the node did not run for an election timeout or longer |
//! | `quorate_longest_pause_seconds` | Longest delay between a deadline and the node's wake-up |
//! | `quorate_longest_step_seconds` | Longest time that the node needed for one event |
//!
//! # Tracing
//!
//! The crate logs through `tracing`. Its spans are:
//!
//! * `node`: everything that a node does.
//! * `open`: opening a data directory.
//! * `connection`: a connection to or from a peer.
//! * `transfer`: sending or receiving a snapshot.
//! * `snapshot`: writing a snapshot of the node's own state machine.
//! * `change_members` and `transfer_leadership`: the two operator requests.
//! * `step`: one step of the protocol, at level TRACE. It costs nothing while that level is
//!   disabled.
//!
//! # Your own components
//!
//! [`Builder::start`] runs a node on parts of your own. Two test suites check them.
//!
//! | Trait | Built in | Test suite |
//! |---|---|---|
//! | [`storage::Storage`] | [`disk::DiskStorage`], [`memory::MemoryDisk`] | [`storage::conformance`] |
//! | [`transport::Transport`] | [`tcp::TcpTransport`], [`memory::Network`] | [`transport::conformance`] |
//! | [`clock::Clock`] | [`clock::MonotonicClock`] | |

#![cfg_attr(not(test), warn(clippy::disallowed_types))]
#![cfg_attr(test, allow(clippy::disallowed_types))]

mod client;
pub mod disk;
mod driver;
mod machine;
pub mod memory;
mod node;
mod peers;
mod runtime;
pub mod storage;
pub mod tcp;
mod telemetry;
#[cfg(any(test, fuzzing, feature = "testing"))]
#[allow(clippy::disallowed_types, reason = "no node in production runs this code")]
pub mod testing;
pub mod transport;

pub use client::export::ExportError;
pub use client::handle::Handle;
pub use client::member_change::{MemberChange, MemberError};
pub use client::replica::{Replica, ReplicaError};
pub use client::session::{Numbered, Session};
pub use driver::clients::reads::{ReadError, ReadLevel};
pub use driver::control::Status;
pub use driver::errors::{CampaignError, ChangeError, StopReason, Stopped};
pub use driver::operators::followers::{Follower, Replication};
pub use driver::operators::leadership_transfers::TransferError;
pub use driver::upkeep::snapshot_work::SnapshotError;
pub use driver::verifier::VerifyError;
pub use machine::durable::DurableState;
pub use machine::errors::ProposeError;
pub use machine::sessions::SessionId;
pub use machine::typed::{State, TypedMachine};
pub use machine::{Applied, Command, Response, StateMachine};
pub use memory::Cluster;
pub use node::builder::Builder;
pub use node::open::{Begin, NodeError, Site, TcpNode};
pub use node::salvage::{Salvage, SalvageError, Salvaged};
pub use node::{RunningNode, StartError};
pub use peers::founding::FoundingId;
pub use runtime::clock;
pub use runtime::limits::{Limits, LimitsError, SessionLimits};
pub use telemetry::comparison::{ComparisonStatus, NotCompared};
pub use telemetry::health::Unhealthy;
pub use telemetry::obstacle::CommitObstacle;
pub use telemetry::vitals::{Vitals, VitalsWatch};
#[cfg(fuzzing)]
#[doc(hidden)]
pub use testing::laws;
pub use transport::forward::questions::{AskError, Question};

/// The protocol's types, for your own storage or transport.
pub use quorate_spec as spec;
pub use quorate_spec::{
    EntryId, Index, Lease, NodeId, Params, ParamsError, ReadView, RoleName, Term,
};

/// Compiles and runs the Rust examples in the documentation.
#[cfg(doctest)]
mod documents {
    #[doc = include_str!("../../README.md")]
    struct Readme;
    #[doc = include_str!("../../docs/embed/tutorial.md")]
    struct Tutorial;
    #[doc = include_str!("../../docs/embed/typed.md")]
    struct Typed;
    #[doc = include_str!("../../docs/embed/state-machine.md")]
    struct StateMachine;
    #[doc = include_str!("../../docs/embed/writes-and-reads.md")]
    struct WritesAndReads;
    #[doc = include_str!("../../docs/embed/leader-task.md")]
    struct LeaderTask;
    #[doc = include_str!("../../docs/embed/members.md")]
    struct Members;
    #[doc = include_str!("../../docs/embed/snapshots.md")]
    struct Snapshots;
    #[doc = include_str!("../../docs/embed/tests.md")]
    struct Tests;
    #[doc = include_str!("../../docs/embed/transport.md")]
    struct OwnTransport;
    #[doc = include_str!("../../docs/embed/backups.md")]
    struct Backups;
    #[doc = include_str!("../../docs/embed/new-versions.md")]
    struct NewVersions;
    #[doc = include_str!("../../docs/embed/comparison.md")]
    struct Comparison;
    #[doc = include_str!("../../docs/embed/running.md")]
    struct Running;
}
