//! The phantom leader: a deposed leader answers a read under its lease, and a client gets a stale value.
//!
//! This second model adds Stateright's own client to the actors. Stateright's `LinearizabilityTester`
//! judges what the client sees.

mod register;

use std::process::ExitCode;

use quorate_actors::results::{describe, grouped, wrapped};
use quorate_actors::{Action, BUGS, Bug, Msg, Timer};
use stateright::actor::register::RegisterMsg;
use stateright::actor::{ActorModelAction, Envelope};
use stateright::{Checker, HasDiscoveries, Model};

use register::{FIRST_VALUE, register};

const USAGE: &str = "\
Usage: phantom-leader [BUG]

A client writes through one server. Once that has succeeded, it reads from
another, which answers under its lease. Try the bug LongLease.
Exit codes: 0 every history is linearizable, 1 one is not, 2 an error.";

fn main() -> ExitCode {
    let words = Vec::from_iter(std::env::args_os().skip(1).map(|it| it.display().to_string()));
    let named = |name: &str| BUGS.iter().map(|row| row.0).find(|bug| format!("{bug:?}") == name);
    let bug = match &words[..] {
        [] => Some(Bug::None),
        [word] if word == "--help" || word == "-h" => {
            println!("{USAGE}");
            return ExitCode::SUCCESS;
        }
        [name] => named(name),
        _ => None,
    };
    let Some(bug) = bug else {
        eprintln!("{words:?} is not a bug. `quorate-actors --help` lists them.\n\n{USAGE}");
        return ExitCode::from(2);
    };
    if check(bug, true) && check(bug, false) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Whether every history is linearizable. Prints the result.
fn check(bug: Bug, reads_from_n0: bool) -> bool {
    let (writer, reader) = if reads_from_n0 { ("n1", "n0") } else { ("n0", "n1") };
    println!(
        "The value is {FIRST_VALUE:?}. A client writes through {writer}, and then reads from {reader}."
    );
    eprintln!("Searching. Without a bug, this takes up to a minute.");
    let model = register(bug, reads_from_n0);
    let checker = model.checker().finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();
    let Some(path) = checker.discovery("Linearizable") else {
        let states = grouped(checker.unique_state_count());
        let answers = if checker.discovery("ReadAnswered").is_some() { "can" } else { "cannot" };
        println!("  Linearizable in all {states} states. {reader} {answers} answer the read.");
        return true;
    };
    for (number, action) in (1..).zip(path.into_actions()) {
        println!("{}", wrapped(&format!("{number:>3}. {}", sentence(action)), "     "));
    }
    println!("\nFailed: Stateright's LinearizabilityTester rejects this history.");
    println!("The client's write had succeeded, but its later read returns {FIRST_VALUE:?}.");
    false
}

fn sentence(action: ActorModelAction<RegisterMsg<u64, char, Msg>, Timer, ()>) -> String {
    match action {
        ActorModelAction::Deliver { src, dst, msg } => match msg {
            RegisterMsg::Internal(msg) => describe(&Action::Deliver { src, dst, msg }),
            RegisterMsg::Put(_, value) => {
                format!("n{} gets the client's write of {value:?}", usize::from(dst))
            }
            RegisterMsg::PutOk(_) => "the client hears that its write has succeeded".into(),
            RegisterMsg::Get(_) => {
                format!("n{} answers the read under its lease", usize::from(dst))
            }
            RegisterMsg::GetOk(_, value) => format!("the client reads {value:?}"),
        },
        ActorModelAction::Drop(Envelope { src, dst, msg: RegisterMsg::Internal(msg) }) => {
            describe(&Action::Drop(Envelope { src, dst, msg }))
        }
        ActorModelAction::Timeout(id, timer) => describe(&Action::Timeout(id, timer)),
        other => format!("{other:?}"),
    }
}
