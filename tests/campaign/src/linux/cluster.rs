//! The nodes as processes, each with its disk and its place in the network.

use std::fs::File;
use std::io::{Seek, SeekFrom, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus};
use std::time::{Duration, Instant};

use super::connection::CLIENTS;
use super::disk::Disk;
use super::network::{self, Network};
use super::tools::{self, Failure};

pub(crate) struct Cluster {
    programs: Programs,
    /// How many ids were given out after the founders'.
    new_ids: usize,
    /// The library that shifts the time of day of a process.
    faketime: String,
    folder: PathBuf,
    has_leases: bool,
    pub(crate) network: Network,
    nodes: Vec<Node>,
}

/// The servers that the nodes run.
pub(crate) struct Programs {
    pub(crate) tested: PathBuf,
    /// Runs on the machines with an even number instead.
    pub(crate) other: Option<PathBuf>,
}

/// A second node on a machine. No client and no operator finds it. Dropping it kills it.
pub(crate) struct Guest(Child);

impl Guest {
    pub(crate) fn ended(&mut self) -> Result<Option<ExitStatus>, Failure> {
        Ok(self.0.try_wait()?)
    }
}

impl Drop for Guest {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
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
    /// The last digit is the number of the machine.
    pub(crate) id: usize,
    /// How often it has changed its port.
    pub(crate) moves: usize,
}

impl Seat {
    pub(crate) fn machine_of(id: usize) -> usize {
        id % 10
    }

    /// Where the node listens for its peers.
    pub(crate) fn address(&self) -> String {
        let port = 10_000 + self.id / 10 % 4_000 + self.moves % 5 * 4_000;
        format!("10.77.0.{}:{port}", Seat::machine_of(self.id))
    }
}

/// How many seconds the clock of each machine is ahead.
const CLOCKS: [i64; 5] = [0, 60, -60, 30, -30];

/// How long the nodes may take to start, and to elect their first leader.
const FOUNDING: Duration = Duration::from_secs(120);

impl Cluster {
    /// Starts the nodes `1..=size`, and founds their cluster.
    pub(crate) fn start(
        programs: Programs,
        folder: &Path,
        size: usize,
        megabits: u64,
        has_leases: bool,
    ) -> Result<Cluster, Failure> {
        let network = Network::new(size, megabits)?;
        let disk = |node| Disk::new(folder, &format!("node{node}"));
        let node = |id| Ok(Node { seat: Seat { id, moves: 0 }, process: None, disk: disk(id)? });
        let nodes = (1..=size).map(node).collect::<Result<_, Failure>>()?;
        // libfaketime leaves files there for each killed process. This mount ends with the campaign.
        let needed = [folder, &programs.tested, programs.other.as_deref().unwrap_or(folder)];
        if !needed.iter().any(|path| path.starts_with("/dev/shm")) {
            tools::run("mount -t tmpfs tmpfs /dev/shm")?;
        }
        // `faketime` itself would stay between the campaign and the node, and take its signals.
        let faketime = tools::run("faketime -m -f +0 printenv LD_PRELOAD")?;
        let folder = folder.to_owned();
        let mut cluster =
            Cluster { programs, new_ids: 0, faketime, folder, has_leases, network, nodes };
        cluster.found()?;
        Ok(cluster)
    }

    /// All founders must run one release. So in a mixed cluster, all begin with the other program.
    fn found(&mut self) -> Result<(), Failure> {
        let tested = self.programs.tested.clone();
        self.programs.tested = self.programs.other.clone().unwrap_or_else(|| tested.clone());
        (1..=self.size()).try_for_each(|node| self.run(node))?;

        let began = Instant::now();
        while !(1..=self.size()).all(|node| self.report(node).is_ok_and(|it| it["leader"].is_u64()))
        {
            // Release 17 has no such command, and founds its cluster by itself.
            let said = self.operate(1, "init")?.err().unwrap_or_default();
            if began.elapsed() > FOUNDING {
                return Err(format!("the cluster does not begin. {said}").into());
            }
            std::thread::sleep(Duration::from_millis(100));
        }

        self.programs.tested = tested;
        if self.is_mixed() {
            (1..=self.size()).step_by(2).try_for_each(|node| self.restart(node))?;
        }
        Ok(())
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.seat.address()).collect()
    }

    pub(crate) fn seat(&self, node: usize) -> &Seat {
        &self.nodes[node - 1].seat
    }

    /// A member for this machine, with an id that no node has had.
    pub(crate) fn new_seat(&mut self, node: usize) -> Seat {
        self.new_ids += 1;
        Seat { id: 10 * self.new_ids + node, moves: 0 }
    }

    /// Whether some nodes run another program.
    pub(crate) fn is_mixed(&self) -> bool {
        self.programs.other.is_some()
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

    pub(crate) fn run_guest(&self, node: usize, seat: &Seat) -> Result<Guest, Failure> {
        self.serve(node, seat, &["--clients", "127.0.0.1:0", "--admin", "127.0.0.1:0"]).map(Guest)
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
        let other = self.programs.other.as_ref().filter(|_| node.is_multiple_of(2));
        let mut command = network::on_node(node, other.unwrap_or(&self.programs.tested));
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
        // A variable, because release 16 refuses the flag.
        command.env("QUORATE_TRUST_NODE_NETWORK", "true");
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
        let output =
            network::on_node(node, &self.programs.tested).args(arguments.split(' ')).output()?;
        let error = || String::from_utf8_lossy(&output.stderr).into_owned();
        Ok(output.status.success().then_some(()).ok_or_else(error))
    }

    /// The answer of a node's route `/status`.
    pub(crate) fn report(&self, node: usize) -> Result<serde_json::Value, Failure> {
        let ask = || -> std::io::Result<String> {
            network::enter(node)?;
            let mut admin = TcpStream::connect("127.0.0.1:8379")?;
            admin.set_read_timeout(Some(Duration::from_secs(30)))?;
            admin.write_all(b"GET /status HTTP/1.0\r\nHost: 127.0.0.1:8379\r\n\r\n")?;
            std::io::read_to_string(admin)
        };
        // On a thread of its own, which enters the namespace of the node.
        let answer = std::thread::scope(|scope| scope.spawn(ask).join());
        let answer = answer.map_err(|_| "asking a node panicked")??;
        let (_, body) = answer.split_once("\r\n\r\n").ok_or("the answer of a node has no body")?;
        Ok(serde_json::from_str(body)?)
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
        const WORDS: [&str; 5] = [
            "old copy",
            "two processes",
            "another data directory",
            "keeps its log",
            "state differs",
        ];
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
