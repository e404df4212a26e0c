//! The fixed texts of `CLAIMS.md`: what is not claimed, and the assumptions.

/// The words that a reader needs, and the commands that show more.
pub(super) const INTRODUCTION: &str = "\
# Claims

A *claim* is a property that must always hold, for example \"a term has at most one leader\". A *slice* is a small
cluster with fixed limits. The checker visits every reachable state of a slice, and checks there each claim that the
slice's features can break. Only the slices `lease-…-past` end early, at their violation. A *mutant* is the
specification with one safety rule broken, usually the way a real system once shipped it.

[docs/audit.md](docs/audit.md) leads you through one claim in ten minutes. `quorate-model` stands for
`cargo run --release -p quorate-model --`:

| command | shows |
|---|---|
| `quorate-model check actors` | a good start: Stateright actors with a node's elections, joint consensus, and lease reads on drifting clocks, all at once |
| `quorate-model check actors --mutant VotesForEveryone --claim ElectionSafety` | that this check can fail: two leaders in one term |
| `quorate-model explore --actors` | the same model in your browser |
| `quorate-model claims NAME` | one claim: its code, slices, bounds, witnesses, mutants and larger slices |
| `quorate-model list -v` | every slice with its bounds, every mutant, and the real bugs without a mutant |
| `quorate-model check` | a result for every claim, from the smaller slices |
| `quorate-model check --all` | the results of all slices except the larger slices |
| `quorate-model check --all --stateright` | the same results, found by Stateright |
| `quorate-model check --deep` | the larger slices too |
| `quorate-model coverage` | which features are checked together, with a node's settings |
| `quorate-model mutants` | how each mutant is caught |
| `quorate-model proof` | what is proved without bounds, and under which assumptions |
| `quorate-model check links` | which protections keep a cluster working when links are cut for good |

The [plain actor model](model/actors/README.md) is an independent check: it shares only the specification with this checker, and
states its own properties. `cargo run -p quorate-actors` runs it. The counts on this page leave it out.

`just record` runs every check and writes this page. `cargo test --all-features` fails if the recorded results belong to another specification or other
slices. `quorate-model claims --check` also fails if they belong to another model, or if a result or a line differs; `.ci/long` runs it.
";

/// What the checks do not show. `docs/audit.md` links to this heading.
pub(crate) const NOT_CLAIMED: &str = "
## What is not claimed

- **Correctness of the code beyond the bounds.** Each result applies to small clusters, with a few terms, entries and
  crashes. Only the algorithm is proved without bounds.
- **All features at once, or a node's default limits.** The slices `node-…` have settings that a node accepts, with the
  smallest limits. They combine every pair of features, some pairs among two servers only, or among five with cut links and without an election.
  The other slices reach more terms and messages, with settings that a node refuses. Random simulations combine everything
  (`model/lab/src/simulation`, `impl/src/testing/sim`).
- **That your clocks keep their bound.** A lease is computed from the drift that you declare. If the clocks drift more,
  or do not count the time in which a machine is suspended, lease reads may be stale. The `lease-*-past` slices show
  how. Reads that ask a quorum need no clock.
- **Progress under every schedule.** NoDeadlock says that some fault-free run makes progress, not that every run does.
- **Progress under every cut.** Under the patterns `constrained-election` and `chained-constrained`, no server can win
  an election. The server that reaches a quorum lacks an entry, and the servers that have the entry reach no quorum
  (Omni-Paxos, EuroSys 2023). This is so for Raft itself. No setting changes it.
- **That every command is committed, or that every log catches up.** The claims say this of some fault-free run, and of
  the servers that the leader reaches in both directions. They do not say how long it takes.
- **One leader at a time.** An old leader may still believe that it leads while a later term has a new one. This is
  legal in Raft. A check fails if it never meets such a state.
- **Two statements that were published as invariants of Raft, although correct Raft breaks them** (etcd-io/raft#515):
  \"a more up-to-date log is more correct\", and \"a server would still vote for the candidate that it voted for\".
- **Safety for a server that lost its disk and returns under its old id.** The mutant `AnswersForTheLost` shows the
  damage. Add the server under a new id.
- **That pre-vote stops removed servers.** The promise not to vote protects the leader from them. A removed server that
  cannot hear of its removal campaigns forever.
- **Founding a cluster from data, and the repair of a lost snapshot.** Neither the proof nor a slice covers them. The one-server checks and the model of snapshots cover the repair.
- **Your state machine.** It must give the same result on every node, and its snapshot must match its state.
";

/// The assumptions, with the words that [`Slice::bounds`](quorate_checker::state_space::slice::Slice::bounds) uses.
pub(super) const ASSUMPTIONS: &str = "
## Assumptions

**About the world**

- A crash loses the memory and any number of the last writes that were not reported durable. It loses nothing else.
  Disks do not lie, and do not damage what they reported durable.
- Servers do not lie. Malformed messages are refused.
- What fsync reported is durable, and the clock never goes back. Both depend on your machines, so no test here can show
  them.
- The driver performs the effects of a step in their order. The checker does not show this. Tests break each such
  promise of the driver and see it noticed (`impl/tests/behaviour/promises.rs`).
- Only `spec` changes the protocol's state. The compiler ensures it: the fields of `Node` are private to that crate.

**About the bounds of a slice**

- **Terms**: no election timeout passes in the last term.
- **ASYNC**: any number of messages may be under way. Each may arrive late, out of order, repeatedly or never.
- **Stateright actors** (`model/checker/src/actors`): each server is an actor. Stateright carries the
  messages, fires the timers and chooses what comes next. A request leaves only while the network has room, but a
  reply, or a message that a step sends unasked, always leaves. So several messages can be under way. Each is lost or
  arrives once, at any time, and two equal messages count as one. Such a slice fails if its features never
  occur together, for example a lease in a joint configuration. With three voters and check-quorum, it also fails if no
  candidates compete.
- **PULL-K**: a request contains its sender's present state, and arrives at once or never. So does each reply, and each
  answer to a reply. At most K messages at a time may arrive later. So PULL-0 misses stale messages, and PULL-1 misses two stale messages at once.
- **Naive election** is the election of thesis §3.4 alone. **Pre-vote** is §9.6. The **promise** not to vote within an
  election timeout of hearing a leader is §4.2.3. With **check-quorum** (§6.2), a leader without a quorum steps down.
- **A window of N**: a leader sends at most N requests with entries before it gets a reply. A request may also
  leave and be lost. Without a window, the leader waits for each reply.
- **A node's settings**: the parameters pass `Params::validate`, the window is 2, and a lease comes from `Lease::longest`.
  The slice fails if no leader reaches its limit of uncommitted entries.
  One setting stays abstract: a state does not store when a request left, so a heartbeat or a retransmission may be due at
  any moment. That contains every run of a node. For each server state, the checker polls with every age of the last request,
  and demands either nothing or the request that the model sends (`model/checker/src/server/duties.rs`). Timers still count
  in ticks, and the heartbeat interval is 1 or 2 of them. Without a node's settings, the interval and the catch-up lag are 0.
- **No AppendEntries**: leaders send neither entries nor heartbeats.
- **n0 leads term 1 at the beginning**: every server has its first entry and knows that the entry is committed.
- **No vote late**: votes, pre-votes and their replies arrive at once or never.
- **Time**: without clocks, any timer may fire at any moment, and a promise may end at any moment. No server then holds
  a lease. Where a leader is established, only the timers of the named servers fire.
- **Clocks**: time counts in ticks, and an election timeout (E) has 3 to 5. In some slices two clocks never differ by more
  than N ticks, so one clock can gain 2 N on another. In the others, one clock can gain at most N on another. N is 1 or 2.
  Each assumption has two models: an exact one with a clock for each server, and one with a single clock whose timers
  fire up to N ticks early or late. The second allows every run of the first, and more: each timer errs anew, so the errors
  may add up without limit (`model/checker/src/server/clocks.rs`).

**About the reductions**, which treat several states as one

- **Canonical names**: states that differ only in the names of equivalent servers are one state. This is exact.
- **Dead messages dropped**: a message without effect is removed. In every slice, the checker delivers the message first:
  to the server as it is, after a crash, in the next term, and to a leader that has heard more since. It keeps the message
  if it changes anything there. These are samples of the server's future, not all of it
  (`model/checker/src/state_space/reduce/delivery.rs`).
- **Late messages shortened**: a request that can only be refused loses its content, and one such request stands for all on
  its link. With clocks, a late request or reply also loses the entries, index and timestamp that its receiver already has
  (`model/checker/src/state_space/reduce/late_messages.rs`). The checker delivers both forms first, as above.
- **Spent votes forgotten**: a state forgets votes and leaders that can no longer matter. This is exact under the sound
  rules. Each violation is replayed on states that forget nothing. If that fails, the search runs again without forgetting.
- **Writes at once**: if no crash is left to come, every write is durable at once. This is a restriction. The slices
  with crashes cover what happens before a write is reported.
- **Times forgotten**: a state forgets times that can no longer matter (`model/checker/src/state_space/reduce/old_times.rs`).
- **What is compared**: `model/tests/reductions.rs` compares the verdicts of small slices with and without the first
  four, for each claim but Refines and each mutant. `.ci/long` runs it. *Writes at once* may hide a violation, so the test
  shows only that it invents none. *Times forgotten* is compared without mutants, and for LeaseExclusive and
  LinearizableRead alone (`model/tests/clocks.rs`).
- **Hash collisions**: two states with the same 96-bit fingerprint count as one, and the second is not visited. If
  fingerprints are like random numbers, n states have about n²/2⁹⁷ collisions: less than 10⁻¹¹ for a billion states.
  Stateright's fingerprints have 64 bits. It searches the same slices, and must find the same number of states. Each
  recorded result has its own estimate.
";

/// The introduction to the table of claims.
pub(super) const CLAIMS: &str = "
## All claims

Each name links to the file with the function that judges the claim, and the last column to the protocol code that is judged. *Holds*
counts the slices of `check --all` that were exhausted with the claim at stake: a mutant breaks it there, or its
[witness](model/checker/src/state_space/stakes.rs) occurs. *Fails on purpose* means that a slice leaves out a
protection, to show what the protection is for. *Mutants* counts those that this claim must catch. A mutant often breaks
other claims too. *In reach* means that messages pass in both directions between the leader and the server.

";

/// The head of the table of added claims.
pub(super) const ADDED_CLAIMS: &str = "
Each [added claim](spec/src/property/added.rs) is judged in every step, and fails together with a claim above. Only the one-server
checks give a server the [added inputs](spec/src/added.rs).

| added claim | what it says | part of |
|---|---|---|
";
