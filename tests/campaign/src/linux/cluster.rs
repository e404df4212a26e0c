//! The nodes as processes, each with its disk and its place in the network.

use std::fs::File;
use std::io::{Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus};
use std::time::{Duration, Instant};

use super::connection::CLIENTS;
use super::disk::Disk;
use super::network::{self, Network};
use super::tools::{self, Failure};

pub(crate) struct Cluster {
    program: PathBuf,
    /// The library that shifts the time of day of a process.
    faketime: String,
    folder: PathBuf,
    has_leases: bool,
    pub(crate) network: Network,
    nodes: Vec<Node>,
}

/// A machine, which all other files call by its number, and the node on it.
struct Node {
    seat: Seat,
    process: Option<Child>,
    disk: Disk,
}

/// The member that a machine runs.
#[derive(Clone)]
pub(crate) struct Seat {
    /// The number of the machine, and ten more for each replacement.
    pub(crate) id: usize,
    /// How often it has changed its port.
    pub(crate) moves: usize,
}

impl Seat {
    pub(crate) fn successor(&self) -> Seat {
        Seat { id: self.id + 10, moves: 0 }
    }

    /// Where the node listens for its peers.
    pub(crate) fn address(&self) -> String {
        format!("10.77.0.{}:{}", self.id % 10, 10_000 + self.id / 10 + self.moves % 100 * 200)
    }
}

/// How many seconds the clock of each machine is ahead.
const CLOCKS: [i64; 5] = [0, 60, -60, 30, -30];

impl Cluster {
    /// Starts the nodes `1..=size`.
    pub(crate) fn start(
        program: PathBuf,
        folder: &Path,
        size: usize,
        megabits: u64,
        has_leases: bool,
    ) -> Result<Cluster, Failure> {
        let network = Network::new(size, megabits)?;
        let disk = |node| Disk::new(folder, &format!("node{node}"));
        let node = |id| Ok(Node { seat: Seat { id, moves: 0 }, process: None, disk: disk(id)? });
        let nodes = (1..=size).map(node).collect::<Result<_, Failure>>()?;
        // `faketime` itself would stay between the campaign and the node, and take its signals.
        let faketime = tools::run("faketime -m -f +0 printenv LD_PRELOAD")?;
        let mut cluster =
            Cluster { program, faketime, folder: folder.to_owned(), has_leases, network, nodes };
        (1..=size).try_for_each(|node| cluster.run(node))?;
        Ok(cluster)
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.seat.address()).collect()
    }

    pub(crate) fn seat(&self, node: usize) -> &Seat {
        &self.nodes[node - 1].seat
    }

    /// From its next start, the machine runs this member.
    pub(crate) fn set_seat(&mut self, node: usize, seat: Seat) {
        self.nodes[node - 1].seat = seat;
    }

    /// The data directory of the machine's member.
    pub(crate) fn data(&self, node: usize) -> PathBuf {
        self.data_of(node, self.seat(node))
    }

    fn data_of(&self, node: usize, seat: &Seat) -> PathBuf {
        self.nodes[node - 1].disk.path().join(format!("data{}", seat.id))
    }

    pub(crate) fn size(&self) -> usize {
        self.nodes.len()
    }

    pub(crate) fn log(&self, node: usize) -> PathBuf {
        self.folder.join(format!("node{node}.log"))
    }

    pub(crate) fn disk(&mut self, node: usize) -> &mut Disk {
        &mut self.nodes[node - 1].disk
    }

    /// Starts the process of a node, if it does not run.
    pub(crate) fn run(&mut self, node: usize) -> Result<(), Failure> {
        if self.nodes[node - 1].process.is_none() {
            self.nodes[node - 1].process =
                Some(self.serve(node, self.seat(node), &["--clients", CLIENTS])?);
        }
        Ok(())
    }

    /// Starts a second node on the machine. No client and no operator finds it.
    pub(crate) fn run_guest(&self, node: usize, seat: &Seat) -> Result<Child, Failure> {
        self.serve(node, seat, &["--clients", "127.0.0.1:0", "--admin", "127.0.0.1:0"])
    }

    /// A founder's list has the first addresses of the other founders, for ever. Any other node knows only itself.
    fn serve(&self, node: usize, seat: &Seat, ports: &[&str]) -> Result<Child, Failure> {
        let is_founder = seat.id == node;
        let others = (1..=self.size())
            .filter(|id| is_founder && *id != node)
            .map(|id| Seat { id, moves: 0 });
        let members: Vec<_> =
            others.chain([seat.clone()]).map(|it| format!("{}={}", it.id, it.address())).collect();
        let log = File::options().create(true).append(true).open(self.log(node))?;
        let mut command = network::on_node(node, &self.program);
        command
            .args([
                "serve",
                "--verify",
                "--id",
                &seat.id.to_string(),
                "--members",
                &members.join(","),
            ])
            .args(ports);
        command.args(self.has_leases.then_some("--clock-drift=1000"));
        command.arg("--data").arg(self.data_of(node, seat)).args((!is_founder).then_some("--join"));
        command
            .env("LD_PRELOAD", &self.faketime)
            .env("FAKETIME", format!("{:+}", CLOCKS[node - 1]));
        command.env("FAKETIME_DONT_FAKE_MONOTONIC", "1").env("FAKETIME_DISABLE_SHM", "1");
        Ok(command.stdout(log.try_clone()?).stderr(log).spawn()?)
    }

    /// Runs an operator's command on the machine of a node. Returns what a command that fails has said.
    pub(crate) fn operate(
        &self,
        node: usize,
        arguments: &str,
    ) -> Result<Result<(), String>, Failure> {
        let output = network::on_node(node, &self.program).args(arguments.split(' ')).output()?;
        let error = || String::from_utf8_lossy(&output.stderr).into_owned();
        Ok(output.status.success().then_some(()).ok_or_else(error))
    }

    /// `kill -9`.
    pub(crate) fn kill(&mut self, node: usize) -> Result<(), Failure> {
        if let Some(mut process) = self.nodes[node - 1].process.take() {
            process.kill()?;
            process.wait()?;
        }
        Ok(())
    }

    /// Stops the process without ending it, or lets it run on.
    pub(crate) fn pause(&self, node: usize, is_paused: bool) -> Result<(), Failure> {
        self.signal(node, if is_paused { "STOP" } else { "CONT" })
    }

    /// Stops the node as systemd does, and starts it again.
    pub(crate) fn restart(&mut self, node: usize) -> Result<(), Failure> {
        self.signal(node, "TERM")?;
        let began = Instant::now();
        while let Some(process) = &mut self.nodes[node - 1].process
            && process.try_wait()?.is_none()
            && began.elapsed() < Duration::from_secs(30)
        {
            std::thread::sleep(Duration::from_millis(10));
        }
        self.kill(node)?;
        self.run(node)
    }

    pub(crate) fn is_running(&self, node: usize) -> bool {
        self.nodes[node - 1].process.is_some()
    }

    /// A line of a log that accuses a node. No fault copies a directory or reuses an id, so it is false.
    pub(crate) fn accusation(&self) -> Result<Option<String>, Failure> {
        const WORDS: [&str; 4] =
            ["old copy", "two processes", "another data directory", "keeps its log"];
        for node in 1..=self.size() {
            let log = std::fs::read_to_string(self.log(node))?;
            if let Some(line) = log.lines().find(|line| WORDS.iter().any(|it| line.contains(it))) {
                return Ok(Some(line.to_owned()));
            }
        }
        Ok(None)
    }

    /// The names are those of the shell's own `kill`.
    fn signal(&self, node: usize, signal: &str) -> Result<(), Failure> {
        let Some(process) = &self.nodes[node - 1].process else { return Ok(()) };
        let line = format!("kill -{signal} {}", process.id());
        let done = std::process::Command::new("sh").args(["-c", &line]).status()?;
        if done.success() { Ok(()) } else { Err(format!("`{line}` failed").into()) }
    }

    /// Cuts the power of these nodes at once: what they have not synced is lost.
    pub(crate) fn cut_power(&mut self, nodes: &[usize]) -> Result<(), Failure> {
        // A node that is stopped cannot tell anybody that its disk has gone.
        nodes.iter().try_for_each(|node| self.pause(*node, true))?;
        nodes.iter().try_for_each(|node| self.disk(*node).cut_power())?;
        nodes.iter().try_for_each(|node| self.kill(*node))?;
        nodes.iter().try_for_each(|node| self.disk(*node).restore_power())
    }

    /// The nodes that have ended by themselves since the last call.
    pub(crate) fn ended(&mut self) -> Result<Vec<(usize, ExitStatus)>, Failure> {
        let mut ended = Vec::new();
        for (number, node) in self.nodes.iter_mut().enumerate() {
            if let Some(status) = node.process.as_mut().map(Child::try_wait).transpose()?.flatten()
            {
                node.process = None;
                ended.push((number + 1, status));
            }
        }
        Ok(ended)
    }

    /// The last lines that a node has logged.
    pub(crate) fn last_words(&self, node: usize) -> String {
        let tail = || {
            let mut log = File::open(self.log(node))?;
            let length = log.seek(SeekFrom::End(0))?;
            log.seek(SeekFrom::Start(length.saturating_sub(2_000)))?;
            std::io::read_to_string(log)
        };
        let tail = tail().unwrap_or_default();
        let lines: Vec<&str> = tail.lines().collect();
        lines[lines.len().saturating_sub(3)..].join("\n")
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let _ = self.network.dismiss_strangers();
        for node in 1..=self.size() {
            // A process that waits for a frozen disk cannot be killed.
            let _ = self.disk(node).freeze(false);
            let _ = self.kill(node);
        }
    }
}
