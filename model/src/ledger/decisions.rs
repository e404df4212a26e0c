//! Says in the ledger which of a node's own decisions are checked, and which are only tested.

pub(super) const SECTION: &str = "
## A node's own decisions

Besides the protocol, a node makes many decisions. Five are model-checked, the first three together with `Protocol::step`.
[Their page](docs/audit/decisions.md) has the commands, and says what the models leave out. The other counts on this page do not include these models.

| decision | claims, besides EveryWaitEnds | bounds | mutants |
|---|---|---|--:|
| [Admission](impl/src/peers/admission/model/scenarios.rs): which peer may use a node id | HealthyIsAdmitted, EvidenceIsTrue, OldCopyIsRefused, OldCopyStaysOut, EmptiedIsRefused, TwinIsRefused, CommitsAreKept | 3 founders, and a new server, a twin or both. Up to 4 events in any order, such as an election, a crash, a copy or an emptied disk | 13 |
| [Snapshots](impl/src/driver/snapshots/model/scenes.rs): when to take, send or replace one, and when to cut the log | AppliesCommitted, LostNodeIsSilent, CutsAtDurableSnapshot, CutsInTime, KeepsLogForFollowers, HoldsLogWhileItHelps, OneAtATime, TakesForAReason, SendsWhatHelps, LetsTransfersRun, HandsOverIfItHelps, AnswersTruly, StepsAreTaken, WakesInTime | Up to 3 running nodes of up to 5 voters. Logs begin with up to 4 entries. Up to 3 faults | 6 |
| [The promise across restarts](impl/src/peers/promise/model.rs), on which leases rest | LeaseOutlivesNoPromise, EqualSettingsCostNothing | A leader and a follower. 3 restarts, each with one of 2 timeouts, and with or without leases. 2 restarts if letters replace the handshake | 5 |
| [The comparison of the replicas](impl/src/machine/comparison/model.rs): which copies serve | EqualStatesAreNeverAccused, MajorityServes, NamedCopyServes, SomeCopyServes, WrongReplayAwaitsOperator, OddCopySurvives, HealthyNodeExportsNothing | 3 voters, of which one may be down. 2 writes, elections or crashes, and any number of rounds. 1 if equal values have different digests. Apart from that, one node with any number of kills and failed exports | 9 |
| [The founding](impl/src/peers/founding/model.rs): to which cluster a node belongs | NoTwoIdsShareAMember, ClustersNeverMix, HealthyIsAdmitted, NoClusterWithoutInit | 3 founders and 2 lost disks, or 1 lost disk and `init` at two founders. Or 2 members that adopt an id, a node that joins, and a second cluster. Any crashes and lost messages, and one late message | 6 |

### What no node can detect

The [glossary](docs/reference/glossary.md) defines *old copy*, *evidence* and *twin*. These cases go unnoticed:

- **An old copy meets no peer whose evidence is newer than the copy.** The copy can then help to elect a leader that lacks acknowledged writes. A node that has committed those writes keeps its log.
- **An old copy catches up and restarts** before it connects to a peer that has evidence. The copy then no longer looks old. A leader that is removing the copy does not tell it, and still sends it entries.
- **A virtual machine goes back together with its memory.** Its process has not restarted, so peers accept it. It can then help to elect a leader that lacks acknowledged writes.
- **A peer crashes before it has saved its evidence.** A crash loses up to two seconds of evidence, including the peer's record of its own commits.
- **A peer reaches a twin, but not the original.** To that peer, the node seems to have moved. If the original moves at that moment, the peers refuse the original. So does a new member that meets the twin first.
- **A leader has committed other entries than this node, and sends a snapshot.** The node misses the conflict if the snapshot arrives before the leader's report of its commits.
  It also misses a conflict that is more than 32 terms old.
- **A node meets a peer's emptied disk first.** The node then refuses the real disk. A member that knows the real disk corrects this, and so does `quorate forget`.
- **All founders have lost their disks, and start with `Begin::found`.** They then found a second cluster, which never mixes with the first.
- **A member of a cluster from before release 18 meets another such cluster of the same name**, before the member has adopted its founding id.

### Decisions that are only tested

| decision | where, in `impl/src` |
|---|---|
| which addresses to try, and when a copied directory drops its saved addresses | `peers/routes.rs`, `peers/relocation.rs` |
| to ignore a peer with other session limits; the limits for unknown peers | `peers/agreement.rs`, `peers/book.rs` |
| the cluster's name, the versions and the certificates in a handshake | `tcp/greeting.rs`, `tcp/tls.rs` |
| that a peer's process is gone | `tcp/peer_process.rs` |
| to ignore and report a reply in which a follower lacks an entry that it has acknowledged | `driver/members/old_copies.rs` |
| that this node was removed, and refuses clients | `driver/members/removal.rs` |
| which reads share a round, and that the ids of reads differ across restarts | `driver/clients/reads.rs` |
| when a stuck, blocked or less preferred leader hands over, and to whom | `driver/stuck.rs`, `driver/operators/leadership_transfers.rs`, `client/preferred.rs` |
| the state machine's own schedule of snapshots; how much log a leader keeps for a catch-up; how much of a small disk the log may use before a follower stops taking entries | `machine/schedule.rs`, `driver/upkeep/kept_log.rs`, `driver/upkeep/log_room.rs` |
| whom a node asks for a lost snapshot; snapshots while members change; the periodic scan for corruption | `client/snapshot_requests.rs`, `driver/lost_state.rs`, `driver/upkeep/scrub.rs` |
| whether a new member is fit to join, whether the new voters have a majority that answers, and when the cluster's feature level rises | `client/membership.rs`, `driver/operators/roll_call.rs`, `client/raise_level.rs` |
| whether a command is a repetition; forwarding to the leader; when the pieces of a long command are dropped | `machine/sessions`, `transport/forward`, `client/abandoned.rs` |
| whether a log ends in a torn write or is damaged; whether a durable store fits its log | `disk`, `machine/durable.rs` |

The key-value server's clock, its validation of scripts, its check before it removes the leader, and `quorate may-stop` are only tested too. The [node that Sentinel names](server/src/admin/master_choice.rs) has a small exhaustive search of its own.
";
