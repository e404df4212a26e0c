//! The law of rules P1 and P2: a message leaves the gate only after the disk has what it promises.

use quorate_spec::property::release::{
    SentVote, message_term_persisted, vote_durability, vote_in, vote_once_per_term,
};
use quorate_spec::{
    AppendOutcome, Body, EntryId, Envelope, Gate, Input, Message, Outgoing, WriteId,
};

use crate::common::dice::check;
use crate::common::play::play;
use crate::common::script::{Move, Start, Turn};
use crate::common::*;

/// A server with its gate. Every message that leaves is compared with the disk.
struct GatedServer {
    server: Server,
    /// Each waiting message, with its [`write_that_stores`].
    gate: Gate<(Envelope, WriteId)>,
    last_vote: Option<SentVote>,
}

impl GatedServer {
    fn of(server: Server) -> GatedServer {
        GatedServer { server, gate: Gate::default(), last_vote: None }
    }

    /// Plays one move, and returns the messages that leave.
    fn play(&mut self, (chosen, draw): (Move, u64)) -> Vec<Body> {
        let server = &mut self.server;
        let mut leaving = Vec::new();

        if let Move::Input(Input::Persisted(id)) = chosen {
            while server.writes.front().is_some_and(|persist| persist.id <= id) {
                server.disk.apply(&server.writes.pop_front().unwrap().write);
            }
            leaving = self.gate.persisted(id);
        }

        for Outgoing { to, message, needs } in play(server, (chosen, draw)).outgoing() {
            let stored_by = write_that_stores(server, &message);
            let envelope = Envelope { from: server.node.id(), to, message };
            leaving.extend(self.gate.pass(needs, (envelope, stored_by)));
        }

        for (envelope, stored_by) in &leaving {
            self.assert_backed_by_the_disk(envelope, *stored_by);
        }
        leaving.into_iter().map(|(envelope, _)| envelope.message.body).collect()
    }

    fn assert_backed_by_the_disk(&mut self, envelope: &Envelope, stored_by: WriteId) {
        let Server { disk, writes, .. } = &self.server;

        let is_stored = writes.iter().all(|pending| pending.id > stored_by);
        assert!(is_stored, "{envelope:?} leaves before {stored_by:?} is durable: {disk:?}");
        assert!(message_term_persisted(envelope, disk), "{envelope:?} is ahead of {disk:?}");

        if let Some(vote) = vote_in(envelope) {
            assert!(vote_durability(vote, disk), "{envelope:?} is not covered by {disk:?}");
            assert!(vote_once_per_term(vote, self.last_vote), "{envelope:?} is a second vote");
            self.last_vote = Some(vote);
        }
    }
}

/// The write from which on the disk has the entry that this new message acknowledges, and no pending
/// write removes it. [`WriteId::NONE`] if the message needs no such write.
fn write_that_stores(server: &Server, message: &Message) -> WriteId {
    let Some(entry) = acknowledged(server, message) else { return WriteId::NONE };

    let mut disk = server.disk.clone();
    let mut stored_by = WriteId::NONE;
    for pending in &server.writes {
        if !disk.log.covers(entry) {
            stored_by = pending.id;
        }
        disk.apply(&pending.write);
    }

    assert!(disk.log.covers(entry), "no write stores {entry:?}: {disk:?}");
    stored_by
}

/// The entry that this message claims to be on its sender's disk, as the sender knows it.
fn acknowledged(server: &Server, message: &Message) -> Option<EntryId> {
    let Body::AppendEntriesReply(AppendOutcome::Accepted { match_index: index }) = message.body
    else {
        return None;
    };

    // The term of a compacted entry is no longer known.
    Some(EntryId { term: server.node.log().term_at(index)?, index })
}

/// The disk has the term and the vote of every message that leaves, or a later term. An
/// acknowledgement leaves only after its entry has reached the disk.
///
/// A later request may replace that entry while the acknowledgement waits, and one report may cover
/// both writes. The acknowledgement is then merely late, as if the network had delayed it.
#[test]
fn prop_every_message_that_is_sent_is_backed_by_the_disk() {
    fn law(start: Start, script: Vec<Turn>) {
        let mut gated = GatedServer::of(start.server());
        for turn in script {
            gated.play(turn.resolve(&gated.server.node));
        }
    }
    check(5_000, law as fn(Start, Vec<Turn>));
}

/// Each request causes one write at n1. While an acknowledgement waits, the last request but one
/// replaces its entry, and the last request brings the entry back.
fn assert_acknowledgement_is_only_late(setup: Setup, acknowledged: EntryId, requests: &[Input]) {
    let acknowledgement = accepted(acknowledged.index.0);

    // The disk's report ends just before the write that replaces the entry, or with that write.
    let replacing = requests.len() as u64 - 1;
    for (reported, is_on_disk) in [(WriteId(replacing - 1), true), (WriteId(replacing), false)] {
        let mut gated = GatedServer::of(setup.start());
        for request in requests {
            assert_eq!(gated.play((Move::Input(request.clone()), 0)), []);
        }

        let sent = gated.play((Move::Input(Input::Persisted(reported)), 0));
        assert!(sent.contains(&acknowledgement), "{sent:?}");
        assert_eq!(gated.server.disk.log.covers(acknowledged), is_on_disk);
        assert!(gated.server.node.log().contains(acknowledged));
    }
}

/// No cluster has two leaders in term 6, but the random scripts do.
#[test]
fn an_acknowledgement_is_only_late_if_a_second_leader_of_its_term_replaces_the_entry() {
    let setup = Setup { log: vec![1, 2, 3, 3, 3, 4], ..Setup::default() };
    let requests = [
        message_from(4, 6, heartbeat(entry(1, 1), 0)),
        message_from(4, 6, append(entry(6, 4), &[5, 5, 6], 1)),
        message_from(5, 6, install(entry(2, 1), voters(&[1, 2, 3]))),
        message_from(5, 6, append(entry(2, 1), &[3, 3, 4, 4], 6)),
    ];
    assert_acknowledgement_is_only_late(setup, entry(6, 4), &requests);
}

/// A real cluster can do the same: n4 and n5 elect n2, then n3, and then n2 again.
#[test]
fn an_acknowledgement_is_only_late_if_a_later_leader_replaces_the_entry() {
    let setup = Setup { configuration: voters(&[1, 2, 3, 4, 5]), log: vec![1], ..Setup::default() };
    let requests = [
        message_from(2, 2, append(entry(1, 1), &[2], 1)),
        message_from(3, 3, append(entry(1, 1), &[3], 1)),
        message_from(2, 4, append(entry(1, 1), &[2, 4], 1)),
    ];
    assert_acknowledgement_is_only_late(setup, entry(2, 2), &requests);
}
