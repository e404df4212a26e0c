//! Tests the law of `Renumber`: the rules only compare terms and indices, or take a neighbour.
#![allow(clippy::unwrap_used, missing_docs)]

use crate::common::dice::check;
use crate::common::play::{Outcome, play};
use crate::common::script::{Move, Start, Turn};
use crate::common::*;
use quorate_spec::{
    Body, Effects, EntryId, Fatal, Index, Input, Limit, Node, Numbers, Outgoing, Renumber, Term,
};

/// There are many, so that the law fails for a rule such as `index < 100`. Together with a script's own
/// entries, they must stay below `catch_up_lag` and `max_uncommitted`, which count entries on purpose.
const ADDED_ENTRIES: u64 = 503;

/// Raises every term, and adds entries in front of every log.
const LATER: Numbers<'_> = Numbers {
    term: &|term| Term(term.0.saturating_add(7)),
    index: &|index| match index {
        Index::ZERO => index,
        _ => Index(index.0.saturating_add(ADDED_ENTRIES)),
    },
};

fn moved_id(id: EntryId) -> EntryId {
    EntryId { term: (LATER.term)(id.term), index: (LATER.index)(id.index) }
}

/// Whether the step counts entries from the start of the log. The added entries then make a
/// difference.
fn counts_from_nothing(node: &Node, chosen: &Move) -> bool {
    let limited =
        matches!(chosen, Move::Poll(_, Limit { entries }) if (1..u64::MAX).contains(entries));
    // A read may depend on the index of the term's first entry, which the added entries raise.
    let reads = match chosen {
        Move::Input(Input::Read(_)) => true,
        Move::Input(Input::Receive(envelope) | Input::ReceiveWithoutSnapshot(envelope)) => {
            matches!(envelope.message.body, Body::ReadIndex { .. })
        }
        _ => false,
    };
    let first = node.log().first_of_last_term(node.current_term());
    node.log().last().index == Index::ZERO || limited || reads && first == Some(Index(1))
}

fn moved(chosen: &Move) -> Move {
    let Move::Input(mut input) = chosen.clone() else { return chosen.clone() };
    match &mut input {
        Input::Receive(envelope) | Input::ReceiveWithoutSnapshot(envelope) => {
            envelope.message.renumber(LATER)
        }
        Input::SnapshotTaken { index }
        | Input::SnapshotFailed { index, .. }
        | Input::SendSnapshot { index, .. } => *index = (LATER.index)(*index),
        Input::Committed { entry, term } => {
            *entry = moved_id(*entry);
            *term = (LATER.term)(*term);
        }
        Input::LeaderLost { term, .. } => *term = (LATER.term)(*term),
        Input::Tick
        | Input::Persisted(_)
        | Input::Propose { .. }
        | Input::ChangeMembers(_)
        | Input::Campaign
        | Input::TransferLeadership(_)
        | Input::Read(_) => {}
    }
    Move::Input(input)
}

fn renumber_effects(effects: &mut Effects) {
    effects.persist.iter_mut().for_each(|persist| persist.write.renumber(LATER));
    effects.install.iter_mut().for_each(|snapshot| snapshot.renumber(LATER));
    effects.commit = effects.commit.map(LATER.index);
    effects.proposed.iter_mut().for_each(|proposed| proposed.first = moved_id(proposed.first));
    for read in &mut effects.reads {
        read.outcome = read.outcome.map(LATER.index);
    }
    for Outgoing { message, .. } in &mut effects.send {
        message.renumber(LATER);
    }
    if let Some(view) = &mut effects.publish {
        view.term = (LATER.term)(view.term);
        view.commit_index = (LATER.index)(view.commit_index);
    }
}

/// Clears what may differ: the reasons for refusals, and the index of a fatal conflict. An added
/// entry may be the first to conflict.
fn forget_reasons(effects: &mut Effects) {
    effects.refused.clear();
    effects.fatal = effects.fatal.map(|_| Fatal::CommittedConflict(Index::ZERO));
}

/// A notice to a removed server carries only the latest configuration's entry. If that was entry 1,
/// the notice now follows the last added entry, which has the same term.
fn move_notices_behind_the_added_entries(effects: &mut Effects) {
    for Outgoing { message, .. } in &mut effects.send {
        if let Body::AppendEntries { prev, entries, .. } = &mut message.body
            && prev.index == Index::ZERO
            && let Some(run) = entries.runs.first()
        {
            *prev = EntryId { term: run.term, index: (LATER.index)(Index(1)).previous() };
        }
    }
}

/// Plays one move. A request counts as one of its effects.
fn effects_of(server: &mut Server, chosen: (Move, u64)) -> Effects {
    let Outcome { mut effects, request } = play(server, chosen);
    effects.send.extend(request);
    effects
}

/// Plays the move at this server and at a renumbered copy, and compares the results. Returns the
/// renumbered effects.
fn assert_commutes(server: &mut Server, (chosen, draw): (Move, u64)) -> Effects {
    let mut later = server.clone();
    later.node.renumber(LATER);
    let is_comparable = !counts_from_nothing(&server.node, &chosen);

    let mut effects = effects_of(server, (chosen.clone(), draw));
    let mut later_effects = effects_of(&mut later, (moved(&chosen), draw));

    renumber_effects(&mut effects);

    // Only a step sends notices. A poll's request begins where the peer's log is thought to end.
    if matches!(chosen, Move::Input(_)) {
        move_notices_behind_the_added_entries(&mut effects);
    }

    if is_comparable {
        forget_reasons(&mut effects);
        forget_reasons(&mut later_effects);

        let mut node = server.node.clone();
        node.renumber(LATER);
        assert_eq!((&node, &effects), (&later.node, &later_effects), "{chosen:?}");
    }
    effects
}

#[test]
fn prop_a_step_commutes_with_renumbering_terms_and_indices() {
    fn law<const IS_HELPED: bool>(start: Start, script: Vec<Turn>) {
        let mut server = start.server();
        for turn in script {
            let chosen = turn.resolve_any(IS_HELPED, &server);
            assert_commutes(&mut server, chosen);
        }
    }
    check(4_000, law::<false> as fn(Start, Vec<Turn>));
    check(2_000, law::<true> as fn(Start, Vec<Turn>));
}

/// In a real cluster, entry 1 is a leader's no-op. A random script can put a configuration there.
#[test]
fn the_notice_of_a_removal_by_entry_1_follows_the_added_entries() {
    let mut server = Setup::default().start();
    server.receive(2, 1, append_configuration(entry(0, 0), 1, voters(&[1, 2, 4]), 1));
    server.be_elected(&[2]);

    let request = message_from(3, 1, pre_vote(entry(0, 0), 7));
    let effects = assert_commutes(&mut server, (Move::Input(request), 0));

    let last_added = entry(ADDED_ENTRIES, 8);
    let notice = append_configuration(last_added, 8, voters(&[1, 2, 4]), ADDED_ENTRIES + 1);
    assert!(sent(&effects).contains(&(3, notice)), "{effects:?}");
}
