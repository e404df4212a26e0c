//! The fixed texts of `CLAIMS.md`.

/// How to read the tables of claims.
pub(super) const ALL_CLAIMS: &str = "
## All claims

The results are the larger checker's. Each name links to the code that judges the claim. `quorate-model claims NAME` names its mutants, many of which repeat [a bug of a real system](docs/audit/known-bugs.md).

- **Holds in** counts the slices of `check --all` in which the claim holds and is *at stake*: a mutant breaks it there, or a situation occurs that tests it, such as two candidates in one term.
- **Fails on purpose** means that a slice leaves out a protection, such as a lease's safety margin.
- **In reach** means that messages pass in both directions between the leader and the server.

";

/// The head of each topic's table.
pub(super) const TABLE_HEAD: &str = "\
| claim | what it says | holds in |
|---|---|---|
";

/// How each claim about progress begins.
pub(super) const PROGRESS: &str = "From every reachable state, some fault-free run";

/// What the checks do not show. `docs/audit/the-checker.md` links to this heading.
pub(crate) const NOT_CLAIMED: &str = "
## What is not claimed

- **Correctness of the code beyond the bounds.** Each result applies to small clusters, with a few terms, entries and crashes.
- **All features at once, or a node's default limits.** The slices `node-…` have settings that a node accepts, with the
  smallest limits. They combine every pair of features, as `quorate-model coverage` shows. Some pairs are checked with only two servers, or with five servers that have cut links and hold no election.
  The other slices reach more terms and messages, with settings that a node refuses. Only random runs combine everything.
- **That your clocks keep their bound.** A lease is computed from the drift that you declare. If the clocks drift more,
  or do not count the time in which a machine is suspended, lease reads may be stale.
  Reads that ask a quorum need no clock.
- **Progress under every schedule.** The claims say that some fault-free run commits a command or lets a log catch up, not that every run does.
  They cover only the servers in reach, and do not say how long it takes. [Random runs](docs/audit/stalls.md) sample these claims with real timers, and with a minority down.
- **Progress under every cut.** Under the patterns `constrained-election` and `chained-constrained`, no server can win
  an election. The server that reaches a quorum lacks an entry, and the servers that have the entry reach no quorum
  (Omni-Paxos, EuroSys 2023). This is so for Raft itself. No setting changes it.
- **One leader at a time.** An old leader may still believe that it leads while a later term has a new one. This is
  legal in Raft.
- **Two statements that were published as invariants of Raft, although correct Raft breaks them** (etcd-io/raft#515):
  \"a more up-to-date log is more correct\", and \"a server would still vote for the candidate that it voted for\".
- **Safety for a server that lost its disk and returns under its old id.** The manual says [what to do after a lost disk](docs/operate/recover.md#a-node-has-lost-its-disk).
- **That pre-vote stops removed servers.** The promise not to vote protects the leader from them. A removed server that
  cannot hear of its removal campaigns forever.
- **Founding a cluster from data, and the repair of a lost snapshot.** Neither the proof nor a slice covers them. The one-server checks, the model of snapshots, and the actor model's family `change-damage` cover the repair.
- **That a leader is gone when a follower believes so.** Safety does not rest on that belief. The proof, the check `one-server-failover` and the actor model give it to any server at any time. No slice has it.
- **Your state machine.** It must give the same result on every node, and its snapshot must match its state.
";

/// The assumptions, with the words that [`Slice::bounds`](quorate_checker::state_space::slice::Slice::bounds) uses.
pub(super) const ASSUMPTIONS: &str = "
## Assumptions

The checks assume what [the proof assumes](spec/proof/README.md#what-you-have-to-trust) of messages, disks, clocks and the *driver*, the code around the protocol.

- A crash loses the memory and any number of the last writes that were not reported durable. It loses nothing else.
- Malformed messages are refused, and the clock never goes back.
- The checker does not run the driver. Tests break each of the driver's rules on purpose, and must then detect the fault (`impl/tests/behaviour/promises.rs`).

The bounds of a slice, which `quorate-model list NAME` prints, use these words:

- **ASYNC**: any number of messages may be under way. Each may arrive late, out of order, repeatedly or never.
- **Stateright actors**: Stateright carries the messages. A request leaves only while the network has room, but other messages always leave. Without ASYNC, each is lost or arrives once, at any time.
- **PULL-K**: a request is built from its sender's present state. Each request, each reply and each answer to a reply normally arrives at once or is lost.
  At most K messages at a time may be delayed instead. So PULL-0 misses bugs that need a late message, and PULL-1 misses bugs that need two at once.
- **Naive election** is the election of thesis §3.4 alone.
- **A window of N**: a leader sends at most N requests with entries before it gets a reply.
- **A node's settings**: the parameters pass `Params::validate`, the window is 2, and a lease comes from `Lease::longest`. The other slices set the heartbeat interval and `catch_up_lag` to 0.
- **n0 leads term 1**: every server has the first entry, and knows that it is committed.
- **No vote late**: votes, pre-votes and their replies arrive at once or never.
- **Time**: without clocks, any timer may fire at any moment, and a promise may end at any moment. No server then holds
  a lease. Where a leader is established, only the timers of the named servers fire.
- **Clocks**: an election timeout (E) lasts 3 to 5 ticks. With *skew*, two clocks never differ by more than ε ticks. With *drift*, one gains at most ε on another. ε is 1 or 2.
  A slice has [a clock for each server, or one clock whose timers err by ε](model/checker/src/server/clocks.rs), which allows more runs.
";

/// What stands above the claims about lost snapshots.
pub(super) const REPAIRS: &str = "The one-server checks have these inputs, and so do \
    [four families of the actor model](model/actors/README.md#lost-snapshots-and-durable-stores). No slice, default scenario or random walk has them.\n\n";
