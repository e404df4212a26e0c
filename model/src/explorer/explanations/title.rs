//! Says in a few words what went wrong when a claim became false.

use quorate_spec::Rules;
use quorate_spec::property::Claim;

use super::explanation::Evidence;

impl<R: Rules> Evidence<'_, R> {
    pub(crate) fn title(&self, claim: Claim) -> String {
        let term = self.elections().last().map(|election| election.term);
        let title = match (claim, term) {
            _ if !self.neglected.is_empty() => "A server neglects a duty",
            (Claim::ElectionSafety, Some(term)) => return format!("Two leaders in term {term}"),
            (Claim::VoteOncePerTerm, _) => "A server votes twice in one term",
            (Claim::OneConfigInFlight, _) => "A membership change skips a step",
            (Claim::JointQuorum, _) => "A decision without a majority",
            (Claim::QuorumIntersection, _) => "Two quorums share no server",
            (Claim::LeaderCompleteness, _) => "The new leader lacks a committed entry",
            (Claim::StateMachineSafety | Claim::CommittedPrefixStable, _) => {
                "Two entries are committed at one index"
            }
            (Claim::EntryIdentity, _) => "Two entries have the same name",
            (Claim::CommittedIsDurable | Claim::QuorumLog, _) => {
                "Too few servers have a committed entry"
            }
            (Claim::LinearizableRead, _) if self.reads_ahead() => "A read returns uncommitted data",
            (Claim::LinearizableRead, _) => "A read returns old data",
            (Claim::LeaseExclusive, _) => "A deposed leader still holds a lease",
            (Claim::ConfirmationSound, _) => "A leader counts a reply for more than it confirms",
            (Claim::NonDisruption, _) => "A healthy leader is disturbed",
            (Claim::NoDeadlock, _) => "The cluster can never work again",
            _ if !self.missing.is_empty() => "The cluster makes no progress",
            (Claim::LogMatching, _) => "Two logs contradict each other",
            (Claim::VoteDurability, _) => "A vote was sent before it was on disk",
            (Claim::AckDurability, _) => "An entry was acknowledged before it was on disk",
            (Claim::PromiseKept, _) => "A promise not to vote is missing or cut short",
            _ => return format!("{claim} is broken"),
        };
        title.to_owned()
    }
}
