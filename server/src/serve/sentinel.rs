//! The Sentinel of a node, which answers `SENTINEL` at the port for data and at `--sentinel`.
//! `admin/master_choice.rs` decides which node it names as the master.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use quorate::NodeId;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::closings::CloseReason;
use super::connection::Connection;
use super::planned_stop::PlannedStop;
use super::proposals::Proposals;
use super::seekers::{AskedAt, Seekers};
use super::sentinel_events;
use super::sentinel_port::SentinelPort;
use super::sentinel_view::{SentinelView, run_id};
use crate::commands::{ErrorReply, keyword, shown, wrong_arguments};
use crate::resp::RespReplies;
use crate::store::subscribers::Subscribers;

const SUBCOMMANDS: [&str; 12] = [
    "MASTERS",
    "PRIMARIES",
    "MYID",
    "HELP",
    "GET-MASTER-ADDR-BY-NAME",
    "GET-PRIMARY-ADDR-BY-NAME",
    "MASTER",
    "PRIMARY",
    "REPLICAS",
    "SLAVES",
    "SENTINELS",
    "CKQUORUM",
];
const NO_VIEW: &str = "this node does not know which node serves";
/// How long a request waits for a node's first view, and a resignation for a successor.
const PATIENCE: Duration = Duration::from_secs(3);
/// The time for clients to read their last replies, before an event makes them close their connections.
const LAST_REPLIES: Duration = Duration::from_millis(100);

/// What this node knows of the others, and of their Sentinel clients. `admin/sentinels.rs` keeps it up to date.
pub(crate) struct Sentinel {
    pub(super) me: NodeId,
    /// The name of the only master: that of the cluster.
    pub(super) service: String,
    pub(crate) port: Option<Arc<SentinelPort>>,
    pub(crate) seekers: Seekers,
    pub(crate) counts: watch::Sender<MemberCounts>,
    /// The members that have not answered for an election timeout. Unlike the view, this needs no master.
    pub(crate) silent: watch::Sender<BTreeSet<NodeId>>,
    /// The subscribers at the port for data.
    subscribers: Arc<Subscribers>,
    /// `None` while the node cannot know who serves.
    view: watch::Sender<Option<SentinelView>>,
    history: Mutex<ViewHistory>,
    has_resigned: watch::Sender<bool>,
}

/// Both are 0 at a node that is no member.
#[derive(Clone, Copy, Default)]
pub(crate) struct MemberCounts {
    pub(crate) all: usize,
    pub(crate) unreachable: usize,
}

/// What outlasts a time without a view.
#[derive(Default)]
struct ViewHistory {
    /// Subscribers at the port for data stay connected meanwhile, and must hear of each change since this view.
    announced: Option<SentinelView>,
    last_served: Option<Instant>,
}

impl Sentinel {
    pub(super) fn new(
        me: NodeId,
        service: String,
        port: Option<Arc<SentinelPort>>,
        subscribers: Arc<Subscribers>,
    ) -> Sentinel {
        Sentinel {
            me,
            service,
            port,
            seekers: Seekers::default(),
            counts: watch::Sender::default(),
            silent: watch::Sender::default(),
            subscribers,
            view: watch::Sender::default(),
            history: Mutex::default(),
            has_resigned: watch::Sender::default(),
        }
    }

    pub(super) fn view(&self) -> Option<SentinelView> {
        self.view.borrow().clone()
    }

    /// The time since this node last served, if it has since its start.
    pub(super) fn down_time(&self) -> Option<Duration> {
        self.history().last_served.map(|it| it.elapsed())
    }

    fn history(&self) -> MutexGuard<'_, ViewHistory> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn has_resigned(&self) -> bool {
        *self.has_resigned.borrow()
    }

    /// Has the Sentinels name another node, if they name this one.
    ///
    /// At `+switch-master`, some clients close busy connections and send the requests again. So the node
    /// first answers the requests that it has read, and reads no later ones.
    pub(crate) async fn resign(&self, stop: &PlannedStop) {
        if self.awaits_successor(self.view().as_ref()) {
            stop.drain().await;
            sleep(LAST_REPLIES).await;
        }
        self.has_resigned.send_replace(true);

        // Without a successor in time, the clients see the stop as a crash.
        let mut views = self.view.subscribe();
        let _ =
            timeout(PATIENCE, views.wait_for(|view| !self.awaits_successor(view.as_ref()))).await;
    }

    /// Whether a Sentinel may still name this node to a client, although another node could take over.
    fn awaits_successor(&self, view: Option<&SentinelView>) -> bool {
        let Some(view) = view else { return false };
        let has_clients = !self.seekers.addresses().is_empty();
        let has_successor = view.others(self.me).any(|(_, node)| node.data.is_up);
        has_clients && has_successor && (view.master == self.me || !view.is_agreed)
    }

    /// Answers with this view from now on, and tells the subscribers what has changed.
    pub(crate) fn show(&self, view: Option<SentinelView>) {
        self.view.send_replace(view.clone());
        let Some(new) = view else {
            return self.port.iter().for_each(|port| port.subscribers.close_all(NO_VIEW));
        };

        let mut history = self.history();
        if new.nodes.get(&self.me).is_some_and(|own| own.idle.is_zero()) {
            history.last_served = Some(Instant::now());
        }
        if let Some(old) = history.announced.replace(new.clone()) {
            self.announce(old, new);
        }
    }

    fn announce(&self, old: SentinelView, new: SentinelView) {
        let events = |old: &SentinelView, new: &SentinelView| {
            sentinel_events::between(old, new, &self.service, self.me)
        };

        if let Some(port) = &self.port {
            for (channel, text) in events(&old, &new) {
                port.subscribers.publish_local(&channel, &text);
            }
        }
        for (channel, text) in events(&old.for_data_port(), &new.for_data_port()) {
            self.subscribers.deliver_local(&channel, &text);
        }
    }

    /// `SENTINEL`. `arguments` begin with the subcommand.
    fn answer(
        &self,
        view: &SentinelView,
        arguments: &[&[u8]],
        replies: &mut RespReplies,
    ) -> Result<(), ErrorReply> {
        let (first, rest) = arguments.split_first().ok_or_else(|| wrong_arguments("SENTINEL"))?;
        let unknown = || format!("ERR unknown subcommand '{}'. Try SENTINEL HELP.", shown(first));
        let name = keyword(first, &SUBCOMMANDS).ok_or_else(unknown)?;

        let needs_service = !["MASTERS", "PRIMARIES", "MYID", "HELP"].contains(&name);
        if rest.len() != usize::from(needs_service) {
            return Err(wrong_arguments(&format!("SENTINEL|{name}")));
        }

        let service = &self.service;
        let is_known = rest.iter().all(|asked| *asked == service.as_bytes());
        match name {
            _ if !is_known && name.starts_with("GET-") => replies.null_array(),
            _ if !is_known => {
                return Err(format!(
                    "ERR No such master with that name: use the cluster's, {service}"
                ));
            }
            "GET-MASTER-ADDR-BY-NAME" | "GET-PRIMARY-ADDR-BY-NAME" => {
                view.address().reply_place(replies)
            }
            "MASTER" | "PRIMARY" => view.describe_master(service, replies),
            "MASTERS" | "PRIMARIES" => {
                replies.array(1);
                view.describe_master(service, replies);
            }
            "REPLICAS" | "SLAVES" => view.describe_replicas(replies),
            "SENTINELS" => view.describe_sentinels(self.me, replies),
            "CKQUORUM" => replies.simple(&view.check_quorum()?),
            "MYID" => replies.bulk(run_id(self.me)),
            _ => {
                replies.array(SUBCOMMANDS.len());
                SUBCOMMANDS.iter().for_each(|name| replies.simple(name));
            }
        }
        Ok(())
    }

    /// `arguments` begin with the subcommand. A request that gets no list of replicas makes no reader.
    fn asked_at(&self, arguments: &[&[u8]]) -> AskedAt {
        let [subcommand, service] = arguments else { return AskedAt::SentinelPort };
        let lists_replicas = keyword(subcommand, &["REPLICAS", "SLAVES"]).is_some();
        let is_known = *service == self.service.as_bytes();
        if lists_replicas && is_known {
            AskedAt::SentinelPortForReplicas
        } else {
            AskedAt::SentinelPort
        }
    }
}

impl Proposals {
    /// Whether clients should use this node. An election of ordinary length does not change that.
    pub(crate) fn serves(&self) -> bool {
        let has_data = self.refuse_if_removed().is_ok() && !self.node.has_lost_snapshot();
        has_data && !self.sentinel.seekers.is_lost() && self.node.vitals().health().is_ok()
    }

    /// A node that has just found its cluster still has to ask the other Sentinels.
    pub(super) async fn await_view(&self) {
        if self.serves() && self.node.view().leader.is_some() {
            let mut views = self.sentinel.view.subscribe();
            let _ = timeout(PATIENCE, views.wait_for(Option::is_some)).await;
        }
    }
}

impl Connection {
    /// Like [`Connection::answer_sentinel`], once this node knows the master and the others know this client.
    pub(super) async fn consult_sentinel(&mut self, arguments: &[&[u8]]) {
        self.note_seeker(arguments);
        self.proposals.sentinel.seekers.await_sharing().await;
        self.proposals.await_view().await;
        self.answer_sentinel(arguments).unwrap_or_else(|error| self.replies.error(&error));
    }

    /// `SENTINEL`, at either port. `arguments` begin with the subcommand.
    pub(super) fn answer_sentinel(&mut self, arguments: &[&[u8]]) -> Result<(), ErrorReply> {
        self.note_seeker(arguments);
        let view = self.view_or_close()?;
        let view = if self.sentinel.is_some() { view } else { view.for_data_port() };
        self.proposals.sentinel.answer(&view, arguments, &mut self.replies)
    }

    /// Clients keep a Sentinel for as long as it answers. So a node without a view ends the connection.
    pub(super) fn view_or_close(&mut self) -> Result<SentinelView, ErrorReply> {
        self.proposals.sentinel.view().ok_or_else(|| {
            self.close(CloseReason::NoCluster, NO_VIEW);
            format!("LOADING {NO_VIEW}: ask another Sentinel")
        })
    }

    fn note_seeker(&self, arguments: &[&[u8]]) {
        let sentinel = &self.proposals.sentinel;
        let at =
            if self.sentinel.is_some() { sentinel.asked_at(arguments) } else { AskedAt::DataPort };
        sentinel.seekers.note(self.address, at);
    }
}
