//! Checks with Stateright how clusters are founded, joined and given an id.
//!
//! The nodes run [`PeerRecords::step`], show each other their cards, and restart from the texts of their files. Any
//! card may be lost, and one may be late. The model in `admission` runs the same records behind the TCP handshake.

use stateright::{Model, Property};

use super::*;
use crate::peers::card::Card;
use crate::peers::records_file::{parse, print, print_adopted};
use crate::testing::models::{EVERY_WAIT_ENDS, NodeModel, breaks, holds};

/// No directory changes its id, and the members of one cluster have one id.
const ONE_ID: &str = "NoTwoIdsShareAMember";
/// Nodes exchange packets only within their cluster.
const NO_MIX: &str = "ClustersNeverMix";
/// Members of one cluster never refuse each other.
const HEALTHY_IS_ADMITTED: &str = "HealthyIsAdmitted";
/// Founders that wait for an operator begin no cluster by themselves.
const NEEDS_INIT: &str = "NoClusterWithoutInit";

/// The cluster of the founders, or the old one.
const OURS: u8 = 0;
const FOREIGN: u8 = 1;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Server {
    records: PeerRecords,
    /// The cluster whose data the disk has. The model tracks it apart from the code that it checks.
    home: Option<u8>,
    /// The first id that the directory had.
    had: Option<FoundingId>,
    /// How many entries of the log the process has applied.
    applied: usize,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct World {
    servers: Vec<Server>,
    late: Option<(usize, usize, Card)>,
    lost_disks: u64,
    has_word: bool,
    /// The ids that leaders of our cluster have logged.
    log: Vec<FoundingId>,
    broken: BTreeSet<&'static str>,
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Action {
    Show { from: usize, to: usize },
    ShowLate { from: usize, to: usize },
    Arrive,
    Crash(usize),
    LoseDisk(usize),
    LoseAdoptedId(usize),
    BeginInit(usize),
    Init(usize),
    ProposeId(usize),
    Apply(usize),
}

struct Scenario {
    first: Vec<Server>,
    /// The actions beside cards and crashes.
    further: Vec<Action>,
    most_lost_disks: u64,
    witnesses: Vec<Property<Scenario>>,
}

fn server(id: usize, directory: u64, plan: FoundingPlan) -> Server {
    let home = (!plan.founders.is_empty()).then_some(OURS);
    let records = PeerRecords::fresh(NodeId(id as u64), DirectoryId::new(directory), plan);
    Server { records, home, had: None, applied: 0 }
}

/// Three founders. With `needs_init`, two operators call `init` at once, at different founders.
fn founding(needs_init: bool, most_lost_disks: u64) -> Scenario {
    let plan = FoundingPlan { needs_init, ..FoundingPlan::of([0, 1, 2].map(NodeId)) };
    let mut further = Vec::from([0, 1, 2].map(Action::LoseDisk));
    if needs_init {
        further.extend([0, 1].into_iter().flat_map(|at| [Action::BeginInit(at), Action::Init(at)]));
    }

    let witness = Property::<Scenario>::sometimes;
    Scenario {
        first: Vec::from([0, 1, 2].map(|id| server(id, 10 + id as u64, plan.clone()))),
        further,
        most_lost_disks,
        witnesses: vec![
            witness("all founders take part", |_, it| it.servers.iter().all(Server::takes_part)),
            witness("two founders propose different ids", |_, it| {
                it.servers[0].records.belonging().excludes(it.servers[1].records.belonging())
            }),
        ],
    }
}

/// Two members of a cluster of release 17, a node that joins, and a new cluster with the same name.
fn adoption() -> Scenario {
    let old = |id: usize| {
        let mut member = server(id, 10 + id as u64, FoundingPlan::default());
        member.records.stage = Stage::Member(None);
        Server { home: Some(OURS), ..member }
    };
    let foreign = Server { home: Some(FOREIGN), ..server(3, 13, FoundingPlan::of([NodeId(3)])) };
    let of_members = [Action::ProposeId, Action::Apply, Action::LoseAdoptedId];

    let witness = Property::<Scenario>::sometimes;
    Scenario {
        first: vec![old(0), old(1), server(2, 12, FoundingPlan::default()), foreign],
        further: of_members.into_iter().flat_map(|action| [0, 1, 2].map(action)).collect(),
        most_lost_disks: 0,
        witnesses: vec![
            witness("the log has two ids", |_, it| it.log.len() == 2),
            witness("a node joins the new cluster", |_, it| it.servers[2].home == Some(FOREIGN)),
            witness("a node takes the adopted id from a member", |_, it| {
                let Server { home, had, applied, .. } = it.servers[2];
                home == Some(OURS) && had.is_some() && applied == 0
            }),
        ],
    }
}

impl Server {
    fn takes_part(&self) -> bool {
        matches!(self.records.belonging(), Belonging::Member(_))
    }

    fn step(&mut self, event: FoundingEvent) {
        self.records = self.records.step(event);
    }

    fn restart(&mut self, adopted: Option<String>) {
        let PeerRecords { me, directory, .. } = self.records;
        let text = print(&self.records);
        let read = parse(me, DirectoryId::number(directory), &text, adopted.as_deref());
        self.records = read.expect("the register is intact");
        self.applied = 0;
        if self.home.is_none() {
            self.step(FoundingEvent::HasNoLog);
        }
    }
}

impl World {
    fn card(&self, from: usize, to: usize) -> Card {
        self.servers[from].records.card_for(self.servers[to].records.me)
    }

    /// Returns whether the receiver would now exchange packets with the sender.
    fn read(&mut self, from: usize, to: usize, card: Card) -> bool {
        let receiver = &mut self.servers[to];
        let Ok(events) = receiver.records.read(NodeId(from as u64), card) else { return false };
        events.into_iter().for_each(|event| receiver.step(event));
        if !receiver.takes_part() || !matches!(card.belonging, Belonging::Member(_)) {
            return false;
        }

        let home = self.servers[from].home;
        let own = &mut self.servers[to].home;
        *own = own.or(home);
        self.broken.extend((*own != home).then_some(NO_MIX));
        true
    }

    fn show(&mut self, from: usize, to: usize) {
        let [sender, receiver] = [from, to].map(|at| &self.servers[at]);
        let are_fellows =
            sender.takes_part() && receiver.takes_part() && sender.home == receiver.home;
        let is_admitted = self.read(from, to, self.card(from, to));
        self.broken.extend((are_fellows && !is_admitted).then_some(HEALTHY_IS_ADMITTED));
    }

    fn act(&mut self, action: Action) -> Option<()> {
        match action {
            Action::Show { from, to } => self.show(from, to),
            Action::ShowLate { from, to } => self.late = Some((from, to, self.card(from, to))),
            Action::Arrive => {
                let (from, to, card) = self.late.take()?;
                self.read(from, to, card);
            }
            Action::Crash(at) => {
                let adopted = print_adopted(&self.servers[at].records);
                self.servers[at].restart(adopted);
            }
            Action::LoseAdoptedId(at) => self.servers[at].restart(None),
            Action::LoseDisk(at) => {
                self.lost_disks += 1;
                let plan = self.servers[at].records.plan.clone();
                self.servers[at] = server(at, 100 * self.lost_disks, plan);
            }
            Action::BeginInit(at) => self.servers[at].step(FoundingEvent::InitBegun),
            Action::Init(at) => {
                self.has_word = true;
                self.servers[at].step(FoundingEvent::Init);
            }
            // A leader may not have applied an earlier leader's entry.
            Action::ProposeId(at) => {
                let Server { records, home, .. } = &self.servers[at];
                let lacks_id =
                    *home == Some(OURS) && records.belonging() == Belonging::Member(None);
                (lacks_id && self.log.len() < 2).then_some(())?;
                self.log.push(FoundingId::of_old_cluster(2 * self.log.len() as u64));
            }
            Action::Apply(at) => {
                let server = self.servers.get_mut(at).filter(|it| it.home == Some(OURS))?;
                server.step(FoundingEvent::Logged(*self.log.get(server.applied)?));
                server.applied += 1;
            }
        }

        for server in &mut self.servers {
            let id = server.records.founding();
            server.had = server.had.or(id);
            self.broken.extend((id.is_some() && id != server.had).then_some(ONE_ID));
        }
        Some(())
    }

    fn ours(&self) -> impl Iterator<Item = &Server> {
        self.servers.iter().filter(|it| it.home == Some(OURS))
    }
}

impl Model for Scenario {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        vec![World { servers: self.first.clone(), ..World::default() }]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        let all = 0..world.servers.len();
        for from in all.clone() {
            for to in all.clone().filter(|to| *to != from) {
                actions.push(Action::Show { from, to });
                actions.extend(world.late.is_none().then_some(Action::ShowLate { from, to }));
            }
        }
        actions.push(Action::Arrive);
        actions.extend(all.map(Action::Crash));

        let may_lose = world.lost_disks < self.most_lost_disks;
        actions.extend(
            self.further.iter().filter(|it| may_lose || !matches!(it, Action::LoseDisk(_))),
        );
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut next = world.clone();
        next.act(action)?;
        (next != *world).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let claim = Property::<Self>::always;
        let claims = [
            claim(ONE_ID, |_, it| {
                let ids: BTreeSet<_> = it.ours().filter_map(|it| it.records.founding()).collect();
                ids.len() <= 1 && !it.broken.contains(ONE_ID)
            }),
            claim(NO_MIX, |_, it| !it.broken.contains(NO_MIX)),
            claim(HEALTHY_IS_ADMITTED, |_, it| !it.broken.contains(HEALTHY_IS_ADMITTED)),
            claim(NEEDS_INIT, |scenario, it| {
                let needs_init = scenario.first[0].records.plan.needs_init;
                !needs_init || it.has_word || !it.servers.iter().any(Server::takes_part)
            }),
        ];
        claims.into_iter().chain(self.witnesses.clone()).collect()
    }
}

impl NodeModel for Scenario {
    /// A node lacks its id, although no disk was lost, or although a member has its directory in its own id.
    fn waits(&self, world: &World) -> bool {
        let is_expected = |server: &Server| {
            let PeerRecords { me, directory, .. } = server.records;
            let expects = |it: &Server| it.records.judge(me, directory) == DirectoryMatch::Same;
            world.lost_disks == 0 || world.ours().any(|it| it.takes_part() && expects(it))
        };
        world.ours().any(|it| it.records.founding().is_none() && is_expected(it))
    }

    fn is_fault(&self, action: &Action) -> bool {
        matches!(action, Action::Crash(_) | Action::LoseDisk(_) | Action::LoseAdoptedId(_))
    }
}

#[test]
#[cfg_attr(not(feature = "optimised"), ignore = "slow: cargo test -p quorate-unit-tests")]
fn founders_begin_one_cluster_whatever_crashes_or_is_lost() {
    holds(founding(false, 2));
}

#[test]
#[cfg_attr(not(feature = "optimised"), ignore = "slow: cargo test -p quorate-unit-tests")]
fn two_operators_at_once_found_one_cluster_and_nobody_else_does() {
    holds(founding(true, 1));
}

#[test]
#[cfg_attr(not(feature = "optimised"), ignore = "slow: cargo test -p quorate-unit-tests")]
fn an_old_cluster_adopts_one_id_and_never_mixes_with_a_new_one() {
    holds(adoption());
}

#[test]
#[cfg_attr(not(feature = "optimised"), ignore = "slow: cargo test -p quorate-unit-tests")]
fn each_mutant_of_the_founding_breaks_its_claim() {
    breaks(founding(false, 1), Safeguard::ComparesProposals, ONE_ID);
    breaks(founding(false, 0), Safeguard::FollowsMembers, EVERY_WAIT_ENDS);
    breaks(founding(true, 0), Safeguard::WaitsForInit, NEEDS_INIT);
    breaks(adoption(), Safeguard::RefusesOtherFoundings, NO_MIX);
    breaks(adoption(), Safeguard::KeepsFirstId, ONE_ID);
    breaks(adoption(), Safeguard::AdmitsMembersWithoutId, HEALTHY_IS_ADMITTED);
}
