//! Asks the other nodes' Sentinels how they are, for `master_choice.rs` and for this node's own Sentinel.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use axum::http::StatusCode;
use quorate::transport::Transport;
use quorate::{NodeId, ReadLevel};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tracing::info;

use super::client_port::ClientPort;
use super::master_choice::{ChoiceEvent, Fitness, MasterChoice, Naming, gone_for_a_majority};
use super::nodes::{AdminRequest, MOST_SEEKERS};
use super::{Admin, PATIENCE, Refused};
use crate::serve::seekers::AskedAt;
use crate::serve::sentinel::MemberCounts;
use crate::serve::sentinel_view::{ClientAddress, SentinelNode, SentinelView};

/// The time between two questions to a peer.
const ROUND: Duration = Duration::from_millis(200);

/// The rounds after which an unanswered question is asked again. Its answer may have been lost with a connection.
const RETRY_ROUNDS: u32 = 2;

/// The time between two questions while the master's process is gone.
const HURRY: Duration = Duration::from_millis(10);

/// What this node's survey has found, for the answers to its peers.
#[derive(Default)]
pub(crate) struct SharedFindings {
    naming: watch::Sender<Option<Naming>>,
    master: watch::Sender<Option<MasterAddresses>>,
    serving: watch::Sender<Vec<u64>>,
    /// The nodes whose port for clients is vacant.
    vacant: watch::Sender<Vec<u64>>,
}

/// What a node's Sentinel says of itself.
#[derive(Serialize, Deserialize, Default)]
#[serde(default)]
pub(super) struct SentinelReport {
    clients: String,
    /// The same as `clients`, if the node has no `--sentinel`.
    sentinel: String,
    serves: bool,
    knows_no_leader: bool,
    has_resigned: bool,
    /// Whether its port refuses clients, because the node was removed or runs on an old copy.
    is_shut_out: bool,
    naming: Option<Naming>,
    /// The machines with Sentinel clients that the asking node has not heard of yet.
    seekers: Vec<IpAddr>,
    /// The last entry that it has applied.
    applied: u64,
    /// The nodes whose process it finds gone, both at their port for nodes and at their port for clients.
    gone: Vec<u64>,
    /// The nodes that have served in its last round.
    serving: Vec<u64>,
    /// For a node that has never reached the master.
    master: Option<MasterAddresses>,
}

/// The addresses in the master's own report.
#[derive(Serialize, Deserialize, Clone)]
struct MasterAddresses {
    node: u64,
    clients: String,
    sentinel: String,
}

/// What this node knows of one node's Sentinel.
#[derive(Default)]
struct WatchedSentinel {
    report: Option<SentinelReport>,
    /// What another node has said of this one as its master.
    hearsay: Option<MasterAddresses>,
    declines: bool,
    /// Whether the last question could not be sent.
    is_unreachable: bool,
    /// What the last look has found since the node last answered.
    port: ClientPort,
    /// Whether a majority of the voters finds its process gone.
    is_gone: bool,
    /// The rounds since it last served, and since it last answered. A pause of this process adds none.
    idle_rounds: u32,
    silent_rounds: u32,
    /// The rounds for which the last question may still go without an answer.
    awaited_rounds: u32,
    last_seeker: Option<IpAddr>,
}

/// What this node knows of all Sentinels, its own included.
struct SentinelSurvey {
    choice: MasterChoice,
    nodes: BTreeMap<NodeId, WatchedSentinel>,
    questions: JoinSet<(NodeId, Result<SentinelReport, Refused>, Option<ClientPort>)>,
    /// The rounds in an election timeout, and at least those in a second.
    patience: u32,
    /// The rounds for which the last election still counts. Its winner needs time to reach this node.
    election_rounds: u32,
}

impl Admin {
    /// Runs until the node stops.
    pub(crate) async fn watch_sentinels(self: Arc<Admin>, election_timeout: Duration) {
        let sentinel = &self.proposals.sentinel;
        let patience =
            election_timeout.max(Duration::from_secs(1)).div_duration_f32(ROUND).round() as u32;
        let choice = MasterChoice::new(self.node.id().0);
        let mut survey = SentinelSurvey {
            choice,
            nodes: BTreeMap::new(),
            questions: JoinSet::new(),
            patience,
            election_rounds: 0,
        };

        let mut lost_peers = self.network.lost_peers();
        let mut end = Instant::now();
        while let Ok(status) = self.node.status().await {
            let members: Vec<NodeId> = status.configuration.members().collect();
            let voters: Vec<NodeId> = status.configuration.voters.iter().copied().collect();
            survey.ask(&self, members.clone());
            if end <= Instant::now() {
                end = Instant::now() + ROUND;
                survey.count_round();
            }

            survey.collect(&self, end).await;
            self.findings.vacant.send_replace(survey.vacant());
            survey.find_gone(&voters);
            survey.find_election(&voters);
            survey.choose(&self).await;

            self.share_naming(survey.choice.naming());
            self.findings.master.send_replace(survey.master_addresses());
            self.findings.serving.send_replace(survey.serving());
            let quorum = voters.len() / 2 + 1;
            let answering = voters.iter().filter(|id| survey.hears(**id)).count();
            sentinel.seekers.is_in_election.store(survey.election_rounds > 0, Relaxed);

            // A node that has lost only its leader still hears from the others who the master is.
            let has_cluster = answering >= quorum || !sentinel.seekers.is_lost();
            let is_member = self.proposals.refuse_if_removed().is_ok();
            sentinel.show(if has_cluster && is_member { survey.view(quorum) } else { None });
            sentinel.counts.send_replace(self.count_members(&survey, &members));
            sentinel.silent.send_replace(survey.silent());

            let next =
                if survey.misses_master(&self) { end.min(Instant::now() + HURRY) } else { end };
            tokio::select! {
                () = sleep_until(next) => {}
                Some(_) = async { lost_peers.as_mut()?.recv().await.ok() } => {}
            }
        }
    }

    fn count_members(&self, survey: &SentinelSurvey, members: &[NodeId]) -> MemberCounts {
        let me = self.node.id();
        if !members.contains(&me) || self.node.is_removed() {
            return MemberCounts::default();
        }

        let old_copies = self.node.old_copies();
        let is_missing =
            |id: &&NodeId| **id != me && (!survey.hears(**id) || old_copies.contains(id));
        MemberCounts { all: members.len(), unreachable: members.iter().filter(is_missing).count() }
    }

    fn share_naming(&self, naming: Option<Naming>) {
        let before = self.findings.naming.send_replace(naming);
        if naming != before
            && let Some(Naming { epoch, node }) = naming
        {
            info!(master = node, epoch, "Sentinel names this master");
        }
    }

    /// `last_seeker` is the last address in this node's earlier reports to the asking node.
    pub(super) fn sentinel_report(&self, last_seeker: Option<IpAddr>) -> SentinelReport {
        let sentinel = &self.proposals.sentinel;
        let serves = self.proposals.serves();

        let seekers = sentinel.seekers.addresses();
        let last_known = seekers.iter().rposition(|(it, _)| Some(*it) == last_seeker);
        let known = last_known.map_or(0, |at| at + 1);

        let mut gone = self.findings.vacant.borrow().clone();
        let without_link = self.network.gone_peers();
        gone.retain(|id| without_link.contains(&NodeId(*id)));

        SentinelReport {
            clients: self.clients.clone(),
            sentinel: sentinel.port.as_ref().map_or(&self.clients, |port| &port.address).clone(),
            serves,
            knows_no_leader: self.node.view().leader.is_none(),
            is_shut_out: self.proposals.refuse_if_removed().is_err(),
            has_resigned: sentinel.has_resigned(),
            naming: *self.findings.naming.borrow(),
            seekers: seekers.range(known..).take(MOST_SEEKERS).map(|(it, _)| *it).collect(),
            applied: self.node.vitals().now().applied.0,
            gone,
            serving: self.findings.serving.borrow().clone(),
            master: self.findings.master.borrow().clone(),
        }
    }
}

impl SentinelSurvey {
    /// Asks each node that owes no recent answer. A removed master stays in it, so that it has time to answer its last requests.
    fn ask(&mut self, admin: &Arc<Admin>, mut ids: Vec<NodeId>) {
        let master = self.choice.naming().map(|it| NodeId(it.node));
        let removed = master.filter(|id| !ids.contains(id));
        ids.extend(removed);
        self.nodes.retain(|id, _| ids.contains(id));

        for id in ids {
            let node = self.nodes.entry(id).or_default();
            if Some(id) == removed {
                (node.is_unreachable, node.port) = (true, ClientPort::Unknown);
            }
            if node.awaited_rounds > 0 || Some(id) == removed {
                continue;
            }

            node.awaited_rounds = RETRY_ROUNDS;
            let admin = Arc::clone(admin);
            let request = AdminRequest::Sentinel(node.last_seeker);
            // After that time, the node has failed whatever its port shows.
            let is_in_doubt = node.idle_rounds <= 2 * self.patience;
            let clients = node.report.as_ref().filter(|_| is_in_doubt).map(|it| it.clients.clone());
            // An election timeout has at least ten round trips.
            let two_round_trips = ROUND * self.patience / 5;

            self.questions.spawn(async move {
                let answer = timeout(PATIENCE, admin.ask(id, &request)).await;
                let answer = answer.unwrap_or_else(|late| Err(Refused::unavailable(late)));
                let port = match (&answer, clients) {
                    (Ok(_), _) => Some(ClientPort::Unknown),
                    (Err(_), Some(address)) => {
                        Some(ClientPort::look(&address, two_round_trips).await)
                    }
                    (Err(_), None) => None,
                };
                (id, answer, port)
            });
        }
    }

    /// Rounds are the survey's clock. Further questions within a round add none.
    fn count_round(&mut self) {
        self.election_rounds = self.election_rounds.saturating_sub(1);
        for node in self.nodes.values_mut() {
            node.idle_rounds = node.idle_rounds.saturating_add(1);
            node.silent_rounds = node.silent_rounds.saturating_add(1);
            node.awaited_rounds = node.awaited_rounds.saturating_sub(1);
        }
    }

    /// `None` if the node does not answer.
    fn report_of(&self, id: NodeId) -> Option<&SentinelReport> {
        self.nodes.get(&id).filter(|_| self.hears(id))?.report.as_ref()
    }

    /// Before the first master, no client has a node to stay with.
    fn find_election(&mut self, voters: &[NodeId]) {
        let reports = voters.iter().filter_map(|id| self.report_of(*id));
        let leaderless = reports.filter(|report| report.knows_no_leader).count();
        if 2 * leaderless > voters.len() && self.choice.naming().is_some() {
            self.election_rounds = self.patience;
        }
    }

    fn find_gone(&mut self, voters: &[NodeId]) {
        let findings = voters.iter().map(|id| Some(self.report_of(*id)?.gone.as_slice()));
        let gone = gone_for_a_majority(&Vec::from_iter(findings));

        for (id, node) in &mut self.nodes {
            let was_gone = std::mem::replace(&mut node.is_gone, gone.contains(&id.0));
            if node.is_gone && !was_gone {
                info!(peer = id.0, "a majority finds this node's process gone");
            }
        }
    }

    /// Whether this node has just found the master's process gone.
    fn misses_master(&self, admin: &Admin) -> bool {
        let Some(master) = self.choice.naming().map(|it| NodeId(it.node)) else { return false };
        let is_recent = self.nodes.get(&master).is_some_and(|it| it.idle_rounds <= self.patience);
        is_recent && admin.network.gone_peers().contains(&master)
    }

    /// Takes the answers that come before `end`.
    async fn collect(&mut self, admin: &Admin, end: Instant) {
        while let Ok(Some(Ok((id, answer, port)))) =
            timeout_at(end, self.questions.join_next()).await
        {
            if let Ok(report) = &answer {
                self.choice = self.choice.step(ChoiceEvent::Heard(report.naming));
                let seekers = &admin.proposals.sentinel.seekers;
                report.seekers.iter().for_each(|it| _ = seekers.add(*it, AskedAt::DataPort));
                if let Some(master) = &report.master
                    && let Some(node) = self.nodes.get_mut(&NodeId(master.node))
                {
                    node.hearsay = Some(master.clone());
                }
            }
            if let Some(node) = self.nodes.get_mut(&id) {
                node.port = port.unwrap_or(node.port);
                node.note(answer);
            }
        }
    }

    async fn choose(&mut self, admin: &Admin) {
        let Some(NodeId(leader)) = admin.node.view().leader else { return };
        let nodes = self.nodes.iter().map(|(id, it)| (id.0, it.fitness(self.patience))).collect();
        let next = self.choice.step(ChoiceEvent::Surveyed { leader, nodes: &nodes });
        if next == self.choice {
            return;
        }

        // A leader that is cut off must not take over.
        if let Ok(Ok(_)) = timeout(PATIENCE, admin.node.read(ReadLevel::ReadIndex)).await {
            self.choice = next;
        }
    }

    fn hears(&self, id: NodeId) -> bool {
        let Some(node) = self.nodes.get(&id) else { return false };
        let is_shut_out = node.report.as_ref().is_some_and(|it| it.is_shut_out);
        !is_shut_out && !node.is_unreachable && node.silent_rounds <= self.patience
    }

    fn master_addresses(&self) -> Option<MasterAddresses> {
        let node = self.choice.naming()?.node;
        let SentinelReport { clients, sentinel, .. } =
            self.nodes.get(&NodeId(node))?.report.as_ref()?;
        Some(MasterAddresses { node, clients: clients.clone(), sentinel: sentinel.clone() })
    }

    fn silent(&self) -> BTreeSet<NodeId> {
        let silent = self.nodes.iter().filter(|(_, node)| node.silent_rounds > self.patience);
        silent.map(|(id, _)| *id).collect()
    }

    fn serving(&self) -> Vec<u64> {
        let has_served = |node: &WatchedSentinel| node.report.is_some() && node.idle_rounds <= 1;
        self.nodes.iter().filter(|(_, node)| has_served(node)).map(|(id, _)| id.0).collect()
    }

    fn vacant(&self) -> Vec<u64> {
        let vacant = self.nodes.iter().filter(|(_, node)| node.port == ClientPort::Vacant);
        vacant.map(|(id, _)| id.0).collect()
    }

    /// Whether a node that answers has just found that this master serves.
    fn is_vouched_for(&self, master: NodeId) -> bool {
        let heard = self.nodes.iter().filter(|(id, _)| **id != master && self.hears(**id));
        let mut reports = heard.filter_map(|(_, node)| node.report.as_ref());
        reports.any(|report| report.serving.contains(&master.0))
    }

    /// `None` if there is no master, or if its address is unknown.
    fn view(&self, quorum: usize) -> Option<SentinelView> {
        let naming = self.choice.naming()?;

        let mut nodes = BTreeMap::new();
        let mut is_agreed = true;
        for (id, node) in &self.nodes {
            let Some((clients, sentinel)) = node.addresses() else { continue };
            let report = node.report.as_ref();
            let serves = node.fitness(self.patience) == Fitness::Serves;
            is_agreed &= !serves || report.is_some_and(|it| it.naming == Some(naming));

            // A master that is cut off counts as down before it sends its clients away, although it is replaced
            // later. If node-redis returns to it in between, that library drops its subscriptions for good.
            let is_seen_up = serves && node.idle_rounds <= self.patience;
            // Only the link between the two may be broken. node-redis waits while its Sentinel calls the master down.
            let may_serve = id.0 == naming.node && !node.is_gone && !node.declines;
            let is_up = is_seen_up || (may_serve && self.is_vouched_for(*id));
            let data = ClientAddress { address: clients.to_owned(), is_up };
            let sentinel = ClientAddress { address: sentinel.to_owned(), is_up: self.hears(*id) };
            nodes.insert(
                *id,
                SentinelNode {
                    data,
                    sentinel,
                    idle: ROUND * node.idle_rounds,
                    silent: ROUND * node.silent_rounds,
                    applied: report.map_or(0, |it| it.applied),
                },
            );
        }

        let master = NodeId(naming.node);
        if !nodes.contains_key(&master) {
            return None;
        }
        let down_after = ROUND * self.patience;
        Some(SentinelView { master, epoch: naming.epoch, is_agreed, quorum, down_after, nodes })
    }
}

impl WatchedSentinel {
    /// The node's address for clients, and the address of the node's Sentinel.
    fn addresses(&self) -> Option<(&str, &str)> {
        match (&self.report, &self.hearsay) {
            (Some(own), _) => Some((&own.clients, &own.sentinel)),
            (None, Some(said)) => Some((&said.clients, &said.sentinel)),
            (None, None) => None,
        }
    }

    fn note(&mut self, answer: Result<SentinelReport, Refused>) {
        self.awaited_rounds = 0;
        self.is_unreachable = matches!(answer, Err(Refused(StatusCode::MISDIRECTED_REQUEST, _)));

        match answer {
            Ok(report) => {
                if report.serves {
                    self.idle_rounds = 0;
                }
                self.last_seeker = report.seekers.last().copied().or(self.last_seeker);
                self.declines = report.has_resigned;
                self.silent_rounds = 0;
                self.report = Some(report);
            }
            // After a restart, the node has another list.
            Err(_) => self.last_seeker = None,
        }
    }

    fn fitness(&self, patience: u32) -> Fitness {
        // A node with a connection may only be busy, and one with an open port may only have lost its links.
        let shows_life = !self.is_unreachable || self.port == ClientPort::Held;
        let patience = if shows_life { 2 * patience } else { patience };
        match self.report {
            _ if self.declines => Fitness::Declines,
            _ if self.is_gone || self.idle_rounds > patience => Fitness::Failed,
            Some(_) => Fitness::Serves,
            None => Fitness::Unheard,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_without_a_connection_fails_at_once_only_if_its_process_is_gone() {
        let unreachable = |is_gone| WatchedSentinel {
            report: Some(SentinelReport::default()),
            is_unreachable: true,
            is_gone,
            ..WatchedSentinel::default()
        };
        assert_eq!(unreachable(true).fitness(5), Fitness::Failed);
        assert_eq!(unreachable(false).fitness(5), Fitness::Serves);
    }

    #[test]
    fn an_open_port_gives_a_node_without_a_connection_twice_the_time() {
        let fitness = |port, idle_rounds| {
            let report = Some(SentinelReport::default());
            WatchedSentinel {
                report,
                is_unreachable: true,
                port,
                idle_rounds,
                ..Default::default()
            }
            .fitness(5)
        };
        assert_eq!(fitness(ClientPort::Vacant, 6), Fitness::Failed);
        assert_eq!(fitness(ClientPort::Held, 10), Fitness::Serves);
        assert_eq!(fitness(ClientPort::Held, 11), Fitness::Failed);
    }
}
