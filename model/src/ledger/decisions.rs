//! Says in the ledger which of a node's own decisions are checked, and which are only tested.

pub(super) const SECTION: &str = "
## A node's own decisions

Five decisions outside the protocol are model-checked, the first three together with `Protocol::step`. [Their page](docs/audit/decisions.md) has the commands, and says what the models leave out.
Each link leads to a model, with its claims. The other counts on this page leave these models out.

| decision | bounds | mutants |
|---|---|--:|
| [Admission](impl/src/peers/admission/model/link.rs): which peer may use a node id | 3 founders, and a new server, a twin or both. Up to 4 events in any order, such as an election, a crash, a copy or an emptied disk | 13 |
| [Snapshots](impl/src/driver/snapshots/model/claims.rs): when to take, send or replace one, and when to cut the log | Up to 3 running nodes of up to 5 voters. Logs begin with up to 4 entries. Up to 3 faults | 6 |
| [The promise across restarts](impl/src/peers/promise/model.rs), on which leases rest | A leader and a follower. 3 restarts, each with one of 2 timeouts, and with or without leases. 2 restarts if letters replace the handshake | 5 |
| [The comparison of the replicas](impl/src/machine/comparison/model.rs): which copies serve | 3 voters, of which one may be down. 2 writes, elections or crashes, and any number of rounds. 1 if equal values have different digests. Apart from that, one node with any number of kills and failed exports | 9 |
| [The founding](impl/src/peers/founding/model.rs): to which cluster a node belongs | 3 founders and 2 lost disks, or 1 lost disk and `init` at two founders. Or 2 members that adopt an id, a node that joins, and a second cluster. Any crashes and lost messages, and one late message | 6 |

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

A node's other decisions are only tested. They include handshakes, addresses, noticing a dead peer, handovers, the checks before a change of members, feature levels, sessions, forwarding, the batching of reads, limits on disk space, and telling a torn write from damage.
The key-value server's decisions are only tested too, apart from [the node that Sentinel names](server/src/admin/master_choice.rs).
";
