//! Explains the claims that have several parts, by the part that the step has broken.

use quorate_spec::property::Claim;
use quorate_spec::{Configuration, Index, Node, Rules};
use quorate_testbed::server::PRESENT;
use quorate_testbed::server::narrate::configuration as signs;

use super::explanation::{Draft, Evidence};

impl<R: Rules> Evidence<'_, R> {
    /// Says which part of the claim is false. `None` if the states do not tell.
    pub(super) fn broken_part(&self, claim: Claim, told: &mut Draft) -> Option<()> {
        if !self.neglected.is_empty() {
            self.neglected.iter().for_each(|sentence| told.say(sentence));
            told.say(format!("Under a node's settings, that duty is part of {claim}."));
            return Some(());
        }
        if !self.missing.is_empty() {
            self.missing.iter().for_each(|sentence| told.say(sentence));
            told.say(format!("The claim demands: {}", claim.entry().sentence));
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
        sentences.into_iter().for_each(|sentence| told.say(sentence));
        told.mark([id], "takes the wrong step");
        self.guards_asked(told);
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
    let commit = after.commit_index();
    let why = |&[(at, present), (_, next)]: &[(Index, &Configuration); 2]| {
        let stays = present.is_joint() || next.voters == present.voters;
        if at > commit {
            Some(format!("That configuration, entry {at}, is not committed yet."))
        } else if after.log().term_at(commit) != Some(after.current_term()) {
            Some("The leader has not committed an entry of its own term yet.".to_owned())
        } else if present.is_joint() && (next.is_joint() || next.voters != present.voters) {
            Some("Only its new half may follow a joint configuration.".to_owned())
        } else if !stays && next.outgoing != present.voters {
            Some(
                "The voters change without a joint configuration of the old and the new ones."
                    .to_owned(),
            )
        } else {
            None
        }
    };
    let steps = || all.windows(2).map(|pair| [pair[0], pair[1]]);
    let hasty = || {
        Some((steps().find(|it| it[1].1.is_joint())?, "A new voter has not caught up.".to_owned()))
    };
    let ([(_, present), (_, next)], why) =
        steps().find_map(|it| Some((it, why(&it)?))).or_else(hasty)?;
    Some([format!("n{} appends {} after {}.", after.id(), signs(next), signs(present)), why])
}

/// A leader that stays in office although a write is overdue.
fn stalled_disk(_: &Node, after: &Node) -> Option<[String; 2]> {
    let overdue = after.is_leader() && after.disk_due_by().is_some_and(|due| due <= PRESENT);
    overdue.then(|| {
        let does = format!("n{} keeps leading, but its disk has stalled.", after.id());
        [does, "A leader must step down if a write takes an election timeout.".to_owned()]
    })
}
