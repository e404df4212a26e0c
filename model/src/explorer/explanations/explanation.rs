//! Explains why a claim is false: which servers were counted, and which quorum was needed.

use quorate_checker::state_space::slice::Slice;
use quorate_checker::state_space::state::State;
use quorate_spec::property::Claim;
use quorate_spec::property::cluster::{election_and_commit_quorums_intersect, quorums_intersect};
use quorate_spec::property::membership::may_lead;
use quorate_spec::small::Set;
use quorate_spec::{Configuration, EntryId, Index, Node, NodeId, Rules};
use quorate_testbed::server::narrate::configuration as configuration_text;
use serde::Serialize;

use super::decisions::{Decisions, LeaderCommit, WonElection};
use super::guards::AskedGuards;
use super::tally::{capital, committed, list, needs, shown, won};
use super::timeline::Timeline;
use crate::explorer::views::story::StepEvent;
use crate::explorer::views::view::name;
use crate::explorer::walks::walk::HeldLease;

/// Why a claim is false in a state.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Explanation {
    /// The claim.
    pub claim: String,
    /// What went wrong, in a few words.
    pub title: String,
    /// The step in which the claim became false.
    pub step: usize,
    /// The explanation in sentences.
    pub sentences: Vec<String>,
    /// The servers to highlight, with the reason.
    pub marks: Vec<ServerLabel>,
    /// The lease and the promises over time, if a lease has outlasted its leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeline: Option<Timeline>,
    /// The function that checks the claim, with its path from the root of the repository.
    pub decided_by: String,
}

/// A label for a server.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ServerLabel {
    /// The server.
    pub server: String,
    /// What the server was counted for.
    pub says: String,
}

/// The information for an explanation: the step that made the claim false, and what was counted up
/// to then.
pub(crate) struct Evidence<'a, R> {
    /// The number of the step.
    pub step: usize,
    /// The state before the step.
    pub before: &'a State,
    /// The state after the step.
    pub after: &'a State,
    /// The elections and commits of each step up to this one.
    pub counted: &'a [Decisions],
    /// The servers that may serve lease reads, in each of `states`.
    pub leases: &'a [Vec<HeldLease>],
    /// The start, and the state after each step up to this one.
    pub states: &'a [State],
    /// The slice, unless the run is a recorded one.
    pub slice: Option<&'a Slice>,
    /// The highest index at which the step has served a read, if that is known.
    pub served: Option<Index>,
    /// The server that acted in the step, if there is one.
    pub actor: Option<NodeId>,
    /// The rules, if they are known.
    pub rules: Option<&'a R>,
    /// The events of each step up to this one.
    pub events: &'a [&'a [StepEvent]],
    /// The guards that were asked in the step, if they are known.
    pub asked: Option<&'a AskedGuards>,
    /// The duties of the claim that servers neglect after the step, in sentences.
    pub neglected: &'a [String],
    /// What keeps the cluster from making progress after the step, in sentences.
    pub missing: &'a [String],
}

/// The sentences and labels of an explanation.
#[derive(Default)]
pub(crate) struct Draft {
    sentences: Vec<String>,
    marks: Vec<ServerLabel>,
    pub(crate) timeline: Option<Timeline>,
}

impl Draft {
    pub(crate) fn say(&mut self, sentence: impl Into<String>) {
        self.sentences.push(sentence.into());
    }

    pub(crate) fn mark(&mut self, servers: impl IntoIterator<Item = NodeId>, says: &str) {
        let mark = |id| ServerLabel { server: name(id), says: says.to_owned() };
        self.marks.extend(servers.into_iter().map(mark));
    }
}

impl<R: Rules> Evidence<'_, R> {
    /// Explains why the claim is false.
    #[must_use]
    pub(crate) fn explain(&self, claim: Claim) -> Explanation {
        let mut draft = Draft::default();
        let known = match claim {
            Claim::ElectionSafety | Claim::EntryIdentity => self.two_leaders(&mut draft),
            Claim::VoteOncePerTerm => self.two_votes(&mut draft),
            Claim::JointQuorum => self.no_quorum(&mut draft),
            Claim::QuorumIntersection => {
                self.disjoint(&mut draft).or_else(|| self.disjoint_commit(&mut draft))
            }
            Claim::LeaderCompleteness => self.incomplete(&mut draft),
            Claim::StateMachineSafety | Claim::CommittedPrefixStable => {
                self.two_entries(&mut draft)
            }
            Claim::CommittedIsDurable => self.not_held(&mut draft, true),
            Claim::QuorumLog => self.not_held(&mut draft, false),
            Claim::LinearizableRead => self.stale_read(&mut draft),
            Claim::LeaseExclusive => self.two_holders(&mut draft),
            _ => self.broken_part(claim, &mut draft),
        };
        if known.is_none() {
            draft = self.general_explanation(claim);
        }

        let entry = claim.entry();
        let Draft { sentences, marks, timeline } = draft;
        Explanation {
            claim: claim.name().to_owned(),
            title: self.title(claim),
            step: self.step,
            sentences,
            marks,
            timeline,
            decided_by: format!("{}: {}", entry.file, entry.function),
        }
    }

    pub(crate) fn elections(&self) -> impl Iterator<Item = &WonElection> {
        self.counted.iter().flat_map(|counted| &counted.elections)
    }

    fn commits(&self) -> impl Iterator<Item = &LeaderCommit> {
        self.counted.iter().flat_map(|counted| &counted.commits)
    }

    /// The server after this step, or at the start.
    pub(crate) fn node(&self, step: usize, id: NodeId) -> &Node {
        &self.states[step].servers[id.0 as usize].node
    }

    /// Whether the diagram has this label at the server in this step.
    pub(crate) fn has_label(&self, step: usize, id: NodeId, label: &str) -> bool {
        self.events[step - 1]
            .iter()
            .any(|it| matches!(it, StepEvent::At(at, says) if *at == id && says == label))
    }

    /// Explains an election or a commit in this step that had no quorum.
    fn no_quorum(&self, draft: &mut Draft) -> Option<()> {
        let here = self.counted.last()?;
        let elections = here.elections.iter().map(|it| (won(it), it.voters(), &it.configuration));
        let commits =
            here.commits.iter().map(|it| (committed(it), it.holders.clone(), &it.configuration));
        let (sentence, counted, configuration) = elections
            .chain(commits)
            .find(|(_, counted, it)| !it.is_quorum(|id| counted.contains(&id)))?;

        draft.say(sentence);
        draft.say(format!(
            "That is not a quorum of {}, which needs {}.",
            configuration_text(configuration),
            needs(configuration)
        ));

        draft.mark(counted.iter().copied(), "counted");
        let voters: Set<NodeId> = configuration.all_voters().collect();
        draft.mark(voters.difference(&counted).copied(), "a voter, not counted");
        draft.mark(counted.difference(&voters).copied(), "not a voter");
        Some(())
    }

    /// Explains two servers that could both win an election now, with disjoint quorums.
    fn disjoint(&self, draft: &mut Draft) -> Option<()> {
        let rules = self.rules?;
        let electable = self.electable();
        let pairs = electable.iter().flat_map(|a| electable.iter().map(move |b| (*a, *b)));
        let apart = |(a, b): &(&Node, &Node)| {
            !quorums_intersect(rules, a.log().configuration(), b.log().configuration())
        };
        let (a, b) = pairs.filter(apart).min_by_key(|(a, b)| a.id() == b.id())?;

        // Try every split of the servers into two sides. Each bit stands for one server.
        let servers = self.after.servers.len() as u64;
        let side = |bits: u64| (0..servers).filter(|id| bits >> id & 1 == 1).map(NodeId).collect();
        let wins = |node: &Node, votes: &Set<NodeId>| {
            rules.is_election_quorum(node.log().configuration(), &|id| votes.contains(&id))
        };
        let mut splits = (0..1 << servers).map(|bits: u64| (side(bits), side(!bits)));
        let (of_a, of_b) = splits.find(|(of_a, of_b)| wins(a, of_a) && wins(b, of_b))?;

        for (node, set) in [(a, &of_a), (b, &of_b)] {
            let configuration = node.log().configuration();
            let voters = configuration.all_voters().filter(|id| set.contains(id)).collect();
            draft.say(format!(
                "n{} could win an election now. In its configuration {}, the votes of {} count as a \
                 quorum.",
                node.id(),
                configuration_text(configuration),
                list(&voters)
            ));
            draft.mark(voters, &format!("enough for n{}", node.id()));
        }

        draft.say(
            "The two sets share no server. The claim fails whether or not these servers would vote \
             so: in two configurations that can be in force at once, all quorums must overlap.",
        );
        self.direct_change(draft);
        Some(())
    }

    /// Explains an election quorum and a commit quorum that share no server.
    fn disjoint_commit(&self, draft: &mut Draft) -> Option<()> {
        let rules = self.rules?;
        let electable = self.electable();
        let members = || electable.iter().map(|node| node.log().configuration());
        let (electing, committing) = members()
            .flat_map(|a| members().map(move |b| (a, b)))
            .find(|(a, b)| !election_and_commit_quorums_intersect(rules, a, b))?;

        let side = |of: &Configuration, bits: u64| -> Set<NodeId> {
            of.all_voters().filter(|id| bits >> id.0 & 1 == 1).collect()
        };
        let splits = 0..1 << self.after.servers.len();
        let (voters, holders) = splits
            .map(|bits: u64| (side(electing, bits), side(committing, !bits)))
            .find(|(voters, holders)| {
                rules.is_election_quorum(electing, &|id| voters.contains(&id))
                    && rules.is_commit_quorum(committing, &|id| holders.contains(&id))
            })?;

        draft.say(format!(
            "In {}, the votes of {} elect a leader.",
            configuration_text(electing),
            list(&voters)
        ));
        draft.say(format!(
            "In {}, an entry on {} is committed.",
            configuration_text(committing),
            list(&holders)
        ));
        draft.say("The two sets share no server, so a new leader can lack a committed entry.");
        draft.mark(voters, "enough to elect");
        draft.mark(holders, "enough to commit");
        Some(())
    }

    /// The servers that could win an election after the step. If the rules are unknown, these are
    /// all servers.
    fn electable(&self) -> Vec<&Node> {
        let nodes = self.after.servers.iter().map(|server| &server.node);
        nodes.filter(|node| self.rules.is_none_or(|rules| self.could_win(node, rules))).collect()
    }

    /// Whether the server would win with the votes of all servers whose logs are not ahead of its own.
    fn could_win(&self, node: &Node, rules: &R) -> bool {
        let last = node.log().last();
        let would_vote = |id: NodeId| {
            self.after.servers.iter().any(|it| it.node.id() == id && it.node.log().last() <= last)
        };
        may_lead(node) && rules.is_election_quorum(node.log().configuration(), &would_vote)
    }

    /// Explains a leader without a committed entry: which servers had the entry, and which voted.
    fn incomplete(&self, draft: &mut Draft) -> Option<()> {
        let lacks = |it: &&WonElection| {
            !self.after.history.is_complete(it.term, self.after.server(it.leader).node.log())
        };
        let election = self.elections().filter(lacks).last()?;
        let log = self.after.server(election.leader).node.log().clone();
        let earlier = self.after.history.committed.iter();
        let mut earlier = earlier.filter(|(_, (_, committed_in))| *committed_in < election.term);
        let (index, (term, _)) = earlier
            .find(|(index, (term, _))| !log.covers(EntryId { term: *term, index: **index }))?;
        let entry = EntryId { term: *term, index: *index };
        let holders = self.holders(entry, false);

        draft.say(won(election));
        if let Some(commit) = self.commit_of(entry.index) {
            draft.say(committed(commit));
        }
        draft.say(format!("n{}'s log lacks {}.", election.leader, shown(entry)));
        draft.mark(election.voters(), &format!("voted for n{}", election.leader));
        draft.mark(holders.iter().copied(), &format!("has {}", shown(entry)));

        let shared = election.voters().intersection(&holders).copied().collect::<Set<_>>();
        if election.step < self.step {
            draft.say(
                "The entry was committed after that election. Every quorum that commits an entry must \
                 share a server with every quorum that elects a leader, and that server must refuse the \
                 entries of the earlier term.",
            );
        } else if shared.is_empty() {
            draft.say(format!(
                "{} {} it, but did not vote. Every quorum that elects a leader must share a server \
                 with every quorum that commits an entry.",
                list(&holders),
                if holders.len() == 1 { "has" } else { "have" },
            ));
        } else {
            draft.mark(shared.iter().copied(), "voted, and has the entry");
            self.should_have_refused(draft, election, &shared, entry);
        }
        Some(())
    }

    /// Explains whether a voter with the entry should have refused, or the commit was unsafe.
    fn should_have_refused(
        &self,
        draft: &mut Draft,
        election: &WonElection,
        shared: &Set<NodeId>,
        entry: EntryId,
    ) {
        let last = |id: NodeId| self.before.server(id).node.log().last();
        let candidate = last(election.leader);
        let ahead: Set<NodeId> =
            shared.iter().copied().filter(|id| last(*id) > candidate).collect();
        if ahead.is_empty() && candidate.term <= entry.term {
            return;
        }

        if ahead.is_empty() {
            draft.say(format!(
                "The vote of {} was correct: the candidate's log ends with {}, which has a later \
                 term than the missing entry. So that entry was committed too early. Copies of an \
                 entry of an earlier term count only once a majority has an entry of the leader's \
                 own term (thesis §3.6.2).",
                list(shared),
                shown(candidate)
            ));
        } else {
            draft.say(format!(
                "{} should have refused: the candidate's log ends with {}, but a log with {} is \
                 more up to date.",
                list(&ahead),
                shown(candidate),
                shown(entry)
            ));
        }
    }

    /// Explains two different entries that were committed at one index.
    fn two_entries(&self, draft: &mut Draft) -> Option<()> {
        let known = |id: NodeId| {
            let node = &self.after.server(id).node;
            node.log().known(Index(1), node.commit_index()).collect::<Vec<_>>()
        };
        let ids: Vec<NodeId> = self.after.servers.iter().map(|server| server.node.id()).collect();
        let clash = self.after.history.committed.iter().find_map(|(index, (term, _))| {
            let first = EntryId { term: *term, index: *index };
            let other = ids.iter().flat_map(|id| known(*id));
            let other = other.into_iter().find(|id| id.index == *index && id.term != *term)?;
            Some((first, other))
        });
        let (first, other) = clash?;

        for entry in [first, other] {
            let who: Set<NodeId> =
                ids.iter().copied().filter(|id| known(*id).contains(&entry)).collect();
            let who_says = if who.is_empty() { "an earlier state".to_owned() } else { list(&who) };
            draft.say(format!("{} is committed according to {who_says}.", capital(&shown(entry))));
            draft.mark(who, &format!("commits {}", shown(entry)));
        }

        if let Some(commit) = self.commit_of(first.index) {
            draft.say(committed(commit));
        }
        draft.say(
            "An entry is committed once a majority has it. After that, no server may commit \
             another entry at the same index.",
        );
        Some(())
    }

    /// Explains a committed entry that too few servers have.
    fn not_held(&self, draft: &mut Draft, on_disk: bool) -> Option<()> {
        let electable = self.electable();
        let clash = self.after.history.committed.iter().find_map(|(index, (term, _))| {
            let entry = EntryId { term: *term, index: *index };
            let holders = self.holders(entry, on_disk);
            let lacks = |id: NodeId| !holders.contains(&id);
            let elects_without_holders = |it: &&Configuration| match self.rules {
                Some(rules) => rules.is_election_quorum(it, &lacks),
                None => it.is_quorum(lacks),
            };
            let mut configurations = electable.iter().map(|node| node.log().configuration());
            let configuration = configurations.find(elects_without_holders)?.clone();
            Some((entry, holders, configuration))
        });
        let (entry, holders, configuration) = clash?;

        if let Some(commit) = self.commit_of(entry.index) {
            draft.say(committed(commit));
            let claimed = commit.holders.difference(&holders).copied();
            draft.mark(claimed, "counted, but does not have it");
        }

        let place = if on_disk { "on disk" } else { "in the log" };
        draft.say(format!("Servers with {} {place}: {}.", shown(entry), list(&holders)));
        let others = configuration.all_voters().filter(|id| !holders.contains(id)).collect();
        draft.say(format!(
            "Without them, the votes of {} count as a quorum of {}.",
            list(&others),
            configuration_text(&configuration)
        ));
        draft.mark(holders, &format!("has {} {place}", shown(entry)));
        Some(())
    }

    /// Explains any other claim by its sentence and the servers that the step changed.
    fn general_explanation(&self, claim: Claim) -> Draft {
        let mut draft = Draft::default();
        let servers = self.before.servers.iter().zip(&self.after.servers);
        let changed = servers.filter(|(was, is)| was.node != is.node || was.disk != is.disk);
        let changed: Set<NodeId> = changed.map(|(was, _)| was.node.id()).collect();

        let entry = claim.entry();
        draft.say(format!("The claim demands: {} (thesis {})", entry.sentence, entry.thesis));
        if !entry.caveat.is_empty() {
            draft.say(entry.caveat);
        }

        let what = if changed.is_empty() { "no server".to_owned() } else { list(&changed) };
        draft.say(format!("The claim became false in step {}, which changed {what}.", self.step));
        self.guards_asked(&mut draft);
        draft.mark(changed, "changed in the step");
        draft
    }

    pub(crate) fn commit_of(&self, index: Index) -> Option<&LeaderCommit> {
        self.commits().find(|it| it.first <= index && index <= it.last.index)
    }

    fn holders(&self, entry: EntryId, on_disk: bool) -> Set<NodeId> {
        let holders = self.after.servers.iter().filter(|server| {
            let log = if on_disk { &server.disk.reported.log } else { server.node.log() };
            log.covers(entry)
        });
        holders.map(|server| server.node.id()).collect()
    }
}
