//! Says in the ledger what the one-server checks add, and what they rest on.

use std::fmt::Write;

use quorate_checker::one_server::{self, CLAIMS};
use quorate_checker::state_space::progress::Benign;
use quorate_spec::property::Claim;
use quorate_testbed::server::narrate::grouped;

const INTRODUCTION: &str = "
## One server against every input

A slice is a chosen example. The *one-server checks* need none: they search one real server and its disk against every message,
timer, disk report and crash. There is no network, so any message may arrive at any time, any number of times. The result
holds for **each server, in clusters of up to seven, within the bounds** that `quorate-model check one-server -v` prints.

**What they add.** Each step is judged in three ways:

- By the [monitor](spec/src/monitor/mod.rs) of a node with `--verify`: Refines, and every other claim about one server.
- By the [duties](model/checker/src/one_server/duties/mod.rs), which say what must happen. Each timer moves at the
  [stated events](model/checker/src/one_server/duties/timers.rs), and at no other. A request gets what it asked for, or a true refusal. Each
  message gets its answer, also while the disk is busy. A duty is part of the nearest claim.
- By [taking the step again](model/checker/src/one_server/shift.rs) with terms, indices, write ids, rounds and the clock across 2³¹ or 2³²,
  or just below their limits. The result must be the same. Each step takes one such shift, once the server has a snapshot. This is part of Refines.

**What they rest on.**

- They judge no claim about several servers, such as ElectionSafety. These follow from Refines by the [proof](spec/proof/README.md),
  under its assumptions Composition and Translation. The slices check them directly.
- Messages are well formed. A reply confirms no round of reads that its sender was not asked for, and no entry that the leader lacks.
- A message's term is within two of the server's, or far ahead. It names entries from just before the snapshot to just after the log, or one
  far ahead. If the server has to refuse an AppendEntries, it has at most one entry. A leader takes and sends at most two entries at a time.
- A hash of the step chooses the numbers that the server only repeats. It also chooses the random number, unless a check counts ticks.
- The settings are small ones that a node accepts. A leader announces a commit at once: a hundredth of its heartbeat interval is 0.
  Unit tests cover which settings a node refuses.
- Each check takes the inputs of one job, and often follows the server in one role. Only the random runs mix all inputs.
- States that differ only in the names of other servers, the origin of the clock, or the numbers of writes and rounds are one state.
  A state forgets how long ago a timer ended, after the step that follows. Unless a check counts ticks, the election timer and all heartbeats are always due.
- The duties are a second description of the protocol, by the same authors. They show that the code does what we meant, not that it makes progress.

| check | the server | states |
|---|---|--:|
";

/// The section of `CLAIMS.md`.
pub(super) fn section() -> String {
    let (mut text, first) = (INTRODUCTION.to_owned(), one_server::first());
    for check in one_server::all() {
        let all = if first.iter().any(|it| it.name == check.name) { "" } else { " (`--all`)" };
        // Writing into a String cannot fail.
        let _ = writeln!(
            text,
            "| `{}`{all} | {} | {} |",
            check.name,
            check.about,
            grouped(check.pinned)
        );
    }
    text
}

/// What the one-server checks say about a claim. Empty if they cannot break it.
pub(super) fn sentence(claim: Claim) -> String {
    let what = if Benign::CLAIMS.contains(claim) { "The claim's duties hold" } else { "It holds" };
    let scope =
        "for each server, in clusters of up to seven, within the bounds of `check one-server -v`";
    if CLAIMS.contains(claim) { format!("{what} {scope}.") } else { String::new() }
}
