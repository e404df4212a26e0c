//! A request gets what it asked for, or a refusal whose reason is true.
//!
//! Only an accepted request changes the members that a leader aims at, or the target of its transfer
//! (see `timers`). So after any run, both come from the last accepted request.

use quorate_spec::property::Claim;
use quorate_spec::small::Set;
use quorate_spec::{
    Body, Configuration, EntryId, Index, Input, Node, NodeId, Proposed, Refusal, Target, Token,
};

use super::{Breaches, Duty, ObservedStep, has_committed};

pub(super) fn in_step(step: &ObservedStep, breaches: &mut Breaches) {
    let ObservedStep { before, input, after, effects, .. } = *step;
    let mut reasons = Vec::new();
    let claim = match input {
        Input::Propose { count } => Some(command_refusals(step, *count, &mut reasons)),
        Input::ChangeMembers(target) => Some(change_refusals(before, target, &mut reasons)),
        Input::TransferLeadership(to) => Some(transfer_refusals(before, *to, &mut reasons)),
        Input::SnapshotTaken { index } => Some(compaction_refusals(before, *index, &mut reasons)),
        _ => None,
    };

    match claim {
        Some(claim) if !reasons.is_empty() => {
            let mut duty = breaches.duty(claim, "does not refuse a request with a true reason");
            let allowed = Vec::from_iter(reasons.iter().map(Some));
            duty.one_of("refusal", effects.refused.first(), &allowed);
            duty.equal("server", after, before);
            duty.equal("proposal", effects.proposed, None);
        }
        Some(claim) if effects.refused.is_empty() => {
            let does = "accepts a request, but does not do what it asks for";
            takes_effect(step, &mut breaches.duty(claim, does));
        }
        Some(claim) => {
            let mut duty = breaches.duty(claim, "refuses a request without a reason");
            duty.same("refusals", &effects.refused, []);
        }
        None => {
            if after.is_leader() {
                let [was, is] = [before, after].map(|it| destination(it.log().configuration()));
                let does = "aims at other members than the last accepted request named";
                let mut duty = breaches.duty(Claim::ReconfigCompletes, does);
                duty.equal("voters and learners", is, was);
            }
            let mut duty = breaches.duty(Claim::CommitProgress, "invents a command");
            duty.equal("proposal", effects.proposed, None);
        }
    }

    reads(step, breaches);
}

/// The effect of an accepted request.
fn takes_effect(step: &ObservedStep, duty: &mut Duty) {
    let was = step.before.log();
    let is = step.after.log();
    let last = was.last().index;
    match *step.input {
        Input::Propose { count } => {
            let first = EntryId { term: step.before.current_term(), index: last.next() };
            duty.equal("proposal", step.effects.proposed, Some(Proposed { first, count }));
            duty.equal("last index", is.last().index.0, last.0.saturating_add(count));
            duty.equal("configuration", is.latest_configuration(), was.latest_configuration());
        }
        Input::ChangeMembers(ref target) => {
            let (at, next) = is.latest_configuration();
            duty.equal("index of the configuration", at, last.next());
            duty.equal("last index", is.last().index, at);
            let asked = [&target.voters, &target.learners];
            duty.equal("voters and learners", destination(next), asked);
            // Until the new voters have caught up, the learners stay too.
            if next.target.is_some() {
                duty.equal("learners", &next.learners, &was.configuration().learners);
            }
        }
        Input::TransferLeadership(to) => {
            let transfer = step.after.leadership().and_then(|it| it.transfer);
            duty.equal("target", transfer.map(|it| it.to), Some(to));
        }
        Input::SnapshotTaken { index } => {
            let end = was.term_at(index).map(|term| EntryId { term, index });
            duty.equal("end of the snapshot", Some(is.base()), end);
            duty.equal("last entry", is.last(), was.last());
        }
        _ => {}
    }
}

/// The voters and learners that a configuration leads to.
fn destination(configuration: &Configuration) -> [&Set<NodeId>; 2] {
    let Configuration { voters, learners, target, .. } = configuration;
    target.as_ref().map_or([voters, learners], |target| [&target.voters, &target.learners])
}

/// Adds the reasons why the server accepts no entry at all.
fn entry_refusals(node: &Node, reasons: &mut Vec<Refusal>) {
    match node.leadership() {
        None => reasons.push(Refusal::NotLeader { leader: node.leader() }),
        Some(it) if it.transfer.is_some() || !node.log().configuration().is_voter(node.id()) => {
            reasons.push(Refusal::TransferInFlight);
        }
        Some(_) => {}
    }
}

// Each of the next functions adds the reasons for a refusal, and returns the claim of its duty.

fn command_refusals(step: &ObservedStep, count: u64, reasons: &mut Vec<Refusal>) -> Claim {
    let ObservedStep { params, before, .. } = *step;
    entry_refusals(before, reasons);

    let last = before.log().last().index;
    let limit = params.max_uncommitted;
    let uncommitted = last.0.saturating_sub(before.commit_index().0);
    if uncommitted.saturating_add(count) > limit {
        reasons.push(Refusal::Overloaded { uncommitted, limit });
    }
    if count == 0 || count >= Index::LIMIT.0 {
        reasons.push(Refusal::Malformed);
    }
    Claim::CommitProgress
}

fn change_refusals(before: &Node, target: &Target, reasons: &mut Vec<Refusal>) -> Claim {
    entry_refusals(before, reasons);

    let (at, present) = before.log().latest_configuration();
    if target.voters.is_empty() {
        let sole = present.voters.first().filter(|_| present.voters.len() == 1);
        reasons.push(sole.map_or(Refusal::NoVoters, |last| Refusal::LastVoter(*last)));
    }
    for id in target.voters.intersection(&target.learners) {
        reasons.push(Refusal::VoterAndLearner(*id));
    }

    let members = target.voters.len() + target.learners.len();
    let limit = Configuration::MAX_MEMBERS;
    if members > limit {
        reasons.push(Refusal::TooManyMembers { members, limit });
    }

    if at > before.commit_index() || present.is_joint() {
        reasons.push(Refusal::ChangeInFlight);
    }
    if !has_committed(before) {
        reasons.push(Refusal::NoCommitInTerm);
    }
    if destination(present) == [&target.voters, &target.learners] {
        reasons.push(Refusal::NothingToChange);
    }
    Claim::ReconfigCompletes
}

fn transfer_refusals(before: &Node, to: NodeId, reasons: &mut Vec<Refusal>) -> Claim {
    match before.leadership() {
        None => reasons.push(Refusal::NotLeader { leader: before.leader() }),
        Some(it) if it.transfer.is_some() => reasons.push(Refusal::TransferInFlight),
        Some(_) => {}
    }

    let can_lead = to != before.id() && before.log().configuration().voters.contains(&to);
    if !can_lead {
        reasons.push(Refusal::CannotLead(to));
    }
    Claim::TransferProgress
}

fn compaction_refusals(before: &Node, index: Index, reasons: &mut Vec<Refusal>) -> Claim {
    let was = before.log();
    if index > before.commit_index() {
        reasons.push(Refusal::NotCommitted);
    }
    if index <= was.base().index {
        reasons.push(Refusal::SnapshotCovered);
    }

    let members = was.all_configurations().filter(|(at, _)| *at <= index).last();
    if members.is_some_and(|(_, it)| it.voters.is_empty()) {
        reasons.push(Refusal::MembersUnknown);
    }
    Claim::SnapshotProgress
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
    let mut asked = waiting(before);
    let mut accounted_for = waiting(after);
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
        breaches.duty(Claim::ReadProgress, does).same("refusals", &effects.refused, &repeats);
    }
    asked.extend(arrives.filter(|read| !asked.contains(read)));

    if let Some((_, Body::ReadIndexReply { token, .. })) = body {
        let waits = after.forwards().iter().find(|read| read.token == *token);
        let mut duty = breaches.duty(Claim::ReadProgress, "ignores the answer to a read");
        duty.equal("waiting read", waits, None);
    }

    accounted_for.extend(effects.reads.iter().map(|read| (None, read.token)));
    accounted_for.extend(effects.send.iter().filter_map(|sent| match sent.message.body {
        Body::ReadIndexReply { token, .. } => Some((Some(sent.to), token)),
        _ => None,
    }));
    asked.sort_unstable();
    accounted_for.sort_unstable();
    let does = "loses a read, or answers one that does not wait";
    let mut duty = breaches.duty(Claim::ReadProgress, does);
    duty.equal("waiting and answered reads", accounted_for, asked);

    if !steps_down {
        let mut duty = breaches.duty(Claim::ReadProgress, "fails a read without stepping down");
        duty.equal("failed read", effects.reads.iter().find(|read| read.outcome.is_err()), None);
    }
    if after.is_leader() {
        let does = "leads, but keeps a read for another leader";
        let mut duty = breaches.duty(Claim::ReadProgress, does);
        duty.same("forwarded reads", after.forwards(), []);
    }
}
