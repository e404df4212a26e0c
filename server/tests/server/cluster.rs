//! Starts nodes as processes, and uses the `quorate` command on them.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

pub(crate) use quorate_test_support::skip::skipped;
use serde_json::Value;
use tempfile::TempDir;

/// The program under test.
pub(crate) const QUORATE: &str = env!("CARGO_BIN_EXE_quorate");
/// Longer than anything takes on the slowest machine.
const PATIENCE: Duration = Duration::from_secs(120);

/// A cluster on this machine. Its processes end with this value.
pub(crate) struct Cluster {
    name: String,
    pub(crate) folder: TempDir,
    nodes: BTreeMap<u64, Node>,
    /// The program for the operator's commands.
    operator: PathBuf,
}

struct Node {
    peers: u16,
    clients: u16,
    admin: u16,
    /// The arguments after `quorate serve`.
    arguments: Vec<String>,
    program: PathBuf,
    /// What bash does before it becomes the node.
    shell: String,
    /// What the operator gives. Empty if the node asks for no password.
    password: String,
    process: Option<Process>,
}

/// A running program, which is killed at the end of this value.
pub(crate) struct Process(pub(crate) Child);

impl Drop for Process {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Node {
    fn new(program: &Path) -> Node {
        let (peers, clients, admin) = (free_port(), free_port(), free_port());
        let (arguments, program) = (Vec::new(), program.to_owned());
        let (shell, password) = Default::default();
        Node { peers, clients, admin, arguments, program, shell, password, process: None }
    }

    /// The first word in the file of `--password-file`, or what the shell exports.
    fn own_password(&self) -> Option<String> {
        let mut words = self.arguments.iter().flat_map(|it| it.splitn(2, '='));
        let text = match words.find(|it| *it == "--password-file").and_then(|_| words.next()) {
            Some(file) => std::fs::read_to_string(file).ok()?,
            None => self.shell.split_once("QUORATE_PASSWORD=")?.1.to_owned(),
        };
        Some(text.trim_start_matches('\u{feff}').split_whitespace().next()?.to_owned())
    }
}

/// A port that stays free while its node is down. The system gives such low ports to no outgoing
/// connection. Other tests skip it, because this process keeps the port before it.
pub(crate) fn free_port() -> u16 {
    let bind = |port: u16| TcpListener::bind(("127.0.0.1", port)).ok();
    let claim = |port: u16| Some((bind(port)?, bind(port + 1).map(|_| port + 1)?));
    let ports = (9_000..10_000).chain(2_400..6_300).chain(1_100..2_400);
    let (kept, port) = ports.step_by(2).find_map(claim).expect("a port is free");
    std::mem::forget(kept);
    port
}

/// Waits until the condition returns something.
pub(crate) fn eventually<T>(what: &str, mut condition: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = condition() {
            return found;
        }
        assert!(began.elapsed() < PATIENCE, "never: {what}");
        sleep(Duration::from_millis(20));
    }
}

impl Cluster {
    /// Founds a cluster with these nodes, and waits until all of them serve clients.
    pub(crate) fn found(name: &str, ids: &[u64]) -> Cluster {
        Cluster::found_with(Path::new(QUORATE), name, ids)
    }

    /// Like [`Cluster::found`], with another program.
    pub(crate) fn found_with(program: &Path, name: &str, ids: &[u64]) -> Cluster {
        let mut cluster = Cluster::plan_founding(name, ids);
        ids.iter().for_each(|id| cluster.use_program(*id, program));
        cluster.start_all();
        cluster
    }

    /// Like [`Cluster::found`], without starting the nodes.
    pub(crate) fn plan_founding(name: &str, ids: &[u64]) -> Cluster {
        let folder = TempDir::new().expect("the temporary folder is writable");
        let (name, operator) = (name.to_owned(), QUORATE.into());
        let mut cluster = Cluster { name, folder, nodes: BTreeMap::new(), operator };
        for id in ids {
            cluster.nodes.insert(*id, Node::new(Path::new(QUORATE)));
        }
        let members = cluster.members();
        ids.iter().for_each(|id| cluster.prepare(*id, &members, false));
        cluster
    }

    /// Starts all nodes, founds their cluster if they wait for that, and waits until they serve clients at their
    /// newest level.
    pub(crate) fn start_all(&mut self) {
        let ids: Vec<u64> = self.nodes.keys().copied().collect();
        ids.iter().for_each(|id| self.start(*id));
        self.init(ids[0]);
        for id in ids {
            self.wait_until_ready(id);
            self.wait_for_level(id);
        }
    }

    /// Founds the cluster at this node, unless the node has data or runs release 17. With TLS, use
    /// [`Cluster::operate`].
    pub(crate) fn init(&self, id: u64) {
        eventually("the cluster is founded", || {
            if self.status(id)["waits_for_init"] != true {
                return Some(());
            }
            self.http(id, "POST /init", "127.0.0.1", b"");
            None
        });
    }

    /// Like [`Cluster::init`], for a node with a network namespace of its own.
    pub(crate) fn init_inside(&self, id: u64) {
        eventually("the node runs", || self.log(id).find("the node runs"));

        let mut init = Command::new("nsenter");
        init.args([&format!("--net=/proc/{}/ns/net", self.process_id(id)), QUORATE]);
        init.args(self.command(id, &["init"]).get_args());
        eventually("the cluster is founded", || init.output().ok()?.status.success().then_some(()));
    }

    pub(crate) fn wait_for_level(&self, id: u64) {
        eventually("the level rises", || {
            Some(self.status(id)).filter(|it| it["level"] == it["known_level"])
        });
    }

    /// From its next start, the node runs after these commands of bash.
    pub(crate) fn set_shell(&mut self, id: u64, commands: &str) {
        self.node(id).shell = commands.to_owned();
    }

    /// From its next start, the node's time of day is so many seconds ahead. `None` without libfaketime.
    pub(crate) fn set_clock(&mut self, id: u64, seconds: i64) -> Option<()> {
        let folders =
            std::fs::read_dir("/usr/lib").into_iter().flatten().flatten().map(|it| it.path());
        let mut libraries = folders.map(|folder| folder.join("faketime/libfaketimeMT.so.1"));
        let Some(library) = libraries.find(|library| library.exists()) else {
            skipped("there is no libfaketime. Install libfaketime");
            return None;
        };
        let options = "FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_DISABLE_SHM=1";
        self.set_shell(
            id,
            &format!("export LD_PRELOAD={} FAKETIME={seconds:+} {options}", text(&library)),
        );
        Some(())
    }

    /// From now on, the operator gives this password. At first, it gives the one that the node has started with.
    pub(crate) fn give_password(&mut self, id: u64, password: &str) {
        self.node(id).password = password.to_owned();
    }

    pub(crate) fn add_arguments(&mut self, id: u64, arguments: &[&str]) {
        self.node(id).arguments.extend(arguments.iter().map(|it| (*it).to_owned()));
    }

    pub(crate) fn set_argument(&mut self, id: u64, option: &str, value: &str) {
        let mut after = self.node(id).arguments.iter_mut().skip_while(|it| *it != option);
        *after.nth(1).expect("the node has this option") = value.to_owned();
    }

    pub(crate) fn remove_flag(&mut self, id: u64, flag: &str) {
        self.node(id).arguments.retain(|it| it != flag);
    }

    fn node(&mut self, id: u64) -> &mut Node {
        self.nodes.get_mut(&id).expect("the node exists")
    }

    /// What `GET /status` answers.
    pub(crate) fn status(&self, id: u64) -> Value {
        eventually("the node answers", || {
            serde_json::from_str(self.http_get(id, "/status")?.split_once("\r\n\r\n")?.1).ok()
        })
    }

    /// The leader that this node knows.
    pub(crate) fn leader(&self, id: u64) -> u64 {
        eventually("there is a leader", || self.status(id)["leader"].as_u64())
    }

    pub(crate) fn metric(&self, id: u64, name: &str) -> Option<f64> {
        let metrics = self.http_get(id, "/metrics")?;
        metrics.lines().find(|line| line.starts_with(name))?.rsplit(' ').next()?.parse().ok()
    }

    pub(crate) fn admin_port(&self, id: u64) -> u16 {
        self.nodes[&id].admin
    }

    pub(crate) fn process_id(&self, id: u64) -> u32 {
        self.nodes[&id].process.as_ref().expect("the node runs").0.id()
    }

    pub(crate) fn signal(&self, id: u64, name: &str) {
        let sent =
            Command::new("kill").args(["-s", name, &self.process_id(id).to_string()]).status();
        assert!(sent.expect("there is `kill`").success());

        // The threads run on until one of them takes the signal, which can be late on a busy machine.
        if name == "STOP" {
            eventually("the node is frozen", || self.is_frozen(id).then_some(()));
        }
    }

    /// Sends SIGHUP, and returns what the node logs until the last line of its reload.
    pub(crate) fn reload(&self, id: u64) -> String {
        // SIGHUP ends a process that has only just begun.
        eventually("the node runs", || self.log(id).find("the node runs"));
        let before = self.log(id).len();

        self.signal(id, "HUP");
        eventually("the reload ends", || {
            Some(self.log(id).split_off(before)).filter(|it| it.contains("the reload has ended"))
        })
    }

    /// Whether every thread of the node has stopped. Without `/proc`, that is assumed.
    fn is_frozen(&self, id: u64) -> bool {
        let Ok(threads) = std::fs::read_dir(format!("/proc/{}/task", self.process_id(id))) else {
            return true;
        };

        threads.flatten().all(|thread| {
            let status = std::fs::read_to_string(thread.path().join("status"));
            status.is_ok_and(|status| status.contains("State:\tT"))
        })
    }

    /// Kills the node. Its data stays.
    pub(crate) fn kill(&mut self, id: u64) {
        drop(self.node(id).process.take().expect("the node runs"));
    }

    /// Waits until the node ends, and returns whether it reported success.
    pub(crate) fn ends(&mut self, id: u64) -> bool {
        let mut process = self.node(id).process.take().expect("the node was started");
        eventually(&format!("node {id} stops"), || process.0.try_wait().ok()?).success()
    }

    /// Starts a node that waits to be added. Returns `ID=HOST:PORT`.
    pub(crate) fn join(&mut self, id: u64) -> String {
        let address = self.plan(id);
        self.start(id);
        address
    }

    /// Like [`Cluster::join`], without starting the node.
    pub(crate) fn plan(&mut self, id: u64) -> String {
        let node = Node::new(Path::new(QUORATE));
        let peers = node.peers;
        self.nodes.insert(id, node);
        let members = self.members();
        self.prepare(id, &members, true);
        format!("{id}=127.0.0.1:{peers}")
    }

    pub(crate) fn members(&self) -> String {
        let members = self.nodes.iter().map(|(id, node)| format!("{id}=127.0.0.1:{}", node.peers));
        members.collect::<Vec<_>>().join(",")
    }

    fn prepare(&mut self, id: u64, members: &str, join: bool) {
        let data = self.directory(id).display().to_string();
        let name = self.name.clone();
        let node = self.nodes.get_mut(&id).expect("the node exists");
        let [clients, admin] = [node.clients, node.admin].map(|port| format!("127.0.0.1:{port}"));
        let options = [
            ("--id", id.to_string()),
            ("--data", data),
            ("--cluster", name),
            ("--members", members.to_owned()),
            ("--clients", clients),
            ("--admin", admin),
        ];
        node.arguments = options.into_iter().flat_map(|(name, it)| [name.to_owned(), it]).collect();
        node.arguments.extend(join.then(|| "--join".to_owned()));
    }

    pub(crate) fn directory(&self, id: u64) -> PathBuf {
        self.folder.path().join(id.to_string())
    }

    /// The port for Redis clients.
    pub(crate) fn port(&self, id: u64) -> u16 {
        self.nodes[&id].clients
    }

    pub(crate) fn start(&mut self, id: u64) {
        let log = self.folder.path().join(format!("{id}.log"));
        let log = std::fs::File::options().create(true).append(true).open(log);
        let node = self.nodes.get_mut(&id).expect("the node exists");
        node.password = node.own_password().unwrap_or(std::mem::take(&mut node.password));
        let mut command = Command::new("bash");
        command.args(["-c", &format!("{}\nexec \"$@\"", node.shell), "bash"]).arg(&node.program);
        command.arg("serve").args(&node.arguments).stdin(Stdio::null());
        let process = command.stderr(log.expect("the folder is writable")).spawn();
        node.process = Some(Process(process.expect("the program runs")));
    }

    /// From its next start, the node runs this program.
    pub(crate) fn use_program(&mut self, id: u64, program: &Path) {
        self.nodes.get_mut(&id).expect("the node exists").program = program.to_owned();
    }

    /// From now on, this program runs the operator's commands.
    pub(crate) fn use_operator(&mut self, program: &Path) {
        self.operator = program.to_owned();
    }

    /// Waits until the node has a leader and has applied all that was acknowledged.
    pub(crate) fn wait_until_ready(&self, id: u64) {
        eventually(&format!("node {id} is ready"), || {
            self.http_get(id, "/ready").filter(|answer| answer.starts_with("HTTP/1.1 200"))
        });
    }

    /// Asks the node's admin interface, without any library. `None` if the node does not answer.
    pub(crate) fn http_get(&self, id: u64, path: &str) -> Option<String> {
        self.http(id, &format!("GET {path}"), "127.0.0.1", b"")
    }

    /// Like [`Cluster::http_get`], for `METHOD PATH` with this header `Host` and this body.
    pub(crate) fn http(&self, id: u64, request: &str, host: &str, body: &[u8]) -> Option<String> {
        let mut stream = std::net::TcpStream::connect(("127.0.0.1", self.nodes[&id].admin)).ok()?;
        let head = format!(
            "{request} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\
             Content-Type: application/json\r\nContent-Length: {}\r\n\
             Authorization: Bearer {}\r\n\r\n",
            body.len(),
            self.nodes[&id].password
        );
        stream.write_all(&[head.as_bytes(), body].concat()).ok()?;
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).ok()?;
        Some(String::from_utf8_lossy(&answer).into_owned())
    }

    /// Asks the node to stop, as systemd does, and waits until it has.
    pub(crate) fn stop(&mut self, id: u64) {
        self.signal(id, "TERM");
        assert!(self.ends(id), "node {id} has failed: {}", self.log(id));
    }

    /// Kills the node, and removes its data.
    pub(crate) fn lose(&mut self, id: u64) {
        self.kill(id);
        std::fs::remove_dir_all(self.directory(id)).expect("the data can be removed");
    }

    /// What the node has logged.
    pub(crate) fn log(&self, id: u64) -> String {
        let log = self.folder.path().join(format!("{id}.log"));
        std::fs::read_to_string(log).unwrap_or_default()
    }

    /// `quorate` with these arguments and the admin interface of node `id`.
    pub(crate) fn command(&self, id: u64, arguments: &[&str]) -> Command {
        // With TLS, the command needs the id to verify the node's certificate.
        let node =
            if arguments.contains(&"--authority") { format!("{id}=") } else { String::new() };
        let admin = format!("{node}127.0.0.1:{}", self.nodes[&id].admin);
        let mut command = Command::new(&self.operator);
        command.args(arguments).args(["--cluster", &self.name, "--admin", &admin]);
        command.env("QUORATE_PASSWORD", &self.nodes[&id].password);
        command
    }

    /// Runs `quorate` with these arguments through the admin interface of node `id`.
    pub(crate) fn quorate(&self, id: u64, arguments: &[&str]) -> Result<Value, String> {
        let mut command = self.command(id, arguments);
        let spawned = command.arg("--json").stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut process = Process(spawned.expect("the program runs"));
        let what = format!("quorate {} ends", arguments.join(" "));
        let status = eventually(&what, || process.0.try_wait().expect("it is our process"));
        let (output, errors) = (process.0.stdout.take(), process.0.stderr.take());
        match status.success() {
            true => Ok(serde_json::from_str(&all_of(output)).expect("it prints JSON")),
            false => Err(all_of(errors)),
        }
    }

    /// Like [`Cluster::quorate`], until it succeeds.
    pub(crate) fn operate(&self, id: u64, arguments: &[&str]) -> Value {
        let mut last = String::new();
        eventually(&format!("quorate {}", arguments.join(" ")), || {
            match self.quorate(id, arguments) {
                Ok(result) => Some(result),
                Err(error) if error == last => None,
                Err(error) => {
                    eprintln!("quorate {}: {error}", arguments.join(" "));
                    last = error;
                    None
                }
            }
        })
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for id in self.nodes.keys() {
                println!("--- the log of node {id} ---\n{}", self.log(*id));
            }
        }
    }
}

fn all_of(output: Option<impl Read>) -> String {
    std::io::read_to_string(output.expect("it is piped")).expect("it prints text")
}

pub(crate) fn is_installed(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|it| it.join(program).exists())
}

/// Whether a program is installed. If not, says what is skipped.
pub(crate) fn has(program: &str, package: &str) -> bool {
    let found = is_installed(program);
    if !found {
        skipped(&format!("there is no {program}. Install {package}"));
    }
    found
}

/// Like [`has`], for the version of OpenSSL that issues a certificate in one command.
pub(crate) fn has_openssl_3() -> bool {
    let version = Command::new("openssl").arg("version").output();
    let found = version.is_ok_and(|version| version.stdout.starts_with(b"OpenSSL 3"));
    if !found {
        skipped("there is no OpenSSL 3. Install openssl");
    }
    found
}

/// A folder for a file of a test.
pub(crate) fn text(path: &Path) -> &str {
    path.to_str().expect("the temporary folder has a plain name")
}
