//! The port of `--sentinel`, which has no data, and describes itself as a Redis Sentinel does.

use std::sync::Arc;

use super::connection::Connection;
use super::proposals::Proposals;
use super::sentinel_view::SentinelView;
use crate::commands::info::chosen_sections;
use crate::commands::{self, keyword, shown};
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
/// The memory for events that subscribers have not read.
const EVENT_BYTES: usize = 1 << 20;

pub(crate) struct SentinelPort {
    /// Where clients reach this port.
    pub(crate) address: String,
    pub(super) subscribers: Arc<Subscribers>,
}

impl SentinelPort {
    pub(crate) fn new(address: String) -> SentinelPort {
        let subscribers = Arc::new(Subscribers::new(KeyspaceEvents::default(), EVENT_BYTES));
        SentinelPort { address, subscribers }
    }

    fn info(&self, proposals: &Proposals, view: &SentinelView, asked: &[&[u8]]) -> String {
        let port = self.address.rsplit(':').next().unwrap_or_default();
        let server = proposals.server_lines("sentinel", port);

        let master = format!(
            "master0:name={},status={},address={},slaves={},sentinels={}",
            proposals.sentinel.service,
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
        let sentinel = sentinel.map(str::to_owned).into();
        chosen_sections(&[("Server", server), ("Sentinel", sentinel)], asked)
    }
}

impl Connection {
    /// Answers a request at the port for Sentinel. Returns false if the answer is that of the port for data.
    pub(super) async fn answer_as_sentinel(
        &mut self,
        port: &SentinelPort,
        words: &[&[u8]],
    ) -> bool {
        self.proposals.await_view().await;
        let view = match self.view_or_close() {
            Ok(view) => view,
            Err(error) => {
                self.replies.error(&error);
                return true;
            }
        };

        let is_shared = keyword(words[0], &SHARED_COMMANDS).is_some();
        if is_shared || !self.is_admitted() || self.only_listens() {
            return false;
        }

        match keyword(words[0], &["SENTINEL", "INFO", "ROLE"]) {
            Some("SENTINEL") => self.consult_sentinel(&words[1..]).await,
            Some("INFO") => {
                self.replies.bulk(port.info(&self.proposals, &view, &words[1..]));
            }
            Some(_) => {
                self.replies.array(2);
                self.replies.bulk("sentinel");
                self.replies.array(1);
                self.replies.bulk(&self.proposals.sentinel.service);
            }
            None => self.replies.error(&format!(
                "ERR unknown command '{}': this port is only for Sentinel, and the data is at {}",
                shown(words[0]),
                view.address().address
            )),
        }

        if let Ok(command) = commands::find(words) {
            self.count(command);
        }
        true
    }
}
