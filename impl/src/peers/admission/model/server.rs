//! One server of the model: the real protocol, register and admission, and what the claims need to know of it.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_spec::{
    Configuration, Durable, Duration, Effects, EntryId, Envelope, Index, Input, Instant, Limit,
    Moment, Node, NodeId, Params, Persist, Protocol, Sound, Term,
};

use crate::peers::DirectoryId;
use crate::peers::admission::{Admission, AdmissionEvent, Claimant, Ruling, Speaker};
use crate::peers::founding::{FoundingEvent, FoundingPlan, PeerRecords};
use crate::peers::history::PeerHistory;
use crate::peers::introduction::{Introduction, Location};
use crate::peers::records_file::{parse, print};

const PARAMS: Params =
    Params { max_in_flight: 0, ..Params::new(Duration(10), Duration(1)).naive() };
const PROTOCOL: Protocol = Protocol { rules: Sound, params: PARAMS };
const NOW: Moment = Moment { now: Instant(100), draw: 0 };

/// The server whose disk is copied or emptied.
pub(super) const SUSPECT: NodeId = NodeId(0);
/// The server that collects evidence about the suspect.
pub(super) const WITNESS: NodeId = NodeId(1);
/// The server that joins.
pub(super) const NEW: NodeId = NodeId(3);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Origin {
    Intact,
    Readmitted,
    Copy,
    /// A copy that has heard a peer that knows.
    ToldCopy,
    Twin,
    Emptied,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Disk {
    pub(super) origin: Origin,
    id: NodeId,
    pub(super) durable: Durable,
    pub(super) records: Arc<PeerRecords>,
    /// The history, and what the server knew when it saved it.
    saved: (PeerHistory, Knowledge),
    /// The term of each entry, also of compacted ones.
    pub(super) terms: Vec<Term>,
}

impl Disk {
    pub(super) fn empty(id: NodeId, origin: Origin, founders: BTreeSet<NodeId>) -> Disk {
        let durable = Durable::genesis(Configuration::of(founders.iter().copied()));
        let directory = DirectoryId::new(10 * id.0 + 1 + u64::from(origin == Origin::Emptied));
        let records = Arc::new(PeerRecords::fresh(id, directory, FoundingPlan::of(founders)));
        Disk { origin, id, durable, records, saved: Default::default(), terms: Vec::new() }
    }

    pub(super) fn directory(&self) -> Option<DirectoryId> {
        self.records.directory
    }
}

/// What a server can know. The model collects it apart from the code that it checks.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Knowledge {
    /// The suspect's last accepted process, its term and vote, and its last committed entry.
    pub(super) process: u64,
    pub(super) vote: (Term, Option<NodeId>),
    pub(super) entry: EntryId,
    /// Whether a member has named the suspect's first directory.
    pub(super) was_warned: bool,
    /// The terms of the server's own committed entries.
    pub(super) committed: Vec<Term>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Server {
    pub(super) node: Node,
    pub(super) admission: Admission,
    pub(super) disk: Disk,
    pub(super) unwritten: Vec<Persist>,
    pub(super) at_start: Durable,
    pub(super) process: u64,
    /// Zero unless the server has moved.
    pub(super) address: u64,
    /// Where this server looks for the suspect, and which process it has reached there.
    pub(super) route: (u64, Option<u64>),
    pub(super) knows: Knowledge,
    /// Whether it has accepted a copy, for lack of evidence.
    pub(super) was_fooled: bool,
    /// The claims that it has broken, and the witnesses that it has shown.
    pub(super) shows: BTreeSet<&'static str>,
}

impl Server {
    /// The register and the history pass through the texts of their files.
    pub(super) fn start(mut disk: Disk, process: u64) -> Server {
        let number = DirectoryId::number(disk.directory());
        let mut records =
            parse(disk.id, number, &print(&disk.records), None).expect("the register is intact");
        if disk.durable.log.last() == EntryId::ZERO {
            records = records.step(FoundingEvent::HasNoLog);
        }
        disk.records = Arc::new(records);
        let history = read(&disk.saved.0, &disk.saved.0);
        let node = PROTOCOL.start(disk.id, disk.durable.clone(), NOW);
        let mut server = Server {
            node: node.clone(),
            admission: Admission::new(disk.id, disk.directory(), history),
            unwritten: Vec::new(),
            at_start: disk.durable.clone(),
            process,
            address: 0,
            route: (0, None),
            knows: disk.saved.1.clone(),
            was_fooled: false,
            shows: BTreeSet::new(),
            disk,
        };
        server.admit(AdmissionEvent::Members(&server.members()));
        server.admit(AdmissionEvent::Started(&node, process));
        server.end_timers();
        server
    }

    pub(super) fn save(&mut self) {
        self.disk.saved = (self.admission.history.clone(), self.knows.clone());
    }

    pub(super) fn save_first_file(&mut self) {
        self.disk.saved.0 = read(&self.admission.history, &self.disk.saved.0);
    }

    pub(super) fn id(&self) -> NodeId {
        self.disk.id
    }

    pub(super) fn is_healthy(&self) -> bool {
        matches!(self.disk.origin, Origin::Intact | Origin::Readmitted)
    }

    pub(super) fn members(&self) -> BTreeSet<NodeId> {
        self.node.log().configuration().members().collect()
    }

    pub(super) fn show(&mut self, name: &'static str, happens: bool) {
        self.shows.extend(happens.then_some(name));
    }

    /// Like `ruling_on` of the transport.
    pub(super) fn admit(&mut self, event: AdmissionEvent<'_>) -> Ruling {
        for _ in 0..16 {
            self.admission.step(AdmissionEvent::Recorded(&self.disk.records), &mut Vec::new());
            let ruling = self.admission.step(event, &mut Vec::new());
            let Ruling::Record(change) = ruling else { return ruling };
            self.disk.records = Arc::new(self.disk.records.step(change));
        }
        panic!("the register never stops changing");
    }

    pub(super) fn claimant(&self) -> Claimant {
        let (id, directory, process) = (self.id(), self.disk.directory(), self.process);
        Claimant {
            id,
            directory,
            founders: self.disk.records.fingerprint(id),
            belonging: self.disk.records.belonging(),
            process,
            has_room: true,
        }
    }

    pub(super) fn introduction(&self) -> Introduction {
        let named = self.members().into_iter().chain([self.id()]);
        let nodes = named.map(|id| (id, Location::default())).collect();
        Introduction { nodes, testimony: self.admission.testimony(), ..Introduction::default() }
    }

    /// Returns the reply, which may leave after [`Server::sync`].
    pub(super) fn step(&mut self, input: Input) -> Option<Envelope> {
        let mut effects = Effects::default();
        PROTOCOL.step(&mut self.node, NOW, input, &mut effects);
        self.admission.step(AdmissionEvent::Members(&self.members()), &mut Vec::new());
        self.admission.step(AdmissionEvent::Stepped(&self.node), &mut Vec::new());
        self.unwritten.extend(effects.persist);
        effects.send.pop().map(|it| Envelope { from: self.id(), to: it.to, message: it.message })
    }

    pub(super) fn sync(&mut self) {
        while !self.unwritten.is_empty() {
            let Persist { id, write } = self.unwritten.remove(0);
            self.disk.durable.apply(&write);
            self.step(Input::Persisted(id));
        }
        self.node.renumber_writes();
        let (log, commit) = (self.node.log(), self.node.commit_index());
        self.disk.terms.truncate(log.base().index.0 as usize);
        self.disk.terms.extend(log.ids_after(log.base().index).map(|id| id.term));
        let committed = &mut self.knows.committed;
        committed.extend(self.disk.terms.iter().take(commit.0 as usize).skip(committed.len()));
        let suspect = self.node.leadership().and_then(|it| it.peers.get(&SUSPECT));
        if let Some(index) = suspect.map(|it| it.match_index.min(commit))
            && self.id() == WITNESS
            && !self.admission.is_old_copy(SUSPECT)
            && !self.admission.readmitted.contains(&SUSPECT)
        {
            self.knows.entry = self.knows.entry.max(self.entry(index));
        }
    }

    pub(super) fn entry(&self, index: Index) -> EntryId {
        self.node.log().term_at(index).map_or(EntryId::ZERO, |term| EntryId { term, index })
    }

    pub(super) fn request(&mut self, to: NodeId) -> Option<Envelope> {
        self.sync();
        let request = PROTOCOL.poll_transmit(&mut self.node, to, NOW.now, Limit { entries: 9 })?;
        Some(Envelope { from: self.id(), to, message: request.message })
    }

    fn end_timers(&mut self) {
        self.node.rebase(&PARAMS, Instant(1_000), NOW.now);
    }

    /// Ends an action. With `is_one_pair`, only the witness and the new server keep evidence, and only about the suspect. That is as if
    /// the others had lost their history, and the scenarios give both servers each role.
    pub(super) fn settle(&mut self, is_one_pair: bool) {
        self.end_timers();
        for peer in self.admission.connected.clone() {
            self.admit(AdmissionEvent::Disconnected { peer, is_named: true });
        }
        let is_kept =
            |id: &NodeId| !is_one_pair || *id == SUSPECT && [WITNESS, NEW].contains(&self.disk.id);
        self.admission.history.marks.retain(|id, _| is_kept(id));
        self.admission
            .speakers
            .retain(|id, it| is_one_pair && is_kept(id) || *it != Speaker::Healthy);
        if self.admission.history.is_urgent_after(&self.disk.saved.0) {
            self.save();
        }
    }
}

/// What a start reads, if the file `history` was saved from the first value and `evidence` from the second.
fn read(first: &PeerHistory, second: &PeerHistory) -> PeerHistory {
    let mut history = PeerHistory::parse(&first.print()[0]).expect("the history is intact");
    history.add_evidence(&second.print()[1]).expect("the evidence is intact");
    history
}
