//! Records what has happened in a one-server check, so that a pass shows what was at stake.

use quorate_spec::{AddedInput, Body, Input};

use super::duties::ObservedStep;

/// Whether something happens in a step.
type Happens = fn(&ObservedStep) -> bool;

const WITNESSES: [(&str, Happens); 19] = [
    ("grants a vote", |it| it.grants_vote()),
    ("wins an election", |it| it.after.is_leader() && !it.before.is_leader()),
    ("commits as leader", |it| it.before.is_leader() && it.effects.commit.is_some()),
    ("leads seven voters", |it| {
        it.after.is_leader() && it.after.log().configuration().all_voters().count() == 7
    }),
    ("leads a joint configuration", |it| {
        it.after.is_leader() && it.after.log().configuration().is_joint()
    }),
    ("cancels a change", |it| {
        let targets = [it.before, it.after].map(|node| node.log().configuration().target.is_some());
        let is_joint = it.after.log().configuration().is_joint();
        matches!(it.input, Input::ChangeMembers(_)) && targets == [true, false] && !is_joint
    }),
    ("loses its quorum", |it| {
        *it.input == Input::Tick && it.before.is_leader() && !it.after.is_leader()
    }),
    ("serves a read", |it| it.effects.reads.iter().any(|read| read.outcome.is_ok())),
    ("has two reads at different entries", |it| {
        let reads = it.after.leadership().map_or(&[][..], |leadership| &leadership.reads);
        reads.windows(2).any(|pair| pair[0].index != pair[1].index)
    }),
    ("holds a lease", |it| it.effects.publish.is_some_and(|view| view.lease_until.is_some())),
    ("gives up a transfer", |it| {
        let transfers =
            [it.before, it.after].map(|node| Some(node.leadership()?.transfer.is_some()));
        transfers == [Some(true), Some(false)]
    }),
    ("hands over as it leaves", |it| {
        it.effects.send.iter().any(|sent| sent.message.body == Body::TimeoutNow)
    }),
    ("gives up sending a snapshot", |it| matches!(it.input, Input::SnapshotFailed { .. })),
    ("truncates its log", |it| {
        let write = it.effects.persist.as_ref().and_then(|persist| persist.write.log.as_ref());
        write.is_some_and(|write| write.keep < it.before.log().last().index)
    }),
    ("has three pending writes", |it| it.after.unwritten().len() >= 3),
    ("installs a snapshot behind two pending writes", |it| {
        it.effects.install.is_some() && it.before.unwritten().len() >= 2
    }),
    ("learns a commit from its driver", |it| {
        matches!(it.added_input, Some(AddedInput::Committed { .. })) && it.effects.commit.is_some()
    }),
    ("learns a commit and a term from a peer's snapshot", |it| {
        matches!(it.added_input, Some(AddedInput::Receive(_)))
            && it.effects.commit.is_some()
            && it.after.current_term() > it.before.current_term()
    }),
    ("takes entries without its snapshot", |it| {
        matches!(it.added_input, Some(AddedInput::ReceiveWithoutSnapshot(_)))
            && it.after.log() != it.before.log()
    }),
];

/// A set of things that have happened: one bit for each entry of [`WITNESSES`].
#[derive(Clone, Copy, Default)]
pub(super) struct Witnesses(u32);

impl Witnesses {
    pub(super) fn of(step: &ObservedStep) -> Witnesses {
        let each = WITNESSES.iter().enumerate();
        Witnesses(each.map(|(at, (_, happens))| u32::from(happens(step)) << at).sum())
    }

    pub(super) fn add(&mut self, more: Witnesses) {
        self.0 |= more.0;
    }

    /// What the server has done, or with `false` what it has never done.
    pub(super) fn names(self, happened: bool) -> Vec<&'static str> {
        let chosen =
            WITNESSES.iter().enumerate().filter(|(at, _)| (self.0 >> at & 1 == 1) == happened);
        chosen.map(|(_, (name, _))| *name).collect()
    }
}
