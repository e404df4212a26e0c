//! Answers the commands of Redis Sentinel at the port for data. The leader is the master, and every other member
//! is both a replica and a sentinel. Only a reader (see `role.rs`) gets the master of the port for Sentinel instead.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

use quorate::NodeId;
use tokio::sync::watch;

use super::proposals::Proposals;
use super::seekers::{AskedAt, Seekers};
use super::sentinel_port::SentinelPort;
use crate::commands::ErrorReply;
use crate::resp::RespReplies;

/// Where clients reach the members. `admin/discovery.rs` keeps it up to date.
pub(crate) struct Discovery {
    /// The name of the only master: that of the cluster.
    pub(super) service: String,
    pub(crate) members: watch::Sender<BTreeMap<NodeId, ClientAddress>>,
    pub(crate) counts: watch::Sender<MemberCounts>,
    /// The latest leader that this node has reached.
    last_master: watch::Sender<Option<NodeId>>,
    /// The masters that this node's subscribers know of.
    announced: Mutex<NamedMasters>,
    pub(crate) seekers: Seekers,
    pub(crate) port: Option<Arc<SentinelPort>>,
}

/// Both are 0 at a node that is no member.
#[derive(Clone, Copy, Default)]
pub(crate) struct MemberCounts {
    pub(crate) all: usize,
    pub(crate) unreachable: usize,
}

impl Discovery {
    pub(super) fn new(service: String, port: Option<Arc<SentinelPort>>) -> Discovery {
        Discovery {
            service,
            members: watch::Sender::default(),
            counts: watch::Sender::default(),
            last_master: watch::Sender::default(),
            announced: Mutex::default(),
            seekers: Seekers::default(),
            port,
        }
    }
}

/// The master that the port for data names to each machine.
#[derive(Default)]
struct NamedMasters {
    leader: Option<ClientAddress>,
    for_readers: BTreeMap<IpAddr, ClientAddress>,
}

impl NamedMasters {
    fn for_machine(&self, machine: IpAddr) -> Option<&ClientAddress> {
        self.for_readers.get(&machine).or(self.leader.as_ref())
    }
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct ClientAddress {
    /// `HOST:PORT`.
    pub(crate) address: String,
    /// Whether this node has a connection to the member.
    pub(crate) is_up: bool,
}

impl ClientAddress {
    pub(super) fn host_and_port(&self) -> [&str; 2] {
        let (host, port) = self.address.rsplit_once(':').unwrap_or_default();
        [host.trim_matches(['[', ']']), port]
    }

    /// The host and the port as the events of Sentinel have them.
    pub(super) fn place(&self) -> String {
        self.host_and_port().join(" ")
    }

    /// The reply to `GET-MASTER-ADDR-BY-NAME`.
    pub(super) fn reply_place(&self, replies: &mut RespReplies) {
        replies.array(2);
        self.host_and_port().iter().for_each(|part| replies.bulk(part));
    }

    pub(super) fn flags(&self, role: &str) -> String {
        if self.is_up { role.to_owned() } else { format!("s_down,{role},disconnected") }
    }

    /// Replies what Sentinel knows of a server with this role.
    fn describe(&self, name: &str, role: &str, more: &[[&str; 2]], replies: &mut RespReplies) {
        let [host, port] = self.host_and_port();
        let flags = self.flags(role);
        let fields = [["name", name], ["ip", host], ["port", port], ["flags", &flags]];
        replies.map(fields.len() + more.len());
        fields.iter().chain(more).flatten().for_each(|text| replies.bulk(text));
    }
}

impl Proposals {
    /// Tells each subscriber, in the events of Sentinel, how the master for its machine has changed.
    pub(crate) fn announce_masters(&self) {
        let mut old = self.discovery.announced.lock().unwrap_or_else(PoisonError::into_inner);
        let lost_leader = old.leader.clone().map(|it| ClientAddress { is_up: false, ..it });
        let new = NamedMasters {
            leader: self.reach_leader().or(lost_leader),
            for_readers: self.masters_for_readers(),
        };

        let readers: BTreeSet<_> = old.for_readers.keys().chain(new.for_readers.keys()).collect();
        self.announce(old.leader.as_ref(), new.leader.as_ref(), &|it| !readers.contains(&it));
        for &reader in readers {
            self.announce(old.for_machine(reader), new.for_machine(reader), &|it| it == reader);
        }
        *old = new;
    }

    /// The leader's address, if this node has a connection to it. Remembers that leader for the next election.
    fn reach_leader(&self) -> Option<ClientAddress> {
        let leader = self.node.view().leader?;
        let address = self.discovery.members.borrow().get(&leader).filter(|it| it.is_up)?.clone();
        self.discovery.last_master.send_replace(Some(leader));
        Some(address)
    }

    fn masters_for_readers(&self) -> BTreeMap<IpAddr, ClientAddress> {
        let Some(view) = self.discovery.port.as_ref().and_then(|port| port.view()) else {
            return BTreeMap::new();
        };
        let seekers = self.discovery.seekers.addresses();
        let readers =
            seekers.iter().filter(|(_, asked)| *asked == AskedAt::SentinelPortForReplicas);
        readers.map(|(machine, _)| (*machine, view.address().clone())).collect()
    }

    /// Publishes a change of the master to the machines that it concerns.
    fn announce(
        &self,
        old: Option<&ClientAddress>,
        new: Option<&ClientAddress>,
        concerns: &dyn Fn(IpAddr) -> bool,
    ) {
        let Some((old, new)) = old.zip(new).filter(|(old, new)| old != new) else { return };
        let service = &self.discovery.service;
        let from = old.place();
        let to = new.place();
        let subscribers = self.store.subscribers();

        if old.is_up {
            subscribers.deliver_local("+sdown", &format!("master {service} {from}"), concerns);
        }
        if from != to {
            subscribers.deliver_local(
                "+switch-master",
                &format!("{service} {from} {to}"),
                concerns,
            );
        }
        // node-redis looks for the master after this event, but not after `+switch-master`.
        if new.is_up {
            subscribers.deliver_local("-sdown", &format!("master {service} {to}"), concerns);
        }
    }

    /// `arguments` begin with the subcommand.
    pub(super) fn answer_sentinel(
        &self,
        client: IpAddr,
        name: &str,
        arguments: &[&[u8]],
        replies: &mut RespReplies,
    ) -> Result<(), ErrorReply> {
        let Discovery { seekers, port, .. } = &self.discovery;
        if name.contains("MASTER") {
            seekers.note(client, AskedAt::DataPort);
        }

        // The leader may call itself a replica to a reader, which would then refuse it as the master.
        if self.is_reader(client)
            && name != "SENTINEL|SENTINELS"
            && let Some(port) = port
            && let Some(view) = port.view()
        {
            return port.answer(&view, arguments, replies);
        }
        self.answer_by_leader(
            name.trim_start_matches("SENTINEL|"),
            arguments.get(1).copied(),
            replies,
        )
    }

    /// Answers a subcommand with the leader as the master. `asked` is the name that the client gives the master.
    fn answer_by_leader(
        &self,
        subcommand: &str,
        asked: Option<&[u8]>,
        replies: &mut RespReplies,
    ) -> Result<(), ErrorReply> {
        let service = &self.discovery.service;
        let is_known = asked.is_none_or(|asked| asked == service.as_bytes());

        let members = self.discovery.members.borrow().clone();
        let leader = self.node.view().leader;
        let master = leader.and_then(|id| members.get(&id)).filter(|it| it.is_up);
        let others = members.len().saturating_sub(1).to_string();
        let counts = [["num-slaves", &*others], ["num-other-sentinels", &*others]];

        match subcommand {
            "GET-MASTER-ADDR-BY-NAME" => match master.or_else(|| self.interim_master(&members)) {
                Some(master) if is_known => master.reply_place(replies),
                _ => replies.null_array(),
            },
            _ if !is_known => return Err(unknown_master(service)),
            "MASTERS" => {
                replies.array(master.iter().len());
                master.iter().for_each(|it| it.describe(service, "master", &counts, replies));
            }
            "MASTER" => {
                let master = master.ok_or("TRYAGAIN this node knows no leader: ask another one")?;
                master.describe(service, "master", &counts, replies);
            }
            "SENTINELS" => list_members(&members, Some(self.node.id()), "sentinel", replies),
            _ => list_members(&members, leader, "slave", replies),
        }
        Ok(())
    }

    /// The master during an election, because null would mean an unknown name. A node that is cut off has none,
    /// so that its clients ask another node.
    fn interim_master<'a>(
        &self,
        members: &'a BTreeMap<NodeId, ClientAddress>,
    ) -> Option<&'a ClientAddress> {
        let last = self.discovery.last_master.borrow().filter(|id| members.contains_key(id));
        let last = last.unwrap_or(self.node.id());

        let counts = *self.discovery.counts.borrow();
        let may_elect = last != self.node.id() && 2 * counts.unreachable < counts.all;
        if may_elect || self.serves() { members.get(&last) } else { None }
    }

    /// Whether clients should use this node. An election of ordinary length does not change that.
    pub(crate) fn serves(&self) -> bool {
        let has_data = self.refuse_if_removed().is_ok() && !self.node.has_lost_snapshot();
        has_data && !self.discovery.seekers.is_lost() && self.node.vitals().health().is_ok()
    }
}

fn list_members(
    members: &BTreeMap<NodeId, ClientAddress>,
    except: Option<NodeId>,
    role: &str,
    replies: &mut RespReplies,
) {
    let listed = members.iter().filter(|(id, _)| Some(**id) != except);
    replies.array(listed.clone().count());
    listed.for_each(|(_, it)| it.describe(&it.address, role, &[], replies));
}

pub(super) fn unknown_master(service: &str) -> ErrorReply {
    format!("ERR No such master with that name: use the cluster's, {service}")
}
