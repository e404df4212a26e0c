//! The sound protocol passes in random combinations of all settings, without a panic or a false alarm.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant, SystemTime};

use quorate_checker::ClusterCheck;
use quorate_checker::search::breadth_first::Search;
use quorate_checker::slices::custom::{ClusterSettings, Form, SETTINGS, SettingRow, quorums};
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::slice::{Cutting, Protections, Slice};
use quorate_spec::property::Claim;
use quorate_spec::{Configuration, NodeId, Rules};
use quorate_testbed::draws::Draws;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::server::narrate::joined;

use crate::common::quorate_model;

/// How long `.ci/long` draws clusters.
const LONG: Duration = Duration::from_secs(300);

/// Progress is hardest where these settings meet, so every second cluster has many of them and few others.
const UPHEAVALS: [&str; 8] =
    ["voters", "learners", "led", "change", "transfers", "wipe", "cut", "cutting"];

/// A cluster with these settings. Panics name its flags.
fn slice_of(settings: &ClusterSettings) -> Result<Slice, String> {
    let check = ClusterCheck::of(settings.clone(), None);
    repeatable(&settings.arguments(), || check.slice().map_err(|it| it.setting().to_owned()))
}

/// Does the work of `quorate-model check` with these arguments. A failure prints that command.
fn repeatable<T>(arguments: &str, work: impl FnOnce() -> T) -> T {
    catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|_| panic!("Repeat the failure with: quorate-model check {arguments}"))
}

/// The cluster of this seed. A setting that the checker refuses is drawn again, or left out.
fn cluster(seed: u64) -> ClusterSettings {
    let mut draws = Draws(seed);
    let rarity = 3 + draws.below(4);
    let mut values: Vec<(&SettingRow, String)> = Vec::new();
    for row in SETTINGS {
        let rarity = match row.form {
            // These choose claims and add no run, so they are rare.
            Form::List("CLAIMS", _) => 20,
            _ if seed.is_multiple_of(2) => rarity,
            _ if UPHEAVALS.contains(&row.name) => 2,
            _ => 20,
        };
        if draws.below(rarity) == 0 {
            values.push((row, value(row, &mut draws)));
        }
    }
    loop {
        let mut settings = ClusterSettings::default();
        values.iter().for_each(|(row, value)| settings.set(row.name, value).unwrap());
        let refused = match slice_of(&settings).and_then(|slice| promised(settings, &slice)) {
            Ok(settings) => return settings,
            Err(name) => values.iter().position(|(row, _)| row.name == name),
        };
        let at = refused.unwrap_or_else(|| draws.below(values.len() as u64) as usize);
        if draws.below(8) == 0 {
            values.remove(at);
        } else {
            values[at].1 = value(values[at].0, &mut draws);
        }
    }
}

/// A random value of the setting's form, other than a switch's default.
fn value(row: &SettingRow, draws: &mut Draws) -> String {
    let mut one_of = |all: &[&str]| all[draws.below(all.len() as u64) as usize].to_owned();
    match row.form {
        Form::Switch { on } => (!on).to_string(),
        Form::Value("N") => {
            one_of(&["0", "1", "1", "1", "1", "2", "2", "2", "3", "3", "4", "5", "any"])
        }
        Form::Value("WHEN") => one_of(&["always", "heals", "breaks"]),
        Form::Value(kind) => item(kind, draws),
        Form::List(kind, separator) => {
            // A comma separates single servers.
            let kind = if (kind, separator) == ("IDS", ',') { "ID" } else { kind };
            let items: Vec<String> = (0..=draws.below(2)).map(|_| item(kind, draws)).collect();
            items.join(&separator.to_string())
        }
    }
}

fn item(kind: &str, draws: &mut Draws) -> String {
    match kind {
        "ID" => draws.below(4).to_string(),
        "IDS" => {
            // Each server is a voter, a learner, or neither.
            let parts: Vec<u64> = (0..3 + draws.below(2)).map(|_| draws.below(6)).collect();
            let ids =
                |of: &[u64]| joined((0..parts.len()).filter(|id| of.contains(&parts[*id])), ",");
            format!("{}+{}", ids(&[0, 1, 2]), ids(&[3])).trim_end_matches('+').to_owned()
        }
        "LINKS" => {
            let (from, to) = (draws.below(4), draws.below(4));
            format!("{from}{}{to}", if draws.below(2) == 0 { '-' } else { ':' })
        }
        "CLAIMS" => Claim::ALL[draws.below(Claim::ALL.len() as u64) as usize].name().to_owned(),
        _ => panic!("a setting takes {kind}: draw such a value here"),
    }
}

/// The settings without the claims that Raft does not promise in this cluster. If it promises nothing, the
/// error names a setting to draw again.
fn promised(mut settings: ClusterSettings, slice: &Slice) -> Result<ClusterSettings, String> {
    if slice.established.is_some() && !settings.notes(slice).is_empty() {
        return Err("flaky".to_owned());
    }
    let rules = Guards::sound().sized(slice.quorums);
    if quorums::disjoint(slice, &rules).is_some() {
        let given =
            ["commit-quorum", "election-quorum"].into_iter().find(|it| settings.get(it).is_some());
        return Err(given.unwrap_or("quorum").to_owned());
    }
    let longest = slice.clocks.map(|clocks| clocks.longest_lease());
    if slice.lease > longest || slice.lease.is_some() && !slice.election.stickiness {
        return Err(if slice.lease > longest { "lease-ticks" } else { "promise" }.to_owned());
    }
    let elect = |ids: &[u64]| {
        let has = |id: NodeId| ids.contains(&id.0);
        quorums::configurations(slice).iter().any(|it| rules.is_election_quorum(it, &has))
    };
    let is_protected = slice.election == Protections::FULL;
    if slice.established.is_some_and(|premise| !is_protected || elect(premise.flaky)) {
        return Err("flaky".to_owned());
    }
    if !is_protected {
        let skipped = settings.get("skip").into_iter().chain(["NonDisruption"]);
        settings.set("skip", &joined(skipped, ",")).unwrap();
    }
    let is_whole =
        slice.wiped.is_none() && (slice.cuts.is_empty() || slice.cutting == Cutting::Heals);
    if !(is_whole || is_protected && keeps_quorum(slice, &rules)) {
        let skipped = settings.get("skip").into_iter().chain(["progress"]);
        settings.set("skip", &joined(skipped, ",")).unwrap();
    }
    if promotes_wiped(slice) {
        let skipped = settings.get("skip").into_iter().chain(["ReconfigCompletes"]);
        settings.set("skip", &joined(skipped, ",")).unwrap();
    }
    slice_of(&settings).map(|_| settings).map_err(|_| "only".to_owned())
}

/// Whether a change can wait for the lost server to catch up, which it does by design.
fn promotes_wiped(slice: &Slice) -> bool {
    slice.wiped.is_some_and(|id| {
        slice.changes.iter().any(|to| to.voters.contains(&id))
            && quorums::configurations(slice).iter().any(|it| !it.is_voter(NodeId(id)))
    })
}

/// Whether some servers always reach each other, and are a quorum of every configuration.
fn keeps_quorum(slice: &Slice, rules: &impl Rules) -> bool {
    (0..1_u64 << slice.servers).any(|set| {
        let has = |id: NodeId| set >> id.0 & 1 == 1;
        let decide = |it: &Configuration| {
            rules.is_election_quorum(it, &has) && rules.is_commit_quorum(it, &has)
        };
        !slice.wiped.is_some_and(|id| has(NodeId(id)))
            && !slice.cuts.iter().any(|(from, to)| has(NodeId(*from)) && has(NodeId(*to)))
            && quorums::configurations(slice).iter().all(decide)
    })
}

#[test]
fn every_setting_is_drawn() {
    let mut missing: BTreeSet<_> = SETTINGS.iter().map(|row| row.name).collect();
    let mut clusters = (0..2000).map(cluster);
    while !missing.is_empty()
        && let Some(settings) = clusters.next()
    {
        missing.retain(|name| settings.get(name).is_none());
    }
    assert_eq!(missing, BTreeSet::new());
}

#[test]
fn the_sound_protocol_passes_in_a_few_generated_clusters() {
    for seed in 0..12 {
        let settings = cluster(seed);
        let (arguments, slice) = (settings.arguments(), slice_of(&settings).unwrap());
        let (limit, runs) = (1000, 3);
        // The command takes neither of these limits for actors.
        let with = |limits: String| if slice.actors { arguments.clone() } else { limits };
        repeatable(&with(format!("{arguments} --max-states {limit}")), || {
            // `ClusterCheck::run` would go on to compare smaller bounds, which takes most of its time.
            let search = Search { wanted: slice.claims, limit, ..Search::default() };
            let found = search.run(&SliceModel::new(slice, Guards::sound()));
            assert_eq!(found.false_claims.iter().next(), None);
        });
        repeatable(&with(format!("{arguments} --simulate --runs {runs} --seed {seed}")), || {
            let check = ClusterCheck::of(settings, None).threads(1);
            check.simulate(runs, seed).unwrap().assert_no_violation();
        });
    }
}

/// Each check has a process of its own, because a process keeps every server that it has met.
#[test]
#[ignore = "takes five minutes: `.ci/long generated`"]
fn the_sound_protocol_passes_in_many_generated_clusters() {
    let today = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() / 86_400;
    let first = std::env::var("QUORATE_SEED").map_or(today << 16, |seed| seed.parse().unwrap());
    let (start, mut failures, mut seed) = (Instant::now(), Vec::new(), first);
    while start.elapsed() < LONG {
        let settings = cluster(seed);
        let (arguments, simulates) = (settings.arguments(), settings.get("actors").is_none());
        let random = simulates.then(|| format!(" --simulate --runs 50 --seed {seed}"));
        for how in random.into_iter().chain([String::new()]) {
            let command = format!("check {arguments}{how}");
            let limited = format!("{command} --threads 1 --time-limit 1");
            let output = quorate_model(&limited.split(' ').collect::<Vec<_>>());
            // 3 is INCOMPLETE: the time is over, and no claim has failed.
            if !matches!(output.status.code(), Some(0 | 3)) {
                eprintln!("{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
                failures.push(format!("quorate-model {command}"));
            }
        }
        seed += 1;
    }
    println!("{} clusters, from QUORATE_SEED={first}", seed - first);
    assert!(failures.is_empty(), "Repeat the failures with:\n{}", failures.join("\n"));
}
