//! The transition functions: one file for each part of the protocol, named as in the Raft thesis.
//!
//! | file | what it does | thesis |
//! |---|---|---|
//! | `term` | receives messages and decides when the term rises | §3.3 |
//! | `election` | handles timeouts, starts campaigns, becomes leader, steps down | §3.4, §6.2 |
//! | `failover` | campaigns early when the leader's process is gone | |
//! | `pre_vote` | asks whether a campaign could succeed, before raising the term | §9.6 |
//! | `request_vote` | grants and counts votes | §3.4, §3.6.1 |
//! | `append_entries` | accepts entries and heartbeats as a follower | §3.5 |
//! | `replication` | proposes, counts acknowledgements and commits as a leader | §3.5, §3.6.2 |
//! | `membership` | changes the members, from the request to `C_new` | §4.1 to §4.3 |
//! | `snapshot` | takes, reports and installs snapshots | §5.1, §5.3 |
//! | `lost_snapshot` | repairs a lost snapshot, and learns of commits without a leader | |
//! | `read` | answers linearizable reads after a round of messages | §6.4 |
//! | `transfer` | hands leadership over to another server | §3.10 |
//! | `durability` | handles the report that a write is durable | §3.8 |
//! | `transmit` | builds the requests that a server repeats | §3.4, §3.5, §5.3, §9.6 |

mod append_entries;
mod durability;
mod election;
mod failover;
mod lost_snapshot;
mod membership;
mod pre_vote;
mod read;
mod replication;
mod request_vote;
mod snapshot;
mod term;
mod transfer;
mod transmit;

pub use transmit::{Limit, Room};
