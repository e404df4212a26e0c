//! The form in which a [`Message`] travels between nodes.
//!
//! Three messages have the bytes of another, with a round that no campaign and no leader reaches. All
//! releases read these bytes, so they cannot change. No other file knows them.

use alloc::borrow::Cow;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::message::{Body, Message, Stamp};
use crate::types::{EntryId, Instant, Term};

const INQUIRY: Instant = Instant(u64::MAX);
const COPY: Stamp = Stamp { round: u64::MAX, ..Stamp::NONE };

#[derive(Serialize, Deserialize)]
#[serde(rename = "Message")]
struct Wire<'a> {
    term: Term,
    stamp: Stamp,
    body: Cow<'a, Body>,
}

impl Serialize for Message {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut wire = Wire { term: self.term, stamp: self.stamp, body: Cow::Borrowed(&self.body) };
        if self.body == Body::RemovalInquiry {
            wire.body = Cow::Owned(Body::PreVote { last: EntryId::ZERO, round: INQUIRY });
        } else if let Body::RemovalInquiryReply { asked_in, granted } = self.body {
            wire.body = Cow::Owned(Body::PreVoteReply { asked_in, round: INQUIRY, granted });
        } else if let Body::SnapshotCopy(snapshot) = &self.body {
            wire.stamp = COPY;
            wire.body = Cow::Owned(Body::InstallSnapshot { snapshot: snapshot.clone() });
        }
        wire.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Message {
    #[allow(clippy::wildcard_enum_match_arm, reason = "every other message travels as it is")]
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Message, D::Error> {
        let Wire { term, stamp, body } = Wire::deserialize(deserializer)?;
        let body = match body.into_owned() {
            Body::PreVote { round: INQUIRY, .. } => Body::RemovalInquiry,
            Body::PreVoteReply { round: INQUIRY, asked_in, granted } => {
                Body::RemovalInquiryReply { asked_in, granted }
            }
            Body::InstallSnapshot { snapshot } if stamp == COPY => {
                return Ok(Message::new(term, Body::SnapshotCopy(snapshot)));
            }
            body => body,
        };
        Ok(Message { term, stamp, body })
    }
}
