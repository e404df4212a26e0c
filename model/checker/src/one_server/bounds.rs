//! The bounds of a one-server check: its clusters, its inputs, and how far the server may get.

use quorate_spec::{Duration, Params, RoleName};
use quorate_testbed::server::narrate::{counted, joined};

use super::members::Clusters;

/// The election timeout, in ticks. It differs from the other spans, and from the lease of 5.
pub(super) const TIMEOUT: u64 = 8;
/// A wait that ends every timer, and a tick more.
pub(super) const LONG_WAIT: u64 = TIMEOUT + 1;
/// A wait that is far longer than any timer, and that looks like one tick in 32 bits.
pub(super) const AGES: u64 = (1 << 32) + 1;
/// The range of the random part of an election timeout, in ticks.
const JITTER: u64 = 3;
/// How far the clocks of a check with a lease may drift, in parts per million.
const DRIFT_PPM: u32 = 50_000;

/// A group of inputs that a check gives the server.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Inputs {
    /// The server checks its timers, or an operator asks it to campaign.
    Timers,
    /// Time passes.
    Time,
    /// Requests for votes and pre-votes.
    VoteRequests,
    /// A learner's question whether it was removed, and the reply.
    Inquiries,
    /// Votes and pre-votes of the present campaign.
    Grants,
    /// Granted and refused votes and pre-votes, of any term and round.
    VoteReplies,
    /// A heartbeat after the server's last entry, from the leader of any term.
    Heartbeats,
    /// AppendEntries with any entries, after any entry, with any commit index.
    Entries,
    /// InstallSnapshot.
    Snapshots,
    /// Snapshots of the server's own, and failed transfers of them.
    Compactions,
    /// Acknowledgements of a leader's whole log.
    Acks,
    /// Acknowledgements of any entry, conflicts, and replies of other terms.
    Replies,
    /// Proposals of one or two commands, of none, and of far too many.
    Commands,
    /// Requests for other members.
    Changes,
    /// Reads of the server's own clients.
    Reads,
    /// Reads that followers forward, and a leader's answers to them.
    ForwardedReads,
    /// Requests for a transfer, and TimeoutNow.
    Transfers,
    /// The driver asks for a request, with room for up to two entries.
    Polls,
    /// The driver asks for a request to each peer in turn, with room for two entries.
    Broadcasts,
    /// The disk reports any pending write, or an earlier one again.
    Reports,
    /// The server crashes, and any number of its pending writes have reached the disk.
    Crashes,
    /// Messages for another server.
    Strays,
    /// What concerns lost snapshots and durable stores.
    Repairs,
    /// The driver believes that a leader is gone. A leader's requests have a time or none, whatever the
    /// server's own lease.
    Losses,
}

impl Inputs {
    pub(super) const ALL: [(Inputs, &'static str); 24] = [
        (Inputs::Timers, "timers"),
        (Inputs::Time, "passing time"),
        (Inputs::VoteRequests, "requests for votes"),
        (Inputs::Inquiries, "questions of learners"),
        (Inputs::Grants, "granted votes"),
        (Inputs::VoteReplies, "all replies to a candidate"),
        (Inputs::Heartbeats, "heartbeats"),
        (Inputs::Entries, "entries"),
        (Inputs::Snapshots, "a leader's snapshots"),
        (Inputs::Compactions, "its own snapshots"),
        (Inputs::Acks, "acknowledgements of its whole log"),
        (Inputs::Replies, "all replies to a leader"),
        (Inputs::Commands, "commands"),
        (Inputs::Changes, "membership changes"),
        (Inputs::Reads, "reads"),
        (Inputs::ForwardedReads, "forwarded reads"),
        (Inputs::Transfers, "transfers"),
        (Inputs::Polls, "sending to one peer"),
        (Inputs::Broadcasts, "sending to all peers"),
        (Inputs::Reports, "disk reports"),
        (Inputs::Crashes, "crashes"),
        (Inputs::Strays, "messages for other servers"),
        (Inputs::Repairs, "lost snapshots and known commits"),
        (Inputs::Losses, "true and false news that a leader is gone"),
    ];

    /// All groups, without their names.
    pub(super) const GROUPS: [Inputs; Inputs::ALL.len()] = {
        let mut groups = [Inputs::Timers; Inputs::ALL.len()];
        let mut at = 0;
        while at < groups.len() {
            groups[at] = Inputs::ALL[at].0;
            at += 1;
        }
        groups
    };

    /// The set of these groups.
    pub(super) const fn set(groups: &[Inputs]) -> InputSet {
        match groups {
            [] => InputSet(0),
            [first, rest @ ..] => InputSet(1 << *first as u32 | Inputs::set(rest).0),
        }
    }
}

/// A set of groups of inputs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct InputSet(u32);

impl InputSet {
    pub(super) fn contains(self, group: Inputs) -> bool {
        self.0 >> group as u32 & 1 == 1
    }

    fn names(self) -> String {
        let named = Inputs::ALL.iter().filter(|(group, _)| self.contains(*group));
        joined(named.map(|(_, name)| name), ", ")
    }
}

/// One server in some clusters, with the inputs that it gets and the bounds of the search.
#[derive(Clone, Copy, Debug)]
pub struct OneServerCheck {
    /// The name on the command line.
    pub name: &'static str,
    /// What the server does in this check, in a sentence without its subject.
    pub about: &'static str,
    /// The number of states. If it changes, the protocol or the check has changed. A new check has 0.
    pub pinned: u64,
    /// The number of random runs, each with bounds of its own. 0 for an exhaustive search.
    pub runs: u64,
    pub(super) clusters: Clusters,
    pub(super) inputs: InputSet,
    /// Inputs that are tried in every state, but only as the last step of a run.
    pub(super) last_inputs: InputSet,
    /// Whether the server starts with an empty log. Otherwise it has a snapshot of one entry.
    pub(super) is_new: bool,
    /// Before the search, a leader of term 1 sends the server up to this many entries.
    pub(super) inherited: u64,
    /// The roles in which runs go on. With only `Leader`, the server is elected before the search.
    pub(super) roles: &'static [RoleName],
    /// The last term.
    pub(super) terms: u64,
    /// The last index of the log.
    pub(super) entries: u64,
    /// The most pending writes. With 0, the disk reports each write at once.
    pub(super) writes: usize,
    /// The most waiting reads.
    pub(super) reads: u64,
    pub(super) lease: bool,
    /// The heartbeat interval, in ticks.
    pub(super) heartbeat: u64,
    /// `max_uncommitted`, and one more than `catch_up_lag`.
    pub(super) uncommitted: u64,
    /// `max_in_flight`.
    pub(super) window: usize,
    /// How many ticks pass at once.
    pub(super) wait: u64,
    /// Whether states keep the election timer and the times of requests. Otherwise both are always due.
    pub(super) keeps_times: bool,
}

impl OneServerCheck {
    /// Whether the server gets the inputs about lost snapshots and known commits.
    #[must_use]
    pub fn has_repairs(&self) -> bool {
        self.inputs.contains(Inputs::Repairs)
    }

    /// Whether the server gets the news that a leader is gone.
    pub(super) fn has_losses(&self) -> bool {
        self.inputs.contains(Inputs::Losses)
    }

    /// The settings of the server. A node accepts them.
    #[must_use]
    pub fn params(&self) -> Params {
        let params = Params {
            election_jitter: Duration(JITTER),
            max_in_flight: self.window,
            max_uncommitted: self.uncommitted,
            catch_up_lag: self.uncommitted - 1,
            ..Params::new(Duration(TIMEOUT), Duration(self.heartbeat))
        };
        if self.lease { params.with_lease(DRIFT_PPM, Duration(1)) } else { params }
    }

    pub(super) fn starts_as_leader(&self) -> bool {
        self.roles == [RoleName::Leader]
    }

    /// The bounds in words.
    #[must_use]
    pub fn bounds(&self) -> String {
        let mut parts = vec![self.clusters.to_string()];
        if self.runs > 0 {
            parts.push(format!("{} random runs, each with random bounds up to these", self.runs));
        }
        let roles = joined(self.roles, " or ").to_lowercase().replace("prec", "pre-c");
        parts.push(format!("as {roles}"));

        parts.push(format!("terms ≤ {}, index ≤ {}", self.terms, self.entries));
        parts.push(match self.writes {
            0 => "writes at once".to_owned(),
            writes => counted(writes, "pending write"),
        });
        if self.reads > 0 {
            parts.push(counted(self.reads, "waiting read"));
        }
        if self.lease {
            parts.push("a lease".to_owned());
        }
        parts.push(format!("a window of {}", self.window));
        if self.inputs.contains(Inputs::Time) {
            parts.push(match self.wait {
                AGES => "all timers end at once".to_owned(),
                wait => {
                    format!("an election timeout of {TIMEOUT} ticks, which pass {wait} at a time")
                }
            });
        }

        let mut text = format!("{}. Inputs: {}", parts.join(", "), self.inputs.names());
        if self.last_inputs != Inputs::set(&[]) {
            text += &format!(". Only at the end of a run: {}", self.last_inputs.names());
        }
        text
    }
}
