//! Reads that ask a quorum (thesis §6.4): the steps `read`, `confirm` and `answer`.

use super::{Broken, require};
use crate::effects::{Effects, Input};
use crate::message::Body;
use crate::node::{Forward, Node};
use crate::property::membership::has_both_majorities;
use crate::property::reads::confirmation_sound;
use crate::role::{Leadership, PendingRead, Progress};
use crate::types::{Index, NodeId, Token};

/// Whether this step treats reads as the abstract machine does.
pub(super) fn refines(
    before: &Node,
    input: &Input,
    after: &Node,
    effects: &Effects,
) -> Result<(), Broken> {
    let had = before.leadership().filter(|_| before.current_term() == after.current_term());
    let mut waiting = Cursor::over(had.map_or(&[], |had| &had.reads));
    let mut forwards = Cursor::over(before.forwards());

    let mut has_arrived = |token, asker| has_arrived(&mut forwards, input, token, asker);
    require("reading", after.forwards().iter().all(|read| has_arrived(read.token, None)))?;

    if let Some(leadership) = after.leadership() {
        require("confirms", confirmation_sound(before, input, after))?;
        require("round_of_read", had.is_none_or(|had| remembers_rounds(had, leadership)))?;

        let is_new = |read: &&PendingRead| waiting.find(|old| old == *read).is_none();
        for read in leadership.reads.iter().filter(is_new) {
            require("read_index", is_read_index(after, read.index))?;
            require("reading", has_arrived(read.token, read.forwarded_by))?;
            // A request that has left says nothing of a read that came later.
            let asked = |had: &Leadership| had.peers.values().any(|p| p.asked >= read.round);
            require("round_of_read", !had.is_some_and(asked))?;
        }
    }

    for (token, asker, index) in answers(effects) {
        // A follower only passes on its leader's answer, which was checked at the leader.
        if told(input) == Some((token, index)) && asker.is_none() {
            continue;
        }

        require("leader", after.is_leader())?;
        let waited = waiting.find(|read| read.token == token && read.forwarded_by == asker);
        let expected = match waited {
            Some(read) => index == read.index,
            None => is_read_index(after, index),
        };
        require("read_index", expected)?;
        require("may_answer_read", index <= after.commit_index())?;

        // A read that came with this step is confirmed by nobody else yet.
        let round = waited.map_or(u64::MAX, |read| read.round);
        let peers = after.leadership().map(|leadership| &leadership.peers);
        let confirmed = |id: NodeId| {
            let peer = peers.and_then(|peers| peers.get(&id));
            // An answer to a question that nobody asked is a lie. No rule protects from liars.
            let confirms = |it: &Progress| it.heard.round >= round || it.heard.round > it.asked;
            id == after.id() || peer.is_some_and(confirms)
        };
        let quorum = has_both_majorities(after.log().configuration(), confirmed);
        require("confirms_round", quorum)?;
        require("reading", waited.is_some() || has_arrived(token, asker))?;
    }

    Ok(())
}

/// Searches a list of reads. A correct step keeps their order, so all its searches together take linear time.
struct Cursor<'a, T> {
    reads: &'a [T],
    position: usize,
}

impl<'a, T> Cursor<'a, T> {
    fn over(reads: &'a [T]) -> Self {
        Cursor { reads, position: 0 }
    }

    /// Begins at the previous match, and goes once round the whole list.
    fn find(&mut self, matches: impl Fn(&T) -> bool) -> Option<&'a T> {
        let mut positions = (self.position..self.reads.len()).chain(0..self.position);
        self.position = positions.find(|at| matches(&self.reads[*at]))?;
        Some(&self.reads[self.position])
    }
}

/// Whether the leader still knows the latest round that has left for each peer. The other guards rely on that record.
fn remembers_rounds(had: &Leadership, has: &Leadership) -> bool {
    has.peers.iter().all(|(id, peer)| had.peers.get(id).is_none_or(|old| old.asked <= peer.asked))
}

/// Whether this input brings the read, or the server has it from its time as a follower. An index for a read that
/// has yet to arrive could be stale by then.
fn has_arrived(
    forwards: &mut Cursor<'_, Forward>,
    input: &Input,
    token: Token,
    asker: Option<NodeId>,
) -> bool {
    let Some(asker) = asker else {
        return *input == Input::Read(token) || forwards.find(|it| it.token == token).is_some();
    };

    let Some(envelope) = input.received() else { return false };
    envelope.from == asker && envelope.message.body == Body::ReadIndex { token }
}

/// An index of the leader's own term, at or after everything that it has committed. A new leader has
/// committed nothing yet in its term, and then this is its first entry.
fn is_read_index(leader: &Node, index: Index) -> bool {
    let own = leader.log().term_at(index) == Some(leader.current_term());
    own && index >= leader.commit_index()
}

/// The reads that this step answers, with the server that forwarded them and their index.
fn answers(effects: &Effects) -> impl Iterator<Item = (Token, Option<NodeId>, Index)> + '_ {
    let own = effects.reads.iter();
    let own = own.filter_map(|read| Some((read.token, None, read.outcome.ok()?)));
    let sent = effects.send.iter().filter_map(|sent| {
        let (token, index) = told_in(&sent.message.body)?;
        Some((token, Some(sent.to), index))
    });
    own.chain(sent)
}

/// The answer that this input brings from a leader.
fn told(input: &Input) -> Option<(Token, Index)> {
    told_in(&input.received()?.message.body)
}

fn told_in(body: &Body) -> Option<(Token, Index)> {
    let Body::ReadIndexReply { token, index } = body else { return None };
    Some((*token, *index))
}
