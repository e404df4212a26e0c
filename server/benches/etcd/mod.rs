//! Three processes of etcd on loopback, with its default settings.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::client::Client;
use crate::cluster::{Process, eventually, free_port};

/// The servers have the ids 1 to 3.
pub(crate) struct Etcd {
    folder: PathBuf,
    clients: [u16; 3],
    peers: [u16; 3],
    running: [Option<Process>; 3],
}

/// The program with its version.
pub(crate) fn name() -> io::Result<String> {
    let text = Command::new("etcd").arg("--version").output()?.stdout;
    let text = String::from_utf8_lossy(&text);
    Ok(text.lines().next().unwrap_or_default().replace(" Version:", ""))
}

fn position(id: u64) -> usize {
    id as usize - 1
}

impl Etcd {
    pub(crate) fn found(folder: &Path) -> io::Result<Etcd> {
        let [clients, peers] = [(); 2].map(|()| [(); 3].map(|()| free_port()));
        let mut etcd =
            Etcd { folder: folder.to_owned(), clients, peers, running: Default::default() };
        (1..=3).try_for_each(|id| etcd.start(id))?;
        Ok(etcd)
    }

    pub(crate) fn start(&mut self, id: u64) -> io::Result<()> {
        let url = |ports: [u16; 3], id| format!("http://127.0.0.1:{}", ports[position(id)]);
        let all = [1, 2, 3].map(|id| format!("e{id}={}", url(self.peers, id))).join(",");
        let client = url(self.clients, id);
        let peer = url(self.peers, id);

        let mut command = Command::new("etcd");
        command.args(["--name", &format!("e{id}"), "--initial-cluster", &all]);
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        command.current_dir(&self.folder).stdout(Stdio::null()).stderr(Stdio::null());
        self.running[position(id)] = Some(Process(command.spawn()?));
        Ok(())
    }

    pub(crate) fn kill(&mut self, id: u64) {
        self.running[position(id)] = None;
    }

    pub(crate) fn port(&self, id: u64) -> u16 {
        self.clients[position(id)]
    }

    pub(crate) fn processes(&self) -> Vec<u32> {
        self.running.iter().flatten().map(|process| process.0.id()).collect()
    }

    /// Waits until one server leads.
    pub(crate) fn leader(&self) -> u64 {
        eventually("etcd has a leader", || (1..=3).find(|id| self.reports(*id, "is_leader")))
    }

    pub(crate) fn all_know_a_leader(&self) -> bool {
        (1..=3).all(|id| self.reports(id, "has_leader"))
    }

    /// Whether this metric is 1.
    fn reports(&self, id: u64, metric: &str) -> bool {
        let Ok(mut client) = Client::try_new(self.port(id)) else { return false };
        client.send("GET /metrics HTTP/1.0\r\n\r\n");
        let text = io::read_to_string(client.stream());
        text.is_ok_and(|text| text.contains(&format!("\netcd_server_{metric} 1")))
    }
}
