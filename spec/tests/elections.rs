//! Elections: which votes are granted, which votes count, and who leads (thesis §3.4, §3.6.1,
//! §4.2.3).
#![allow(clippy::unwrap_used, missing_docs)]

use crate::common::*;
use quorate_spec::{
    Configuration, Envelope, Input, Instant, Message, NodeId, Refusal, RoleName, Term,
};

/// n1 with entries of these terms, after its promise of the restart has ended.
fn voter(log: &[u64]) -> Server {
    Setup { log: log.to_vec(), ..Setup::default() }.start()
}

/// Thesis §3.4.
#[test]
fn a_server_votes_for_at_most_one_candidate_in_a_term() {
    let mut server = voter(&[]);
    assert!(server.votes_for(2, 1, entry(0, 0)));
    let effects = server.receive(3, 1, request_vote(entry(0, 0)));
    assert_eq!(effects.send[0].message.body, vote(false));
    assert!(refused(&effects, Refusal::VotedForAnother(n(2))));
    assert_eq!(server.node.voted_for(), Some(n(2)));
}

/// Thesis §3.4: RPCs are idempotent. A candidate that misses the reply asks again.
#[test]
fn a_server_repeats_its_vote_to_the_same_candidate() {
    let mut server = voter(&[]);
    assert!(server.votes_for(2, 1, entry(0, 0)));
    assert!(server.votes_for(2, 1, entry(0, 0)));
}

/// Thesis §3.4: a vote binds the server only within its term.
#[test]
fn a_server_votes_again_in_a_higher_term() {
    let mut server = voter(&[]);
    assert!(server.votes_for(2, 1, entry(0, 0)));
    assert!(server.votes_for(3, 2, entry(0, 0)));
    assert_eq!((server.term(), server.node.voted_for()), (2, Some(n(3))));
}

/// Thesis §3.3: the refusal tells the sender the current term (bug B3).
#[test]
fn a_vote_request_from_a_past_term_is_answered_with_the_current_term() {
    let mut server = Setup { term: 5, ..Setup::default() }.start();
    let answer = server.answer(2, 4, request_vote(entry(9, 4)));
    assert_eq!((answer.term, answer.body), (Term(5), vote(false)));
    assert_eq!(server.node.voted_for(), None);
}

/// Thesis §3.6.1: the later last term wins, then the longer log. An equal log is up to date (bug
/// A2).
#[test]
fn the_log_with_the_later_last_term_or_else_the_longer_one_wins() {
    let grants = |last| voter(&[1, 2, 2]).votes_for(2, 3, last);
    assert!(grants(entry(3, 2)), "the same log");
    assert!(grants(entry(4, 2)), "a longer log with the same last term");
    assert!(grants(entry(1, 3)), "a later last term, though the log is shorter");
    assert!(!grants(entry(2, 2)), "a shorter log with the same last term");
    assert!(!grants(entry(9, 1)), "an earlier last term, though the log is longer");
    assert!(!grants(entry(3, 1)), "an earlier last term at the same length");
}

/// Thesis §3.6.1: a refusal does not use up the vote.
#[test]
fn a_refused_vote_request_does_not_use_up_the_vote() {
    let mut server = voter(&[1, 1]);
    assert!(!server.votes_for(2, 2, entry(1, 1)));
    assert_eq!((server.term(), server.node.voted_for()), (2, None), "the server adopts the term");
    assert!(server.votes_for(3, 2, entry(2, 1)));
}

/// Thesis §3.4: a refusal leaves the election timer alone.
#[test]
fn only_a_granted_vote_restarts_the_election_timer() {
    let mut server = voter(&[1]);
    let before = server.node.election_deadline();
    server.now += 20;
    assert!(!server.votes_for(2, 2, entry(0, 0)));
    assert_eq!(server.node.election_deadline(), before);
    assert!(server.votes_for(3, 2, entry(1, 1)));
    assert_eq!(server.node.election_deadline(), Instant(server.now + E + server.draw));
}

/// Thesis §3.4: timeouts are chosen from a fixed interval, `[E, E + jitter)`.
#[test]
fn election_timeouts_are_drawn_from_the_whole_interval() {
    let deadline = |draw| {
        let mut server = voter(&[]);
        server.draw = draw;
        assert!(server.votes_for(2, 1, entry(0, 0)));
        server.node.election_deadline().0 - server.now
    };
    assert_eq!(deadline(0), E);
    assert_eq!(deadline(E - 1), 2 * E - 1);
    assert_eq!(deadline(E), E);
    assert!((E..2 * E).contains(&deadline(u64::MAX)));
}

/// Thesis §3.4: a follower that hears no leader until its timer fires starts an election.
#[test]
fn a_follower_campaigns_when_its_election_timer_fires_and_not_before() {
    let mut server = voter(&[]);
    server.hear_leader(2, 1);
    let deadline = server.node.election_deadline().0;
    server.tick_at(deadline - 1);
    assert_eq!((server.role(), server.node.leader()), (RoleName::Follower, Some(n(2))));
    let effects = server.tick_at(deadline);
    assert_eq!((server.role(), server.node.leader()), (RoleName::PreCandidate, None));
    assert_eq!(
        effects.publish.map(|view| view.leader),
        Some(None),
        "readers learn that there is no leader"
    );
}

/// Thesis §3.4: without pre-vote, the server votes for itself in the next term.
#[test]
fn without_pre_vote_a_timeout_raises_the_term_at_once() {
    let mut server = Setup { params: params().naive(), ..Setup::default() }.start();
    server.time_out();
    assert_eq!((server.role(), server.term()), (RoleName::Candidate, 1));
    assert_eq!(server.node.voted_for(), Some(n(1)));
}

/// Thesis §4.2.3, §6.4.1: the promise also holds in the voter's own term. Some systems test it only
/// for higher terms.
#[test]
fn a_voter_grants_no_vote_in_its_own_term_inside_its_promise() {
    let mut server = voter(&[]);
    server.hear_leader(2, 1);
    server.receive(2, 2, vote(false)); // A stale rejection teaches it term 2.
    let promised_until = server.node.promised_until().0;
    server.now = promised_until - 1;
    let effects = server.receive(3, 2, request_vote(entry(9, 1)));
    assert!(refused(&effects, Refusal::PromiseInForce), "{effects:?}");
    assert_eq!(server.node.voted_for(), None);
    server.now = promised_until;
    assert!(server.votes_for(3, 2, entry(9, 1)));
}

/// Thesis §4.2.3: within the minimum election timeout a server neither updates its term nor votes.
#[test]
fn a_voter_adopts_no_term_from_a_vote_request_inside_its_promise() {
    let mut server = voter(&[]);
    server.hear_leader(2, 1);
    let heard = server.now;
    server.now = heard + E - 1;
    let answer = server.answer(3, 7, request_vote(entry(9, 6)));
    assert_eq!((answer.term, answer.body), (Term(1), vote(false)));
    let again = server.receive(3, 7, request_vote(entry(9, 6)));
    assert_eq!(again.refused, [Refusal::PromiseInForce], "the promise is the only reason");
    assert_eq!((server.term(), server.node.leader()), (1, Some(n(2))));
    server.now = heard + E;
    assert!(
        server.votes_for(3, 7, entry(9, 6)),
        "the promise ends after exactly one election timeout"
    );
}

/// Bug F20: the promise depends on time, not on the leader or the term that the server remembers.
#[test]
fn the_promise_not_to_vote_survives_a_higher_term() {
    let mut server = voter(&[]);
    server.hear_leader(2, 1);
    let promised_until = server.node.promised_until();
    server.now += 1;
    server.receive(3, 5, vote(false));
    assert_eq!((server.term(), server.node.leader()), (5, None));
    assert_eq!(server.node.promised_until(), promised_until);
    assert!(!server.votes_for(3, 6, entry(9, 1)), "a vote");
    assert!(!server.pre_votes_for(3, 6, entry(9, 1)), "a pre-vote");
    assert!(refused(&server.step(Input::Campaign), Refusal::PromiseInForce), "a campaign");
    assert_eq!(server.term(), 5);
}

/// Rule L11: the promise also binds a server that an operator asks to campaign.
#[test]
fn a_campaign_inside_the_promise_is_refused() {
    let mut server = voter(&[]);
    server.hear_leader(2, 1);
    server.now += E - 1;
    let effects = server.step(Input::Campaign);
    assert!(refused(&effects, Refusal::PromiseInForce));
    assert_eq!((server.role(), server.term()), (RoleName::Follower, 1));
    server.now += 1;
    server.step(Input::Campaign);
    assert_eq!(server.role(), RoleName::PreCandidate);
}

/// Thesis §4.2.3: each message from the leader extends the promise, and no message shortens it.
#[test]
fn each_message_of_the_leader_renews_the_promise_not_to_vote() {
    let mut server = voter(&[1]);
    server.hear_leader(2, 1);
    server.now += 30;
    server.receive(2, 1, heartbeat(entry(7, 1), 0));
    let promised_until = Instant(server.now + E);
    assert_eq!(
        server.node.promised_until(),
        promised_until,
        "an AppendEntries without a match also renews the promise"
    );
    assert!(server.node.election_deadline() >= promised_until);
    (server.now, server.draw) = (server.now - 20, 0);
    server.hear_leader(2, 1);
    assert_eq!(
        server.node.promised_until(),
        promised_until,
        "a clock that goes back does not shorten the promise"
    );
    assert_eq!(server.node.election_deadline(), promised_until);
}

/// Bugs A13, B11: this holds even if the leader's election timer is long overdue.
#[test]
fn a_leader_grants_no_vote() {
    let mut leader = Setup::default().lead(&[2]);
    leader.now += 10 * E;
    let term = leader.term();
    let effects = leader.receive(3, term + 1, request_vote(entry(9, term)));
    assert!(refused(&effects, Refusal::IsLeader));
    assert!(!leader.votes_for(3, term, entry(9, term)));
    assert!(!leader.pre_votes_for(3, term + 1, entry(9, term)));
    assert_eq!((leader.role(), leader.term()), (RoleName::Leader, term));
    assert_eq!(leader.node.voted_for(), Some(n(1)));
}

/// Thesis §3.3: a reply with a higher term ends a server's leadership or candidacy.
#[test]
fn an_answer_with_a_higher_term_deposes_leaders_and_candidates() {
    for body in [vote(false), stale(), conflict(1, entry(0, 0)), accepted(0), vote(true)] {
        let mut leader = Setup::default().lead(&[2]);
        let mut candidate = Setup::default().start();
        candidate.be_candidate(&[2]);
        for server in [&mut leader, &mut candidate] {
            server.receive(3, 9, body.clone());
            assert_eq!((server.role(), server.term()), (RoleName::Follower, 9), "{body:?}");
            assert_eq!((server.node.voted_for(), server.node.leader()), (None, None));
        }
    }
}

/// Thesis §3.4: a candidate that hears the leader of its own term becomes its follower.
#[test]
fn a_candidate_follows_the_leader_of_its_term() {
    let mut server = voter(&[]);
    server.be_candidate(&[2]);
    server.hear_leader(3, 1);
    assert_eq!((server.role(), server.term()), (RoleName::Follower, 1));
    assert_eq!(server.node.voted_for(), Some(n(1)), "the server keeps its vote");
}

/// Thesis §3.4: "if the leader's term is smaller, the candidate rejects and continues".
#[test]
fn a_candidate_ignores_a_leader_of_a_past_term() {
    let mut server = voter(&[1]);
    server.be_candidate(&[2]);
    let answer = server.answer(3, 1, heartbeat(entry(1, 1), 0));
    assert_eq!((answer.term, answer.body), (Term(2), stale()));
    assert_eq!(server.role(), RoleName::Candidate);
}

/// Bug A1: a vote counts only in the term in which the candidate asked for it.
#[test]
fn a_candidate_does_not_count_votes_of_an_earlier_term() {
    let mut server = voter(&[]);
    server.be_candidate(&[2]);
    server.be_candidate(&[2]);
    server.sync();
    assert_eq!(server.term(), 2);
    server.receive(2, 1, vote(true));
    assert_eq!(server.role(), RoleName::Candidate);
    server.receive(2, 2, vote(true));
    assert_eq!(server.role(), RoleName::Leader);
}

/// Bug A11: a reply counts only if it grants the vote.
#[test]
fn a_candidate_does_not_count_rejections() {
    let mut server = voter(&[]);
    server.be_candidate(&[2]);
    server.sync();
    server.receive(2, 1, vote(false));
    server.receive(3, 1, vote(false));
    assert_eq!(server.role(), RoleName::Candidate);
}

/// Thesis §3.4: a majority of all servers must vote. A vote that arrives twice counts once.
#[test]
fn a_candidate_of_five_needs_votes_of_three_different_servers() {
    let configuration = voters(&[1, 2, 3, 4, 5]);
    let mut server = Setup { configuration, ..Setup::default() }.start();
    server.be_candidate(&[2, 3]);
    server.sync();
    server.receive(2, 1, vote(true));
    server.receive(2, 1, vote(true));
    assert_eq!(server.role(), RoleName::Candidate);
    server.receive(4, 1, vote(true));
    assert_eq!(server.role(), RoleName::Leader);
}

/// Bug D4: half of an even cluster is no majority.
#[test]
fn a_candidate_of_four_needs_three_votes() {
    let configuration = voters(&[1, 2, 3, 4]);
    let mut server = Setup { configuration, ..Setup::default() }.start();
    server.be_candidate(&[2, 3]);
    server.sync();
    server.receive(2, 1, vote(true));
    assert_eq!(server.role(), RoleName::Candidate);
    server.receive(3, 1, vote(true));
    assert_eq!(server.role(), RoleName::Leader);
}

/// Thesis §4.2.1, rule J12: only voters count.
#[test]
fn votes_of_learners_and_non_members_do_not_count() {
    let learners = [NodeId(4)].into();
    let configuration = Configuration { learners, ..voters(&[1, 2, 3]) };
    let mut server = Setup { configuration, ..Setup::default() }.start();
    let round = server.be_pre_candidate().0;
    assert_eq!(
        (server.poll(4), server.poll(9)),
        (None, None),
        "the candidate does not ask servers that cannot vote"
    );
    server.receive(2, 0, pre_vote_reply(0, round, true));
    server.sync();
    assert_eq!(
        (server.poll(4), server.poll(9)),
        (None, None),
        "the candidate does not ask servers that cannot vote"
    );
    server.receive(4, 1, vote(true));
    server.receive(9, 1, vote(true));
    assert_eq!(server.role(), RoleName::Candidate);
}

/// Thesis §4.3, rule J3: in a joint configuration an election needs both majorities.
#[test]
fn a_joint_election_needs_separate_majorities_of_old_and_new() {
    let configuration = joint(&[1, 2, 3], &[1, 4, 5]);
    let setup = Setup { configuration, ..Setup::default() };
    for (votes, wins) in [(&[2, 3][..], false), (&[4, 5], false), (&[2, 4], true)] {
        let mut server = setup.start();
        server.be_candidate(&[2, 4]);
        server.sync();
        votes.iter().for_each(|from| drop(server.receive(*from, 1, vote(true))));
        assert_eq!(server.role() == RoleName::Leader, wins, "votes of {votes:?}");
    }
}

/// Bug E17, rule J8: a server outside the configuration may not campaign, but its vote may be
/// needed.
#[test]
fn a_non_voter_grants_votes_but_does_not_campaign() {
    let mut server = Setup { id: 9, ..Setup::default() }.start();
    let effects = server.time_out();
    assert!(refused(&effects, Refusal::NotAVoter));
    assert_eq!(server.role(), RoleName::Follower);
    assert!(server.next_deadline() > server.now, "the server waits before it tries again");
    assert!(server.votes_for(2, 1, entry(0, 0)), "a learner may vote (bug E15, rule J9)");
}

/// Thesis §3.4: a candidate repeats its request until the voter grants its vote.
#[test]
fn a_candidate_repeats_its_request_until_the_vote_is_granted() {
    let mut server = voter(&[]);
    server.be_candidate(&[2]);
    assert_eq!(server.poll(2).unwrap().message.body, request_vote(entry(0, 0)));
    assert!(server.poll(3).is_some());
    assert_eq!(
        (server.poll(1), server.poll(2)),
        (None, None),
        "the candidate asks neither itself, nor a server twice"
    );
    let asked = server.now;
    server.sync();
    server.now = asked + HEARTBEAT - 1;
    assert_eq!(server.poll(3), None);
    server.receive(3, 1, vote(false));
    server.now = asked + HEARTBEAT;
    assert!(
        server.poll(3).is_some(),
        "the candidate asks again, because the refusal may only have been temporary"
    );
    server.receive(2, 1, vote(true));
    assert_eq!(server.role(), RoleName::Leader);
}

/// Thesis §3.6.2, §6.4: a leader begins its term with an entry of its own.
#[test]
fn a_new_leader_appends_an_entry_of_its_own_term() {
    let mut server = voter(&[1, 1]);
    server.be_candidate(&[2]);
    server.sync();
    server.receive(2, 2, vote(true));
    assert_eq!(server.terms(), [1, 1, 2]);
    assert_eq!(server.poll_append(3), Some((entry(2, 1), vec![2], 0)));
}

/// Thesis §3.4: a candidate whose round fails starts another one.
#[test]
fn a_candidate_without_a_majority_campaigns_again_after_its_timeout() {
    let mut server = voter(&[]);
    server.be_candidate(&[2]);
    let deadline = server.node.election_deadline().0;
    assert!((E..2 * E).contains(&(deadline - server.now)), "the server draws a new timeout");
    server.be_candidate(&[3]);
    assert_eq!((server.term(), server.now), (2, deadline));
}

/// Only a broken peer sends terms near the end of the number range.
#[test]
fn impossible_terms_and_misdirected_messages_are_refused_without_effect() {
    let mut server = voter(&[1]);
    let before = server.node.clone();
    let effects = server.receive(2, Term::LIMIT.0, request_vote(entry(9, 9)));
    assert_eq!((effects.refused, effects.send.len()), (vec![Refusal::TermTooHigh], 0));
    let effects = server.receive(1, 2, request_vote(entry(9, 9)));
    assert_eq!(
        (effects.refused, effects.send.len()),
        (vec![Refusal::Malformed], 0),
        "the message claims to be from the server itself"
    );
    let message = Message::new(Term(2), request_vote(entry(9, 9)));
    let effects = server.step(Input::Receive(Envelope { from: n(2), to: n(3), message }));
    let another = vec![Refusal::AnotherIncarnation { to: n(3) }];
    assert_eq!(
        (effects.refused, effects.send.len()),
        (another, 0),
        "the message is for another server"
    );
    let last_possible = Setup { term: Term::LIMIT.0 - 1, ..Setup::default() };
    let effects = last_possible.start().time_out();
    assert_eq!(effects.refused, [Refusal::TermTooHigh]);
    assert_eq!(server.node, before);
}

/// A candidate asks all voters but itself.
#[test]
fn a_candidate_has_requests_for_the_other_voters() {
    let mut server = voter(&[]);
    server.step(Input::Campaign);
    assert_eq!(server.protocol.recipients(&server.node), [n(2), n(3)]);
}

/// The driver delivers entries after each commit effect, so a step without a commit has none.
#[test]
fn a_new_view_without_a_commit_commits_nothing() {
    let mut server = voter(&[]);
    let effects = server.receive(2, 1, heartbeat(entry(0, 0), 0));
    assert!(effects.publish.is_some(), "the server knows a leader now");
    assert_eq!(effects.commit, None);
}

#[test]
fn every_timer_has_fired_at_the_horizon() {
    let mut server = voter(&[]);
    server.now = server.protocol.horizon(&server.node, Instant(server.now)).0;
    server.step(Input::Tick);
    assert_eq!(server.role(), RoleName::PreCandidate);
}

#[test]
fn a_follower_that_grants_a_late_vote_still_knows_its_leader() {
    let mut server = Setup::default().start();
    server.hear_leader(2, 1);
    server.now += E;

    assert!(server.votes_for(3, 1, entry(0, 0)));
    assert_eq!(server.node.leader(), Some(n(2)));
}
