//! The Stateright model of one node that differs and falls behind. It runs `Standing::verdict`.
//!
//! The node may miss its verdict, or apply the verdict and lose it in a kill. Its export may fail, and a kill may come
//! at any step. A kill also loses the snapshot that the node holds back.

use quorate_spec::{Index, NodeId};
use stateright::{Model, Property};

use crate::machine::comparison::standing::{Standing, StandingEvent};
use crate::machine::comparison::{Comparison, Panel};
use crate::runtime::safeguards::Safeguard;
use crate::testing::models::{NodeModel, breaks, holds};

const NODE: NodeId = NodeId(3);
const SURVIVES: &str = "OddCopySurvives";

/// How far the node is with the leader's snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Stage {
    Behind,
    Holding,
    Exporting(Index),
    /// The protocol may get the snapshot.
    Released,
    Installed,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct LaggingNode {
    /// The cluster's comparison, which the leader's snapshot has.
    logged: Comparison,
    standing: Standing,
    /// The comparison in the node's own snapshot.
    stored: Comparison,
    stage: Stage,
    has_file: bool,
    was_killed_in_export: bool,
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Action {
    ApplyVerdict,
    TakeSnapshot,
    Offer,
    Advance,
    FailExport,
    Kill,
}

fn standing_with(comparison: &Comparison) -> Standing {
    let mut standing = Standing::of(Some(NODE));
    standing.step(StandingEvent::Restored(comparison.clone()));
    standing
}

impl LaggingNode {
    fn new(differs: bool) -> LaggingNode {
        let panel = Panel { members: [NODE].into(), ..Panel::default() };
        let stored = Comparison { mark: Index(1), panel, ..Comparison::default() };
        let differing = differs.then_some((NODE, Index(1))).into_iter().collect();

        LaggingNode {
            logged: Comparison { differing, ..stored.clone() },
            standing: standing_with(&stored),
            stored,
            stage: Stage::Behind,
            has_file: false,
            was_killed_in_export: false,
        }
    }

    fn apply(&mut self, action: Action) -> Option<()> {
        match (action, self.stage) {
            (_, Stage::Installed) => return None,
            (Action::ApplyVerdict, _) => {
                self.standing.step(StandingEvent::Restored(self.logged.clone()));
            }
            (Action::TakeSnapshot, _) => self.stored = self.standing.comparison.clone(),
            (Action::Offer, Stage::Behind) => self.stage = Stage::Holding,
            (Action::Advance, Stage::Holding) => {
                let since = self.standing.verdict(&self.logged).filter(|_| !self.has_file);
                self.stage = since.map_or(Stage::Released, Stage::Exporting);
            }
            (Action::Advance, Stage::Exporting(since)) => {
                self.has_file = true;
                self.standing.step(StandingEvent::Exported(since));
                self.stage = Stage::Released;
            }
            (Action::Advance, Stage::Released) => self.stage = Stage::Installed,
            (Action::FailExport, Stage::Exporting(_)) => self.stage = Stage::Behind,
            (Action::Kill, stage) => {
                self.was_killed_in_export |= matches!(stage, Stage::Exporting(_));
                self.standing = standing_with(&self.stored);
                self.stage = Stage::Behind;
            }
            _ => return None,
        }
        Some(())
    }

    fn differs(&self) -> bool {
        !self.logged.serves(NODE)
    }
}

struct Replacement;

impl Model for Replacement {
    type State = LaggingNode;
    type Action = Action;

    fn init_states(&self) -> Vec<LaggingNode> {
        vec![LaggingNode::new(true), LaggingNode::new(false)]
    }

    fn actions(&self, _: &LaggingNode, actions: &mut Vec<Action>) {
        use Action::{Advance, ApplyVerdict, FailExport, Kill, Offer, TakeSnapshot};
        actions.extend([ApplyVerdict, TakeSnapshot, Offer, Advance, FailExport, Kill]);
    }

    fn next_state(&self, state: &LaggingNode, action: Action) -> Option<LaggingNode> {
        let mut next = state.clone();
        next.apply(action).map(|()| next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(SURVIVES, |_, it| {
                !it.differs() || it.stage != Stage::Installed || it.has_file
            }),
            Property::<Self>::always("HealthyNodeExportsNothing", |_, it| {
                it.differs() || !it.has_file
            }),
            Property::<Self>::sometimes(
                "the node catches up after a kill in its export",
                |_, it| it.was_killed_in_export && it.stage == Stage::Installed,
            ),
        ]
    }
}

impl NodeModel for Replacement {
    fn waits(&self, state: &LaggingNode) -> bool {
        state.stage != Stage::Installed
    }

    fn is_fault(&self, action: &Action) -> bool {
        !matches!(action, Action::Offer | Action::Advance)
    }
}

#[test]
fn the_odd_copy_survives_each_failure_and_each_kill() {
    holds(Replacement);
}

#[test]
fn mutant_installs_before_its_export() {
    breaks(Replacement, Safeguard::SavesBeforeInstall, SURVIVES);
}

#[test]
fn mutant_knows_only_its_own_verdict() {
    breaks(Replacement, Safeguard::ReadsOfferedVerdict, SURVIVES);
}
