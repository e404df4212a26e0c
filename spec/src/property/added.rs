//! The claims that [`Claim`] lacks, and the judgement of a step with any input.

use crate::added::{AddedBody, AddedInput, AddedOutgoing, AnyInput};
use crate::effects::Effects;
use crate::message::Kind;
use crate::monitor::StepFinding;
use crate::node::Node;
use crate::params::Params;
use crate::property::Claim;
use crate::property::refines::message::has_committed;
use crate::property::refines::refines_at;
use crate::property::step::broken_by_step_at;
use crate::role::RoleName;
use crate::types::{EntryId, Instant, Term, WriteId};

/// A claim about one step that [`Claim`] lacks. Each is [part of](AddedClaim::part_of) a [`Claim`], so a
/// program that knows only those still sees it fail.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum AddedClaim {
    /// An added message carries its sender's term, and waits until that term is durable.
    AddedTermPersisted,
    /// The news that an entry is committed changes nothing in a follower but the commit index.
    KnownCommitSilent,
    /// A server takes the news of a commit only in the term of its source, or in a later one.
    KnownCommitInTerm,
    /// A server without its snapshot acknowledges nothing, and no message makes it campaign.
    LostSnapshotSilent,
    /// A copy of a snapshot ends with an entry that its sender has committed, and has the configuration of that entry.
    CopyCommitted,
}

impl AddedClaim {
    /// All added claims, in the order of `CLAIMS.md`.
    pub const ALL: &[AddedClaim] = &[
        AddedClaim::AddedTermPersisted,
        AddedClaim::KnownCommitSilent,
        AddedClaim::KnownCommitInTerm,
        AddedClaim::LostSnapshotSilent,
        AddedClaim::CopyCommitted,
    ];

    /// The claim that fails with this one.
    #[must_use]
    pub const fn part_of(self) -> Claim {
        match self {
            AddedClaim::AddedTermPersisted => Claim::MessageTermPersisted,
            AddedClaim::KnownCommitSilent
            | AddedClaim::KnownCommitInTerm
            | AddedClaim::CopyCommitted => Claim::CommitRule,
            AddedClaim::LostSnapshotSilent => Claim::AckDurability,
        }
    }

    fn holds(self, step: &TakenStep<'_>) -> bool {
        match self {
            AddedClaim::AddedTermPersisted => added_term_persisted(step),
            AddedClaim::KnownCommitSilent => known_commit_silent(step),
            AddedClaim::KnownCommitInTerm => known_commit_in_term(step),
            AddedClaim::LostSnapshotSilent => lost_snapshot_silent(step),
            AddedClaim::CopyCommitted => copy_committed(step),
        }
    }
}

/// A call of [`Protocol::step_any`](crate::Protocol::step_any), with its results.
#[derive(Clone, Copy, Debug)]
pub struct TakenStep<'a> {
    /// The time on the server's clock.
    pub now: Instant,
    /// The server before the step.
    pub before: &'a Node,
    /// The input.
    pub input: &'a AnyInput,
    /// The server after the step.
    pub after: &'a Node,
    /// The effects.
    pub effects: &'a Effects,
    /// The added messages.
    pub added: &'a [AddedOutgoing],
}

impl TakenStep<'_> {
    /// Judges the step by the claims about one step, the added ones and Refines. The checker, the
    /// simulations and the monitor all call this.
    #[must_use]
    pub fn judge(&self, params: &Params) -> StepFinding {
        let TakenStep { now, before, input, after, effects, .. } = *self;
        // The news of a commit is a step of its own in the proof. The older claims judge what the
        // server does after it.
        let (learned, input) = (self.learned(), input.base());
        let before = learned.as_ref().unwrap_or(before);

        let mut claims = broken_by_step_at(params, now, before, &input, after);
        let guard = refines_at(params, now, before, &input, after, effects).err();
        claims.require(Claim::Refines, guard.is_none());

        let mut added = None;
        for claim in AddedClaim::ALL.iter().filter(|claim| !claim.holds(self)) {
            claims.require(claim.part_of(), false);
            added = added.or(Some(*claim));
        }

        StepFinding { claims, guard, added }
    }

    /// The server after the proof's step `learn`, if the input allows that step and the server takes it.
    fn learned(&self) -> Option<Node> {
        let ((entry, _), before) = (self.news()?, self.before);
        let learns = before.log().term_at(entry.index) == Some(entry.term)
            && (before.commit_index()..=self.after.commit_index()).contains(&entry.index);
        learns.then(|| Node { commit_index: entry.index, ..before.clone() })
    }

    /// The entry that the input calls committed, and the term of the server that knew so.
    fn news(&self) -> Option<(EntryId, Term)> {
        let AnyInput::Added(input) = self.input else { return None };
        match input {
            AddedInput::Committed { entry, term } => Some((*entry, *term)),
            AddedInput::Receive(it) if it.to == self.before.id() => match &it.body {
                AddedBody::SnapshotCopy(snapshot) => Some((snapshot.last, it.term)),
                AddedBody::SnapshotLost(last) => Some((*last, it.term)),
                AddedBody::RemovalInquiry | AddedBody::RemovalInquiryReply { .. } => None,
            },
            AddedInput::Receive(_)
            | AddedInput::ReceiveWithoutSnapshot(_)
            | AddedInput::SendSnapshot { .. } => None,
        }
    }
}

fn added_term_persisted(step: &TakenStep<'_>) -> bool {
    step.added.iter().all(|AddedOutgoing { needs, envelope }| {
        let pending = step.after.unwritten().iter().rfind(|write| write.hard_state);
        envelope.term == step.after.current_term()
            && *needs >= pending.map_or(WriteId::NONE, |write| write.id)
    })
}

fn known_commit_silent(step: &TakenStep<'_>) -> bool {
    let AnyInput::Added(AddedInput::Committed { .. }) = step.input else { return true };
    step.before.role().name() != RoleName::Follower
        || *step.after == Node { commit_index: step.after.commit_index(), ..step.before.clone() }
}

fn known_commit_in_term(step: &TakenStep<'_>) -> bool {
    step.after.commit_index() == step.before.commit_index()
        || step.news().is_none_or(|(_, term)| term <= step.after.current_term())
}

fn lost_snapshot_silent(step: &TakenStep<'_>) -> bool {
    let AnyInput::Added(AddedInput::ReceiveWithoutSnapshot(_)) = step.input else { return true };
    let campaigns = step.before.campaign().is_none() && step.after.campaign().is_some();
    !campaigns && step.effects.send.iter().all(|it| it.message.body.kind() != Kind::AppendAccepted)
}

fn copy_committed(step: &TakenStep<'_>) -> bool {
    let sender = step.after;
    let is_committed = |id: EntryId| id.index <= sender.commit_index() && sender.log().contains(id);

    step.added.iter().all(|sent| match &sent.envelope.body {
        AddedBody::SnapshotCopy(copy) => is_committed(copy.last) && has_committed(sender, copy),
        // Only the driver sends this message, but its receiver would believe a step too.
        AddedBody::SnapshotLost(last) => is_committed(*last),
        AddedBody::RemovalInquiry | AddedBody::RemovalInquiryReply { .. } => true,
    })
}
