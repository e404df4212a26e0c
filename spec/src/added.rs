//! The inputs and messages that [`Input`] and [`Body`] lack.
//!
//! Programs match on those two enums exhaustively, so they cannot grow. The enums here can. They are stored
//! and sent, so a new variant goes at the end, and an old variant keeps its fields.

use alloc::borrow::Cow;
use core::fmt;

use crate::effects::Input;
use crate::log::Snapshot;
use crate::lost_snapshot::{self, LostSnapshotRules};
use crate::message::{Body, Envelope, Message, NO_ROUND};
use crate::rules::Sound;
use crate::types::{EntryId, Index, NodeId, Term, WriteId};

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
    /// The node's own durable store has applied this entry, for example before a restart. A server whose log
    /// has the entry commits it (rule S17).
    Committed {
        /// The entry.
        entry: EntryId,
        /// A term in which some server knew the entry to be committed. A server in a lower term refuses the
        /// input. If your store obeys [`Node::storable_index`](crate::Node::storable_index), pass the node's term.
        term: Term,
    },
    /// A message has arrived at a server whose snapshot is lost (rules S13, S14).
    ReceiveWithoutSnapshot(Envelope),
    /// The driver has a snapshot for a peer, which need not be on the disk. A leader sends it as an
    /// InstallSnapshot, and any other server as a [copy](AddedBody::SnapshotCopy) (rule S18).
    SendSnapshot {
        /// The peer.
        to: NodeId,
        /// The last entry that the snapshot covers.
        index: Index,
    },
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
    /// The sender has lost its snapshot up to this entry, so the entry is committed (rule S16).
    SnapshotLost(EntryId),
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
    /// The input as the claims about an [`Input`] see it. A message about a snapshot looks like a refused vote,
    /// which justifies only a term. Most other added inputs look like a repeated report of the disk, which
    /// justifies nothing.
    #[must_use]
    pub fn base(&self) -> Cow<'_, Input> {
        let received = match self {
            AnyInput::Base(input) => return Cow::Borrowed(input),
            AnyInput::Added(AddedInput::Receive(envelope)) => {
                Some(Input::Receive(envelope.as_base()))
            }
            AnyInput::Added(AddedInput::ReceiveWithoutSnapshot(envelope)) => {
                Some(Input::Receive(envelope.clone())).filter(|it| Sound.takes_without_snapshot(it))
            }
            AnyInput::Added(_) => None,
        };

        Cow::Owned(received.unwrap_or(Input::Persisted(WriteId::NONE)))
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
    /// `None` for the messages that travel in an older form.
    #[must_use]
    pub fn first_version(&self) -> Option<u8> {
        match self {
            AddedBody::RemovalInquiry
            | AddedBody::RemovalInquiryReply { .. }
            | AddedBody::SnapshotCopy(_)
            | AddedBody::SnapshotLost(_) => None,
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
    pub(crate) fn as_base(&self) -> Envelope {
        // A message about a snapshot becomes a refused vote, which carries nothing but its term.
        let body = self.body.as_pre_vote().unwrap_or(Body::RequestVoteReply { granted: false });
        Envelope { from: self.from, to: self.to, message: Message::new(self.term, body) }
    }
}

impl fmt::Display for AddedInput {
    /// Writes a clause for a trace.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AddedInput::Receive(envelope) => envelope.fmt(f),
            AddedInput::Committed { entry, term } => {
                write!(f, "the driver knows that {entry:?} was committed by term {term}")
            }
            AddedInput::ReceiveWithoutSnapshot(Envelope { from, to, message }) => {
                write!(f, "n{to} lacks its snapshot, and n{from} sends it {message:?}")
            }
            AddedInput::SendSnapshot { to, index } => {
                write!(f, "the driver has a snapshot up to entry {index} for n{to}")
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
