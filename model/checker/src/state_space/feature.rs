//! The features that are checked in combination, and what it means that one is at work in a run.

use quorate_spec::property::history::Event;
use quorate_spec::role::Pace;
use quorate_spec::{Node, Role};

use crate::state_space::action::Action;
use crate::state_space::model::SliceModel;
use crate::state_space::slice::{NetworkModel, Slice};
use crate::state_space::state::State;

/// A feature of the protocol or of its surroundings.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[allow(missing_docs, reason = "`Feature::at_work` describes each one")]
pub enum Feature {
    Window,
    Commands,
    Crashes,
    Snapshots,
    Changes,
    Learners,
    Reads,
    Leases,
    Transfers,
    LateMessages,
    FiveVoters,
}

/// A step of a run, as far as the features need it.
pub(crate) struct RunStep<'a> {
    /// The state before the previous step.
    pub(crate) earlier: &'a State,
    pub(crate) before: &'a State,
    pub(crate) action: Action,
    pub(crate) events: &'a [Event],
    pub(crate) after: &'a State,
}

impl Feature {
    /// All features.
    pub const ALL: [Feature; 11] = {
        use Feature::*;
        [
            Window,
            Commands,
            Crashes,
            Snapshots,
            Changes,
            Learners,
            Reads,
            Leases,
            Transfers,
            LateMessages,
            FiveVoters,
        ]
    };

    /// The feature's name in tables and reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.words().0
    }

    /// What must happen in a run so that the feature counts as at work there.
    #[must_use]
    pub fn at_work(self) -> &'static str {
        self.words().1
    }

    fn words(self) -> (&'static str, &'static str) {
        match self {
            Feature::Window => {
                ("window", "two requests with entries are in flight to one follower")
            }
            Feature::Commands => ("commands", "a leader accepts a client's command"),
            Feature::Crashes => ("crashes that lose writes", "a crash loses a pending write"),
            Feature::Snapshots => ("snapshots", "a follower installs its leader's snapshot"),
            Feature::Changes => ("membership changes", "a joint configuration is committed"),
            Feature::Learners => ("learners", "a learner's log grows"),
            Feature::Reads => ("reads", "a quorum confirms a read"),
            Feature::Leases => ("leases", "a reply extends a lease"),
            Feature::Transfers => ("transfers", "the target of a transfer campaigns"),
            Feature::LateMessages => ("late messages", "a message arrives after other steps"),
            Feature::FiveVoters => ("five voters", "a quorum of five voters elects or commits"),
        }
    }

    /// Whether the slice's bounds leave room for the feature.
    #[must_use]
    pub fn fits(self, slice: &Slice) -> bool {
        match self {
            Feature::Window => {
                slice.window > 1 && (slice.commands > 0 || !slice.changes.is_empty())
            }
            Feature::Commands => slice.commands > 0,
            Feature::Crashes => slice.crashes > 0 && slice.pending > 0,
            Feature::Snapshots => slice.snapshots > 0,
            Feature::Changes => !slice.changes.is_empty(),
            Feature::Learners => {
                slice.learners > 0 || slice.changes.iter().any(|to| !to.learners.is_empty())
            }
            Feature::Reads => slice.reads > 0,
            Feature::Leases => slice.lease.is_some(),
            Feature::Transfers => slice.transfers > 0,
            Feature::LateMessages => slice.network != NetworkModel::Pull { parked: 0 },
            Feature::FiveVoters => {
                slice.voters() == 5 || slice.changes.iter().any(|to| to.voters.len() == 5)
            }
        }
    }

    /// Whether the feature is at work in this step.
    pub(crate) fn works_in(self, model: &SliceModel, step: &RunStep<'_>) -> bool {
        let RunStep { earlier, before, action, events, after } = *step;
        let servers = before.servers.iter().zip(&after.servers);
        let any = |test: &dyn Fn(&Node, &Node) -> bool| {
            servers.clone().any(|(was, is)| test(&was.node, &is.node))
        };
        let grows = |was: &Node, is: &Node| is.log().last().index > was.log().last().index;

        match self {
            Feature::Window => any(&|_, is| {
                let full = |pace: &Pace| matches!(pace, Pace::Replicate(sent) if sent.len() > 1);
                is.leadership().is_some_and(|it| it.peers.values().any(|peer| full(&peer.pace)))
            }),
            Feature::Commands => matches!(action, Action::Propose(..)) && any(&grows),
            Feature::Crashes => matches!(action, Action::Crash(id, kept)
                if usize::from(kept) < before.server(id).disk.pending.len()),
            Feature::Snapshots => {
                let own = matches!(action, Action::TakeSnapshot(..) | Action::Crash(..));
                !own && any(&|was, is| is.log().base().index > was.log().base().index)
            }
            Feature::Changes => after.history.configurations.values().any(|it| it.is_joint()),
            Feature::Learners => any(&|was, is| {
                grows(was, is) && is.log().configuration().learners.contains(&is.id())
            }),
            Feature::Reads => {
                events.iter().any(|it| matches!(it, Event::ReadAnswered { index: Some(_), .. }))
            }
            Feature::Leases => {
                let until = |node: &Node| model.silent.protocol.read_view(node).lease_until;
                let arrives = matches!(action, Action::Exchange(..) | Action::Deliver(..));
                arrives && any(&|was, is| until(is) > until(was))
            }
            Feature::Transfers => any(&|was, is| {
                let names = |leader: &Node| leader.leadership()?.transfer.map(|it| it.to);
                let chosen = after.servers.iter().any(|it| names(&it.node) == Some(is.id()));
                let takes_over =
                    matches!(is.role(), Role::Candidate(campaign) if campaign.handover);
                chosen && takes_over && is.current_term() > was.current_term()
            }),
            Feature::LateMessages => {
                matches!(action, Action::Deliver(message, _) if earlier.net.contains(&message))
            }
            Feature::FiveVoters => any(&|was, is| {
                let decides = !was.is_leader() || is.commit_index() > was.commit_index();
                is.is_leader() && decides && was.log().configuration().voters.len() == 5
            }),
        }
    }
}
