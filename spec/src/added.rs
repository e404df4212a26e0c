//! The inputs and messages that [`Input`] and [`Body`] lack.
//!
//! Programs match on those two enums exhaustively, so they cannot grow. The enums here can. They are stored
//! and sent, so a new variant goes at the end, and an old variant keeps its fields.

use alloc::borrow::Cow;
use core::fmt;

use crate::effects::Input;
use crate::log::Snapshot;
use crate::lost_snapshot;
use crate::message::{Body, Envelope, Message, NO_ROUND};
use crate::types::{EntryId, NodeId, Term, WriteId};

/// Any input of [`Protocol::step_any`](crate::Protocol::step_any).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum AnyInput {
    /// An input that every release has.
    Base(Input),
    /// A later input.
    Added(AddedInput),
}

/// An input that [`Input`] lacks.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum AddedInput {
    /// An added message has arrived.
    Receive(AddedEnvelope),
    /// Some server has applied this entry, such as the node's own durable store before a restart. A
    /// follower whose log has the entry commits it. Other roles refuse it (rule S17).
    ///
    /// The node's term must be at least the term in which the entry was committed. In a lower term, the node
    /// could compact the entry, and then acknowledge a deposed leader's other entry at that index.
    Committed(EntryId),
}

/// What a [`Message`] means.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MessageView<'a> {
    /// The message is what its body says.
    Base(&'a Body),
    /// The body only carries this message.
    Added(AddedBody),
}

/// A message that [`Body`] lacks.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum AddedBody {
    /// "Was I removed?" A learner that hears no leader asks all members (rule J13).
    RemovalInquiry,
    /// The reply to a RemovalInquiry. The learner ignores it: a dismissal is an AppendEntries.
    RemovalInquiryReply {
        /// The term that the inquiry carried.
        asked_in: Term,
        /// Whether the sender would grant a pre-vote to an empty log.
        granted: bool,
    },
    /// A snapshot for a server that has lost its own. Any member may send it (rule S15).
    SnapshotCopy(Snapshot),
}

/// An added message with its sender and receiver.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct AddedEnvelope {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The sender's current term.
    pub term: Term,
    /// The content.
    pub body: AddedBody,
}

/// An added message, and the write that it has to wait for.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct AddedOutgoing {
    /// The write that must be durable before the message leaves, or [`WriteId::NONE`].
    pub needs: WriteId,
    /// The message.
    pub envelope: AddedEnvelope,
}

impl AnyInput {
    /// The input as the claims about an [`Input`] see it. Most added inputs look like a repeated report of
    /// the disk, which justifies no vote, term, entry or commit.
    #[must_use]
    pub fn base(&self) -> Cow<'_, Input> {
        let received = match self {
            AnyInput::Base(input) => return Cow::Borrowed(input),
            AnyInput::Added(AddedInput::Receive(envelope)) => envelope.as_inquiry(),
            AnyInput::Added(_) => None,
        };
        Cow::Owned(received.map_or(Input::Persisted(WriteId::NONE), Input::Receive))
    }
}

impl From<Input> for AnyInput {
    fn from(input: Input) -> AnyInput {
        AnyInput::Base(input)
    }
}

impl From<AddedInput> for AnyInput {
    fn from(input: AddedInput) -> AnyInput {
        AnyInput::Added(input)
    }
}

impl Message {
    /// Names the message. Match on this and not on the body: three added messages have the bytes of a
    /// [`Body`], with `u64::MAX` as their round.
    #[must_use]
    pub fn view(&self) -> MessageView<'_> {
        MessageView::Added(match (&self.body, lost_snapshot::is_copy(self)) {
            (Body::PreVote { round: NO_ROUND, .. }, _) => AddedBody::RemovalInquiry,
            (&Body::PreVoteReply { round: NO_ROUND, asked_in, granted }, _) => {
                AddedBody::RemovalInquiryReply { asked_in, granted }
            }
            (Body::InstallSnapshot { snapshot }, true) => AddedBody::SnapshotCopy(snapshot.clone()),
            (body, _) => return MessageView::Base(body),
        })
    }
}

impl AddedBody {
    /// The first version of the protocol between nodes that has this message. Send it to no older peer.
    /// `None` for the three messages that travel as a [`Message`].
    #[must_use]
    pub fn first_version(&self) -> Option<u8> {
        match self {
            AddedBody::RemovalInquiry
            | AddedBody::RemovalInquiryReply { .. }
            | AddedBody::SnapshotCopy(_) => None,
        }
    }

    /// An inquiry has the form of a pre-vote, because the leaders of all releases answer the pre-vote of a
    /// removed server with its dismissal.
    pub(crate) fn as_pre_vote(&self) -> Option<Body> {
        if let AddedBody::RemovalInquiryReply { asked_in, granted } = *self {
            return Some(Body::PreVoteReply { asked_in, round: NO_ROUND, granted });
        }
        let inquiry = Body::PreVote { last: EntryId::ZERO, round: NO_ROUND };
        (*self == AddedBody::RemovalInquiry).then_some(inquiry)
    }
}

impl AddedEnvelope {
    pub(crate) fn as_inquiry(&self) -> Option<Envelope> {
        let message = Message::new(self.term, self.body.as_pre_vote()?);
        Some(Envelope { from: self.from, to: self.to, message })
    }
}

impl fmt::Display for AddedInput {
    /// Writes a clause for a trace.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AddedInput::Receive(envelope) => envelope.fmt(f),
            AddedInput::Committed(entry) => {
                write!(f, "the driver knows that {entry:?} is committed")
            }
        }
    }
}

impl fmt::Display for AddedEnvelope {
    /// Writes a clause for a trace.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let AddedEnvelope { from, to, term, body } = self;
        write!(f, "n{from} sends n{to} {body:?}, in term {term}")
    }
}
