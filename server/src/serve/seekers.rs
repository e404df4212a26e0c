//! Recognises Sentinel clients, and sends them away from a node that has lost its cluster.
//!
//! Such a client looks for another node only after `READONLY` or a closed connection. Its connection for data
//! looks like any other, so it is told by its address: one from which some node was asked for the master.
//! Clients from other addresses keep their connections, and wait for the cluster.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, ready};
use std::time::Duration;

use quorate::ReadLevel;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, sleep, timeout};

use super::caller::{NO_LEADER, Unanswered};
use super::connection::Connection;
use super::proposals::Proposals;

/// A further address replaces the oldest.
const MOST_ADDRESSES: usize = 4_096;
/// A node sends only its newest addresses. A full list could evict the receiver's own newest ones.
const SHARED_ADDRESSES: usize = 3_072;
/// The time between two looks of a waiting request at whether the cluster is lost.
const LOOK: Duration = Duration::from_millis(100);

/// How long an answer to a new client waits until the other nodes know the client's address.
pub(crate) const SHARING: Duration = Duration::from_millis(200);

/// Where a machine has asked a Sentinel. Nodes send these names to each other, and keep the highest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Debug)]
pub(crate) enum AskedAt {
    /// Also if this node has the address from a peer's report, which does not say where.
    DataPort,
    SentinelPort,
    /// Such a machine is a *reader*: see `role.rs`.
    SentinelPortForReplicas,
}

/// The machines with Sentinel clients.
#[derive(Default)]
pub(crate) struct Seekers {
    addresses: Mutex<VecDeque<(IpAddr, AskedAt)>>,
    /// How many changes this node's own clients have caused, and how many of those the other nodes know.
    pub(crate) changes: watch::Sender<u64>,
    pub(crate) shared: watch::Sender<u64>,
    /// Whether this node has known no leader for an election timeout.
    lacks_leader: AtomicBool,
    /// Whether a majority of the voters has just lacked a leader too. No other node could have served a client then.
    pub(crate) is_in_election: AtomicBool,
}

impl Seekers {
    /// A client has asked this node for the master.
    pub(super) fn note(&self, address: IpAddr, at: AskedAt) {
        self.changes.send_if_modified(|changes| {
            let is_new = self.add(address, at);
            *changes += u64::from(is_new);
            is_new
        });
    }

    /// Waits briefly until the other nodes know all clients of this one. A client checks their roles at once.
    pub(super) async fn await_sharing(&self) {
        let changes = *self.changes.borrow();
        let _ = timeout(SHARING, self.shared.subscribe().wait_for(|it| *it >= changes)).await;
    }

    /// Returns whether that was news.
    pub(crate) fn add(&self, address: IpAddr, at: AskedAt) -> bool {
        let mut addresses = self.addresses();
        if let Some((_, known)) = addresses.iter_mut().find(|(known, _)| *known == address) {
            let is_news = at > *known;
            *known = at.max(*known);
            return is_news;
        }

        addresses.push_back((address, at));
        if addresses.len() > MOST_ADDRESSES {
            addresses.pop_front();
        }
        true
    }

    /// From the oldest on.
    pub(crate) fn addresses(&self) -> MutexGuard<'_, VecDeque<(IpAddr, AskedAt)>> {
        self.addresses.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The addresses that the other nodes should know, from the oldest on.
    pub(crate) fn newest(&self) -> Vec<(IpAddr, AskedAt)> {
        let addresses = self.addresses();
        let first = addresses.len().saturating_sub(SHARED_ADDRESSES);
        addresses.range(first..).copied().collect()
    }

    pub(super) fn asked_at(&self, address: IpAddr) -> Option<AskedAt> {
        self.addresses().iter().find(|(known, _)| *known == address).map(|(_, at)| *at)
    }

    /// Whether the cluster may serve without this node.
    pub(crate) fn is_lost(&self) -> bool {
        self.lacks_leader.load(Relaxed) && !self.is_in_election.load(Relaxed)
    }

    fn must_leave(&self, address: IpAddr) -> bool {
        self.is_lost() && self.asked_at(address).is_some()
    }
}

/// One timer for all requests of a connection. Each request would otherwise set and cancel one.
pub(super) struct LookTimer(Mutex<Pin<Box<Sleep>>>);

impl LookTimer {
    pub(super) fn new() -> LookTimer {
        LookTimer(Mutex::new(Box::pin(sleep(LOOK))))
    }

    /// Waits for at most [`LOOK`].
    fn next(&self) -> impl Future<Output = ()> {
        poll_fn(|context| {
            let mut timer = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            ready!(timer.as_mut().poll(context));
            timer.as_mut().reset(Instant::now() + LOOK);
            Poll::Ready(())
        })
    }
}

/// Notes whether the node lacks a leader, until it stops.
pub(super) async fn watch_cluster(proposals: Arc<Proposals>, election: Duration) {
    let mut view = proposals.node.watch();
    let lacks_leader = &proposals.sentinel.seekers.lacks_leader;

    while view.wait_for(|view| view.leader.is_none()).await.is_ok() {
        if timeout(election, view.wait_for(|view| view.leader.is_some())).await.is_ok() {
            continue;
        }

        lacks_leader.store(true, Relaxed);
        // If the node has stopped, the loop ends.
        let _ = view.wait_for(|view| view.leader.is_some()).await;
        lacks_leader.store(false, Relaxed);
    }
}

impl Connection {
    /// Whether the connection should end with this error. After `READONLY`, it can still read here.
    pub(super) fn is_sent_away_by(&self, error: &Unanswered) -> bool {
        let is_final = matches!(
            error,
            Unanswered::Deserted | Unanswered::Refused(NO_LEADER) | Unanswered::Unknown(NO_LEADER)
        );
        (is_final || self.proposals.refuse_if_removed().is_err())
            && self.level != ReadLevel::Stale
            && self.is_seeker()
    }

    fn is_seeker(&self) -> bool {
        self.proposals.sentinel.seekers.asked_at(self.address).is_some()
    }

    /// Whether this is a Sentinel client, and it should look for another node.
    pub(super) fn must_leave(&self) -> bool {
        self.level != ReadLevel::Stale
            && self.proposals.sentinel.seekers.must_leave(self.address)
            && self.proposals.refuse_if_removed().is_ok()
    }

    /// Waits for the cluster's answer, unless the client must leave first.
    pub(super) async fn unless_lost<T>(
        &self,
        answer: impl Future<Output = Result<T, Unanswered>>,
        may_write: bool,
    ) -> Result<T, Unanswered> {
        let lost = async {
            while !self.must_leave() {
                self.look.next().await;
                // The client must have its answer before the Sentinels name another node.
                if may_write && self.proposals.node.is_removed() && self.is_seeker() {
                    break;
                }
            }
        };

        tokio::select! {
            biased;
            answer = answer => answer,
            () = lost => Err(if may_write { Unanswered::Unknown(NO_LEADER) } else { Unanswered::Deserted }),
        }
    }
}
