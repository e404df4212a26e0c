//! Sends Sentinel clients away from a node that has lost its cluster.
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
use tokio::time::{Instant, Sleep, sleep, timeout};

use super::caller::{NO_LEADER, Unanswered};
use super::connection::Connection;
use super::proposals::Proposals;

/// A further address replaces the oldest.
const MOST_ADDRESSES: usize = 4_096;
/// The time between two looks of a waiting request at whether the cluster is lost.
const LOOK: Duration = Duration::from_millis(100);

/// The machines with Sentinel clients.
#[derive(Default)]
pub(crate) struct Seekers {
    addresses: Mutex<VecDeque<IpAddr>>,
    /// Whether this node has known no leader for an election timeout.
    is_lost: AtomicBool,
}

impl Seekers {
    pub(crate) fn add(&self, address: IpAddr) {
        let mut addresses = self.addresses();
        if !addresses.contains(&address) {
            addresses.push_back(address);
        }
        if addresses.len() > MOST_ADDRESSES {
            addresses.pop_front();
        }
    }

    pub(crate) fn addresses(&self) -> MutexGuard<'_, VecDeque<IpAddr>> {
        self.addresses.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.is_lost.load(Relaxed)
    }

    fn must_leave(&self, address: IpAddr) -> bool {
        self.is_lost() && self.addresses().contains(&address)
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

/// Notes whether the node has lost its cluster, until it stops.
pub(super) async fn watch_cluster(proposals: Arc<Proposals>, election: Duration) {
    let (mut view, is_lost) = (proposals.node.watch(), &proposals.discovery.seekers.is_lost);
    while view.wait_for(|view| view.leader.is_none()).await.is_ok() {
        if timeout(election, view.wait_for(|view| view.leader.is_some())).await.is_ok() {
            continue;
        }
        is_lost.store(true, Relaxed);
        // If the node has stopped, the loop ends.
        let _ = view.wait_for(|view| view.leader.is_some()).await;
        is_lost.store(false, Relaxed);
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
            && self.proposals.discovery.seekers.addresses().contains(&self.address)
    }

    /// Whether this is a Sentinel client, and it should look for another node.
    pub(super) fn must_leave(&self) -> bool {
        self.level != ReadLevel::Stale
            && self.proposals.discovery.seekers.must_leave(self.address)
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
                if may_write
                    && self.proposals.discovery.port.is_some()
                    && self.proposals.node.is_removed()
                {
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
