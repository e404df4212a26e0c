//! Records what has happened in a one-server check, so that a pass shows what was at stake.

use quorate_spec::{Body, Input, Kind};

use super::duties::ObservedStep;
use super::state::NOW;

/// Whether something happens in a step.
type Happens = fn(&ObservedStep) -> bool;

const WITNESSES: [(&str, Happens); 21] = [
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
        matches!(it.input, Input::Committed { .. }) && it.effects.commit.is_some()
    }),
    ("learns a commit and a term from a peer's snapshot", |it| {
        it.input.received().is_some_and(|it| {
            matches!(it.message.body, Body::SnapshotCopy(_) | Body::SnapshotLost(_))
        }) && it.effects.commit.is_some()
            && it.after.current_term() > it.before.current_term()
    }),
    ("takes entries without its snapshot", |it| {
        matches!(it.input, Input::ReceiveWithoutSnapshot(_)) && it.after.log() != it.before.log()
    }),
    ("ends its promise when it loses its leader", |it| {
        it.loses_leader() && it.before.promised_until() > NOW && it.after.promised_until() == NOW
    }),
    ("keeps only the leased part of its promise", |it| {
        let until = it.after.promised_until();
        it.loses_leader() && NOW < until && until < it.before.promised_until()
    }),
];

/// Lists the inputs. Some check must give each one to its server: generate it in `inputs.rs`, and state its
/// effect in `duties`.
macro_rules! inputs {
    ($($name:ident),+) => {
        const INPUTS: &[&str] = &[$(stringify!($name)),+];

        /// The input's position in [`INPUTS`].
        fn position(input: &Input) -> usize {
            enum Position { $($name),+ }
            match input {
                $(Input::$name { .. } => Position::$name as usize,)+
            }
        }
    };
}

inputs!(
    Tick,
    Receive,
    Persisted,
    Propose,
    ChangeMembers,
    SnapshotTaken,
    SnapshotFailed,
    Campaign,
    TransferLeadership,
    Read,
    Committed,
    ReceiveWithoutSnapshot,
    SendSnapshot,
    LeaderLost
);

/// A set of things that have happened. Each field has one bit for each entry of its list.
#[derive(Clone, Copy, Default)]
pub(super) struct Witnesses {
    /// See [`WITNESSES`].
    deeds: u32,
    /// See [`INPUTS`].
    inputs: u32,
    /// See [`Kind::ALL`].
    messages: u32,
}

impl Witnesses {
    /// A step that changes nothing shows only that its input has arrived.
    pub(super) fn of(step: &ObservedStep, changes: bool) -> Witnesses {
        let each = WITNESSES.iter().enumerate().filter(|_| changes);
        let kind = step.input.received().map(|it| it.message.body.kind());
        Witnesses {
            deeds: each.map(|(at, (_, happens))| u32::from(happens(step)) << at).sum(),
            inputs: 1 << position(step.input),
            messages: kind.map_or(0, |kind| 1 << kind as u32),
        }
    }

    /// The inputs and the kinds of messages that have never arrived.
    pub(super) fn never_given(self) -> Vec<String> {
        let inputs = INPUTS.iter().enumerate().filter(|(at, _)| self.inputs >> at & 1 == 0);
        let messages = Kind::ALL.into_iter().filter(|kind| self.messages >> *kind as u32 & 1 == 0);
        let inputs = inputs.map(|(_, name)| (*name).to_owned());
        inputs.chain(messages.map(|kind| format!("{kind:?}"))).collect()
    }

    pub(super) fn add(&mut self, more: Witnesses) {
        self.deeds |= more.deeds;
        self.inputs |= more.inputs;
        self.messages |= more.messages;
    }

    /// What the server has done, or with `false` what it has never done.
    pub(super) fn names(self, happened: bool) -> Vec<&'static str> {
        let chosen =
            WITNESSES.iter().enumerate().filter(|(at, _)| (self.deeds >> at & 1 == 1) == happened);
        chosen.map(|(_, (name, _))| *name).collect()
    }
}
