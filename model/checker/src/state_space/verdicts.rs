//! Checks the claims about whole states, as opposed to single steps.
//!
//! These claims depend on servers, history and links, but not on messages under way. Many states
//! therefore share a verdict, which is cached.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_spec::property::cluster::leader_undisturbed;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{Index, NodeId, Term};
use quorate_testbed::rules::witness::Witness;
use quorate_testbed::server::cluster::ClusterView;
use quorate_testbed::server::{PRESENT, Server};

use crate::server::ServerModel;
use crate::server::duties::{self, Breach};
use crate::server::fingerprint::Fingerprint;
use crate::server::intern::ByAddress;
use crate::state_space::model::SliceModel;
use crate::state_space::progress::Benign;
use crate::state_space::slots::CacheMemory;
use crate::state_space::state::State;
use crate::state_space::table::{Cache, MemoTable};
use crate::state_space::witnessed::occurs_in;

/// The claims that read only what `logs_key` covers. They cost the most, and few keys exist.
pub const ABOUT_LOGS: ClaimSet = ClaimSet::of(&[
    Claim::QuorumIntersection,
    Claim::LogMatching,
    Claim::CommittedIsDurable,
    Claim::QuorumLog,
    Claim::SnapshotCommitted,
]);

/// The other claims about several servers.
const ABOUT_ROLES: ClaimSet = ClaimSet::of(&[
    Claim::MatchIndexSound,
    Claim::LinearizableRead,
    Claim::LeaseExclusive,
    Claim::ReadProgress,
]);

/// The cached verdicts. Each key is a fingerprint, as wide as a state's.
pub(crate) struct Verdicts {
    /// A unique number for this model. Its address would not be unique, because another model can
    /// reuse it.
    owner: u64,
    /// Whether every claim holds. This is the largest cache of a search, so its entries are small.
    is_sound: Cache<Fingerprint, bool>,
    failing: Cache<Fingerprint, ClaimSet>,
    of_logs: Cache<Fingerprint, ClaimSet>,
    logs: MemoTable<(), ByAddress<Server>, Fingerprint>,
    duties: MemoTable<SliceModel, ByAddress<Server>, ClaimSet>,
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
        .union(ABOUT_ROLES)
        .union(duties::CLAIMS)
        .union(ClaimSet::of(&[Claim::NonDisruption]));

    pub(crate) fn new(memory: &Arc<CacheMemory>) -> Verdicts {
        let owner = OWNERS.fetch_add(1, Ordering::Relaxed);
        let logs = MemoTable::new(memory, |(), ByAddress(it): ByAddress<Server>| {
            let (node, on_disk) = (&it.node, &it.disk.reported.log);
            Fingerprint::of("logs", &(node.id(), node.log(), node.commit_index(), on_disk))
        });
        let duties =
            MemoTable::new(memory, |model: &SliceModel, ByAddress(server): ByAddress<Server>| {
                ClaimSet::of(&Vec::from_iter(model.breaches(&server).iter().map(|it| it.claim)))
            });
        let (is_sound, failing, of_logs) =
            (Cache::new(memory), Cache::new(memory), Cache::new(memory));
        Verdicts { owner, is_sound, failing, of_logs, logs, duties }
    }

    /// The claims of the model's slice that are false in this state.
    pub(crate) fn of(&self, model: &SliceModel, state: &State) -> ClaimSet {
        let rest = state.history.fingerprint() + cut_fingerprint(state.budget.cut);
        let key = state.servers.iter().fold(rest, |sum, server| sum + server.fingerprint());
        let last = LAST.get();
        if (last.0, last.1) == (self.owner, key) {
            return last.2;
        }
        let verdict = self.by_key(model, key, || state.clone());
        LAST.set((self.owner, key, verdict));
        verdict
    }

    pub(super) fn prefetch(&self, key: Fingerprint) {
        self.is_sound.prefetch(&key);
    }

    /// The same by the sum of the fingerprints of servers, history and cut links. The state itself is
    /// needed only if the verdict is not cached.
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

/// A hash of the history, and of each server's commit index and log, in memory and on disk.
fn logs_key(model: &SliceModel, state: &State) -> Fingerprint {
    let logs = state.servers.iter().map(|server| model.verdicts.logs.of(&(), ByAddress(*server)));
    logs.fold(state.history.fingerprint(), |sum, log| sum + log)
}

fn decide(model: &SliceModel, state: &State) -> ClaimSet {
    let unseen = |witness: &Witness| !model.coverage().has_witness(*witness);
    for witness in Witness::ALL.into_iter().filter(unseen) {
        if occurs_in(witness, model, state) {
            model.coverage().saw_witness(witness);
        }
    }
    let mut broken = ClaimSet::NONE;
    if model.slice.node.is_some() {
        let neglected =
            state.servers.iter().map(|it| model.verdicts.duties.of(model, ByAddress(*it)));
        broken = neglected.fold(broken, ClaimSet::union);
    }
    if !model.slice.claims.intersection(Benign::CLAIMS).is_empty() {
        broken = broken.union(model.progress(state));
    }
    let cluster = model.cluster(state);
    let failing = |claims: ClaimSet| {
        let mut broken = ClaimSet::NONE;
        for claim in model.slice.claims.intersection(claims).iter() {
            broken.require(claim, cluster.holds(claim));
        }
        broken
    };
    let of_logs = model.verdicts.of_logs.get_or(logs_key(model, state), |_| failing(ABOUT_LOGS));
    broken = broken.union(of_logs).union(failing(ABOUT_ROLES));
    if model.slice.claims.contains(Claim::NonDisruption) {
        let undisturbed = leader_undisturbed(&state.servers[0].node, Term(1));
        broken.require(Claim::NonDisruption, undisturbed);
    }
    broken
}

impl SliceModel {
    /// The duties that this server neglects. Only slices with a node's settings have duties.
    #[must_use]
    pub fn breaches(&self, server: &Server) -> Vec<Breach> {
        let ServerModel { protocol, limit, .. } = &self.silent;
        let neglected = |_| duties::at_rest(protocol, *limit, &server.node, self.ids());
        self.slice.node.map_or_else(Vec::new, neglected)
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
