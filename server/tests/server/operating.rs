//! Runs every command of the operator's pages, in the order of `PAGES`.
//!
//! Each address `10.0.0.N` of the page is a machine, which has a loopback address and a folder here.
//! A command with `$ID` stops all nodes, and runs on the machines that its `--members` name. One
//! with `--join` runs on the machine of its `--id`, and every other command on machine 1.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

use quorate_test_support::manual;
use tempfile::TempDir;

use crate::cluster::{Process, QUORATE, eventually, has, has_openssl_3};
use crate::page::{Example, examples, is_as_shown};

/// The pages below `docs/`, in the order in which they run. Each continues with the cluster of the one before.
const PAGES: [&str; 11] = [
    // Founds the cluster, and writes its one key.
    "operate/deploy.md",
    "operate/monitor.md",
    "operate/upgrade.md",
    "reference/admin-routes.md",
    // Replaces node 3.
    "operate/members.md",
    "operate/recover.md",
    // Moves the key to a new cluster.
    "operate/backups.md",
    "operate/old-copies.md",
    // These two only name metrics.
    "operate/corruption.md",
    "reference/flags-and-limits.md",
    // After this page, commands need certificates.
    "operate/tls-and-passwords.md",
];

/// Runs a command as the user of the systemd unit.
const AS_SERVICE: &str = "runuser -u quorate -- ";

/// The machines of the page, and what runs on each. Machine 0 runs `quorate dev`.
struct Machines {
    folder: TempDir,
    /// Stands for `10.0.0.`.
    network: String,
    /// `quorate dev` uses ports from this one on.
    dev_port: u16,
    nodes: BTreeMap<u64, Process>,
    /// The `export` commands so far. They count for all later commands but the nodes.
    exports: String,
    /// The `--data` of each cluster so far.
    directories: BTreeSet<String>,
}

#[test]
fn every_command_for_operators_does_what_its_page_says() {
    if !(has("redis-cli", "redis-tools") && has("curl", "curl") && has_openssl_3()) {
        return;
    }
    let page = PAGES.map(read).join("\n");
    let (examples, mut machines) = (examples(&page), Machines::new());
    let mut printed = String::new();
    for example in &examples {
        println!("$ {}", example.command);
        printed.push_str(&machines.run(example));
    }

    // A path such as `quorate_sync::Disk` is no metric.
    let metrics =
        page.split('`').filter(|word| word.starts_with("quorate_") && !word.contains("::"));
    for metric in metrics.map(|metric| metric.split('{').next().unwrap_or(metric)) {
        assert!(printed.contains(&format!("\n{metric}")), "no node has the metric {metric}");
    }
    if manual::of_last_release().is_some() {
        return;
    }
    let help = Command::new(QUORATE).arg("help").output().expect("the program runs").stdout;
    let help = String::from_utf8(help).expect("it prints text");
    let commands = help.lines().skip_while(|line| *line != "Commands:").skip(1);
    let commands = commands.take_while(|line| !line.is_empty());
    // Deeper lines go on with a description.
    for command in commands.filter_map(|line| line.strip_prefix("  ")?.split(' ').next()) {
        let is_it = |example: &Example| example.command.split_whitespace().any(|it| it == command);
        // A healthy cluster refuses the commands of this page, so `differing.rs` runs them.
        let is_repair =
            read("operate/differing-replicas.md").contains(&format!("Run `quorate {command}`"));
        let is_known = ["", "help"].contains(&command) || is_repair || examples.iter().any(is_it);
        assert!(is_known, "no page has `{command}`");
    }
}

#[test]
fn no_page_for_operators_has_commands_that_no_test_runs() {
    for entry in fs::read_dir(docs().join("operate")).expect("the folder exists") {
        let name = entry.expect("the entry can be read").file_name();
        let page = format!("operate/{}", name.to_string_lossy());
        // `kubernetes.rs` runs that page.
        let is_run = PAGES.contains(&page.as_str()) || page == "operate/kubernetes.md";
        assert!(is_run || examples(&read(&page)).is_empty(), "add {page} to PAGES");
    }
}

#[test]
fn the_commands_keep_to_the_folder_and_the_user_of_the_systemd_unit() {
    let unit = include_str!("../../deploy/quorate.service");
    let setting = |name| unit.lines().find_map(|line| line.strip_prefix(name)).expect(name);
    let writable = Path::new("/var/lib").join(setting("StateDirectory="));
    assert_eq!(AS_SERVICE, format!("runuser -u {} -- ", setting("User=")));

    for Example { command, .. } in examples(&PAGES.map(read).join("\n")) {
        let data = command.split_whitespace().skip_while(|word| *word != "--data").nth(1);
        let Some(data) = data.filter(|_| !command.starts_with("curl ")) else { continue };
        assert!(Path::new(data).starts_with(&writable), "the unit cannot write there: {command}");

        // The unit runs `serve`, and `recover` only reads. The node cannot read a file that root writes.
        let harmless = ["quorate serve ", "quorate recover ", AS_SERVICE];
        assert!(harmless.iter().any(|it| command.starts_with(it)), "wrong user: {command}");
    }
}

#[test]
fn the_manual_has_a_section_for_each_admin_route() {
    let mut routes = BTreeSet::new();
    for call in include_str!("../../src/admin/mod.rs").split(".route(").skip(1) {
        let (path, handler) = call.split_once(',').expect("a route has two arguments");
        let (method, _) = handler.split_once('(').expect("the handler begins with its method");
        let (method, path) = (method.trim().to_uppercase(), path.trim().trim_matches('"'));
        routes.insert(format!("### `{method} {path}`"));
    }
    let page = read("reference/admin-routes.md");
    let sections: BTreeSet<String> =
        page.lines().filter(|line| line.starts_with("### `")).map(str::to_owned).collect();
    assert!(!routes.is_empty(), "the routes have moved to another file");
    assert_eq!(sections, routes);
}

/// The last page restarts the first cluster as it was founded, but the pages between have replaced a member.
/// So the test founds that cluster again.
fn init_of_first_cluster() -> Example {
    let command =
        "quorate init --config shop-4f1c09/operator.toml --admin 1=10.0.0.1:8379".to_owned();
    Example { command, output: String::new() }
}

fn docs() -> PathBuf {
    manual::root().join("docs")
}

fn read(page: &str) -> String {
    let path = docs().join(page);
    if manual::of_last_release().is_some() && !path.exists() {
        return String::new();
    }
    fs::read_to_string(path).expect("the page exists")
}

impl Machines {
    fn new() -> Machines {
        // No other test has this process id at the same time.
        let process = std::process::id();
        let network = format!("127.{}.{}.", 1 + process / 250 % 250, 1 + process % 250);
        let is_free = |port: &u16| {
            let ports = [0, 1, 2, 1_000, 1_001, 1_002, 2_000, 2_001, 2_002];
            ports.iter().all(|distance| TcpListener::bind(("127.0.0.1", port + distance)).is_ok())
        };
        Machines {
            folder: TempDir::new().expect("the temporary folder is writable"),
            network,
            dev_port: (10_000..30_000).step_by(10).find(is_free).expect("there are free ports"),
            nodes: BTreeMap::new(),
            exports: String::new(),
            directories: BTreeSet::new(),
        }
    }

    /// Runs a command as the page says, and returns what it printed.
    fn run(&mut self, example: &Example) -> String {
        let command = &example.command;
        if command.starts_with("cargo run ") {
            self.start(example, 0);
        } else if command.starts_with("export ") {
            self.exports.push_str(&format!("{command}\n"));
        } else if command.starts_with("quorate serve ") && command.contains("$ID") {
            self.nodes.clear();
            let members = command.split([' ', ',']);
            let machines =
                members.filter_map(|member| member.split_once('=')?.0.parse::<u64>().ok());
            let machines = Vec::from_iter(machines);
            let is_restart = self.clear_directories(command, &machines);
            machines.iter().for_each(|machine| self.start(example, *machine));
            if is_restart {
                self.finish(&init_of_first_cluster());
            }
        } else if command.starts_with("quorate serve ") {
            let id =
                command.split_once("--id ").and_then(|(_, id)| id.split(' ').next()?.parse().ok());
            self.start(example, id.expect("the node has a number"));
        } else {
            return self.finish(example);
        }
        String::new()
    }

    /// Removes the data of these machines. Returns whether the command's cluster has run before.
    fn clear_directories(&mut self, command: &str, machines: &[u64]) -> bool {
        for machine in machines {
            // There is no data if this is the first cluster.
            let _ = fs::remove_dir_all(self.folder.path().join(machine.to_string()));
        }

        let data = command.split_whitespace().skip_while(|word| *word != "--data").nth(1);
        !self.directories.insert(data.expect("the node has a directory").to_owned())
    }

    /// Starts a command that runs until it is stopped, and waits until it prints what the page shows.
    fn start(&mut self, example: &Example, machine: u64) {
        let output = self.folder.path().join(format!("{machine}.out"));
        let file = File::create(&output).expect("the folder is writable");
        let log = File::create(self.log(machine)).expect("the folder is writable");
        let process = self.shell(&example.command, machine).stdout(file).stderr(log).spawn();
        self.nodes.insert(machine, Process(process.expect("bash runs")));
        let shown = self.local(&example.output, machine);
        eventually(&format!("{} prints what the page shows", example.command), || {
            let printed = fs::read_to_string(&output).expect("the file exists");
            (shown.is_empty() || is_as_shown(&shown, &printed)).then_some(())
        });
    }

    /// Runs a command until it succeeds, because the nodes may just be starting. Then it has to print what
    /// the page shows. Only the table of all nodes may need some time for that.
    fn finish(&mut self, example: &Example) -> String {
        let machine = u64::from(!self.nodes.contains_key(&0));
        let shown = self.local(&example.output, machine);
        let mut last = String::new();
        eventually(&format!("it succeeds, and prints:\n{shown}"), || {
            let output = self.shell(&example.command, machine).output().expect("bash runs");
            let printed = String::from_utf8_lossy(&output.stdout).into_owned();
            let all = format!("{printed}{}", String::from_utf8_lossy(&output.stderr));
            if all != last {
                println!("{all}");
                last = all;
            }
            self.assert_accepted(output.status);
            if !output.status.success() || printed.starts_with("(error)") {
                return None;
            }
            let as_shown = shown.is_empty() || is_as_shown(&shown, &printed);
            assert!(as_shown || shown.starts_with(' '), "the page shows:\n{shown}");
            as_shown.then_some(printed)
        })
    }

    /// Fails at once if the command or a node has refused its settings, because no retry repairs that.
    fn assert_accepted(&mut self, command: ExitStatus) {
        assert_ne!(command.code(), Some(2), "the command is refused");
        for (machine, node) in &mut self.nodes {
            let ended = node.0.try_wait().expect("it is our process");
            assert_ne!(ended.and_then(|it| it.code()), Some(2), "machine {machine} does not start");
        }
    }

    /// The command, for a shell on this machine.
    fn shell(&self, command: &str, machine: u64) -> Command {
        // Here the nodes run as the user of the test.
        let command = command.trim_start_matches(AS_SERVICE);
        let exports = if command.starts_with("quorate serve ") { "" } else { &self.exports };
        // Here the machines share their ports, so the usual addresses of a node need another host.
        let usual = |option: &str, port: u16| match command.contains(option) {
            true => String::new(),
            false => format!(" {option} 127.0.0.1:{port}"),
        };
        let command = match command.split(' ').take(2).collect::<Vec<_>>()[..] {
            ["quorate", "serve"] => {
                format!("exec {command}{}{}", usual("--clients", 6379), usual("--admin", 8379))
            }
            // The node stops for these commands. Here they work on a copy, because the pages go on with the node.
            ["quorate", "forget" | "recover"] => format!(
                "rm -rf copy; cp -r /var/lib/quorate copy; echo yes | {}",
                command.replace("/var/lib/quorate", "copy")
            ),
            _ if command.starts_with("quorate ") || command.contains("| quorate ") => {
                format!("set -o pipefail; export QUORATE_ADMIN=1=127.0.0.1:8379; {command}")
            }
            ["server/deploy/quorate-certify", _] => {
                format!("{}/../{command}", env!("CARGO_MANIFEST_DIR"))
            }
            ["cargo", _] => {
                let dev = command.replace("cargo run --release -p quorate-server --", "quorate");
                format!("exec {dev} --port 6379")
            }
            _ if command.contains("redis-cli -h") => command.to_owned(),
            _ => command.replace("redis-cli", "redis-cli -h 127.0.0.1"),
        };
        let programs = Path::new(QUORATE).parent().expect("the program is in a folder").display();
        let mut shell = Command::new("bash");
        shell
            .args(["-c", &format!("{exports}{}", self.local(&command, machine))])
            .env("PATH", format!("{programs}:{}", std::env::var("PATH").unwrap_or_default()))
            .env("ID", machine.to_string())
            // `redis-cli` prints what a person would see.
            .env("FAKETTY", "1")
            .current_dir(self.folder.path());
        shell
    }

    /// The file with what a node has logged.
    fn log(&self, machine: u64) -> PathBuf {
        self.folder.path().join(format!("{machine}.log"))
    }

    /// A text of the page, as it is on this machine.
    fn local(&self, text: &str, machine: u64) -> String {
        if machine == 0 {
            let ports = [(6379, 0), (6381, 2), (8379, 2_000)];
            let port = |text: String, (port, distance): (u16, u16)| {
                text.replace(&port.to_string(), &(self.dev_port + distance).to_string())
            };
            return ports.into_iter().fold(text.to_owned(), port);
        }
        let folder = self.folder.path().join(machine.to_string());
        let network = if manual::of_last_release().is_some() { "10.0.0." } else { &self.network };
        text.replace("10.0.0.", network)
            .replace("127.0.0.1", &format!("{}{machine}", self.network))
            .replace("/var/lib", &folder.display().to_string())
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        for machine in self.nodes.keys().filter(|_| std::thread::panicking()) {
            let log = fs::read_to_string(self.log(*machine)).unwrap_or_default();
            println!("--- the log of machine {machine} ---\n{log}");
        }
    }
}
