//! A request gets what it asked for, or a refusal whose reason is true.
//!
//! Only an accepted request changes the members that a leader aims at, or the target of its transfer
//! (see `timers`). So after any run, these are those of the last accepted request.

use quorate_spec::property::Claim;
use quorate_spec::small::Set;
use quorate_spec::{
    Body, Configuration, EntryId, Index, Input, Node, NodeId, Proposed, Refusal, Target, Token,
};

use super::{Breaches, ObservedStep, has_committed};

pub(super) fn in_step(step: &ObservedStep, breaches: &mut Breaches) {
    let ObservedStep { before, input, after, effects, .. } = *step;
    let mut reasons = Vec::new();
    let granted = match input {
        Input::Propose { count } => {
            Some((Claim::CommitProgress, command(step, *count, &mut reasons)))
        }
        Input::ChangeMembers(target) => {
            Some((Claim::ReconfigCompletes, change(step, target, &mut reasons)))
        }
        Input::TransferLeadership(to) => {
            Some((Claim::TransferProgress, transfer(step, *to, &mut reasons)))
        }
        Input::SnapshotTaken { index } => {
            Some((Claim::SnapshotProgress, compaction(step, *index, &mut reasons)))
        }
        _ => None,
    };
    match granted {
        Some((claim, granted)) if reasons.is_empty() => {
            breaches.require(
                effects.refused.is_empty(),
                claim,
                "refuses a request without a reason",
            );
            let holds = granted || !effects.refused.is_empty();
            breaches.require(holds, claim, "accepts a request, but does not do what it asks for");
        }
        Some((claim, _)) => {
            let is_true = effects.refused.first().is_some_and(|stated| reasons.contains(stated));
            let holds = is_true && before == after && effects.proposed.is_none();
            breaches.require(holds, claim, "does not refuse a request with a true reason");
        }
        None => {
            let keeps = aim(before.log().configuration()) == aim(after.log().configuration());
            let does = "aims at other members than the last accepted request named";
            breaches.require(keeps || !after.is_leader(), Claim::ReconfigCompletes, does);
            breaches.require(
                effects.proposed.is_none(),
                Claim::CommitProgress,
                "invents a command",
            );
        }
    }
    reads(step, breaches);
}

/// The voters and learners that a configuration leads to.
fn aim(configuration: &Configuration) -> [&Set<NodeId>; 2] {
    let Configuration { voters, learners, target, .. } = configuration;
    target.as_ref().map_or([voters, learners], |target| [&target.voters, &target.learners])
}

/// Adds the reasons why the server accepts no entry at all.
fn accepts_entries(node: &Node, reasons: &mut Vec<Refusal>) {
    match node.leadership() {
        None => reasons.push(Refusal::NotLeader { leader: node.leader() }),
        Some(it) if it.transfer.is_some() || !node.log().configuration().is_voter(node.id()) => {
            reasons.push(Refusal::TransferInFlight);
        }
        Some(_) => {}
    }
}

// Each of the next functions adds the reasons for a refusal, and returns whether the request took effect.

fn command(step: &ObservedStep, count: u64, reasons: &mut Vec<Refusal>) -> bool {
    let ObservedStep { params, before, after, effects, .. } = *step;
    accepts_entries(before, reasons);
    let (last, limit) = (before.log().last().index, params.max_uncommitted);
    let uncommitted = last.0.saturating_sub(before.commit_index().0);
    reasons.extend(
        (uncommitted.saturating_add(count) > limit)
            .then_some(Refusal::Overloaded { uncommitted, limit }),
    );
    reasons.extend((count == 0 || count >= Index::LIMIT.0).then_some(Refusal::Malformed));
    let first = EntryId { term: before.current_term(), index: last.next() };
    effects.proposed == Some(Proposed { first, count })
        && after.log().last().index.0 == last.0.saturating_add(count)
        && after.log().latest_configuration() == before.log().latest_configuration()
}

fn change(step: &ObservedStep, target: &Target, reasons: &mut Vec<Refusal>) -> bool {
    let ObservedStep { before, after, .. } = *step;
    accepts_entries(before, reasons);
    let (at, present) = before.log().latest_configuration();
    if target.voters.is_empty() {
        let sole = present.voters.first().filter(|_| present.voters.len() == 1);
        reasons.push(sole.map_or(Refusal::NoVoters, |last| Refusal::LastVoter(*last)));
    }
    reasons.extend(
        target.voters.intersection(&target.learners).map(|id| Refusal::VoterAndLearner(*id)),
    );
    let (members, limit) =
        (target.voters.len() + target.learners.len(), Configuration::MAX_MEMBERS);
    reasons.extend((members > limit).then_some(Refusal::TooManyMembers { members, limit }));
    let asked = [&target.voters, &target.learners];
    reasons.extend(
        (at > before.commit_index() || present.is_joint()).then_some(Refusal::ChangeInFlight),
    );
    reasons.extend((!has_committed(before)).then_some(Refusal::NoCommitInTerm));
    reasons.extend((aim(present) == asked).then_some(Refusal::NothingToChange));
    let (at, next) = after.log().latest_configuration();
    // Until the new voters have caught up, the learners stay too.
    let waits = next.target.is_none() || next.learners == present.learners;
    at == before.log().last().index.next()
        && at == after.log().last().index
        && aim(next) == asked
        && waits
}

fn transfer(step: &ObservedStep, to: NodeId, reasons: &mut Vec<Refusal>) -> bool {
    let ObservedStep { before, after, .. } = *step;
    match before.leadership() {
        None => reasons.push(Refusal::NotLeader { leader: before.leader() }),
        Some(it) => reasons.extend(it.transfer.map(|_| Refusal::TransferInFlight)),
    }
    let can_lead = to != before.id() && before.log().configuration().voters.contains(&to);
    reasons.extend((!can_lead).then_some(Refusal::CannotLead(to)));
    after.leadership().and_then(|it| it.transfer).is_some_and(|it| it.to == to)
}

fn compaction(step: &ObservedStep, index: Index, reasons: &mut Vec<Refusal>) -> bool {
    let (was, is) = (step.before.log(), step.after.log());
    reasons.extend((index > step.before.commit_index()).then_some(Refusal::NotCommitted));
    reasons.extend((index <= was.base().index).then_some(Refusal::SnapshotCovered));
    let members = was.all_configurations().filter(|(at, _)| *at <= index).last();
    reasons.extend(members.filter(|(_, it)| it.voters.is_empty()).map(|_| Refusal::MembersUnknown));
    is.base().index == index && was.contains(is.base()) && is.last() == was.last()
}

/// A read: the follower that has forwarded it, and its token.
type Read = (Option<NodeId>, Token);

fn waiting(node: &Node) -> Vec<Read> {
    let led = node.leadership().into_iter().flat_map(|leadership| &leadership.reads);
    let forwarded = node.forwards().iter().map(|read| (None, read.token));
    led.map(|read| (read.forwarded_by, read.token)).chain(forwarded).collect()
}

/// Each read waits until it is answered, and is answered once. It fails only if its leader steps down.
fn reads(step: &ObservedStep, breaches: &mut Breaches) {
    let ObservedStep { before, input, after, effects, .. } = *step;
    let steps_down = before.is_leader() && !after.is_leader();
    let (mut asked, mut known) = (waiting(before), waiting(after));
    // A follower asks the next leader by itself.
    asked.retain(|(follower, _)| follower.is_none() || !steps_down);
    let body = step.message().map(|(from, message)| (from, &message.body));
    let arrives = match (input, body) {
        (Input::Read(token), _) => Some((None, *token)),
        (_, Some((from, Body::ReadIndex { token }))) if after.is_leader() => {
            Some((Some(from), *token))
        }
        _ => None,
    };
    if let Input::Read(token) = input {
        let repeats = asked.contains(&(None, *token)).then_some(Refusal::SameToken(*token));
        let does = "does not refuse exactly a read whose token is in use";
        breaches.require(effects.refused == repeats.as_slice(), Claim::ReadProgress, does);
    }
    asked.extend(arrives.filter(|read| !asked.contains(read)));
    if let Some((_, Body::ReadIndexReply { token, .. })) = body {
        let waits = after.forwards().iter().any(|read| read.token == *token);
        breaches.require(!waits, Claim::ReadProgress, "ignores the answer to a read");
    }
    known.extend(effects.reads.iter().map(|read| (None, read.token)));
    known.extend(effects.send.iter().filter_map(|sent| match sent.message.body {
        Body::ReadIndexReply { token, .. } => Some((Some(sent.to), token)),
        _ => None,
    }));
    asked.sort_unstable();
    known.sort_unstable();
    breaches.require(
        asked == known,
        Claim::ReadProgress,
        "loses a read, or answers one that does not wait",
    );
    let fails = effects.reads.iter().any(|read| read.outcome.is_err());
    breaches.require(
        !fails || steps_down,
        Claim::ReadProgress,
        "fails a read without stepping down",
    );
    let forwards = after.is_leader() && !after.forwards().is_empty();
    breaches.require(!forwards, Claim::ReadProgress, "leads, but keeps a read for another leader");
}
