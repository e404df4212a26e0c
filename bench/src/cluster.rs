//! Starts three nodes on this machine, each with its own directory, connected by TCP over loopback.

use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;

use quorate::disk::DiskOptions;
use quorate::disk::DiskStorage;
use quorate::spec::{Configuration, NodeId};
use quorate::storage::{Storage, Syncs};
use quorate::tcp::{Addresses, ClusterId, NetLimits, Security, TcpOptions, TcpTransport};
use quorate::transport::Wire;
use quorate::{Builder, Command, Handle, Response, RunningNode, StateMachine};

use crate::Failure;

/// How many commands the state machine keeps.
pub const RING: usize = 128;

const ALL: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// Keeps the last commands, so that snapshots stay small.
pub struct Ring {
    slots: Vec<Vec<u8>>,
    next: usize,
}

impl Default for Ring {
    fn default() -> Ring {
        Ring { slots: vec![Vec::new(); RING], next: 0 }
    }
}

impl StateMachine for Ring {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        for command in commands {
            if let Some(slot) = self.slots.get_mut(self.next) {
                slot.clear();
                slot.extend_from_slice(command.bytes);
            }
            self.next = (self.next + 1) % RING;
        }
        commands.iter().map(|_| Vec::new()).collect()
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let bytes = self.slots.concat();
        move |out: &mut dyn Write| out.write_all(&bytes)
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        // No benchmark reads the state.
        io::copy(state, &mut io::sink()).map(drop)
    }
}

/// The nodes, by id.
pub struct Cluster {
    nodes: Vec<Member>,
}

/// A node with its network and its count of syncs.
struct Member {
    running: RunningNode,
    network: Arc<TcpTransport>,
    syncs: Syncs,
}

impl Cluster {
    /// Starts a new cluster in this folder. `build` configures each node.
    pub async fn open(
        folder: &Path,
        build: impl Fn(NodeId) -> Builder,
    ) -> Result<Cluster, Failure> {
        Cluster::open_with::<Ring>(folder, build).await
    }

    /// Like [`Cluster::open`], with another state machine.
    pub async fn open_with<M: StateMachine + Default>(
        folder: &Path,
        build: impl Fn(NodeId) -> Builder,
    ) -> Result<Cluster, Failure> {
        let addresses = Addresses::new([] as [(NodeId, String); 0]);
        let mut nodes = Vec::new();
        for id in ALL {
            let directory = folder.join(format!("node-{id}"));
            let options = DiskOptions::new(1, id, Configuration::of(ALL));
            let storage = DiskStorage::open(directory, options)?;

            let options = TcpOptions {
                cluster: ClusterId::new("bench")?,
                id,
                listen: "127.0.0.1:0".to_owned(),
                addresses: addresses.clone(),
                security: Security::Open,
                limits: NetLimits::default(),
                register: storage.register(),
                chunks: storage.chunks(),
            };
            let (network, arrivals) = TcpTransport::start(options).await?;
            addresses.set(id, network.listening().to_string());
            let network = Arc::new(network);
            let wire = Wire {
                transport: network.clone(),
                packets: arrivals.packets,
                letters: Some(arrivals.letters),
            };

            let syncs = storage.syncs();
            let running = build(id).start(storage, wire, M::default())?;
            nodes.push(Member { running, network, syncs });
        }
        Ok(Cluster { nodes })
    }

    /// Waits for a leader and returns its position in `nodes`.
    pub async fn leader(&self) -> Result<usize, Failure> {
        let first = self.nodes.first().ok_or("the cluster has no node")?;
        let leader = first.running.handle().wait_for_leader().await?;
        let place = ALL.iter().position(|id| *id == leader);
        Ok(place.ok_or("the leader is not one of these nodes")?)
    }

    pub fn handle(&self, node: usize) -> Result<Handle, Failure> {
        Ok(self.nodes.get(node).ok_or("this node does not exist")?.running.handle().clone())
    }

    /// How often this node has synced its log.
    pub fn syncs(&self, node: usize) -> u64 {
        self.nodes.get(node).map_or(0, |node| node.syncs.get())
    }

    pub async fn close(self) {
        for Member { running, network, .. } in self.nodes {
            running.shutdown().await;
            network.shutdown().await;
        }
    }
}
