//! Runs the programs in `server/tests/libraries`, which use unmodified client libraries, against three nodes.
//! `.ci/client-libraries` installs the libraries.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::client::Client;
use crate::cluster::{Cluster, Process, skipped};
use crate::links::Links;

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/libraries");

fn installed() -> Option<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/client-libraries");
    if !folder.join("complete").exists() {
        skipped("the client libraries are not installed. Run .ci/client-libraries");
        return None;
    }
    Some(folder)
}

/// Three nodes with a password, and the command for a program that uses them.
fn prepare(libraries: &Path, program: &str) -> (Cluster, Command) {
    let mut cluster = planned();
    cluster.start_all();
    let command = command_for(&cluster, libraries, program);
    (cluster, command)
}

fn planned() -> Cluster {
    let mut cluster = Cluster::plan_founding("libraries", &[1, 2, 3]);
    (1..=3).for_each(|id| cluster.set_shell(id, "export QUORATE_PASSWORD=word"));
    cluster
}

fn command_for(cluster: &Cluster, libraries: &Path, program: &str) -> Command {
    let python = libraries.join("python/bin/python");
    let mut command =
        Command::new(if program.ends_with(".py") { python.as_path() } else { Path::new("node") });
    command.arg(format!("{PROGRAMS}/{program}")).env("NODE_PATH", libraries.join("node_modules"));
    let urls = [1, 2, 3].map(|id| format!("redis://:word@127.0.0.1:{}", cluster.port(id)));
    command.env("NODES", urls.join(" ")).env("PYTHONDONTWRITEBYTECODE", "1");
    command
}

fn passes(program: &str) {
    let Some(libraries) = installed() else { return };
    let (_cluster, mut command) = prepare(&libraries, program);
    let output = command.output().expect("the program runs");
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{printed}");
    println!("{printed}");
}

#[test]
fn libraries_for_python_work() {
    passes("test_libraries.py");
}

#[test]
fn libraries_for_node_work() {
    passes("libraries.test.cjs");
}

/// The program prints a line whenever it has made progress since the last kill, and ends with its input.
#[test]
fn a_lock_and_a_rate_limit_hold_while_leaders_are_killed() {
    let Some(libraries) = installed() else { return };
    let (mut cluster, mut command) = prepare(&libraries, "under_kills.py");
    let mut program = Process(
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("the program runs"),
    );
    let (mut input, output) =
        (program.0.stdin.take().expect("it is piped"), program.0.stdout.take());
    let mut lines = BufReader::new(output.expect("it is piped")).lines().map_while(Result::ok);
    let kills = std::env::var("QUORATE_KILLS").map_or(3, |it| it.parse().expect("it is a number"));
    for kill in 0..=kills {
        if kill > 0 {
            let leader = cluster.leader(1);
            cluster.kill(leader);
            cluster.start(leader);
            (1..=3).for_each(|id| cluster.wait_until_ready(id));
        }
        input.write_all(b"\n").expect("the program reads");
        assert_eq!(lines.next().as_deref(), Some("progress"));
    }
    drop(input);
    lines.for_each(|line| println!("{line}"));
    assert!(program.0.wait().expect("it is our process").success());
}

#[test]
fn celery_gets_its_results() {
    passes("test_celery.py");
}

/// Each Sentinel client writes, and its subscriber hears a message, before and after a fault of the master.
fn sentinel_clients_survive(fault: impl Fn(&mut Cluster, &Links, u64)) {
    let Some(libraries) = installed() else { return };
    let mut cluster = planned();
    let links = Links::between(&mut cluster);
    cluster.start_all();
    let mut programs = ["redis-py", "ioredis", "node-redis"].map(|name| {
        let file = if name == "redis-py" { "sentinel.py" } else { "sentinel.test.cjs" };
        let mut command = command_for(&cluster, &libraries, file);
        let spawned =
            command.env("LIBRARY", name).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut program = Process(spawned.expect("the program runs"));
        (name, BufReader::new(program.0.stdout.take().expect("it is piped")).lines(), program)
    });
    let mut all_work = |when: &str| {
        let began = std::time::Instant::now();
        std::thread::scope(|scope| {
            for (name, lines, program) in &mut programs {
                scope.spawn(move || {
                    let input = program.0.stdin.as_mut().expect("it is piped");
                    writeln!(input, "{when}").expect("the program reads");
                    for step in ["written", "heard"] {
                        assert_eq!(
                            lines.next().and_then(Result::ok).as_deref(),
                            Some(step),
                            "{name}"
                        );
                        println!("{when} the fault, {name} has {step} in {:.1?}", began.elapsed());
                    }
                });
            }
        });
    };
    all_work("before");
    let mut client = Client::new(cluster.port(1));
    client.call("AUTH word");
    let named = client.call("SENTINEL GET-MASTER-ADDR-BY-NAME libraries");
    let master = (1..=3).find(|id| named.ends_with(&format!("\n{}\r\n", cluster.port(*id))));
    fault(&mut cluster, &links, master.expect("a node is the master"));
    all_work("after");
}

#[test]
fn sentinel_clients_work_again_after_their_node_is_killed() {
    sentinel_clients_survive(|cluster, _, master| cluster.kill(master));
}

#[test]
fn sentinel_clients_work_again_after_their_node_is_cut_off() {
    sentinel_clients_survive(|_, links, master| links.cut_off(master));
}
