//! Why a command was not acknowledged, and whether it may have been applied.

use quorate_spec::{NodeId, Refusal};
use thiserror::Error;

/// Why a proposal was not acknowledged. Each error says whether the command may have been applied.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum ProposeError {
    /// Nothing happened. Only the leader accepts proposals. This node cannot forward them: it knows
    /// no leader, or receives no [letters](crate::transport::Wire::letters).
    #[error("{}", not_leader(*.leader))]
    NotLeader {
        /// The leader to ask, if this node knows it.
        leader: Option<NodeId>,
    },
    /// Nothing happened. This node has no connection to the leader at the moment.
    #[error(
        "this node has no connection to the leader n{leader}. The command was not applied: ask \
         n{leader} directly, or retry soon"
    )]
    Unreachable {
        /// The leader.
        leader: NodeId,
    },
    /// Nothing happened. The leader is transferring its leadership, which takes at most an election
    /// timeout.
    #[error("the leader is transferring its leadership. The command was not applied: retry soon")]
    HandingOver,
    /// Nothing happened. Too many proposals are waiting on the node, or the leader has no
    /// [stamp](crate::Builder::stamp) at the moment.
    #[error(
        "too many proposals are waiting on this node. The command was not applied: retry a little \
         later"
    )]
    Overloaded,
    /// Nothing happened. The command alone exceeds the limit for all waiting commands.
    #[error(
        "the command has {length} bytes, but this node accepts at most {limit}: split the command"
    )]
    TooLarge {
        /// The command's length in bytes.
        length: usize,
        /// The maximum length: `Limits::proposal_bytes`, but never more than 256 MiB.
        limit: usize,
    },
    /// Nothing happened. The node has stopped, [was removed](crate::Handle::is_removed), or runs on an
    /// [old copy](crate::Handle::old_copies).
    #[error(
        "the node has stopped, or was removed from the cluster. The command was not applied: ask another node"
    )]
    Stopped,
    /// The command was not applied and never will be: another entry was committed in its place.
    #[error(
        "another command was committed in the place of this one, which was not applied: propose \
         it again to the current leader"
    )]
    Lost,
    /// The command may or may not be applied. The node lost its leadership or stopped before the
    /// commit, or the leader did not answer a forwarded command. In a [`Session`](crate::Session)
    /// you can safely send the same numbered command again: it is applied once.
    #[error(
        "the command may or may not have been applied: check before you propose it again. In a \
         session you can retry safely"
    )]
    OutcomeUnknown,
    /// The session has expired. This attempt was not applied, but an earlier one may have been.
    #[error(
        "the session has expired. This attempt was not applied, but an earlier one may have been: \
         check before you propose the command again in a new session"
    )]
    SessionExpired,
    /// The client had already given this command up. This attempt was not applied, but an earlier
    /// one may have been.
    #[error(
        "the client had given this command up. This attempt was not applied, but an earlier one \
         may have been: check before you propose the command again"
    )]
    Withdrawn,
    /// An earlier attempt may have been applied, and this node cannot settle it: the node has
    /// stopped, or the command is too long for it. Send the same [`Numbered`](crate::Numbered)
    /// command through another node. It is applied once.
    #[error(
        "an earlier attempt may or may not have been applied, and this node cannot find out: send \
         the same numbered command through another node, or check whether it was applied"
    )]
    Unsettled,
    /// An earlier attempt was applied. Its answer was longer than `SessionLimits::answer_bytes`, so
    /// it was not stored. And the node that opened the session has not applied that attempt itself, for example
    /// because a snapshot has skipped it.
    #[error(
        "an earlier attempt applied the command, but its response was too long to be stored: read \
         the result from the state machine"
    )]
    AnswerNotKept,
    /// Nothing happened. The session already has `SessionLimits::open_commands` open commands. A
    /// command is open until its client drops the [`Numbered`](crate::Numbered).
    #[error(
        "this session has too many open commands. The command was not applied: drop the commands \
         that are done, then retry"
    )]
    TooManyOpen,
    /// This attempt was not applied. The leader runs an older version than the node that sent the
    /// command, and does not know the command's format. Or the node has a [`TypedMachine`](crate::TypedMachine),
    /// which takes commands only through its [`Replica`](crate::Replica).
    #[error(
        "this attempt was not applied, because the leader's version does not know its format: run one \
         version of Quorate on all nodes"
    )]
    Unreadable,
    /// Nothing happened. This node's [state differs](crate::Handle::state_differs) from the other members' states.
    #[error(
        "this node's state differs from the other members' states. The command was not applied: ask another \
         node, and see this node's log"
    )]
    StateDiffers,
}

impl ProposeError {
    /// Whether you can safely propose the command again, and that may succeed a little later. This is false for
    /// [`ProposeError::OutcomeUnknown`], because the command could then be applied twice.
    #[must_use]
    pub fn is_worth_retrying(&self) -> bool {
        self.is_worth_resending() && self.nothing_happened()
    }

    /// Whether the same [`Numbered`](crate::Numbered) command may succeed if you send it again a little later. Its
    /// session applies it at most once, so this is true for [`ProposeError::OutcomeUnknown`] too.
    #[must_use]
    pub fn is_worth_resending(&self) -> bool {
        match self {
            ProposeError::NotLeader { .. }
            | ProposeError::Unreachable { .. }
            | ProposeError::HandingOver
            | ProposeError::Overloaded
            | ProposeError::Lost
            | ProposeError::OutcomeUnknown
            | ProposeError::TooManyOpen => true,
            ProposeError::TooLarge { .. }
            | ProposeError::Stopped
            | ProposeError::SessionExpired
            | ProposeError::Withdrawn
            | ProposeError::Unsettled
            | ProposeError::AnswerNotKept
            | ProposeError::Unreadable
            | ProposeError::StateDiffers => false,
        }
    }

    /// Whether the command was not applied and never will be. You can then propose it again, even
    /// outside of a session.
    #[must_use]
    pub fn nothing_happened(&self) -> bool {
        self.if_another_attempt_is_open().is_some()
    }

    /// The error to return instead if another attempt at the same command may have been applied.
    /// `None` if this error does not claim that nothing happened, so it stays true.
    pub(crate) fn if_another_attempt_is_open(&self) -> Option<ProposeError> {
        match self {
            ProposeError::NotLeader { .. }
            | ProposeError::Unreachable { .. }
            | ProposeError::HandingOver
            | ProposeError::Overloaded
            | ProposeError::Lost
            | ProposeError::TooManyOpen => Some(ProposeError::OutcomeUnknown),
            ProposeError::Stopped | ProposeError::TooLarge { .. } | ProposeError::StateDiffers => {
                Some(ProposeError::Unsettled)
            }
            ProposeError::OutcomeUnknown
            | ProposeError::SessionExpired
            | ProposeError::Withdrawn
            | ProposeError::Unsettled
            | ProposeError::AnswerNotKept
            | ProposeError::Unreadable => None,
        }
    }
}

fn not_leader(leader: Option<NodeId>) -> String {
    Refusal::NotLeader { leader }.to_string()
}
