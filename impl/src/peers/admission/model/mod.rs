//! The Stateright model of admission. Its servers run `Protocol::step`, `PeerRecords::step` and `Admission::step`.
//!
//! Any server may call any other at any time, and send it the request that is due. A request arrives at once or
//! never. A [`Scenario`] adds elections, crashes, copies and the like, each once and in any order.

mod link;
mod scenarios;
mod server;

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, Mutex};

use quorate_spec::{Input, NodeId};
use stateright::{Model, Property};

use self::link::*;
use self::server::{Disk, NEW, Origin, SUSPECT, Server};
use super::AdmissionEvent;
use crate::peers::DirectoryId;
use crate::peers::founding::DirectoryMatch;
use crate::runtime::lock::lock;
use crate::testing::models::{NodeModel, fingerprint};

/// A number is the place of a server. Places 0 to 2 have the founders, and place 3 a new server.
/// A twin takes the last free place.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Action {
    Connect(usize, usize),
    Request(usize, usize),
    RequestWithoutReply(usize, usize),
    Campaign(usize),
    ProposeTwo(usize),
    Compact(usize),
    AddLearner(usize),
    RemoveSuspect(usize),
    Restart(usize),
    /// Loses the writes that are not durable, and the history since its last save.
    Crash(usize),
    /// The file `history` is new, and the file `evidence` is not.
    CrashBetweenFiles(usize),
    SaveHistory(usize),
    StopForGood(usize),
    StartEmptiedToJoin(usize),
    StartEmptiedToFound(usize),
    StartNewServer,
    // These happen to the suspect.
    CopyDisk,
    StartOnCopy,
    PutDiskBack,
    Readmit,
    Move,
    StartTwin,
}

#[derive(Default)]
struct Scenario {
    /// The run that leads from three empty founders to the first state.
    before: Vec<Action>,
    /// One action of each list may happen.
    once: Vec<Vec<Action>>,
    /// The actions that may happen at any time.
    always: Vec<Action>,
    witnesses: Vec<Property<Scenario>>,
    /// See [`Server::settle`].
    is_one_pair: bool,
    /// The suspect may report, or crash, before its writes are durable.
    has_slow_disk: bool,
    /// A snapshot arrives without an introduction.
    snapshots_overtake: bool,
    /// Servers remember which of the suspect's processes they have reached.
    follows_processes: bool,
    /// The results of actions, by a fingerprint of all their inputs.
    results: Mutex<HashMap<u64, [Shared; 2]>>,
}

/// A server with its fingerprint. Few distinct servers make up many states.
#[derive(Clone)]
struct Shared(u64, Arc<Server>);

impl From<Server> for Shared {
    fn from(server: Server) -> Shared {
        Shared(fingerprint(&server), Arc::new(server))
    }
}

impl Hash for Shared {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(self.0);
    }
}

impl PartialEq for Shared {
    fn eq(&self, other: &Shared) -> bool {
        self.0 == other.0
    }
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.1.fmt(f)
    }
}

#[derive(Clone, PartialEq, Hash, Debug, Default)]
struct Servers {
    running: [Option<Shared>; 4],
    /// The suspect, as it would start on its other disk.
    shelf: Option<Shared>,
    /// One bit for each list of [`Scenario::once`].
    spent: u16,
}

impl Servers {
    fn all(&self) -> impl Iterator<Item = &Server> {
        self.running.iter().flatten().map(|it| &*it.1)
    }

    fn any(&self, is: impl Fn(&Server) -> bool) -> bool {
        self.all().any(is)
    }

    fn show(&self, name: &str) -> bool {
        self.any(|it| it.shows.contains(name))
    }

    fn at(&self, place: usize) -> Option<&Server> {
        self.running[place].as_ref().map(|it| &*it.1)
    }
}

fn founders() -> BTreeSet<NodeId> {
    [0, 1, 2].map(NodeId).into()
}

impl Scenario {
    /// `None` if the action is impossible.
    fn apply(&self, state: &Servers, action: Action) -> Option<Servers> {
        use Action::*;
        let mut next = state.clone();
        match action {
            Connect(from, to) | Request(from, to) | RequestWithoutReply(from, to) => {
                let [sender, receiver] = self.between(state, [from, to], action)?;
                (next.running[from], next.running[to]) = (Some(sender), Some(receiver));
            }
            StopForGood(at) => next.running[at] = None,
            StartNewServer => {
                let disk = Disk::empty(NEW, Origin::Intact, BTreeSet::new());
                next.running[3] = Some(Server::start(disk, 100).into());
            }
            CopyDisk => next.shelf = Some(self.alone(state, 0, action)?),
            StartTwin => {
                let place = state.running.iter().rposition(Option::is_none)?;
                next.running[place] = Some(self.alone(state, 0, action)?);
            }
            StartOnCopy => {
                next.running[0] = Some(next.shelf.take()?);
                if self.once.iter().any(|it| it.contains(&PutDiskBack)) {
                    next.shelf = Some(self.alone(state, 0, Restart(0))?);
                }
            }
            // Once a copy has passed, the first disk may be the older one.
            PutDiskBack if state.any(|it| it.was_fooled) => return None,
            PutDiskBack => {
                next.running[0] = Some(next.shelf.take().filter(|it| it.1.is_healthy())?)
            }
            Readmit if !state.any(|it| it.admission.is_old_copy(SUSPECT)) => return None,
            Readmit | Move => next.running[0] = Some(self.alone(state, 0, action)?),
            // Before the cluster has begun, an emptied disk has lost nothing.
            StartEmptiedToFound(_) if !has_begun(state) => return None,
            Campaign(at)
            | ProposeTwo(at)
            | Compact(at)
            | AddLearner(at)
            | RemoveSuspect(at)
            | Restart(at)
            | Crash(at)
            | CrashBetweenFiles(at)
            | SaveHistory(at)
            | StartEmptiedToJoin(at)
            | StartEmptiedToFound(at) => next.running[at] = Some(self.alone(state, at, action)?),
        }
        (next != *state).then_some(next)
    }

    fn between(&self, state: &Servers, places: [usize; 2], action: Action) -> Option<[Shared; 2]> {
        let [from, to] = places.map(|at| state.running[at].as_ref());
        let pair = [from?, to?];
        let other = pair.iter().find(|it| it.1.id() != SUSPECT)?;
        let is_there = |it: &&Server| it.id() == SUSPECT && it.address == other.1.route.0;
        let at_address = state.all().find(is_there).map(|it| it.process);
        Some(self.result(fingerprint(&(pair, action, at_address)), || {
            let [mut from, mut to] = pair.map(|it| Server::clone(&it.1));
            let mut link = Link { scenario: self, from: &mut from, to: &mut to, at_address };
            link.check_evidence();
            match action {
                Action::Connect(..) => link.connect(),
                _ => link.exchange(matches!(action, Action::RequestWithoutReply(..))),
            };
            link.check_evidence();
            [from, to].map(|it| self.settled(it))
        }))
    }

    fn alone(&self, state: &Servers, at: usize, action: Action) -> Option<Shared> {
        let server = state.running[at].as_ref()?;
        let [next, _] = self.result(fingerprint(&(server, action)), || {
            [self.settled(act(Server::clone(&server.1), action)), server.clone()]
        });
        Some(next)
    }

    fn result(&self, inputs: u64, compute: impl FnOnce() -> [Shared; 2]) -> [Shared; 2] {
        lock(&self.results).entry(inputs).or_insert_with(compute).clone()
    }

    fn settled(&self, mut server: Server) -> Shared {
        server.settle(self.is_one_pair);
        let is_accused = server.admission.is_old_copy(server.id());
        server.show(HEALTHY_IS_ADMITTED, server.is_healthy() && is_accused);
        server.show(COMMITS_ARE_KEPT, !server.disk.terms.starts_with(&server.knows.committed));
        let has_met_emptied =
            server.disk.records.judge(SUSPECT, DirectoryId::new(2)) == DirectoryMatch::Same;
        let would_add_it = has_met_emptied && server.admission.witness_of_loss(SUSPECT).is_none();
        server.show(EMPTIED_IS_REFUSED, would_add_it && server.knows.was_warned);
        server.into()
    }
}

/// An action that concerns one server.
fn act(mut server: Server, action: Action) -> Server {
    use Action::*;
    let mut target = server.node.log().configuration().destination();
    let (id, was_fooled) = (server.id(), server.was_fooled);
    let on_copy = |mut server: Server, origin| {
        server.save();
        server.disk.origin = origin;
        Server::start(server.disk, 200)
    };
    match action {
        Campaign(_) => _ = server.step(Input::Campaign),
        ProposeTwo(_) => _ = server.step(Input::Propose { count: 2 }),
        Compact(_) => _ = server.step(Input::SnapshotTaken { index: server.node.commit_index() }),
        AddLearner(_) => {
            target.learners.insert(NEW);
            server.step(Input::ChangeMembers(target));
        }
        RemoveSuspect(_) => {
            target.voters.remove(&SUSPECT);
            server.step(Input::ChangeMembers(target));
        }
        SaveHistory(_) => server.save(),
        Readmit => {
            server.admit(AdmissionEvent::Readmitted);
            server.disk.origin = Origin::Readmitted;
            server.save();
        }
        Restart(at) => return act(act(server, SaveHistory(at)), Crash(at)),
        CrashBetweenFiles(at) => {
            server.save_first_file();
            return act(server, Crash(at));
        }
        Crash(_) => {
            if server.disk.origin == Origin::Readmitted {
                server.disk.origin = Origin::Copy;
            }
            return Server { was_fooled, ..Server::start(server.disk, server.process + 1) };
        }
        Move => return Server { address: 1, ..act(server, Restart(0)) },
        CopyDisk => return on_copy(server, Origin::Copy),
        StartTwin => return Server { address: 2, ..on_copy(server, Origin::Twin) },
        StartEmptiedToJoin(_) => {
            return Server::start(Disk::empty(id, Origin::Emptied, [].into()), 300);
        }
        StartEmptiedToFound(_) => {
            return Server::start(Disk::empty(id, Origin::Emptied, founders()), 300);
        }
        _ => unreachable!("{action:?} concerns more than one server"),
    }
    server.sync();
    server
}

/// Whether the witness has heard another server.
fn has_begun(state: &Servers) -> bool {
    state.at(1).is_some_and(|it| !it.admission.history.marks.is_empty())
}

impl Model for Scenario {
    type State = Servers;
    type Action = Action;

    fn init_states(&self) -> Vec<Servers> {
        let mut state = Servers::default();
        for (place, id) in state.running.iter_mut().zip(founders()) {
            *place = Some(Server::start(Disk::empty(id, Origin::Intact, founders()), 100).into());
        }
        vec![self.before.iter().fold(state, |state, it| self.apply(&state, *it).unwrap_or(state))]
    }

    fn actions(&self, state: &Servers, actions: &mut Vec<Action>) {
        let left = self.once.iter().enumerate().filter(|(at, _)| state.spent >> at & 1 == 0);
        actions.extend(self.always.iter().chain(left.flat_map(|(_, list)| list)));
    }

    fn next_state(&self, state: &Servers, action: Action) -> Option<Servers> {
        let mut next = self.apply(state, action)?;
        let mut lists = self.once.iter().enumerate();
        let list = lists.find(|(at, list)| state.spent >> at & 1 == 0 && list.contains(&action));
        next.spent |= list.map_or(0, |(at, _)| 1 << at);
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let claim = Property::<Self>::always;
        let claims = [
            claim(HEALTHY_IS_ADMITTED, |_, it| !it.show(HEALTHY_IS_ADMITTED)),
            claim(EVIDENCE_IS_TRUE, |_, it| !it.show(EVIDENCE_IS_TRUE)),
            claim(OLD_COPY_IS_REFUSED, |_, it| !it.show(OLD_COPY_IS_REFUSED)),
            claim(OLD_COPY_STAYS_OUT, |_, it| !it.show(OLD_COPY_STAYS_OUT)),
            claim(EMPTIED_IS_REFUSED, |_, it| !it.show(EMPTIED_IS_REFUSED)),
            claim(TWIN_IS_REFUSED, |_, it| !it.show(TWIN_IS_REFUSED)),
            claim(COMMITS_ARE_KEPT, |_, it| !it.show(COMMITS_ARE_KEPT)),
        ];
        claims.into_iter().chain(self.witnesses.clone()).collect()
    }
}

impl NodeModel for Scenario {
    /// A healthy server does not accept a healthy member yet. A new cluster needs all its founders.
    fn waits(&self, state: &Servers) -> bool {
        let healthy = || state.all().filter(|it| it.is_healthy());
        let refuses = |it: &Server, peer: &Server| {
            let (id, records) = (peer.id(), &it.disk.records);
            let is_lost = id == SUSPECT && it.route.0 != peer.address && !it.was_fooled;
            let is_met = records.judge(id, peer.disk.directory()) == DirectoryMatch::Same;
            let accepts = is_met && !records.is_founding() && !it.admission.is_old_copy(id);
            id != it.id() && (is_lost || !accepts) && it.node.log().configuration().is_member(id)
        };
        (has_begun(state) || healthy().count() >= 3)
            && healthy().any(|it| healthy().any(|peer| refuses(it, peer)))
    }

    fn is_fault(&self, action: &Action) -> bool {
        !matches!(action, Action::Connect(..) | Action::Request(..))
    }
}
