//! Numbers the parts of states: servers, messages, histories and budgets.
//!
//! Some thousand distinct parts make up millions of states. A search gives them small
//! numbers, and keeps what the search asks about a part beside its number.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use quorate_spec::property::ClaimSet;
use quorate_spec::property::history::{Event, History};
use quorate_spec::{Envelope, Kind, NodeId};
use quorate_testbed::server::Server;
use smallvec::SmallVec;

use super::numbering::{Id, Numbering, UNKNOWN};
use crate::server::clocks::{Leeway, TimeShift};
use crate::server::fingerprint::Fingerprint;
use crate::server::intern::{Interned, content_hash};
use crate::server::{Reaction, with_sorted_gate};
use crate::state_space::model::SliceModel;
use crate::state_space::reduce::symmetry::keys_of_message;
use crate::state_space::state::{Budget, MAX_SERVERS, Net, SampledFutures, State, link};
use crate::state_space::verdicts::cut_fingerprint;
use crate::state_space::witnessed::note_witness_in_messages;

/// A state whose parts are numbers.
#[derive(Clone, PartialEq, Eq, Default)]
pub(crate) struct NumberedState {
    pub(super) servers: [Id; MAX_SERVERS],
    pub(super) history: Id,
    pub(super) budget: Id,
    pub(super) clocks: Leeway,
    pub(super) broken: ClaimSet,
    /// The messages under way, in any order.
    pub(super) net: Vec<Id>,
}

impl NumberedState {
    /// The same as `==`. Most successors differ in a server, and this finds that without a call.
    #[inline(always)]
    pub(super) fn is_same(&self, other: &NumberedState) -> bool {
        let servers = self.servers.iter().zip(&other.servers);
        servers.fold(0, |bits, (a, b)| bits | a ^ b) == 0 && self == other
    }

    /// Adds a message to those under way. A duplicate changes nothing.
    pub(super) fn send(&mut self, message: Id) {
        if !self.net.contains(&message) {
            self.net.push(message);
        }
    }

    /// Replaces or drops each message under way.
    pub(super) fn change_messages(&mut self, mut change: impl FnMut(Id) -> Option<Id>) {
        let net = self.net.as_mut_slice();
        let mut new = SmallVec::<Id, 16>::new();
        let mut kept = 0;
        for at in 0..net.len() {
            match change(net[at]) {
                Some(same) if same == net[at] => {
                    net[kept] = same;
                    kept += 1;
                }
                Some(other) => new.push(other),
                None => {}
            }
        }

        self.net.truncate(kept);
        new.iter().for_each(|message| self.send(*message));
    }
}

/// A part under each other order of the first three names, as far as this thread has asked for it.
pub(super) type Renamed = [Id; 5];

/// A part fills one cache line.
const _: () = assert!(
    size_of::<ServerPart>() == 64
        && size_of::<MessagePart>() == 64
        && size_of::<HistoryPart>() == 64
);

/// What the search asks about a server.
#[derive(Clone, Copy)]
#[repr(align(64))]
pub(super) struct ServerPart {
    pub(super) fingerprint: Fingerprint,
    pub(super) signature: u64,
    /// The server that it voted for, if that is another one.
    pub(super) candidate: Option<u8>,
    /// Whether its latest sent vote is from a past term.
    pub(super) has_old_vote: bool,
    /// Whether it is a leader whose rounds of reads can be renumbered.
    pub(super) renumbers: bool,
    /// Whether the messages that wait for its disk are not in the order of their contents.
    pub(super) is_unsorted: bool,
    /// Whether messages wait for its disk.
    pub(super) holds_messages: bool,
    /// Whether it may act.
    pub(super) has_room: bool,
    /// Whether its writes are durable at once, without and with crashes left to come.
    pub(super) sync: [bool; 2],
    /// The term on its disk.
    pub(super) term: u8,
    is_leader: bool,
    /// A hash of its term and its log, and in the lowest byte its commit index.
    log_key: u32,
    pub(super) renamed: Renamed,
    /// The server without its old vote, and also without its present one.
    pub(super) without_votes: [Id; 2],
}

/// What the search asks about a history.
#[derive(Clone, Copy)]
#[repr(align(64))]
pub(super) struct HistoryPart {
    pub(super) fingerprint: Fingerprint,
    pub(super) renamed: Renamed,
    /// The history once every disk has reached a term, by that term.
    pub(super) without_past: [Id; 8],
}

/// What the search asks about a message.
#[derive(Clone, Copy)]
#[repr(align(64))]
pub(super) struct MessagePart {
    pub(super) fingerprint: Fingerprint,
    /// What the message adds to the keys by which its sender and its receiver are sorted.
    pub(super) keys: [u64; 2],
    ends: [u8; 2],
    /// The link of a request, as a bit. No bit for a reply.
    pub(super) link: u64,
    /// A small number that no other message from this sender to this receiver has.
    pub(super) rank: u32,
    pub(super) asks_for_vote: bool,
    pub(super) may_be_late: bool,
    pub(super) renamed: Renamed,
}

impl MessagePart {
    /// The positions of the sender and the receiver.
    #[inline(always)]
    pub(super) fn ends(&self) -> [usize; 2] {
        self.ends.map(usize::from)
    }
}

/// An outcome whose parts are numbers.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct NumberedResult {
    pub(super) server: Id,
    pub(super) effect: Id,
}

/// What an operation does outside its server. Many outcomes have the same effect.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Effect {
    /// The number of the list of sent messages.
    pub(super) sent: Id,
    /// The number of the list of events, if there are any.
    pub(super) events: Option<Id>,
    pub(super) broken: ClaimSet,
    pub(super) moved: TimeShift,
}

/// The fingerprints of a budget and of its cut links alone, and its open links.
#[derive(Clone, Copy)]
pub(super) struct BudgetPart {
    pub(super) whole: Fingerprint,
    cut: Fingerprint,
    /// For each server, a bit for each server that its messages can reach.
    pub(super) open: [u8; MAX_SERVERS],
}

/// Calls `work` with the number of servers. Most slices have three, and the compiler makes a copy for
/// them, without loops over servers.
#[inline(always)]
pub(super) fn with_count<T>(model: &SliceModel, mut work: impl FnMut(usize) -> T) -> T {
    match model.slice.servers {
        3 => work(3),
        count => work(count),
    }
}

/// One thread's view of the parts. Its clones share their numbers.
#[derive(Clone)]
pub(crate) struct Parts<'a> {
    pub(crate) model: &'a SliceModel,
    pub(super) servers: Numbering<Interned<Server>, ServerPart>,
    pub(super) messages: Numbering<Interned<Envelope>, MessagePart>,
    pub(super) histories: Numbering<Interned<History>, HistoryPart>,
    pub(super) budgets: Numbering<Budget, BudgetPart>,
    /// Each effect, with the messages that it sends.
    pub(super) effects: Numbering<Effect, &'static [Id]>,
    sent: Numbering<Vec<Id>, &'static [Id]>,
    pub(super) events: Numbering<Vec<Event>, ()>,
    ranks: Arc<[[AtomicU32; MAX_SERVERS]; MAX_SERVERS]>,
}

impl<'a> Parts<'a> {
    pub(super) fn new(model: &'a SliceModel) -> Parts<'a> {
        Parts {
            model,
            servers: Numbering::default(),
            messages: Numbering::default(),
            histories: Numbering::default(),
            budgets: Numbering::default(),
            effects: Numbering::default(),
            sent: Numbering::default(),
            events: Numbering::default(),
            ranks: Default::default(),
        }
    }

    /// Learns the numbers that other threads have given. Call it before using one of them.
    #[inline]
    pub(crate) fn catch_up(&mut self) {
        self.servers.catch_up();
        self.messages.catch_up();
        self.histories.catch_up();
        self.budgets.catch_up();
        self.effects.catch_up();
        self.events.catch_up();
    }

    pub(super) fn server(&mut self, it: Interned<Server>) -> Id {
        let model = self.model;
        self.servers.number(&it, &self.model.cache_memory, || {
            let node = &it.node;
            let id = node.id();
            let term = it.disk.reported.hard_state.current_term;
            let candidate = node.voted_for().filter(|candidate| *candidate != id);
            let sync = |crashes| model.pacing(&Budget { crashes, ..Budget::default() }, it).sync;

            ServerPart {
                fingerprint: it.fingerprint(),
                signature: if model.slice.symmetric { it.signature() } else { 0 },
                is_unsorted: with_sorted_gate(it) != it,
                candidate: candidate.map(|id| id.0 as u8),
                has_old_vote: it.last_vote.is_some_and(|(of, _)| of < term),
                renumbers: node.is_leader() && node.clone().renumber_rounds() > 0,
                holds_messages: it.gate.held().next().is_some(),
                has_room: model.has_room(&it),
                sync: [sync(0), sync(1)],
                term: u8::try_from(term.0).expect("a slice has few terms"),
                is_leader: node.is_leader(),
                log_key: (content_hash(&(node.current_term(), node.log())) as u32) << 8
                    | u32::from(node.commit_index().0 as u8),
                renamed: [UNKNOWN; _],
                without_votes: [UNKNOWN; _],
            }
        })
    }

    pub(super) fn message(&mut self, it: Interned<Envelope>) -> Id {
        self.messages.number(&it, &self.model.cache_memory, || {
            let from = it.from.0 as usize;
            let to = it.to.0 as usize;
            let kind = it.message.body.kind();

            MessagePart {
                fingerprint: it.fingerprint(),
                keys: keys_of_message(it),
                ends: [from as u8, to as u8],
                link: if kind.is_request() { link(it.from, it.to) } else { 0 },
                rank: self.ranks[from][to].fetch_add(1, Ordering::Relaxed),
                asks_for_vote: kind == Kind::RequestVote,
                may_be_late: self.model.may_be_late(it),
                renamed: [UNKNOWN; _],
            }
        })
    }

    pub(super) fn history(&mut self, it: Interned<History>) -> Id {
        self.histories.number(&it, &self.model.cache_memory, || HistoryPart {
            fingerprint: it.fingerprint(),
            renamed: [UNKNOWN; _],
            without_past: [UNKNOWN; _],
        })
    }

    pub(super) fn budget(&mut self, it: Budget) -> Id {
        self.budgets.number(&it, &self.model.cache_memory, || BudgetPart {
            whole: Fingerprint::of("budget", &it),
            cut: cut_fingerprint(it.cut),
            open: std::array::from_fn(|from| {
                let open = self.model.ids().filter(|to| it.is_open(NodeId(from as u64), *to));
                open.fold(0, |bits, to| bits | 1 << to.0)
            }),
        })
    }

    pub(super) fn step(&mut self, it: &Reaction) -> NumberedResult {
        let messages: Vec<Id> = it.sent.iter().map(|envelope| self.message(*envelope)).collect();
        let memory = &self.model.cache_memory;
        let sent = self.sent.number(&messages, memory, || messages.clone().leak());
        let events = if it.events.is_empty() {
            None
        } else {
            Some(self.events.number(&it.events, memory, || ()))
        };

        let effect = Effect { sent, events, broken: it.broken, moved: it.moved };
        let effect = self.effects.number(&effect, memory, || self.sent[sent]);
        NumberedResult { server: self.server(it.server), effect }
    }

    /// The state as numbers.
    pub(crate) fn numbers(&mut self, state: &State) -> NumberedState {
        let mut servers = [0; MAX_SERVERS];
        for (at, server) in state.servers.iter().enumerate() {
            servers[at] = self.server(*server);
        }

        let history = self.history(state.history);
        let budget = self.budget(state.budget);
        let net = state.net.iter().map(|it| self.message(*it)).collect();
        NumberedState { servers, net, history, budget, clocks: state.clocks, broken: state.broken }
    }

    /// The state that these numbers stand for.
    pub(crate) fn state(&self, numbers: &NumberedState) -> State {
        let count = self.model.slice.servers;
        let mut net: Net = numbers.net.iter().map(|id| *self.messages.value(*id)).collect();
        net.sort_unstable();
        State {
            servers: numbers.servers[..count].iter().map(|id| *self.servers.value(*id)).collect(),
            net,
            history: *self.histories.value(numbers.history),
            budget: *self.budgets.value(numbers.budget),
            clocks: numbers.clocks,
            broken: numbers.broken,
            sampled: SampledFutures::All,
        }
    }

    /// The fingerprint of the servers and the history. Steps that only move messages keep it.
    #[inline]
    pub(crate) fn core_fingerprint(&self, state: &NumberedState) -> Fingerprint {
        // Servers and messages contain their ids, so a sum depends on their positions.
        let history = self.histories[state.history].fingerprint;
        with_count(
            self.model,
            #[inline(always)]
            |count| {
                state.servers[..count]
                    .iter()
                    .fold(history, |sum, id| sum + self.servers[*id].fingerprint)
            },
        )
    }

    /// Groups states by the log of the leader, or of another server in the latest term. Few steps change
    /// that log. States with the same servers and history have the same key, because they share a verdict.
    #[inline]
    pub(crate) fn order_key(&self, state: &NumberedState) -> u64 {
        let servers = state.servers[..self.model.slice.servers].iter().map(|id| &self.servers[*id]);
        let (_, _, log_key) =
            servers.map(|it| (it.term, it.is_leader, it.log_key)).max().unwrap_or_default();
        u64::from(log_key) << u32::BITS | u64::from(self.core_fingerprint(state).0[1])
    }

    /// The fingerprint of the whole state.
    #[inline]
    pub(crate) fn fingerprint(&self, state: &NumberedState) -> Fingerprint {
        let mut sum = self.core_fingerprint(state) + self.budgets[state.budget].whole;
        for id in &state.net {
            sum = sum + self.messages[*id].fingerprint;
        }
        if !state.broken.is_empty() {
            sum = sum + Fingerprint::of("broken", &state.broken);
        }
        if state.clocks.has_time() {
            sum = sum + Fingerprint::of_bytes(&state.clocks.packed().to_le_bytes(), 1);
        }
        sum
    }

    /// Does for each state what [`SliceModel::false_claims`] does.
    pub(crate) fn false_claims(&self, states: &[NumberedState]) -> Vec<ClaimSet> {
        let model = self.model;
        let verdicts = &model.verdicts;

        // Start all loads first, so that the processor waits for their memory only once.
        let key = |it: &NumberedState| self.core_fingerprint(it) + self.budgets[it.budget].cut;
        let keys: Vec<Fingerprint> = states.iter().map(key).collect();
        keys.iter().for_each(|key| verdicts.prefetch(*key));

        // `broken` has the claims that steps have violated, and the verdict adds the claims about the state.
        let false_claims = |(state, key): (&NumberedState, Fingerprint)| {
            note_witness_in_messages(model, || self.state(state));
            let verdict = verdicts.by_key(model, key, || self.state(state));
            state.broken.union(verdict).intersection(model.slice.claims)
        };
        states.iter().zip(keys).map(false_claims).collect()
    }
}
