//! Explains the claims that have several parts, by the part that the step has broken.

use quorate_spec::property::Claim;
use quorate_spec::{Configuration, Index, Node, Rules};
use quorate_testbed::server::PRESENT;
use quorate_testbed::server::narrate::configuration as configuration_text;

use super::explanation::{Draft, Evidence};

impl<R: Rules> Evidence<'_, R> {
    /// Says which part of the claim is false. `None` if the states do not tell.
    pub(crate) fn broken_part(&self, claim: Claim, draft: &mut Draft) -> Option<()> {
        if !self.neglected.is_empty() {
            self.neglected.iter().for_each(|sentence| draft.say(sentence));
            draft.say(format!("Under a node's settings, that duty is part of {claim}."));
            return Some(());
        }

        if !self.missing.is_empty() {
            self.missing.iter().for_each(|sentence| draft.say(sentence));
            draft.say(format!("The claim demands: {}", claim.entry().sentence));
            return Some(());
        }

        let reason = match claim {
            Claim::OneConfigInFlight => wrong_configuration,
            Claim::CheckQuorumSoundness => stalled_disk,
            _ => return None,
        };
        let mut servers = self.before.servers.iter().zip(&self.after.servers);
        let (id, sentences) =
            servers.find_map(|(was, is)| Some((is.node.id(), reason(&was.node, &is.node)?)))?;

        sentences.into_iter().for_each(|sentence| draft.say(sentence));
        draft.mark([id], "takes the wrong step");
        self.guards_asked(draft);
        Some(())
    }
}

/// Why a leader must not append a configuration that it has appended. If its writes are durable at
/// once, it may append several in one step of the model.
fn wrong_configuration(before: &Node, after: &Node) -> Option<[String; 2]> {
    let end = before.log().last().index;
    let appended = after.log().configurations().filter(|(at, _)| *at > end && after.is_leader());
    let appended = appended.map(|(at, configuration)| (*at, configuration));
    let all: Vec<_> = [before.log().latest_configuration()].into_iter().chain(appended).collect();

    let changes = || all.windows(2).map(|pair| (pair[0], pair[1].1));
    let with_broken_rule = changes().find_map(|((at, present), next)| {
        Some((present, next, broken_rule(after, at, present, next)?))
    });
    let (present, next, why) = with_broken_rule.or_else(|| {
        let ((_, present), next) = changes().find(|(_, next)| next.is_joint())?;
        Some((present, next, "A new voter has not caught up.".to_owned()))
    })?;

    Some([
        format!(
            "n{} appends {} after {}.",
            after.id(),
            configuration_text(next),
            configuration_text(present)
        ),
        why,
    ])
}

/// Why `next` must not follow `present`, which is the entry `at` of the leader's log.
fn broken_rule(
    leader: &Node,
    at: Index,
    present: &Configuration,
    next: &Configuration,
) -> Option<String> {
    let commit = leader.commit_index();
    let changes_voters = next.voters != present.voters;

    if at > commit {
        Some(format!("That configuration, entry {at}, is not committed yet."))
    } else if leader.log().term_at(commit) != Some(leader.current_term()) {
        Some("The leader has not committed an entry of its own term yet.".to_owned())
    } else if present.is_joint() && (next.is_joint() || changes_voters) {
        Some("Only its new half may follow a joint configuration.".to_owned())
    } else if !present.is_joint() && changes_voters && next.outgoing != present.voters {
        Some(
            "The voters change without a joint configuration of the old and the new ones."
                .to_owned(),
        )
    } else {
        None
    }
}

/// A leader that stays in office although a write is overdue.
fn stalled_disk(_: &Node, after: &Node) -> Option<[String; 2]> {
    let overdue = after.is_leader() && after.disk_due_by().is_some_and(|due| due <= PRESENT);
    if !overdue {
        return None;
    }

    let fault = format!("n{} keeps leading, but its disk has stalled.", after.id());
    Some([fault, "A leader must step down if a write takes an election timeout.".to_owned()])
}
