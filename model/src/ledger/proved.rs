//! Says which claims the proof in `spec/proof` covers, and what is left to the checks.

use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::server::narrate::joined;

use crate::ledger::unrefined::breaks_refines;

/// A claim that is proved of the algorithm.
pub struct Proved {
    /// The claim.
    pub claim: Claim,
    /// Its theorem.
    pub theorem: &'static str,
    /// The independent tools that accept the theorem.
    pub tools: &'static str,
    /// What neither the proof nor the checks cover.
    pub neither: &'static str,
}

impl Proved {
    const fn new(claim: Claim, theorem: &'static str, neither: &'static str) -> Proved {
        Proved { claim, theorem, tools: "Lean, cvc5", neither }
    }
}

/// What neither covers, for most claims.
const LARGER: &str = "the code in larger clusters and longer runs than those checked or simulated";

/// What a theorem leaves out of its claim, where the table has no row to say so.
const WEAKER: &str =
    "So is this part of VoteOncePerTerm: a server never returns to an earlier term.";

/// The claims that are proved of the algorithm. All others are only checked.
pub const PROVED: [Proved; 10] = [
    Proved::new(Claim::ElectionSafety, "ElectionSafety", LARGER),
    Proved::new(Claim::VoteOncePerTerm, "OneVote", LARGER),
    Proved::new(Claim::EntryIdentity, "OneEntry", LARGER),
    Proved::new(Claim::LogMatching, "LogMatching", LARGER),
    Proved::new(Claim::LeaderCompleteness, "LeaderCompleteness", LARGER),
    Proved::new(Claim::StateMachineSafety, "StateMachineSafety", LARGER),
    Proved::new(
        Claim::LinearizableRead,
        "ReadIndex",
        "the code beyond the bounds, and clocks that break the declared bound. The theorem LeaseRead proves \
         that a lease read is never stale, under the assumption Margin. That a read sees only committed \
         entries is checked, and not proved",
    ),
    Proved::new(
        Claim::LeaseExclusive,
        "LeaseExclusive",
        "the code beyond the bounds, and clocks that break the declared bound. The theorem rests on the \
         assumption Margin",
    ),
    Proved {
        claim: Claim::QuorumIntersection,
        theorem: "QuorumIntersection",
        tools: "Lean; cvc5 assumes that majorities meet",
        neither: "`is_quorum` with more than seven servers. The theorem covers only servers whose logs have \
                  all committed entries, as every winner of an election does. A slice that adds or removes \
                  one voter shows little, because its majorities overlap even without joint consensus",
    },
    Proved::new(
        Claim::NonDisruption,
        "NonDisruption",
        "a leader that steps down by check-quorum, and a returning server that has missed a whole \
         change of voters. The theorem says that no term rises while a quorum keeps hearing its leader, \
         unless that leader hands over",
    ),
];

/// What is proved and what is checked of a claim, in one sentence.
#[must_use]
pub fn sentence(claim: Claim) -> String {
    match PROVED.iter().find(|proved| proved.claim == claim) {
        Some(Proved { theorem, tools, neither, .. }) => format!(
            "{theorem} in spec/proof, for any number of servers, terms, entries and changes ({tools}). \
             The code is checked within bounds. Neither covers {neither}."
        ),
        None => "No. It is checked within bounds.".to_owned(),
    }
}

/// The section of `CLAIMS.md`.
pub(super) fn section() -> String {
    let broken = Mutation::ALL.iter().filter(|it| breaks_refines(**it) == Some(true)).count();
    let proved = joined(PROVED.iter().map(|it| it.claim.name()), ", ");
    let text = format!(
        "
## What is proved, and what is checked

**The algorithm is proved without bounds; the code is checked against it within bounds.** The [proof](spec/proof/README.md) is about an abstract machine, for any number of
servers, terms, entries, membership changes, restarts and transfers. You can [check it again](docs/audit/proof.md) with Lean and with the solver cvc5.

[Refines](#all-claims) ties each step of the code to that machine: in the scenarios and slices, in random runs of larger clusters, and in a node with [`--verify`](docs/audit/running-node.md).
Refines can fail: at least {broken} mutants of other safety claims break it too.
The counterexamples of [some others](model/src/ledger/unrefined.rs) have only steps that the proof allows.

These claims are proved: {proved}. `quorate-model claims NAME` names each theorem, and says what it leaves open.
All other claims are only checked within bounds. {WEAKER} So is this part of LinearizableRead: a read sees only committed entries.
",
    );
    text + LEFT_TO_TRUST
}

/// The names of the assumptions on the proof's page. A test compares them.
pub const LEFT_TO_TRUST: &str = "
The proof's page says [what you have to trust](spec/proof/README.md#what-you-have-to-trust): **Composition, Translation, Messages, Disks, Clocks, Margin, Driver, Checker**.
";
