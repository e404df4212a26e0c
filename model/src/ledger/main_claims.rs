//! Writes the beginning of `CLAIMS.md`: what each kind of evidence shows of the four main claims.

use std::fmt::Write;

use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::Mutation;

use super::claim::widest;
use super::proved::PROVED;
use super::reductions::confirmed_slices;
use super::results::ResultFile;
use super::{ActorResults, DeepActorResults, result, slices_of};

/// Each topic, its claim, and the scope of its theorem. The actor model's property has the claim's name.
const MAIN_CLAIMS: [(&str, Claim, &str); 4] = [
    ("Election safety", Claim::ElectionSafety, "terms and membership changes"),
    (
        "Quorum intersection",
        Claim::QuorumIntersection,
        "terms and membership changes, among the servers whose logs hold every committed entry",
    ),
    ("Leases", Claim::LeaseExclusive, "assuming that a lease ends before followers may vote again"),
    (
        "Pre-vote",
        Claim::NonDisruption,
        "assuming that a quorum has heard the leader ever since the pre-vote began, that none of it believes the leader to be gone, and that the leader does not hand over",
    ),
];

/// Raft itself has these exceptions, so they stand beside the claim, and not beside one kind of evidence.
const EARLIER_PRE_VOTE: &str = " Raft still lets a leader be deposed after a handover, or by \
    pre-votes that a quorum granted before it heard that leader, or while it believed that leader to be gone.";

const DEEP: &str =
    "Actor model [with 2 messages in flight](model/actors/README.md#two-messages-in-flight)";

const SYMBOLIC: &str = "Actor model [on any network](#any-network)";

/// Two stages of `.ci/long` repeat these searches, and compare their counts with the model's page.
const ANY_NETWORK: &str = "
### Any network

In these searches, the network delays, reorders, repeats and loses any number of messages, any server campaigns, and any server crashes any number of times.
n0 already leads term 1, and no client sends a command unless a line says so. The default check has the scenarios that are named above. [All of them](model/actors/README.md#any-network) find no violation, and `.ci/long actor-any-network` repeats them:

- Each of the 25 changes of voters among up to three servers, with two terms, and two leaders that send entries.
- Three terms with three voters, or two terms with four. With four terms, only the first leader sends entries.
- A lease, with two terms. The clocks stop after one election timeout, so **only the first leader's lease expires, and a server that restarts after the first tick never votes again**. The lease meets one change of voters.
- One further feature at a time, with two terms: handovers, snapshots, a command, lost disks, slow disks, or followers that believe their leader to be gone. A server loses its disk at most once, and at most two messages wait for one slow write.

None of these scenarios has five servers or a read by Read-Index. With one message on each link, [a second symbolic search](model/actors/README.md#everything-at-once) lets three voters become five, and lets each change meet a lease. `.ci/long actor-symbolic` repeats that.

Both searches use no fingerprints and no canonical names, but their servers forget old times. They trust their own code, their table of the actors' steps, a summary of what the bounds compare across servers,
and a list of what each property reads. They do not trust the guess that an old message is like another: each state in which it applies must confirm it.
Tests compare both with plain searches in small scenarios, and a plain replay confirms each counterexample.
";

/// Whether the beginning of the page states this claim.
pub(super) fn includes(claim: Claim) -> bool {
    MAIN_CLAIMS.iter().any(|(_, main, _)| *main == claim)
}

/// The beginning of the page.
pub(super) fn section(results: &ResultFile) -> String {
    let slices = results.results.len();
    let millions = results.results.iter().map(|it| it.unique).sum::<u64>() / 1_000_000;
    let mutants = Mutation::ALL.len();
    let mut text = format!(
        "\
# Claims

A *claim* is a property that must always hold. There are three kinds of evidence:

- The [actor model](model/actors/README.md) runs the protocol's code in Stateright, and visits every state of small *scenarios*.
  With [Refines](model/actors/README.md#refines), it compares each of their steps with the proof. That trusts the monitor, and proves nothing about the code beyond the bounds.
- The checker runs the same protocol code. It searches {slices} small clusters with fixed bounds, the *slices*, which have {millions} million states.
  It catches all {mutants} mutants, each in a check chosen for it. A *mutant* is the protocol with one rule broken on purpose.
  Some of its [reductions](#reductions-and-limits) are guesses, which can hide a violation. The actor model shares two reductions: canonical names, and the guess that old times no longer matter.
- The [proof](#what-is-proved-and-what-is-checked) has no bounds, but is about the algorithm, not the code.

## The main claims

The *widest bounds* below come from different searches. For example, one search may have five servers, and another three terms, although none has both.
The searches also have further limits: see [the scenarios](model/actors/README.md#the-scenarios) and [the words of the slices](#assumptions).

The figures below leave out the actor model's [families](model/actors/README.md#every-change-of-voters-within-bounds), which pass too. A *family* searches each change of voters in a small cluster, within the bounds on that page.
Each change among three to five servers meets an election with two rival candidates. A test plants a double vote in each of these searches, and must find two leaders.
These leaders may be elected before the change begins. In three scenarios, a further test demands that both have the joint configuration.
Among three servers, separate families add a crash, a lease or a handover to that election.
Among five servers, that election is in the large family `change-duel-five`, which `every-change` leaves out.
"
    );

    let actors = ActorResults::built_in();
    let deep = DeepActorResults::built_in();
    for (topic, claim, scope) in MAIN_CLAIMS {
        let exception = if claim == Claim::NonDisruption { EARLIER_PRE_VOTE } else { "" };
        let command = String::from_iter(ActorResults::breaking(claim.name()));
        let lines = [
            format!("**{topic}** ({claim}). {}{exception}\n", claim.entry().sentence),
            format!("- Actor model: {}", actors.with_bounds(claim.name())),
            format!("- {DEEP}: {}", deep.sentences(claim.name())),
            format!("- {SYMBOLIC}: {}", actors.symbolic(claim.name())),
            format!("- Checker: {}", checked(claim, results)),
            format!("- {}", proved(claim, scope)),
            format!("- Watch a bug break it: `{command}`"),
        ];

        // Writing into a String cannot fail.
        let _ = writeln!(text, "\n{}", lines.join("\n"));
    }
    text + ANY_NETWORK
}

fn checked(claim: Claim, results: &ResultFile) -> String {
    let (holds, _) = slices_of(claim, results);
    let (most, absent) = widest(&holds);
    let confirmed = confirmed_slices();
    let with_fewer_guesses = holds.iter().filter(|slice| confirmed.contains(&slice.name)).count();

    let repeated = if with_fewer_guesses == holds.len() {
        "Each pass is confirmed with fewer guesses.".to_owned()
    } else {
        format!(
            "With fewer guesses, {with_fewer_guesses} of the passes are confirmed, and the other searches \
             stop at a limit without a violation."
        )
    };

    let text = format!("It {}. {repeated} Widest bounds: {most}.", result(claim, results));
    if absent.is_empty() { text } else { format!("{text} **Not with** {absent}.") }
}

fn proved(claim: Claim, scope: &str) -> String {
    match PROVED.iter().find(|it| it.claim == claim) {
        Some(it) => format!("Proved for any number of servers, {scope} ({}).", it.tools),
        None => "Not proved.".to_owned(),
    }
}
