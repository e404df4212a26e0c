//! Says in the ledger which of a node's own decisions are checked, and which are only tested.

pub(super) const SECTION: &str = "
## A node's own decisions

Besides the protocol, a node makes three decisions that concern its peers. Each is a plain value with one `step`, which production runs. Stateright checks each one
together with `Protocol::step`. [Their page](docs/decisions.md) has the commands, and says what the models leave out. The other counts on this page leave them out.

| decision | claims, besides EveryWaitEnds | bounds | mutants |
|---|---|---|--:|
| [Admission](impl/src/peers/admission/model/scenarios.rs): who may speak under an id | HealthyIsAdmitted, EvidenceIsTrue, OldCopyIsRefused, OldCopyStaysOut, EmptiedIsRefused, TwinIsRefused, CommitsAreKept | 3 founders, and a new server or a twin. Up to 4 events in any order, such as an election, a crash, a copy or an emptied disk | 13 |
| [Snapshots](impl/src/driver/snapshots/model/scenes.rs): when to take, send or replace one, and when to cut the log | AppliesCommitted, LostNodeIsSilent, CutsAtDurableSnapshot, CutsInTime, KeepsLogForFollowers, HoldsLogWhileItHelps, OneAtATime, TakesForAReason, SendsWhatHelps, LetsTransfersRun, HandsOverIfItHelps, AnswersTruly, StepsAreTaken, WakesInTime | Up to 3 running nodes of up to 5 voters. Logs begin with up to 4 entries. Up to 3 faults | 6 |
| [The promise across restarts](impl/src/peers/promise/model.rs), on which leases rest | LeaseOutlivesNoPromise, EqualSettingsCostNothing | A leader and a follower. 3 restarts, each with one of 2 timeouts, and with or without leases | 3 |

### What no node can detect

- **An old copy that meets no peer with later evidence.** It can then elect a leader that lacks acknowledged writes. A node that has committed those writes keeps its log.
- **A copy that catches up and restarts** before a peer with evidence introduces itself.
- **What a peer has not saved.** A crash loses up to two seconds of a node's evidence, also about its own commits.
- **A lost vote or a replaced entry at a node of release 4**, which reports only its term and the length of its log. Release 3 reports nothing.
- **A twin whose original a peer cannot reach.** To that peer, the node has moved.
- **A diverged leader's snapshot** that overtakes the report of its commits, or that comes more than 32 terms after the divergence.
- **Which of two directories came first**, for a node that has met the emptied one and hears no member that knows the other. It refuses the true one until you run `quorate forget`.
- **That all founders have lost their disks.** They found a new cluster.

### Decisions that are only tested

| decision | where, in `impl/src` |
|---|---|
| which addresses to try, and when a copy drops the saved ones | `peers/routes.rs`, `peers/relocation.rs` |
| to ignore a peer with other session limits; the limits for strangers | `peers/agreement.rs`, `peers/book.rs` |
| the cluster's name, the versions and the certificates in a handshake | `tcp/greeting.rs`, `tcp/tls.rs` |
| to drop and report a follower's denial of its own acknowledgement | `driver/old_copies.rs` |
| that this node was removed, and refuses clients | `driver/removal.rs` |
| which reads share a round, and that tokens differ across restarts | `driver/reads.rs` |
| when a stuck, blocked or less preferred leader hands over, and to whom | `driver/stuck.rs`, `driver/leadership_transfers.rs`, `client/preferred.rs` |
| the machine's own schedule of snapshots; the bytes for a small disk, on which a follower takes a request without its entries | `machine/schedule.rs`, `driver/log_room.rs` |
| whom a node asks for a lost snapshot; snapshots while founders choose or members change; the scrub | `client/snapshot_requests.rs`, `driver/upkeep.rs`, `driver/scrub.rs` |
| whether a new member is fit, and when the cluster's level rises | `client/membership.rs`, `client/raise_level.rs` |
| whether a command is a repetition; forwarding to the leader | `machine/sessions`, `transport/forward` |
| whether a log ends in a torn write or is damaged; whether a durable store fits its log | `disk`, `machine/durable.rs` |

The key-value server adds its clock, the validation of scripts, and `quorate may-stop`. Two further choices have small exhaustive searches of their own:
the [first state](impl/src/peers/first_state/model.rs) of durable founders, and the [node that Sentinel names](server/src/admin/master_choice.rs).
";
