//! Lets a node and a Valkey take turns at a case.

use std::time::{Duration, Instant};

use crate::cases::{CasePipeline, CommandCase};
use crate::client::Client;
use crate::cluster::Cluster;
use crate::inputs::CaseInput;
use crate::processes::{ThreadTimes, family, processor_time};
use crate::report::{SizeCosts, TurnCost};
use crate::valkey::Valkey;

/// With these settings, Valkey promises what one node does: an acknowledged write is on the disk.
pub(crate) const SYNCING: &str = "appendonly yes\nappendfsync always";

/// A turn repeats its case so many times, in pipelines of this depth. Long requests or replies make it fewer.
pub(crate) const REPEATS: usize = 1_000;
pub(crate) const DEPTH: usize = 100;
const TURN_BYTES: usize = 2 << 20;
/// A case ends after so many rounds, or when both servers together have used this processor time.
pub(crate) const ROUNDS: usize = 5;
pub(crate) const CASE_TIME: Duration = Duration::from_secs(1);

/// A node and a Valkey with the same data.
pub(crate) struct ServerPair {
    input: CaseInput,
    size: u64,
    /// Quorate comes first.
    servers: [TimedServer; 2],
    _valkey: Valkey,
    _cluster: Cluster,
}

struct TimedServer {
    port: u16,
    processes: Vec<u32>,
    loader: Client,
}

impl ServerPair {
    pub(crate) fn start(input: CaseInput, size: u64) -> ServerPair {
        let cluster = Cluster::found("commands", &[1]);
        // The medians leave the node's snapshots out, so Valkey does not rewrite its log either.
        let settings = format!("{SYNCING}\nauto-aof-rewrite-percentage 0");
        let valkey = Valkey::server(cluster.folder.path(), &settings);

        let servers = [cluster.port(1), valkey.port].map(|port| {
            let mut loader = Client::new(port);
            // This starts the node's process for scripts.
            loader.eval_patiently("return 1", "0");
            let processes = family(process_id(port));
            input.load(&mut loader, size);
            TimedServer { port, processes, loader }
        });
        ServerPair { input, size, servers, _valkey: valkey, _cluster: cluster }
    }

    pub(crate) fn time(&mut self, case: &CommandCase) -> SizeCosts {
        let processes: Vec<u32> = self.servers.iter().flat_map(|it| it.processes.clone()).collect();
        let deadline = processor_time(&processes) + CASE_TIME;
        let count = if case.is_once { 1 } else { self.warm_up(case) };

        let mut costs = [Vec::new(), Vec::new()];
        for round in 0..ROUNDS {
            let repeats: Vec<u64> = (0..count).map(|at| (round * count + at) as u64).collect();
            // Every other round has the reverse order.
            for server in [round % 2, 1 - round % 2] {
                costs[server].push(self.turn(server, case, &repeats).0);
            }
            if processor_time(&processes) >= deadline {
                break;
            }
        }
        SizeCosts::medians(self.size, costs)
    }

    /// Runs the case once at each server, and returns how many repeats fit into a turn.
    fn warm_up(&mut self, case: &CommandCase) -> usize {
        let [own, other] = [0, 1].map(|server| self.turn(server, case, &[0]).1);
        (TURN_BYTES / own.max(other)).clamp(1, REPEATS)
    }

    /// The cost of one repeat, and the bytes of all timed requests and replies.
    fn turn(&mut self, server: usize, case: &CommandCase, repeats: &[u64]) -> (TurnCost, usize) {
        let pipelines: Vec<CasePipeline> =
            repeats.chunks(DEPTH).map(|it| case.pipeline(case.timed, self.size, it)).collect();
        let mut client = Client::new(self.servers[server].port);
        self.run_untimed(server, case, case.before, repeats);

        let processes = &self.servers[server].processes;
        let before = ThreadTimes::when_idle(processes);
        let began = Instant::now();
        let bytes = pipelines.iter().map(|it| exchange(&mut client, case, it)).sum();
        let clock = began.elapsed();
        let processor = ThreadTimes::when_idle(processes).since(&before);

        self.run_untimed(server, case, case.after, repeats);
        (TurnCost::of_each(repeats.len(), clock, processor), bytes)
    }

    fn run_untimed(&mut self, server: usize, case: &CommandCase, part: &str, repeats: &[u64]) {
        let loader = &mut self.servers[server].loader;
        if part == "LOAD" {
            return self.input.load(loader, self.size);
        }

        let repeats = if part.contains("{any}") { repeats } else { &repeats[..1] };
        exchange(loader, case, &case.pipeline(part, self.size, repeats));
    }
}

/// Sends the requests, and reads their replies. Returns the bytes of both.
fn exchange(client: &mut Client, case: &CommandCase, pipeline: &CasePipeline) -> usize {
    client.send(&pipeline.bytes);

    let mut bytes = pipeline.bytes.len();
    for _ in 0..pipeline.replies {
        let reply = client.reply();
        assert!(!reply.starts_with('-'), "{}: {reply}", case.timed);
        bytes += reply.len();
    }
    bytes
}

/// The process of the server at this port.
pub(crate) fn process_id(port: u16) -> u32 {
    let info = Client::new(port).call("INFO server");
    let id = info.lines().find_map(|line| line.strip_prefix("process_id:")?.parse().ok());
    id.expect("the server names its process")
}
