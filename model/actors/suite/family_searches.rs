//! The model checks of the families. A failure prints a run with its cause.

use std::process::{Command, Stdio};
use std::slice;

use quorate_actors::results::{Report, grouped};
use quorate_actors::search::{DEFAULT_SEED, Outcome, Search, Verdict};
use quorate_actors::{Bug, families, model, uses_symmetry};

use crate::actors_path;

/// This family takes longer than all others together, so it has a stage of its own.
const LARGEST_FAMILY: &str = "change-duel-five";

/// Stateright visits every state of each change of voters, within the bounds of these families.
mod is_safe_in_each_change_of_a_family {
    use super::*;

    #[test]
    fn change_plain_among_five_servers_in_one_term() {
        check_family("change-plain", 1);
    }

    #[test]
    fn change_rivals_two_servers_campaign_at_once() {
        check_family("change-rivals", 1);
    }

    #[test]
    fn change_twice_a_second_request_follows_the_first() {
        check_family("change-twice", 1);
    }

    #[test]
    fn change_handover_the_leader_hands_over() {
        check_family("change-handover", 1);
    }

    #[test]
    fn change_crash_any_server_crashes() {
        check_family("change-crash", 1);
    }

    #[test]
    fn change_command_a_client_writes() {
        check_family("change-command", 1);
    }

    #[test]
    fn change_read_a_client_reads_by_read_index() {
        check_family("change-read", 1);
    }

    #[test]
    fn change_lease_a_lease_expires() {
        check_family("change-lease", 1);
    }

    #[test]
    fn change_snapshot_servers_take_snapshots() {
        check_family("change-snapshot", 1);
    }

    #[test]
    fn change_duel_handover_a_rival_campaigns_against_the_successor() {
        check_family("change-duel-handover", 1);
    }

    #[test]
    fn change_duel_crash_a_server_crashes_between_two_campaigns() {
        check_family("change-duel-crash", 1);
    }

    #[test]
    fn change_duel_lease_two_servers_campaign_after_a_lease() {
        check_family("change-duel-lease", 1);
    }

    #[test]
    fn change_store_a_durable_store_reports_a_commit_after_a_restart() {
        check_family("change-store", 1);
    }

    #[test]
    fn change_damage_a_crash_destroys_a_snapshot() {
        check_family("change-damage", 1);
    }

    #[test]
    #[ignore = "slow: .ci/long actor-families"]
    fn all_further_families() {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);

        for (name, _) in families().filter(|(name, _)| *name != LARGEST_FAMILY) {
            if !include_str!("family_searches.rs").contains(&format!("check_family({name:?}")) {
                check_family(name, threads);
            }
        }
    }
}

/// The program searches several scenarios side by side, and shows its progress.
#[test]
#[ignore = "slow: .ci/long actor-five"]
fn each_change_among_five_servers_is_safe_in_a_contested_election() {
    let mut program = Command::new(actors_path());
    let output = program.arg(LARGEST_FAMILY).stderr(Stdio::inherit()).output();
    let output = output.expect("the program starts");

    let report = String::from_utf8_lossy(&output.stdout);
    println!("{report}");
    assert!(output.status.success());

    // After the name come the servers, the terms, the scenarios, those that test each property, and the states.
    let row = report.lines().find(|line| line.starts_with(LARGEST_FAMILY)).expect("it has a row");
    let figures = Vec::from_iter(row.split_whitespace().skip(1).take(6));
    assert_row_has(LARGEST_FAMILY, &figures.join(" | "));
}

fn check_family(name: &str, threads: usize) {
    let (_, scenarios) = families().find(|(it, _)| *it == name).expect("the family exists");

    let mut outcomes = Vec::new();
    for scenario in scenarios {
        let outcome = Search { threads, ..Search::default() }.run(&model(*scenario, Bug::None));
        println!("{}: {} states", scenario.name, grouped(outcome.states));

        passing_report(slice::from_ref(&outcome));
        outcomes.push(outcome);
    }

    println!("{}", passing_report(&outcomes));
    assert_is_on_the_page(name, &outcomes);
}

/// The figures of a family stand only in the table of the model's page.
fn assert_is_on_the_page(family: &str, outcomes: &[Outcome]) {
    let largest = outcomes[outcomes.len() - 1].scenario;
    let testing = |name| outcomes.iter().filter(|it| it.says(name, Verdict::Holds)).count();

    let mut figures = vec![
        largest.servers.ids().count(),
        largest.max_term.0 as usize,
        outcomes.len(),
        testing("ElectionSafety"),
        testing("QuorumIntersection"),
    ];
    // A user's record in `PROPERTIES` turns the symmetry off, and so changes the number of states.
    if uses_symmetry(&model(largest, Bug::None)) {
        figures.push(outcomes.iter().map(|it| it.states).sum());
    }
    assert_row_has(family, &Vec::from_iter(figures.into_iter().map(grouped)).join(" | "));
}

fn assert_row_has(family: &str, cells: &str) {
    let mut lines = include_str!("../README.md").lines();
    let row = lines.find(|line| line.starts_with(&format!("| `{family}` |"))).unwrap_or_default();
    assert!(
        row.contains(&format!(" {cells} |")),
        "No property is broken, but the result differs from model/actors/README.md. If you meant to \
         change the protocol or the model, write this in the row of `{family}`: {cells}"
    );
}

/// Fails with the text that the program prints.
fn passing_report(outcomes: &[Outcome]) -> Report<'_> {
    let report = Report { outcomes, bug: Bug::None, wanted: None, seed: DEFAULT_SEED };
    assert!(report.has_passed(), "\n{report}\n");
    report
}
