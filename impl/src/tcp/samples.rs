//! Compares every kind of greeting, frame, letter and logged request with the bytes that its release wrote.
//! Never change a line of a sample. Each version of the protocol has a file with the forms that it added.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::num::NonZeroU16;

use quorate_spec::{
    AppendOutcome, Body, Configuration, Duration, Entries, EntryId, Envelope, Index, Instant,
    Message, NodeId, Params, Snapshot, Stamp, Target, Term, Token,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::frame::{self, FrameKind};
use super::greeting::{Greeting, Purpose};
use super::snapshot::Offer;
use super::{ClusterId, Identity, Incarnation, Objection, SnapshotFault, codec};
use crate::disk::DirectoryId;
use crate::machine::Applied;
use crate::machine::errors::ProposeError;
use crate::machine::sessions::envelope::{self, LoggedRequest};
use crate::machine::sessions::pieces::Piece;
use crate::machine::sessions::{CommandName, SessionId};
use crate::peers::introduction::{Announcement, Introduction, Location};
use crate::peers::settings::Settings;
use crate::runtime::limits::SessionLimits;
use crate::storage::chunks::ChunkName;
use crate::storage::record::{Content, Record};
use crate::transport::Packet;
use crate::transport::forward::letter::Letter;

const RELEASED: &str = concat!(
    include_str!("../../tests/samples/protocol-3.txt"),
    include_str!("../../tests/samples/protocol-4.txt"),
    include_str!("../../tests/samples/protocol-5.txt"),
    include_str!("../../tests/samples/protocol-6.txt"),
    include_str!("../../tests/samples/disguised-548223e5.txt")
);
const VERSION: u8 = 3;
const LIMIT: usize = 1 << 20;

/// The bytes of each form by its name. Each was seen to decode to the value that it was made of.
#[derive(Default)]
struct Samples(BTreeMap<String, String>);

#[test]
fn every_form_has_the_bytes_of_the_release() {
    let mut samples = Samples::default();
    samples.greetings();
    samples.packets();
    samples.disguised();
    samples.transfers();
    samples.letters();
    samples.introductions();
    samples.requests();
    let lines = samples.0.iter().map(|(name, hex)| format!("{name} {hex}\n"));
    let unknown: String = lines.filter(|line| !RELEASED.contains(line)).collect();
    assert!(unknown.is_empty(), "the release wrote other bytes than these:\n{unknown}");
    assert_eq!(samples.0.len(), RELEASED.lines().count(), "a released form is no longer tested");
}

impl Samples {
    fn add(&mut self, name: String, bytes: &[u8]) {
        let hex = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(self.0.insert(name, hex), None, "two samples have one name");
    }

    fn greetings(&mut self) {
        let sender = Identity {
            cluster: ClusterId::new("sample").expect("the name is valid"),
            id: NodeId(1),
            incarnation: Incarnation(0x1112),
            directory: DirectoryId::new(0x2122),
            founders: NonZeroU16::new(0x3132),
        };
        let purposes = [Purpose::Messages, Purpose::Snapshot, Purpose::Letters];
        let accepting = purposes.map(|purpose| (variant(&purpose), purpose, None));
        let refusing = Objection::ALL.map(|it| (variant(&it), Purpose::Messages, Some(it)));
        for (name, purpose, verdict) in accepting.into_iter().chain(refusing) {
            let (versions, sender) = ((2, VERSION), sender.clone());
            let greeting = Greeting { verdict, versions, purpose, sender, to: NodeId(2) };
            assert_eq!(Greeting::decode(&greeting.encode()).as_ref(), Ok(&greeting));
            self.add(format!("greeting/{name}"), &greeting.encode());
        }
    }

    fn packets(&mut self) {
        let (last, round, token) = (id(4, 300), Instant(77), Token(88));
        let mut entries = Entries::of_term(Index(300), Term(5), 3);
        entries.configurations.push((Index(302), members()));
        let contents = [Content::NoOp, Content::Configuration, Content::Command(b"set"[..].into())];
        let records = contents.into_iter().zip(301..);
        let records = records.map(|(content, index)| Record { id: id(5, index), content });
        let append = Body::AppendEntries { prev: last, entries, leader_commit: Index(299) };
        self.packet(variant(&append), append, records.collect());
        for body in [
            Body::PreVote { last, round },
            Body::PreVoteReply { asked_in: Term(3), round, granted: true },
            Body::RequestVote { last, handover: true },
            Body::RequestVoteReply { granted: true },
            Body::TimeoutNow,
            Body::ReadIndex { token },
            Body::ReadIndexReply { token, index: Index(299) },
        ] {
            self.packet(variant(&body), body, Vec::new());
        }
        for outcome in [
            AppendOutcome::Accepted { match_index: Index(299) },
            AppendOutcome::Conflict { prev_index: Index(310), hint: last },
            AppendOutcome::Stale,
        ] {
            self.packet(variant(&outcome), Body::AppendEntriesReply(outcome), Vec::new());
        }
    }

    fn packet(&mut self, name: String, body: Body, records: Vec<Record>) {
        self.encoded(&name, Packet { envelope: sent(body), records, state: None });
    }

    fn encoded(&mut self, name: &str, packet: Packet) {
        let mut bytes = Vec::new();
        codec::encode(&packet, LIMIT, &mut bytes).expect("the packet is short");
        assert_eq!(codec::decode(&bytes, LIMIT), Ok(packet));
        self.add(format!("packet/{name}"), &bytes);
    }

    /// Three messages travel in the form of another, with `u64::MAX` as their round.
    fn disguised(&mut self) {
        let inquiry = Body::RemovalInquiry;
        let reply = Body::RemovalInquiryReply { asked_in: Term(3), granted: true };
        let snapshot = Snapshot::new(id(4, 300), members());
        let copy = Message::new(Term(5), Body::SnapshotCopy(snapshot));
        let envelope = |message| Envelope { from: NodeId(1), to: NodeId(2), message };
        self.frame("SnapshotCopy", FrameKind::Finish, &envelope(copy.clone()));

        for (name, message, state) in [
            ("RemovalInquiry", Message::new(Term(5), inquiry), None),
            ("RemovalInquiryReply", Message::new(Term(5), reply), None),
            ("SnapshotCopy", copy, Some(b"state".to_vec().into())),
        ] {
            self.encoded(name, Packet { envelope: envelope(message), records: Vec::new(), state });
        }
    }

    fn transfers(&mut self) {
        for kind in
            [FrameKind::Ping, FrameKind::Pong, FrameKind::Part, FrameKind::Done, FrameKind::Letter]
        {
            self.add(format!("frame/{kind:?}"), &frame::bare(VERSION, kind));
        }
        let snapshot = Snapshot::new(id(4, 300), members());
        self.frame("", FrameKind::Offer, &Offer { last: snapshot.last, length: 70_000 });
        self.frame("", FrameKind::Names, &vec![ChunkName::of(b"one"), ChunkName::of(b"another")]);
        self.frame("", FrameKind::Missing, &0b1000_0001_u64);
        self.frame("", FrameKind::Finish, &sent(Body::InstallSnapshot { snapshot }));
        for fault in [
            SnapshotFault::TooLarge { bytes: 9, limit: 8 },
            SnapshotFault::Checksum,
            SnapshotFault::WrongLength,
            SnapshotFault::OtherSnapshot,
            SnapshotFault::Busy,
            SnapshotFault::NotStored,
        ] {
            self.frame(&variant(&fault), FrameKind::Declined, &fault);
        }
    }

    fn frame<T>(&mut self, detail: &str, kind: FrameKind, value: &T)
    where
        T: Serialize + DeserializeOwned + PartialEq + Debug,
    {
        let mut bytes = Vec::new();
        frame::append(&mut bytes, VERSION, kind, LIMIT, |body| codec::put(value, body))
            .expect("the frame is short");
        let (found, body) = frame::only(&bytes, VERSION, LIMIT).expect("the frame is valid");
        assert_eq!((found, &codec::take::<T>(body).expect("the body is valid").0), (kind, value));
        self.add(format!("frame/{kind:?}{detail}"), &bytes);
    }

    fn letters(&mut self) {
        let (ticket, leader, text) = (0x4142, NodeId(3), b"text".to_vec());
        let applied = Applied { entry: id(4, 300), response: text.clone() };
        self.letter("Forward", &Letter::Forward { ticket, entry: text[..].into() });
        self.letter("Applied", &Letter::Forwarded { ticket, outcome: Ok(applied) });
        self.letter("Ask", &Letter::Ask { ticket, question: text.clone() });
        self.letter("AskLevel", &Letter::AskLevel { ticket });
        self.letter("Answered", &Letter::Answer { ticket, answer: Some(text) });
        self.letter("Unanswered", &Letter::Answer { ticket, answer: None });
        let outcome = Err(ProposeError::NotLeader { leader: None });
        self.letter("NoLeader", &Letter::Forwarded { ticket, outcome });
        for error in [
            ProposeError::NotLeader { leader: Some(leader) },
            ProposeError::Unreachable { leader },
            ProposeError::HandingOver,
            ProposeError::Overloaded,
            ProposeError::TooLarge { length: 9, limit: 8 },
            ProposeError::Stopped,
            ProposeError::Lost,
            ProposeError::OutcomeUnknown,
            ProposeError::SessionExpired,
            ProposeError::Withdrawn,
            ProposeError::AnswerNotKept,
            ProposeError::TooManyOpen,
            ProposeError::Unreadable,
            ProposeError::Unsettled,
        ] {
            self.letter(&variant(&error), &Letter::Forwarded { ticket, outcome: Err(error) });
        }
    }

    fn introductions(&mut self) {
        let announced = Some(Announcement { moves: 2, address: "b:2".to_owned() });
        let location = Location { directory: 0x2122, added_at: Some("a:1".to_owned()), announced };
        let params = Params::new(Duration(1000), Duration(100)).with_lease(200, Duration(1));
        let sessions = SessionLimits { sessions: 3, open_commands: 4, answer_bytes: 5 };
        let introduction = Introduction {
            settings: Some(Settings::new(&params, sessions)),
            settled: Some((Index(300), vec![NodeId(1), NodeId(2)])),
            nodes: [(NodeId(1), location)].into(),
            testimony: None,
            timing: None,
        };
        assert_eq!(
            Introduction::from_bytes(&introduction.to_bytes()).as_ref(),
            Some(&introduction)
        );
        self.frame("", FrameKind::Introduction, &introduction);
        self.letter("Logged", &Letter::Logged { ticket: 0x4142, entry: id(4, 300) });
        self.letter("Errand", &Letter::Errand { ticket: 0x4142, errand: b"text".to_vec() });
    }

    fn letter(&mut self, name: &str, letter: &Letter) {
        assert_eq!(Letter::from_bytes(&letter.to_bytes()).as_ref(), Some(letter));
        self.add(format!("letter/{name}"), &letter.to_bytes());
    }

    fn requests(&mut self) {
        let (session, text) = (SessionId(7), b"text");
        let name = CommandName { session, serial: 9, open_from: 8 };
        let piece = Piece { first: None, offset: 0, is_last: false, bytes: text };
        let last = Piece { first: Some(Index(300)), offset: 4, is_last: true, bytes: text };
        for (kind, bytes, request) in [
            ("Plain", envelope::plain(text.to_vec()), LoggedRequest::Plain(text)),
            ("Named", envelope::named(name, text), LoggedRequest::Named(name, text)),
            ("Open", envelope::open(), LoggedRequest::Open),
            ("Close", envelope::close(session), LoggedRequest::Close(session)),
            ("Piece", envelope::piece(piece), LoggedRequest::Piece(piece)),
            ("LastPiece", envelope::piece(last), LoggedRequest::Piece(last)),
        ] {
            assert_eq!(envelope::read(&bytes), Some(request));
            self.add(format!("request/{kind}"), &bytes);
        }
    }
}

/// The name of an enum's variant.
fn variant(value: &impl Debug) -> String {
    format!("{value:?}").chars().take_while(char::is_ascii_alphanumeric).collect()
}

fn id(term: u64, index: u64) -> EntryId {
    EntryId { term: Term(term), index: Index(index) }
}

fn sent(body: Body) -> Envelope {
    let stamp = Stamp { round: 6, sent: Some(Instant(1000)) };
    Envelope { from: NodeId(1), to: NodeId(2), message: Message { term: Term(5), stamp, body } }
}

/// Node 4 catches up, to replace node 1.
fn members() -> Configuration {
    let set = |ids: &[u64]| ids.iter().copied().map(NodeId).collect();
    let target = Some(Target { voters: set(&[2, 3, 4]), learners: set(&[5]) });
    Configuration { voters: set(&[1, 2, 3]), outgoing: set(&[]), learners: set(&[4, 5]), target }
}
