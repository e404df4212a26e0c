//! Three messages travel with the bytes of others, and no other message is mistaken for them.

use quorate_spec::{Body, EntryId, Message, Snapshot, Stamp, Term};

use crate::common::*;

const COPY: Stamp = Stamp { round: u64::MAX, sent: None };

fn travelled(message: &Message) -> Message {
    postcard::from_bytes(&bytes(message)).unwrap()
}

fn bytes(message: &Message) -> Vec<u8> {
    postcard::to_vec(message).unwrap()
}

#[test]
fn an_inquiry_its_reply_and_a_copy_have_the_bytes_that_every_release_reads() {
    let message = |body| Message::new(Term(1), body);
    let snapshot = Snapshot::new(entry(1, 1), voters(&[1]));
    let reply = Body::RemovalInquiryReply { asked_in: Term(1), granted: false };
    let stamped = Message { stamp: COPY, ..message(install(entry(1, 1), voters(&[1]))) };

    for (sent, form) in [
        (message(Body::RemovalInquiry), message(pre_vote(EntryId::ZERO, u64::MAX))),
        (message(reply), message(pre_vote_reply(1, u64::MAX, false))),
        (message(Body::SnapshotCopy(snapshot)), stamped),
    ] {
        assert_eq!(bytes(&sent), bytes(&form));
        assert_eq!(travelled(&sent), sent);
    }
}

#[test]
fn similar_messages_arrive_as_they_were_sent() {
    let message = |body| Message::new(Term(1), body);
    for sent in [
        message(pre_vote(EntryId::ZERO, 7)),
        message(pre_vote_reply(1, 7, false)),
        message(install(entry(1, 1), voters(&[1]))),
        message(Body::SnapshotLost(entry(1, 1))),
        Message { stamp: COPY, ..message(heartbeat(entry(1, 1), 0)) },
    ] {
        assert_eq!(travelled(&sent), sent);
    }
}
