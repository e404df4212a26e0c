//! Tests each merge of the guide on each state in which it applies.
//!
//! A merge is right if its receiver reacts to the message as to the stand-in, in each state in which all
//! servers can have the merge's milestones. The replies need only be alike, because their own merges are
//! tested too.

use std::collections::BTreeSet;
use std::iter::zip;

use foldhash::{HashMap, HashSet};

use super::Few;
use super::explore::Explorer;
use super::messages::KnownMerge;
use super::moves::{Move, Moves, SILENCE};
use super::settle::{Settler, States};
use crate::Error;

/// One server's states in some class, and the milestones that any state of each server has there.
type Company = (usize, States, Few<u64>);

/// Notes the merges that are wrong among the refuted ones, and returns whether there are none.
/// The answer does not count if the caller has ended the search.
pub(super) fn confirm(explorer: &mut Explorer) -> Result<bool, Error> {
    let companies = companies(explorer);
    let settler = &mut explorer.settler;
    let mut concerned = HashMap::default();
    let mut is_confirmed = true;

    // A test may learn a reply that is new, whose merges are then tested too.
    let mut message = 0;
    while message < settler.moves.messages.len() && !settler.moves.watch.is_stopped {
        let receiver = settler.moves.messages[message].receiver;

        for merge in settler.moves.messages[message].merges.clone() {
            let locals = concerned
                .entry((receiver, merge.needs.clone()))
                .or_insert_with(|| states_with(settler, &companies, receiver, &merge.needs));

            if !holds(&mut settler.moves, message, &merge, locals)? {
                let messages = &mut settler.moves.messages;
                messages.refuted.merges.insert((messages[message].in_table, merge.position));
                is_confirmed = false;
            }
        }
        message += 1;
    }

    #[cfg(test)]
    let is_confirmed = is_confirmed || crate::tests::planted::Bug::TrustedMerge.is_planted();
    Ok(is_confirmed)
}

fn companies(explorer: &Explorer) -> HashSet<Company> {
    let mut companies = HashSet::default();
    for (class, _) in &explorer.classes {
        let all = class.servers.iter().map(|it| it.states);
        let furthest = Few::from_iter(all.clone().map(|it| explorer.settler.common(it).furthest));
        companies
            .extend(all.enumerate().map(|(server, states)| (server, states, furthest.clone())));
    }
    companies
}

/// The receiver's states that may occur while each server has the needed milestones.
fn states_with(
    settler: &Settler,
    companies: &HashSet<Company>,
    receiver: usize,
    needs: &[u64],
) -> Vec<u32> {
    let has = |milestones: u64, needed: u64| milestones & needed == needed;
    let fitting = companies.iter().filter(|(server, _, furthest)| {
        *server == receiver && zip(furthest, needs).all(|(it, needed)| has(*it, *needed))
    });
    let lists = HashSet::from_iter(fitting.map(|(_, states, _)| *states));

    let locals = BTreeSet::from_iter(lists.into_iter().flat_map(|it| &settler.lists[it]).copied());
    let milestones = |local: u32| settler.moves.locals[local as usize].milestones;
    locals.into_iter().filter(|it| has(milestones(*it), needs[receiver])).collect()
}

fn holds(
    moves: &mut Moves,
    message: u32,
    merge: &KnownMerge,
    locals: &[u32],
) -> Result<bool, Error> {
    let receiver = moves.messages[message].receiver;
    let mut milestones = merge.needs.clone();

    for &local in locals {
        if moves.watch.is_stopped_now() {
            break;
        }

        let mut arrive =
            |message: u32| moves.delivery(local, message, moves.messages[message].slot);
        let real = arrive(message)?;
        let merged = merge.stand_in.map_or(Ok(Move { after: local, burst: SILENCE }), arrive)?;

        milestones[receiver] = moves.locals[local as usize].milestones;
        let sent = |it: Move| moves.news(it.burst, &[], &milestones);
        if real != merged && (real.after != merged.after || sent(real) != sent(merged)) {
            return Ok(false);
        }
    }
    Ok(true)
}
