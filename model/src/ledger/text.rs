//! The fixed texts of `CLAIMS.md`.

/// How to read the tables of claims.
pub(super) const ALL_CLAIMS: &str = "
[Audit one claim](docs/audit/one-claim.md) breaks a rule by hand. [Question the checker](docs/audit/the-checker.md) has the commands that repeat the checks.

## All claims

The results are the checker's. Each slice checks only the claims that its features can break.

- **Claim** links to the function that judges the claim. **Protocol** links to the code that is judged.
- **Holds in** counts the slices of `check --all` in which the claim holds in every state and is *at stake*. A claim is at stake if a mutant breaks it in that slice, or if its
  [witness](model/checker/src/state_space/stakes.rs) occurs there. A witness is a situation that tests the claim, such as two candidates in one term.
- **Fails on purpose** means that a slice leaves out a protection, such as the safety margin of a lease, to show what the protection is for. Only the slices `lease-…-past` stop at their violation.
- **Mutants** counts the mutants that this claim must catch. Many repeat [a bug of a real system](docs/audit/known-bugs.md). A mutant often breaks other claims too.
- **In reach** means that messages pass in both directions between the leader and the server.

";

/// The head of each topic's table.
pub(super) const TABLE_HEAD: &str = "\
| claim | what it says | holds in | mutants | protocol |
|---|---|---|--:|---|
";

/// How each claim about progress begins.
pub(super) const PROGRESS: &str = "From every reachable state, some fault-free run";

/// What the checks do not show. `docs/audit/the-checker.md` links to this heading.
pub(crate) const NOT_CLAIMED: &str = "
## What is not claimed

- **Correctness of the code beyond the bounds.** Each result applies to small clusters, with a few terms, entries and crashes.
- **All features at once, or a node's default limits.** The slices `node-…` have settings that a node accepts, with the
  smallest limits. They combine every pair of features. Some pairs are checked with only two servers, or with five servers that have cut links and hold no election.
  The other slices reach more terms and messages, with settings that a node refuses. Random simulations combine everything
  (`model/lab/src/simulation`, `impl/src/testing/sim`).
- **That your clocks keep their bound.** A lease is computed from the drift that you declare. If the clocks drift more,
  or do not count the time in which a machine is suspended, lease reads may be stale. The slices `lease-…-past` show
  two leases at once, because their lease is one tick too long for their clocks. `check --led --lease-ticks 2 --drift 2 --claim LinearizableRead` shows a stale read.
  Reads that ask a quorum need no clock.
- **Progress under every schedule.** The claims say that some fault-free run commits a command or lets a log catch up, not that every run does.
  They cover only the servers in reach, and do not say how long it takes. [Random runs](docs/audit/stalls.md) sample these claims with real timers, and with a minority down.
- **Progress under every cut.** Under the patterns `constrained-election` and `chained-constrained`, no server can win
  an election. The server that reaches a quorum lacks an entry, and the servers that have the entry reach no quorum
  (Omni-Paxos, EuroSys 2023). This is so for Raft itself. No setting changes it.
- **One leader at a time.** An old leader may still believe that it leads while a later term has a new one. This is
  legal in Raft. The checker must reach such a state, to show that its bounds are wide enough.
- **Two statements that were published as invariants of Raft, although correct Raft breaks them** (etcd-io/raft#515):
  \"a more up-to-date log is more correct\", and \"a server would still vote for the candidate that it voted for\".
- **Safety for a server that lost its disk and returns under its old id.** The mutant `AnswersForTheLost` shows the
  damage. The manual says [what to do after a lost disk](docs/operate/recover.md#a-node-has-lost-its-disk).
- **That pre-vote stops removed servers.** The promise not to vote protects the leader from them. A removed server that
  cannot hear of its removal campaigns forever.
- **Founding a cluster from data, and the repair of a lost snapshot.** Neither the proof nor a slice covers them. The one-server checks, the model of snapshots, and the actor model's family `change-damage` cover the repair.
- **That a leader is gone when a follower believes so.** Safety does not rest on that belief. The proof, the check `one-server-failover` and the actor model give it to any server at any time. No slice has it.
- **Your state machine.** It must give the same result on every node, and its snapshot must match its state.
";

/// The assumptions, with the words that [`Slice::bounds`](quorate_checker::state_space::slice::Slice::bounds) uses.
pub(super) const ASSUMPTIONS: &str = "
## Assumptions

**About the world**

The checks assume what [the proof assumes](spec/proof/README.md#what-you-have-to-trust) of messages, disks, clocks and the *driver*, the code around the protocol.

- A crash loses the memory and any number of the last writes that were not reported durable. It loses nothing else.
- Malformed messages are refused, and the clock never goes back.
- The checker does not run the driver. Tests break each of the driver's rules on purpose, and must then detect the fault (`impl/tests/behaviour/promises.rs`).

**About the bounds of a slice**

- **Terms**: a server in the slice's last term starts no further election or pre-vote.
- **ASYNC**: any number of messages may be under way. Each may arrive late, out of order, repeatedly or never.
- **Stateright actors** marks the *slices with actors* (`check actors`), in which each server is an actor. Stateright carries the
  messages, fires the timers and chooses what comes next. A request leaves only while the network has room, but a
  reply, or a message that a step sends unasked, always leaves. So several messages can be under way. Each is lost or
  arrives once, at any time. If the bounds also say ASYNC, that network applies instead. A slice with actors fails if its features never
  occur together, for example a lease in a joint configuration. With three voters and check-quorum, it also fails if no
  candidates compete.
- **PULL-K**: a request is built from its sender's present state. Each request, each reply and each answer to a reply normally arrives at once or is lost.
  At most K messages at a time may be delayed instead. So PULL-0 misses bugs that need a late message, and PULL-1 misses bugs that need two at once.
- **Naive election** is the election of thesis §3.4 alone. The [glossary](docs/reference/glossary.md#protocol) has **pre-vote**, the **promise** and **check-quorum**.
- **A window of N**: a leader sends at most N requests with entries before it gets a reply. A request may also
  leave and be lost. Without a window, the leader waits for each reply.
- **A node's settings**: the parameters pass `Params::validate`, the window is 2, and a lease comes from `Lease::longest`.
  The slice fails if no leader reaches its limit of uncommitted entries.
  One setting stays abstract: a state does not store when a request left, so a heartbeat or a retransmission may be due at
  any moment. That [only adds runs](#reductions-and-limits). Timers still count in ticks,
  and the heartbeat interval is 1 or 2 of them. The other slices set the heartbeat interval and `catch_up_lag` to 0.
- **No AppendEntries**: leaders send neither entries nor heartbeats.
- **n0 leads term 1 at the beginning**: every server has its first entry and knows that the entry is committed.
- **No vote late**: votes, pre-votes and their replies arrive at once or never.
- **Time**: without clocks, any timer may fire at any moment, and a promise may end at any moment. No server then holds
  a lease. Where a leader is established, only the timers of the named servers fire.
- **Clocks**: time counts in ticks, and an election timeout (E) lasts 3 to 5 ticks. In slices with *skew*, two clocks never differ by more
  than N ticks, so a clock that begins N ticks behind another can gain 2 N on it. In slices with *drift*, one clock can gain at most N on another. N is 1 or 2, and the checker prints it as ε.
  Each assumption has two models: an exact one with a clock for each server, and one with a single clock whose timers
  fire up to N ticks early or late. The second allows every run of the first, and more: each timer has an error of its own, so the errors
  may add up without limit (`model/checker/src/server/clocks.rs`). For example, `lease-drift-e3-d1-global` has drift, E = 3, N = 1 and the single clock.
";

/// What stands above the claims about lost snapshots.
pub(super) const REPAIRS: &str = "The one-server checks have these inputs, and so do \
    [four families of the actor model](model/actors/README.md#lost-snapshots-and-durable-stores). No slice, default scenario or walk has them.\n\n";
