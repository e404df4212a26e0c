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

A *reduction* treats several states as one. This list is about slices. The checks of [one server](docs/audit/one-server.md#limits) and of [cut links](model/checker/src/links/quotient.rs) have reductions of their own.

- [Random runs that forget nothing](model/checker/tests/plain_runs/main.rs) must stay within the visited states, apart from messages and times. That test covers most small slices without actors or drift.
- [Every mutant](model/tests/fewer_guesses.rs) runs in eight small clusters, with all guesses and with fewer. The test lists the violations that only the second search finds.
- `.ci/long reductions` searches all {all} slices with fewer guesses, up to the first depth with over {most} states. [{confirmed} searches](model/fewer-guesses.txt) end, with the same verdict. The others find no new violation.

{LIST}"
    )
}

const LIST: &str = "\
A **guess** assumes what no server will use again, so a bug that does use it can pass. *With fewer guesses*, only the last two stay on.

| guess | off with |
|---|---|
| A message is dropped if it changes nothing in [samples of its receiver's future](model/checker/src/state_space/reduce/delivery.rs), and a late one loses what its receiver knows or would refuse | `--no-drop-dead-messages` |
| A state forgets [spent votes and past leaders](model/checker/src/state_space/reduce/unused.rs), and [times that no rival can depend on](model/checker/src/state_space/reduce/old_times.rs). A lease of the last term never ends | `--no-forget-votes` |
| A request that is [a tick older than a lease](model/checker/src/server/clocks.rs) loses its age, and the leader forgets its answer | nothing |
| Rounds of reads are renumbered, as if no leader counted a round of an earlier term | nothing |

A **restriction** leaves runs out:

- Equal messages count once, except with ASYNC. With ASYNC, each due request leaves at once.
- With PULL-K, a message that is caused by an undelayed reply arrives at once or never.
- After the slice's last crash, every write is durable at once (`--no-instant-writes`).
- At its limit of pending writes, mostly one, a server takes no request, late message or timeout (`--pending-writes`).
- No server times out in the last term (`--terms`).
- A request has all missing entries, no heartbeat takes its place, and no operator asks for a campaign (`--entries`, `--heartbeats`, `--campaigns`).
- A proposal has one entry, and each random number is 0.
- Without clocks, a whole election timeout passes for a leader, or no time.

An **exact** reduction loses no run, if the code obeys [laws that are tested](spec/tests/commuting_laws.rs). These merge states that differ only in the names of servers, the clock's origin, the age of an expired timer, or the numbers of writes and past pre-votes.
Requests are always due, which only adds runs. The search also caches steps and verdicts, and skips a loss whose result another loss has.
Two states with the same hash of 96 bits count as one: that chance is under 10⁻¹¹ in a billion states.
";
