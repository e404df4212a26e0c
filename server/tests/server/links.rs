//! Relays the connections between nodes, so that a test can cut one off while its clients still reach it.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};
use std::thread::{sleep, spawn};
use std::time::Duration;

use crate::cluster::{Cluster, free_port};

/// Where the greeting of a node has its id.
const SENDER: std::ops::Range<usize> = 14..22;

/// The most bytes of a packet on a path whose MTU is too small.
const SMALL: usize = 1_400;

/// A relayed connection, by caller and called node.
type OpenConnection = ([u64; 2], Weak<TcpStream>);

#[derive(Clone, Default)]
pub(crate) struct Links {
    /// The node that is cut off, or 0.
    cut: Arc<AtomicU64>,
    /// The connections that lose everything, by caller and called node.
    blocked: Arc<Mutex<Vec<(u64, u64)>>>,
    /// The path that drops large packets, by sender and receiver.
    narrow: Arc<Mutex<Option<(u64, u64)>>>,
    /// The node whose port refuses, and the nodes whose connections with it break.
    refusing: Arc<Mutex<(u64, Vec<u64>)>>,
    /// The address at which each node is called.
    addresses: Arc<Mutex<BTreeMap<u64, String>>>,
    open: Arc<Mutex<Vec<OpenConnection>>>,
    packets: Arc<AtomicU64>,
    loses_raft: Arc<AtomicBool>,
}

impl Links {
    /// Stands between the nodes of a cluster that has not started yet.
    pub(crate) fn between(cluster: &mut Cluster) -> Links {
        let links = Links::default();
        for member in cluster.members().split(',') {
            let (id, address) = member.split_once('=').expect("it is ID=HOST:PORT");
            let (id, behind) = (id.parse().expect("it is a number"), free_port());
            cluster.add_arguments(id, &["--listen", &format!("127.0.0.1:{behind}")]);
            links.addresses.lock().unwrap().insert(id, address.to_owned());
            let listener = TcpListener::bind(address).expect("it is free");
            let links = links.clone();
            spawn(move || links.listen(listener, id, behind));
        }
        links
    }

    /// From now on, this node's port refuses new connections, and its connections with these nodes break. So they
    /// find its process gone, whether or not it is. The node 0 ends that.
    pub(crate) fn refuse(&self, id: u64, with: &[u64]) {
        *self.refusing.lock().unwrap() = (id, with.to_vec());
        if let Some(address) = self.addresses.lock().unwrap().get(&id) {
            // This wakes the listener.
            let _ = TcpStream::connect(address);
        }
    }

    /// Breaks all connections of this node at once, also the idle ones.
    pub(crate) fn reset(&self, id: u64) {
        for (_, socket) in self.open.lock().unwrap().extract_if(.., |(ends, _)| ends.contains(&id))
        {
            // The connection may have ended.
            let _ = socket.upgrade().map(|it| it.shutdown(Shutdown::Both));
        }
    }

    fn listen(self, mut listener: TcpListener, id: u64, behind: u16) -> io::Result<()> {
        let refuses = || self.refusing.lock().unwrap().0 == id;
        let address = listener.local_addr()?;
        loop {
            for caller in listener.incoming().flatten().take_while(|_| !refuses()) {
                let links = self.clone();
                spawn(move || links.relay(caller, id, behind));
            }

            drop(listener);
            while refuses() {
                sleep(Duration::from_millis(10));
            }
            listener = TcpListener::bind(address)?;
        }
    }

    fn is_refused(&self, (one, other): (u64, u64)) -> bool {
        let (id, with) = &*self.refusing.lock().unwrap();
        (one == *id && with.contains(&other)) || (other == *id && with.contains(&one))
    }

    /// From now on, all that this node and the others send to each other is lost in silence.
    pub(crate) fn cut_off(&self, id: u64) {
        self.cut.store(id, Relaxed);
    }

    /// From now on, a firewall silently blocks exactly the connections that the first node of a pair opens to the second.
    pub(crate) fn block(&self, pairs: &[(u64, u64)]) {
        *self.blocked.lock().unwrap() = pairs.to_vec();
    }

    /// From now on, large packets do not pass in this direction. As in TCP, all later bytes wait behind them.
    pub(crate) fn drop_large_packets(&self, from: u64, to: u64) {
        *self.narrow.lock().unwrap() = Some((from, to));
    }

    /// While this is set, no node can lead, but all still answer each other's questions.
    pub(crate) fn lose_raft_messages(&self, is_on: bool) {
        self.loses_raft.store(is_on, Relaxed);
    }

    /// How many pieces of bytes have passed between the nodes.
    pub(crate) fn packets(&self) -> u64 {
        self.packets.load(Relaxed)
    }

    fn relay(self, mut caller: TcpStream, id: u64, port: u16) -> io::Result<()> {
        let (mut called, mut head) = (TcpStream::connect(("127.0.0.1", port))?, [0; SENDER.end]);
        caller.read_exact(&mut head)?;
        let sender = u64::from_le_bytes(head[SENDER].try_into().expect("it has 8 bytes"));
        if self.is_refused((sender, id)) {
            return Ok(());
        }
        called.write_all(&head)?;
        let socket = Arc::new(caller.try_clone()?);
        self.open.lock().unwrap().push(([sender, id], Arc::downgrade(&socket)));
        let (links, back) = (self.clone(), [called.try_clone()?, caller.try_clone()?]);
        spawn(move || links.copy(back, (sender, id), (id, sender)));
        self.copy([caller, called], (sender, id), (sender, id))
    }

    /// Copies one direction of a connection. `connection` begins with the caller, and `path` with the sender.
    fn copy(
        &self,
        [mut from, mut to]: [TcpStream; 2],
        connection: (u64, u64),
        path: (u64, u64),
    ) -> io::Result<()> {
        let mut bytes = [0; 16 << 10];
        let mut is_stalled = false;
        to.set_nodelay(true)?;
        while let Ok(length @ 1..) = from.read(&mut bytes) {
            if self.is_refused(connection) {
                break;
            }
            is_stalled |= length > SMALL && *self.narrow.lock().unwrap() == Some(path);
            let is_cut = [path.0, path.1].contains(&self.cut.load(Relaxed));
            let is_blocked = self.blocked.lock().unwrap().contains(&connection);
            if !is_stalled && !is_cut && !is_blocked {
                self.packets.fetch_add(1, Relaxed);
                match self.loses_raft.load(Relaxed) {
                    true => to.write_all(&without_raft_messages(&bytes[..length]))?,
                    false => to.write_all(&bytes[..length])?,
                }
            }
        }
        to.shutdown(Shutdown::Both)
    }
}

/// Drops each whole frame of the kind `Packet`: see `impl/src/tcp/frame.rs`.
fn without_raft_messages(mut bytes: &[u8]) -> Vec<u8> {
    let mut kept = Vec::new();
    while let [b'Q', b'f', _, kind, a, b, c, d, ..] = *bytes
        && let Some(frame) = bytes.split_off(..12 + u32::from_le_bytes([a, b, c, d]) as usize)
    {
        if kind != 1 {
            kept.extend(frame);
        }
    }
    [&kept, bytes].concat()
}
