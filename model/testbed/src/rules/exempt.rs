//! Lists the real bugs that no mutant represents, with the reason: no guard of the specification
//! could be broken that way. `docs/audit/known-bugs.md` describes every bug, and a test compares the two
//! lists.

/// The codes of the bugs, and the reason.
pub const EXEMPT: &[(&[&str], &str)] = &[
    (&["A11"], "a reply says itself whether it grants the vote (`spec/tests/elections.rs`)"),
    (
        &["A14"],
        "a step is a single function call, so no other thread can change the role, the term or \
         the log in between",
    ),
    (
        &["B2", "B4"],
        "every message carries its sender's own term, and a refusal raises the term of the server \
         that asked",
    ),
    (
        &["B9", "B12", "B13"],
        "a promise not to vote ends at a fixed time; a remembered leader does not extend it",
    ),
    (
        &["B15", "B16", "B17"],
        "every reply of the current term counts as contact, only voters are counted, and a table \
         of role changes decides who may campaign",
    ),
    (
        &["C9"],
        "the reply to an outdated request never moves a follower's progress back \
         (`spec/tests/pipeline.rs`)",
    ),
    (
        &["C13"],
        "the entries of a request are a range of the log, so they cannot have gaps \
         (`spec/tests/pipeline.rs`)",
    ),
    (
        &["C14", "G9"],
        "a message that contradicts a committed entry stops the server \
         (`spec/tests/findings.rs`). No server that keeps the other rules sends such a message, \
         so no claim could catch a mutant of this rule alone",
    ),
    (
        &["A6", "C15", "G17"],
        "a failed write stops the node: the driver does this, and tests of `impl` check it",
    ),
    (&["D3"], "the commit index is the match index of a quorum, so no search can stop too early"),
    (
        &["E3", "E24"],
        "these specifications and operators lacked the guards of E2 and E7, which have mutants",
    ),
    (&["E12"], "a leader sends requests to every server that its quorum can count"),
    (
        &["E13", "E15"],
        "a server votes and installs snapshots without checking whether it is a member",
    ),
    (
        &["E23"],
        "a server cannot add itself: a leader adds the members, and a server that lost its disk \
         gets a new id",
    ),
    (&["F2"], "a read is served at the index that was chosen when the read arrived"),
    (
        &["F9"],
        "time is not counted in ticks, and the longest lease allows for the clock's granularity \
         (`Lease::longest`, tested in `spec/tests/params.rs`). A mutant breaks a rule, and this \
         is a parameter",
    ),
    (&["F14"], "a round is counted with the configuration that is in force when a reply arrives"),
    (
        &["F19"],
        "this is F18 in a cluster of one, where the mutant of F18 is caught too (`reads-single`)",
    ),
    (
        &["F22"],
        "only a leader of the current term renews a promise, and each promise ends by itself",
    ),
    (
        &["G2", "G14"],
        "the configuration, and the term of the last compacted entry, are part of the snapshot, \
         so a server cannot forget them alone",
    ),
    (&["G12"], "an installed snapshot is in force at once"),
    (&["G13"], "the driver keeps the offsets of a snapshot transfer, not the specification"),
    (
        &["G18", "H8"],
        "the snapshot and the removal of the entries that it covers are one write, which keeps \
         term and vote",
    ),
    (
        &["G20"],
        "only a test with time can show that heartbeats continue during a snapshot transfer \
         (`spec/tests/snapshots.rs`)",
    ),
    (&["G21"], "a leader sends exactly the snapshot with which its log begins"),
    (&["H6"], "the commit index is not stored on disk"),
    (&["H7"], "a write is atomic: the storage is responsible for the order within it"),
    (
        &["H12"],
        "a lost log is outside the model. The mutants of A7 and H9 cover what a restart may \
         forget",
    ),
    (&["H13"], "this is F5 during a pause of the process, and F5 has a mutant"),
    (&["I1"], "this published invariant is false in correct Raft, so it is not a claim here"),
    (
        &["I2"],
        "this is E3, found while proving it: the missing guards have mutants, for example those \
         of E2",
    ),
    (&["I3"], "a vote is an `Option`, so no server can have the name that means \"no vote\""),
    (&["I4"], "the claim NoDeadlock covers this, and has its own mutants"),
    (
        &["I5"],
        "these bugs are in the code around the checked code: tests of `impl` break its guarantees \
         one by one (`impl/tests/behaviour/promises.rs`), and simulate its node",
    ),
];
