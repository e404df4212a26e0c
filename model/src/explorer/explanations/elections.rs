//! Explains two leaders in one term, by the votes and the changes of members in their run.

use quorate_spec::property::release::vote_in;
use quorate_spec::small::Set;
use quorate_spec::{Configuration, NodeId, Rules};
use quorate_testbed::rules::quorums::reaches;

use super::decisions::WonElection;
use super::explanation::{Draft, Evidence};
use super::guards::sent;
use super::tally::{list, needs, won};
use crate::explorer::views::story::CRASH;

impl<R: Rules> Evidence<'_, R> {
    /// Explains two leaders in one term by their votes, and by the servers that voted for both.
    pub(crate) fn two_leaders(&self, draft: &mut Draft) -> Option<()> {
        let latest = self.elections().last()?;
        let other =
            self.elections().find(|it| it.term == latest.term && it.leader != latest.leader);
        let both = [other?, latest];

        for election in both {
            draft.say(won(election));
            let says = format!("counted for n{} in term {}", election.leader, election.term);
            draft.mark(election.voters(), &says);
            let configuration = &election.configuration;
            let voters = election.voters();
            if !reaches(election.quorum, configuration, &|id| voters.contains(&id)) {
                draft
                    .say(format!("That is not a quorum: a quorum needs {}.", needs(configuration)));
            }
        }

        let [a, b] = both.map(WonElection::voters);
        let shared: Set<NodeId> = a.intersection(&b).copied().collect();
        if !shared.is_empty() {
            draft.mark(shared.iter().copied(), "counted for both");
            draft.say(format!(
                "Both leaders counted {}, and a server has one vote per term.",
                list(&shared)
            ));
            shared.iter().for_each(|voter| self.votes_of(draft, *voter, both));
        } else if both[0].configuration != both[1].configuration {
            draft.say(
                "No server voted for both, and the two leaders used different configurations. In two \
                 configurations that can be in force at once, all quorums must overlap.",
            );
            self.direct_change(draft);
        } else if latest.quorum.is_some() {
            draft.say(
                "No server voted for both. A quorum of this size is not a majority, so two groups \
                 of voters can each elect a leader.",
            );
        } else {
            draft.say(
                "No server voted for both. Two majorities of one configuration always share a \
                 server, so at least one leader had no majority.",
            );
        }
        Some(())
    }

    /// The first step in which the server voted for the winner of this election, in its term.
    pub(crate) fn vote_step(&self, voter: NodeId, election: &WonElection) -> Option<usize> {
        let vote = Some((election.term, election.leader));
        (1..=election.step).find(|step| {
            let node = self.node(*step, voter);
            let mut messages = self.events[step - 1].iter().filter_map(sent);
            node.voted_for().map(|it| (node.current_term(), it)) == vote
                || messages.any(|it| it.from == voter && vote_in(&it) == vote)
        })
    }

    /// Says how both leaders came to count this server.
    fn votes_of(&self, draft: &mut Draft, voter: NodeId, both: [&WonElection; 2]) {
        let term = both[0].term;
        let mut votes = both.map(|it| (self.vote_step(voter, it), it.leader));
        votes.sort_unstable();
        let [(Some(first), a), (Some(second), b)] = votes else {
            let leader = votes[0].1;
            return draft.say(format!(
                "n{voter} had not voted for n{leader} in term {term}, but n{leader} counted it."
            ));
        };

        let [a, b] =
            [a, b].map(|id| if id == voter { "itself".to_owned() } else { format!("n{id}") });
        draft.say(format!("n{voter} voted twice in term {term}: for {a} in step {first}, and for {b} in step {second}."));

        if let Some(step) =
            (first + 1..second).find(|step| self.node(*step, voter).voted_for().is_none())
        {
            let how = if self.has_label(step, voter, CRASH) { "in the crash of" } else { "in" };
            draft.say(format!("n{voter} forgot its first vote {how} step {step}."));
        }
    }

    /// Names the step in which a leader changed the voters without a joint configuration, if there is one.
    pub(crate) fn direct_change(&self, draft: &mut Draft) {
        let sentence = (1..=self.step).find_map(|step| {
            self.after
                .servers
                .iter()
                .find_map(|server| self.direct_change_in(step, server.node.id()))
        });
        if let Some(sentence) = sentence {
            draft.say(sentence);
        }
    }

    /// The sentence about such a change, if this server made one in this step.
    fn direct_change_in(&self, step: usize, id: NodeId) -> Option<String> {
        let log_before = self.node(step - 1, id).log();
        let node = self.node(step, id);
        if !node.is_leader() {
            return None;
        }

        let appended = node.log().configurations().filter(|(at, _)| *at > log_before.last().index);
        let all: Vec<&Configuration> =
            [log_before.configuration()].into_iter().chain(appended.map(|(_, it)| it)).collect();
        let pair = all
            .windows(2)
            .find(|it| !it[0].is_joint() && !it[1].is_joint() && it[0].voters != it[1].voters)?;

        let old = list(&pair[0].voters);
        let new = list(&pair[1].voters);
        Some(format!(
            "In step {step}, n{id} changed the voters from {old} directly to {new}, without a joint \
             configuration. A joint one needs a majority of the old voters and a majority of the new voters."
        ))
    }
}
