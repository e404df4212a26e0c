//! Tests each merge of the guide on each state that the search has reached.
//!
//! A merge is right if every such state that has the merge's milestones reacts to the message as to its
//! stand-in. The replies need only be alike, because their own merges are tested too.

use super::messages::KnownMerge;
use super::moves::{Move, Moves, SILENCE};
use crate::Error;

/// Notes the merges that are wrong in `moves.messages.refuted`, and returns whether there are none.
/// The answer does not count if the caller has ended the search.
pub(super) fn confirm(moves: &mut Moves) -> Result<bool, Error> {
    let mut is_confirmed = true;

    // A test may learn a reply that is new, whose merges are then tested too.
    let mut message = 0;
    while message < moves.messages.len() && !moves.watch.is_stopped {
        for merge in moves.messages[message].merges.clone() {
            if !holds(moves, message, &merge)? {
                let in_table = moves.messages[message].in_table;
                moves.messages.refuted.merges.insert((in_table, merge.position));
                is_confirmed = false;
            }
        }
        message += 1;
    }

    #[cfg(test)]
    let is_confirmed = is_confirmed || crate::tests::planted::Bug::TrustedMerge.is_planted();
    Ok(is_confirmed)
}

fn holds(moves: &mut Moves, message: u32, merge: &KnownMerge) -> Result<bool, Error> {
    let receiver = moves.messages[message].receiver;
    let needed = merge.needs[receiver];
    let mut milestones = merge.needs.clone();

    for position in 0..moves.reached[receiver].len() {
        let local = moves.reached[receiver][position];
        milestones[receiver] = moves.locals[local as usize].milestones;
        if milestones[receiver] & needed != needed || moves.watch.is_stopped_now() {
            continue;
        }

        let mut arrive =
            |message: u32| moves.delivery(local, message, moves.messages[message].slot);
        let real = arrive(message)?;
        let merged = merge.stand_in.map_or(Ok(Move { after: local, burst: SILENCE }), arrive)?;

        let sent = |it: Move| moves.news(it.burst, &[], &milestones);
        if real != merged && (real.after != merged.after || sent(real) != sent(merged)) {
            return Ok(false);
        }
    }
    Ok(true)
}
