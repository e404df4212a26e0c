//! Answers at `--sentinel`, as a Redis Sentinel does. `admin/master_choice.rs` decides which node it names.

use std::sync::Arc;
use std::time::Duration;

use quorate::NodeId;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::closings::CloseReason;
use super::connection::Connection;
use super::planned_stop::PlannedStop;
use super::seekers::AskedAt;
use super::sentinel::{ClientAddress, unknown_master};
use super::sentinel_view::{SentinelView, run_id};
use crate::commands::{self, ErrorReply, REDIS_VERSION, keyword, shown, wrong_arguments};
use crate::resp::RespReplies;
use crate::store::keyspace_events::KeyspaceEvents;
use crate::store::subscribers::Subscribers;

/// The commands that this port shares with the port for data.
const SHARED_COMMANDS: [&str; 12] = [
    "AUTH",
    "HELLO",
    "PING",
    "ECHO",
    "QUIT",
    "RESET",
    "CLIENT",
    "COMMAND",
    "SUBSCRIBE",
    "PSUBSCRIBE",
    "UNSUBSCRIBE",
    "PUNSUBSCRIBE",
];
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
/// The memory for events that subscribers have not read.
const EVENT_BYTES: usize = 1 << 20;
/// How long a request waits for a node's first view, and a resignation for a successor.
const PATIENCE: Duration = Duration::from_secs(3);
/// The time for clients to read their last replies, before an event makes them close their connections.
const LAST_REPLIES: Duration = Duration::from_millis(100);

/// The Sentinel of this node.
pub(crate) struct SentinelPort {
    me: NodeId,
    service: String,
    /// Where clients reach this port.
    pub(crate) address: String,
    pub(super) subscribers: Arc<Subscribers>,
    /// `None` while the node cannot know who serves.
    view: watch::Sender<Option<SentinelView>>,
    has_resigned: watch::Sender<bool>,
}

impl SentinelPort {
    pub(crate) fn new(me: NodeId, service: String, address: String) -> SentinelPort {
        let subscribers = Arc::new(Subscribers::new(KeyspaceEvents::default(), EVENT_BYTES));
        let view = watch::Sender::default();
        let has_resigned = watch::Sender::default();
        SentinelPort { me, service, address, subscribers, view, has_resigned }
    }

    pub(super) fn view(&self) -> Option<SentinelView> {
        self.view.borrow().clone()
    }

    pub(super) fn names_itself(&self) -> bool {
        self.view.borrow().as_ref().is_some_and(|view| view.master == self.me)
    }

    pub(crate) fn has_resigned(&self) -> bool {
        *self.has_resigned.borrow()
    }

    /// Has the Sentinels name another node, if they name this one.
    ///
    /// At `+switch-master`, some clients close busy connections and send the requests again. So the node
    /// first answers the requests that it has read, and reads no later ones.
    pub(crate) async fn resign(&self, stop: &PlannedStop) {
        if self.awaits_successor(self.view.borrow().as_ref()) {
            stop.drain().await;
            sleep(LAST_REPLIES).await;
        }
        self.has_resigned.send_replace(true);

        // Without a successor in time, the clients see the stop as a crash.
        let mut views = self.view.subscribe();
        let _ =
            timeout(PATIENCE, views.wait_for(|view| !self.awaits_successor(view.as_ref()))).await;
    }

    /// Whether a Sentinel may still name this node, although another node could take over.
    fn awaits_successor(&self, view: Option<&SentinelView>) -> bool {
        let Some(view) = view else { return false };
        let has_successor = view.others(self.me).any(|(_, node)| node.data.is_up);
        has_successor && (view.master == self.me || !view.is_agreed)
    }

    /// Answers with this view from now on, and tells the subscribers what has changed.
    pub(crate) fn show(&self, view: Option<SentinelView>) {
        match (self.view.send_replace(view.clone()), view) {
            (_, None) => self.subscribers.close_all(NO_VIEW),
            (Some(old), Some(new)) if old != new => self.announce(&old, &new),
            (_, Some(_)) => {}
        }
    }

    fn announce(&self, old: &SentinelView, new: &SentinelView) {
        let service = &self.service;
        let from = old.address().place();
        let to = new.address().place();
        if from != to {
            self.subscribers.publish_local("+switch-master", &format!("{service} {from} {to}"));
        }
        // node-redis looks for the master after this event, but not after `+switch-master`.
        if from != to || old.address().is_up != new.address().is_up {
            self.subscribers
                .publish_local(health_event(new.address()), &format!("master {service} {to}"));
        }

        for (id, node) in new.others(self.me) {
            let before = old.nodes.get(id).map(|it| &it.sentinel);
            self.announce_node("sentinel", &run_id(*id), before, &node.sentinel, &to);
        }
        for (id, node) in new.others(new.master) {
            // The old master is new as a replica.
            let before =
                if *id == old.master { None } else { old.nodes.get(id).map(|it| &it.data) };
            self.announce_node("slave", &node.data.address, before, &node.data, &to);
        }
        for (_, node) in old.nodes.iter().filter(|(id, _)| !new.nodes.contains_key(id)) {
            let removed = ClientAddress { is_up: false, ..node.data.clone() };
            self.announce_node("slave", &removed.address, Some(&node.data), &removed, &to);
        }
    }

    /// Publishes an event if a replica or a Sentinel is new, has failed, or is back.
    fn announce_node(
        &self,
        role: &str,
        name: &str,
        before: Option<&ClientAddress>,
        now: &ClientAddress,
        master: &str,
    ) {
        let text = format!("{role} {name} {} @ {} {master}", now.place(), self.service);
        match before.filter(|before| before.address == now.address) {
            None => self.subscribers.publish_local(&format!("+{role}"), &text),
            Some(before) if before.is_up != now.is_up => {
                self.subscribers.publish_local(health_event(now), &text);
            }
            Some(_) => {}
        }
    }

    /// `SENTINEL`. `arguments` begin with the subcommand.
    pub(super) fn answer(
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
            _ if !is_known => return Err(unknown_master(service)),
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

    fn info(&self, view: &SentinelView, asked: &[&[u8]]) -> String {
        let server = [
            format!("redis_version:{REDIS_VERSION}"),
            format!("quorate_version:{}", env!("CARGO_PKG_VERSION")),
            "redis_mode:sentinel".to_owned(),
            format!("process_id:{}", std::process::id()),
            format!("run_id:{}", run_id(self.me)),
            format!("tcp_port:{}", self.address.rsplit(':').next().unwrap_or_default()),
        ];

        let master = format!(
            "master0:name={},status={},address={},slaves={},sentinels={}",
            self.service,
            if view.address().is_up { "ok" } else { "sdown" },
            view.address().address,
            view.nodes.len() - 1,
            view.nodes.len()
        );

        // This Sentinel has no tilt mode, and runs no scripts.
        let sentinel = [
            "sentinel_masters:1",
            "sentinel_tilt:0",
            "sentinel_tilt_since_seconds:-1",
            "sentinel_total_tilt:0",
            "sentinel_running_scripts:0",
            "sentinel_scripts_queue_length:0",
            "sentinel_simulate_failure_flags:0",
            &master,
        ];
        let sentinel = sentinel.map(str::to_owned);
        super::info::chosen_sections(&[("Server", &server), ("Sentinel", &sentinel)], asked)
    }
}

fn health_event(node: &ClientAddress) -> &'static str {
    if node.is_up { "-sdown" } else { "+sdown" }
}

impl Connection {
    /// Answers a request at the port for Sentinel. Returns false if the answer is that of the port for data.
    pub(super) async fn answer_as_sentinel(
        &mut self,
        port: &SentinelPort,
        words: &[&[u8]],
    ) -> bool {
        if self.proposals.serves() && self.proposals.node.view().leader.is_some() {
            // A node that has just found its cluster still has to ask the other Sentinels.
            let _ = timeout(PATIENCE, port.view.subscribe().wait_for(Option::is_some)).await;
        }
        let Some(view) = port.view() else {
            // Clients keep a Sentinel for as long as it answers.
            self.replies.error(&format!("LOADING {NO_VIEW}: ask another Sentinel"));
            self.close(CloseReason::NoCluster, NO_VIEW);
            return true;
        };

        let is_shared = keyword(words[0], &SHARED_COMMANDS).is_some();
        if is_shared || !self.is_admitted() || self.only_listens() {
            return false;
        }

        match keyword(words[0], &["SENTINEL", "INFO", "ROLE"]) {
            Some("SENTINEL") => {
                let seekers = &self.proposals.discovery.seekers;
                seekers.note(self.address, port.asked_at(&words[1..]));
                seekers.await_sharing().await;

                // The view may have changed during that wait.
                let view = port.view().unwrap_or(view);
                let answered = port.answer(&view, &words[1..], &mut self.replies);
                answered.unwrap_or_else(|error| self.replies.error(&error));
            }
            Some("INFO") => self.replies.bulk(port.info(&view, &words[1..])),
            Some(_) => {
                self.replies.array(2);
                self.replies.bulk("sentinel");
                self.replies.array(1);
                self.replies.bulk(&port.service);
            }
            None => self.replies.error(&format!(
                "ERR unknown command '{}': this port is only for Sentinel, and the data is at {}",
                shown(words[0]),
                view.address().address
            )),
        }

        if let Ok(command) = commands::find(words) {
            self.proposals.counters.count(command);
        }
        true
    }
}
