//! Checks the claims about whole states, as opposed to single steps.
//!
//! These claims depend on servers, history and links, but not on messages under way. Many states
//! therefore share a verdict, which is cached. A key that omitted something could hide a violation:
//! `cached_verdicts_equal_fresh_ones` in `model/tests/tables.rs` guards the keys.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_spec::property::cluster::leader_undisturbed;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{Index, NodeId, Term};
use quorate_testbed::server::cluster::ClusterView;
use quorate_testbed::server::{PRESENT, Server};

use crate::server::ServerModel;
use crate::server::breach::Breach;
use crate::server::duties;
use crate::server::fingerprint::Fingerprint;
use crate::server::intern::ByAddress;
use crate::state_space::model::SliceModel;
use crate::state_space::progress::Benign;
use crate::state_space::slots::CacheMemory;
use crate::state_space::state::State;
use crate::state_space::table::{Cache, MemoTable, Share};
use crate::state_space::witnessed::{note_witness_in_messages, occurs_at, occurs_in};

/// The claims that read only the history and what `Summary::logs` covers. They cost the most, and few keys exist.
pub const ABOUT_LOGS: ClaimSet = ClaimSet::of(&[
    Claim::QuorumIntersection,
    Claim::LogMatching,
    Claim::CommittedIsDurable,
    Claim::QuorumLog,
    Claim::SnapshotCommitted,
]);

/// The claims that read only what `Summary::matches` covers.
pub const ABOUT_MATCHES: ClaimSet = ClaimSet::of(&[Claim::MatchIndexSound]);

/// The claims that hold while no server has a lease, and no read waits.
pub const ABOUT_READS: ClaimSet =
    ClaimSet::of(&[Claim::LinearizableRead, Claim::LeaseExclusive, Claim::ReadProgress]);

/// The cached verdicts. Each key is a fingerprint, as wide as a state's.
pub(crate) struct Verdicts {
    /// A unique number for this model. Its address would not be unique, because another model can
    /// reuse it.
    owner: u64,
    /// Whether every claim holds. This cache would grow with the states, but an old key rarely comes again.
    is_sound: Cache<Fingerprint, bool>,
    failing: Cache<Fingerprint, ClaimSet>,
    of_logs: Cache<Fingerprint, ClaimSet>,
    of_matches: Cache<Fingerprint, ClaimSet>,
    summaries: MemoTable<SliceModel, ByAddress<Server>, Summary>,
}

/// What a verdict needs to know about a server. The server itself is large, and rarely in the
/// processor's cache.
#[derive(Clone, Copy)]
struct Summary {
    /// A hash of the commit index and the log, in memory and on disk. A leader after the first adds its term.
    logs: Fingerprint,
    /// A hash of the term and the log on disk. A leader adds its log and its match indexes.
    matches: Fingerprint,
    /// The claims whose duties the server neglects.
    neglected: ClaimSet,
    has_lease: bool,
}

static OWNERS: AtomicU64 = AtomicU64::new(1);

thread_local! {
    /// This thread's last model, key and verdict. A checker asks for each claim of a state in turn.
    static LAST: Cell<(u64, Fingerprint, ClaimSet)> = Cell::default();
}

impl Verdicts {
    /// The claims that are decided here.
    pub(crate) const DECIDES: ClaimSet = Benign::CLAIMS
        .union(ABOUT_LOGS)
        .union(ABOUT_MATCHES)
        .union(ABOUT_READS)
        .union(duties::CLAIMS)
        .union(ClaimSet::of(&[Claim::NonDisruption, Claim::LeaderCompleteness]));

    pub(crate) fn new(memory: &Arc<CacheMemory>) -> Verdicts {
        Verdicts {
            owner: OWNERS.fetch_add(1, Ordering::Relaxed),
            is_sound: Cache::new(Share::one_in(10), memory),
            failing: Cache::new(Share::ANY, memory),
            of_logs: Cache::new(Share::ANY, memory),
            of_matches: Cache::new(Share::ANY, memory),
            summaries: MemoTable::new(memory, summary),
        }
    }

    /// The claims of the model's slice that are false in this state.
    pub(crate) fn of(&self, model: &SliceModel, state: &State) -> ClaimSet {
        note_witness_in_messages(model, || state);

        let rest = state.history.fingerprint() + cut_fingerprint(state.budget.cut);
        let key = state.servers.iter().fold(rest, |sum, server| sum + server.fingerprint());
        let (last_owner, last_key, last_verdict) = LAST.get();
        if last_owner == self.owner && last_key == key {
            return last_verdict;
        }

        let verdict = self.by_key(model, key, || state.clone());
        LAST.set((self.owner, key, verdict));
        verdict
    }

    pub(super) fn prefetch(&self, key: Fingerprint) {
        self.is_sound.prefetch(&key);
    }

    /// Like `of`. The key is the sum of the fingerprints of servers, history and cut links. The state
    /// itself is needed only if the verdict is not cached.
    pub(super) fn by_key(
        &self,
        model: &SliceModel,
        key: Fingerprint,
        state: impl Fn() -> State,
    ) -> ClaimSet {
        if self.is_sound.get_or(key, |_| decide(model, &state()).is_empty()) {
            return ClaimSet::NONE;
        }
        self.failing.get_or(key, |_| decide(model, &state()))
    }
}

pub(super) fn cut_fingerprint(cut: u64) -> Fingerprint {
    if cut == 0 { Fingerprint::default() } else { Fingerprint::of("cut", &cut) }
}

/// Finds what the verdicts need to know about a server, and records its witnesses.
fn summary(model: &SliceModel, ByAddress(server): ByAddress<Server>) -> Summary {
    for witness in model.coverage().missing_witnesses() {
        if occurs_at(witness, &model.slice, &server) {
            model.coverage().saw_witness(witness);
        }
    }

    let node = &server.node;
    let on_disk = &server.disk.reported.log;
    let believed = node.leadership().map(|it| {
        (node.log(), Vec::from_iter(it.peers.iter().map(|(id, peer)| (*id, peer.match_index))))
    });
    let is_later_leader = node.is_leader() && node.current_term() > Term(1);
    let leads = if is_later_leader { Some(node.current_term()) } else { None };

    Summary {
        logs: Fingerprint::of(
            "logs",
            &(node.id(), node.log(), node.commit_index(), on_disk, leads),
        ),
        matches: Fingerprint::of("matches", &(node.id(), node.current_term(), believed, on_disk)),
        neglected: ClaimSet::of(&Vec::from_iter(model.breaches(&server).iter().map(|it| it.claim))),
        has_lease: model.silent.protocol.read_view(node).lease_read(PRESENT).is_ok(),
    }
}

/// Judges a state whose verdict is not cached, and records its witnesses. Returns the false claims.
fn decide(model: &SliceModel, state: &State) -> ClaimSet {
    let Verdicts { summaries, of_logs, of_matches, .. } = &model.verdicts;
    let mut logs = state.history.fingerprint();
    let mut matches = Fingerprint::default();
    let mut broken = ClaimSet::NONE;
    let mut has_lease = false;
    for server in &state.servers {
        let summary = summaries.of(model, ByAddress(*server));
        logs = logs + summary.logs;
        matches = matches + summary.matches;
        broken = broken.union(summary.neglected);
        has_lease |= summary.has_lease;
    }

    // These slots load while the witnesses and the progress are checked.
    of_logs.prefetch(&logs);
    of_matches.prefetch(&matches);

    for witness in model.coverage().missing_witnesses() {
        if occurs_in(witness, model, state) {
            model.coverage().saw_witness(witness);
        }
    }
    if !model.slice.claims.intersection(Benign::CLAIMS).is_empty() {
        broken = broken.union(model.progress(state));
    }

    let about_logs = of_logs.get_or(logs, |_| {
        false_among(ABOUT_LOGS, model, state).union(judge_leader_completeness(state))
    });
    let about_matches = of_matches.get_or(matches, |_| false_among(ABOUT_MATCHES, model, state));
    broken = broken.union(about_logs).union(about_matches);
    if has_lease || !state.history.reads.is_empty() {
        broken = broken.union(false_among(ABOUT_READS, model, state));
    }

    if model.slice.claims.contains(Claim::NonDisruption) {
        let undisturbed = leader_undisturbed(&state.servers[0].node, Term(1));
        broken.require(Claim::NonDisruption, undisturbed);
    }
    broken
}

/// Those of these claims that the slice checks, and that are false in this state.
fn false_among(claims: ClaimSet, model: &SliceModel, state: &State) -> ClaimSet {
    let cluster = model.cluster(state);
    let mut broken = ClaimSet::NONE;
    for claim in model.slice.claims.intersection(claims).iter() {
        broken.require(claim, cluster.holds(claim));
    }
    broken
}

/// LeaderCompleteness, if a leader lacks a committed entry. Judging each election is not enough, because
/// an earlier leader can commit after it.
fn judge_leader_completeness(state: &State) -> ClaimSet {
    let mut broken = ClaimSet::NONE;
    for node in state.servers.iter().map(|server| &server.node) {
        let term = node.current_term();
        let is_later_leader = node.is_leader() && term > Term(1);
        broken.require(
            Claim::LeaderCompleteness,
            !is_later_leader || state.history.is_complete(term, node.log()),
        );
    }
    broken
}

impl SliceModel {
    /// The duties that this server neglects. Only slices with a node's settings have duties.
    #[must_use]
    pub(crate) fn breaches(&self, server: &Server) -> Vec<Breach> {
        if self.slice.node.is_none() {
            return Vec::new();
        }

        let ServerModel { protocol, limit, .. } = &self.silent;
        duties::at_rest(protocol, *limit, &server.node, self.ids())
    }

    /// The servers that would answer lease reads in this state, each with its read index. This uses
    /// the read view that each server has published.
    #[must_use]
    pub fn lease_readers(&self, state: &State) -> Vec<(NodeId, Index)> {
        self.cluster(state).lease_reads().map(|(node, index)| (node.id(), index)).collect()
    }

    /// The state as the claims about several servers see it.
    #[must_use]
    pub fn cluster<'a>(&'a self, state: &'a State) -> ClusterView<'a> {
        ClusterView {
            protocol: &self.silent.protocol,
            first: self.slice.first_configuration(),
            history: &state.history,
            servers: state.servers.iter().map(|server| (&**server, PRESENT)).collect(),
        }
    }
}
