//! Writes the beginning of `CLAIMS.md`: what each kind of evidence shows of the four main claims.

use std::fmt::Write;

use quorate_checker::state_space::slice::Slice;
use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::Mutation;

use super::claim::widest;
use super::proved::PROVED;
use super::reductions::confirmed_slices;
use super::results::ResultFile;
use super::{ActorResults, DeepActorResults, result, slices_of};

/// One of the claims with which the page begins. The actor model's property has the claim's name.
struct MainClaim {
    topic: &'static str,
    claim: Claim,
    /// The bounds of the searches on any network, which `.ci/long actor-any-network` repeats.
    bounds: &'static str,
    /// What the theorem covers, besides any number of servers.
    scope: &'static str,
}

const MAIN_CLAIMS: [MainClaim; 4] = [
    MainClaim {
        topic: "Election safety",
        claim: Claim::ElectionSafety,
        bounds: "three fixed voters in three terms, four in two terms, and each change of voters among three servers in two terms. About half of these changes put the claim at stake",
        scope: "terms and membership changes",
    },
    MainClaim {
        topic: "Quorum intersection",
        claim: Claim::QuorumIntersection,
        bounds: "each change of voters among three servers, in two terms. Few of these changes put the claim at stake",
        scope: "terms and membership changes, among the servers whose logs hold every committed entry",
    },
    MainClaim {
        topic: "Leases",
        claim: Claim::LeaseExclusive,
        bounds: "three voters in two terms, of which the leader may remove one. Clocks do not drift, and **only the first leader's lease expires**",
        scope: "assuming that a lease ends before followers may vote again",
    },
    MainClaim {
        topic: "Pre-vote",
        claim: Claim::NonDisruption,
        bounds: "three voters in two terms, of which the leader may remove one. Clocks stop after one election timeout",
        scope: "assuming that a quorum has heard the leader ever since the pre-vote began, that none of it believes the leader to be gone, and that the leader does not hand over",
    },
];

/// Raft itself has these exceptions, so they stand beside the claim, and not beside one kind of evidence.
const EARLIER_PRE_VOTE: &str = " Raft still lets a leader be deposed after a handover, or by \
    pre-votes that a quorum granted before it heard that leader, or while it believed that leader to be gone.";

/// The limits that the main claims' first lines share.
const ANY_NETWORK: &str = "
### Any network

The network delays, reorders, repeats and loses any number of messages, any server campaigns, and any server crashes any number of times.
But n0 already leads term 1, and no client sends a command. Servers forget old times, which can hide a bug. Where there are clocks, they stop after one election timeout, so **a server that restarts after their first tick never votes again**.

To repeat one of [these searches](model/actors/README.md#any-network), name it and a claim: `cargo run -p quorate-actors -- any-network-third ElectionSafety`. Add a bug, such as `VotesTwice`, to watch it fail.
`.ci/long actor-any-network` repeats them all. Further ones add one feature each, such as snapshots or a command. None has five servers or a read by Read-Index.
Five servers meet each change of voters only with [one message in flight](model/actors/README.md#every-change-of-voters-within-bounds).
";

/// Whether the beginning of the page states this claim.
pub(super) fn includes(claim: Claim) -> bool {
    MAIN_CLAIMS.iter().any(|main| main.claim == claim)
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

- The [actor model](model/actors/README.md) runs the protocol's code in Stateright, and visits every state of small *scenarios*. It shows nothing beyond their bounds.
- The larger checker, [`quorate-model`](docs/check/first-check.md), runs the same code. It searches {slices} small clusters, the *slices*, which have {millions} million states.
  It catches all {mutants} mutants, each in a check chosen for it. A *mutant* is the protocol with one rule broken on purpose.
  Some of its [reductions](#reductions-and-limits) are guesses, which can hide a violation.
- The [proof](#what-is-proved-and-what-is-checked) has no bounds, but is about the algorithm, not the code.

Read the four main claims, and then [what is not claimed](#what-is-not-claimed). The rest of this page is for reference.
[`quorate-model claims NAME -v`](docs/audit/the-checker.md) lists a claim's default scenarios, slices and mutants, and the commands that repeat them.

## The main claims

The *default check* is `cargo run -p quorate-actors`. A *combination* is one state of all servers, whatever the network holds.
The *widest bounds* come from different searches: one may have five servers, and another three terms. [Scenarios](model/actors/README.md#the-scenarios) and [slices](#assumptions) also have further limits.
"
    );

    let actors = ActorResults::built_in();
    let deep = DeepActorResults::built_in();
    for MainClaim { topic, claim, bounds, scope } in MAIN_CLAIMS {
        let exception = if claim == Claim::NonDisruption { EARLIER_PRE_VOTE } else { "" };
        let command = String::from_iter(ActorResults::breaking(claim.name()));
        let lines = [
            format!("**{topic}** ({claim}). {}{exception}\n", claim.entry().sentence),
            format!(
                "- **The code, on [any network](#any-network):** It holds for {bounds}. {}",
                actors.symbolic(claim.name())
            ),
            format!("- **The algorithm:** {}", proved(claim, scope)),
            format!("- Actor model, with few messages: {}", actors.with_bounds(claim.name())),
            format!("- With two messages (`--deep`): {}", deep.sentences(claim.name())),
            format!("- Larger checker: {}", checked(claim, results)),
            format!("- Watch a bug break it: `{command}`"),
        ];

        // Writing into a String cannot fail.
        let _ = writeln!(text, "\n{}", lines.join("\n"));
    }
    text + ANY_NETWORK
}

fn checked(claim: Claim, results: &ResultFile) -> String {
    let (holds, _) = slices_of(claim, results);
    let (_, absent) = widest(&holds);
    let most = |of: fn(&Slice) -> u64| holds.iter().map(of).max().unwrap_or(0);
    let servers = most(|it| it.servers as u64);
    let terms = most(|it| it.max_term);

    let confirmed = confirmed_slices();
    let with_fewer_guesses = holds.iter().filter(|slice| confirmed.contains(&slice.name)).count();

    let repeated = if with_fewer_guesses == holds.len() {
        "All pass a second search, with fewer guesses.".to_owned()
    } else {
        format!(
            "A second search with fewer guesses passes in {with_fewer_guesses}, and stops at a limit in the rest."
        )
    };

    let result = result(claim, results);
    let text =
        format!("It {result}. {repeated} Widest bounds: {servers} servers and {terms} terms.");
    if absent.is_empty() { text } else { format!("{text} **Not with** {absent}.") }
}

fn proved(claim: Claim, scope: &str) -> String {
    match PROVED.iter().find(|it| it.claim == claim) {
        Some(it) => format!("It is proved for any number of servers, {scope} ({}).", it.tools),
        None => "It is not proved.".to_owned(),
    }
}
