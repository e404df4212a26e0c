//! Writes the list of reductions and limits in `CLAIMS.md`.

use quorate_checker::slices;
use quorate_testbed::server::narrate::grouped;

/// `.ci/long reductions` stops a slice with fewer guesses at the first depth with more states than these.
pub const MOST_STATES: usize = 500_000;

/// The regular slices that have their verdict with fewer guesses too. `.ci/long reductions` checks this list.
#[must_use]
pub fn confirmed_slices() -> Vec<&'static str> {
    include_str!("../../fewer-guesses.txt").lines().collect()
}

pub(super) fn section() -> String {
    let most = grouped(MOST_STATES as u64);
    let confirmed = confirmed_slices().len();
    let all = slices::regular().len();
    format!(
        "
## Reductions and limits

A *reduction* treats several states as one. An **exact** one loses no run, if the code obeys a law that is tested.
A **guess** assumes what no server will use again, so a bug that does use it can pass. A **restriction** leaves runs out.
*With fewer guesses* means with `--no-drop-dead-messages --no-forget-votes`, which leaves two narrow guesses on. [Your own cluster](docs/check/results.md#the-search-with-fewer-guesses) is searched again in that way, but a named slice only with a mutant.
The list is about slices, and adds to [their bounds](#assumptions). The checks of [one server](docs/audit/one-server.md) and of [cut links](model/checker/src/links/quotient.rs) have reductions of their own.

Three tests cover several rows. `.ci/long reductions` runs the last two.

- [**Runs**](model/checker/tests/plain_runs/main.rs): the search must have visited each state of random runs that forget nothing. The test compares terms, roles, leases, logs and disks, but no messages or times.
  It covers most small slices without actors, under the sound rules and without drift.
- [**Mutants**](model/tests/fewer_guesses.rs): every mutant runs in eight small clusters, with all guesses and with fewer. The test lists the violations that only the second search finds. [Further tests](model/tests/reductions.rs) compare each claim in small slices.
- **Slices**: each of the {all} slices is searched with fewer guesses, up to the first depth with over {most} states. [{confirmed} searches](model/fewer-guesses.txt) end, with the same verdict. The others find no new violation.

{TABLE}"
    )
}

const TABLE: &str = "\
| the checker | kind | tested by |
|---|---|---|
| **Dead messages dropped.** It removes a message that changes nothing in [samples of its receiver's future](model/checker/src/state_space/reduce/delivery.rs) | guess, off with `--no-drop-dead-messages` | runs, mutants, slices |
| **Late messages shortened.** After the same trials, a message loses what its receiver knows or would refuse | guess, off with the same flag | runs, mutants, slices |
| **Spent votes forgotten.** It [forgets](model/checker/src/state_space/reduce/unused.rs) who got a counted vote, and who led the terms that every disk has passed | guess, off with `--no-forget-votes` | runs, mutants, slices |
| **Times forgotten.** It [forgets](model/checker/src/state_space/reduce/old_times.rs) times that no rival leader can depend on. A lease of the last term never ends | guess, off with the same flag | runs, mutants, slices |
| **Old timestamps forgotten.** A request that is [a tick older than a lease](model/checker/src/server/clocks.rs) loses its age, and the leader forgets its answer | guess, **always on** | runs; your own `lease_start` and `lease_end` are tried on such timestamps |
| **Rounds of reads renumbered.** It assumes that no leader counts a round of an earlier term | guess, **always on** | runs; a law; your own code is searched again with the real numbers |
| **Canonical names.** States that differ only in the names of equivalent servers are one | exact | runs; [a law](spec/tests/commuting_laws.rs); [every mutant](model/tests/reductions.rs) |
| **Relative times.** Each step [moves the clock's origin](model/checker/src/server/operation.rs), and forgets how long ago a timer ended | exact | runs; a law; your own rules are tried on passed deadlines |
| **Writes renumbered** | exact | runs; a law |
| **Rounds of pre-votes renamed.** All past rounds have one name | exact | runs |
| **Requests always due.** So is the election timer, where it may fire at any moment | exact: it only adds runs | runs; [each age of a request is tried](model/checker/src/server/duties.rs) |
| **Equal outcomes listed once.** It [skips](model/checker/src/state_space/fates.rs) a loss whose result another loss has | exact | runs; [tests of losses](model/tests/losses.rs) |
| **Steps and verdicts cached** | exact | [comparison with fresh results](model/tests/tables.rs) |
| **Fingerprints.** Two states with the same hash of 96 bits are one. Stateright's hash has 64 | exact but for chance: under 10⁻¹¹ in a billion states | Stateright must count the same states |
| **Equal messages count once**, both under way and while they wait for one write | restriction, except with ASYNC | runs |
| **A third message is not late.** With PULL-K, a reply that arrives at once may cause a further message. That one arrives at once or never | restriction | runs; slices with ASYNC |
| **Requests leave at once.** With ASYNC, a server sends each due request after each step | restriction | runs; slices with PULL-K |
| **Writes at once.** After the slice's last crash, every write is durable at once | restriction, off with `--no-instant-writes` | the steps before that crash |
| **A busy server waits.** At its limit of pending writes, a server takes no request, late message or timeout. Most slices that lose writes allow one such write | restriction, widened by `--pending-writes` | `node-two-writing` and `node-lease-writing` allow two |
| **No timeout in the last term** | restriction, widened by `--terms` | none |
| **A request has all missing entries**, no heartbeat takes its place, and no operator asks for a campaign | restriction, changed by `--entries`, `--heartbeats` and `--campaigns` | the slices that set them |
| **One command at a time, and no jitter.** A proposal has one entry, and each random number is 0 | restriction | random simulations |
| **A leader's timers end together.** Without clocks, a whole election timeout passes for a leader, or no time | restriction | runs; slices with clocks |
";
