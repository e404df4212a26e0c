//! Leadership transfer (thesis §3.10, §4.2.3, §6.4.1).
#![allow(clippy::unwrap_used, missing_docs)]

use std::assert_matches;

use crate::common::cluster::Cluster;
use crate::common::*;
use quorate_spec::role::Cause;
use quorate_spec::{
    Body, Configuration, Input, Message, Params, Refusal, RoleName, Target, Term, Token, WriteId,
};

fn transfer_to(id: u64) -> Input {
    Input::TransferLeadership(n(id))
}

/// A leader of term 1 whose followers n2 and n3 have its whole log.
fn leader_of(configuration: Configuration) -> Server {
    let mut server = Setup { configuration, ..Setup::default() }.lead(&[2, 3]);
    [2, 3].iter().for_each(|peer| drop(round_trip(&mut server, *peer)));
    [2, 3].iter().for_each(|peer| drop(server.poll_all(*peer)));
    assert_eq!(server.commit(), 1);
    server
}

fn leader() -> Server {
    leader_of(voters(&[1, 2, 3]))
}

fn request(server: &mut Server, peer: u64) -> Message {
    server.poll(peer).expect("a request is due").message
}

fn round_trip(server: &mut Server, peer: u64) -> quorate_spec::Effects {
    let request = request(server, peer);
    server.hears_answer(peer, &request)
}

/// Whether the next request to this peer is a TimeoutNow.
fn tells(server: &mut Server, peer: u64) -> bool {
    server.poll(peer).is_some_and(|outgoing| outgoing.message.body == Body::TimeoutNow)
}

/// A follower that has just heard n2, the leader of term 1.
fn follower() -> Server {
    let mut server = Setup { term: 1, log: vec![1], ..Setup::default() }.start();
    server.hear_leader(2, 1);
    server
}

// At the leader.

/// Thesis §3.10: "sends a TimeoutNow request to the target server", once the target has the whole
/// log.
#[test]
fn an_up_to_date_target_gets_timeout_now_at_once() {
    let mut server = leader();
    assert!(server.poll(2).is_none(), "no request was due");
    let effects = server.step(transfer_to(2));
    assert!(effects.refused.is_empty());
    assert!(server.next_deadline() <= server.now, "the driver is called at once");
    let outgoing = server.poll(2).unwrap();
    assert_eq!((outgoing.message.term, outgoing.message.body), (Term(1), Body::TimeoutNow));
    assert!(server.node.is_leader(), "the leader leads until it learns the new term");
    assert!(!tells(&mut server, 3));
}

/// Thesis §3.10: "The prior leader fully updates the target server's log to match its own".
#[test]
fn a_target_that_lags_gets_the_missing_entries_first() {
    let mut server = leader();
    server.step(Input::Propose { count: 2 });
    server.sync();
    server.step(transfer_to(2));
    let entries = request(&mut server, 2);
    assert_matches!(&entries.body, Body::AppendEntries { entries, .. } if !entries.is_empty());
    assert!(!server.leadership().handed_over);
    server.now += HEARTBEAT;
    assert!(!tells(&mut server, 2), "the target may lack some entries");
    server.hears_answer(2, &entries);
    assert!(tells(&mut server, 2), "TimeoutNow does not wait for a heartbeat");
}

/// The message may be lost, so the leader repeats it, in turn with heartbeats.
#[test]
fn timeout_now_is_repeated_during_the_transfer() {
    let mut server = leader();
    server.step(transfer_to(2));
    let begun = server.now;
    for beat in 0..E / HEARTBEAT {
        server.tick_at(begun + beat * HEARTBEAT);
        assert!(tells(&mut server, 2) && !tells(&mut server, 2), "once at heartbeat {beat}");
        server.receive(3, 1, accepted(1));
    }
}

#[test]
fn a_transfer_to_a_server_that_cannot_lead_is_refused() {
    let learners = voters(&[4]).voters;
    let mut server = leader_of(Configuration { learners, ..voters(&[1, 2, 3]) });
    for (target, who) in [(1, "itself"), (4, "a learner"), (9, "a server that is not a member")] {
        let effects = server.step(transfer_to(target));
        assert!(refused(&effects, Refusal::CannotLead(n(target))), "{who}: {effects:?}");
        assert_eq!((server.leadership().transfer, effects.publish), (None, None), "{who}");
    }
}

/// A voter of the outgoing half alone would lead a cluster that it is about to leave.
#[test]
fn a_transfer_to_a_voter_that_is_being_removed_is_refused() {
    let configuration = joint(&[1, 2, 3], &[1, 2, 4]);
    let mut server = Setup { configuration, ..Setup::default() }.lead(&[2, 3]);
    assert!(refused(&server.step(transfer_to(3)), Refusal::CannotLead(n(3))));
    assert!(
        server.step(transfer_to(4)).refused.is_empty(),
        "a server that is about to become a voter may lead"
    );
}

#[test]
fn a_second_transfer_is_refused_during_the_first() {
    let mut server = leader();
    server.step(transfer_to(2));
    let deadline = server.leadership().transfer;
    server.now += 1;
    for target in [2, 3] {
        assert!(refused(&server.step(transfer_to(target)), Refusal::TransferInFlight));
    }
    assert_eq!(server.leadership().transfer, deadline);
}

#[test]
fn a_follower_refuses_a_transfer_and_names_the_leader() {
    let mut server = follower();
    assert!(refused(&server.step(transfer_to(3)), Refusal::NotLeader { leader: Some(n(2)) }));
}

/// Thesis §3.10, bug F16: "the prior leader stops accepting new client requests".
#[test]
fn proposals_are_refused_during_a_transfer() {
    let mut server = leader();
    server.step(transfer_to(2));
    let effects = server.step(Input::Propose { count: 1 });
    assert!(refused(&effects, Refusal::TransferInFlight));
    assert_eq!((effects.proposed, server.terms()), (None, vec![1]));
    let begun = server.now;
    server.now = begun + E - 1;
    round_trip(&mut server, 3);
    server.tick_at(begun + E);
    assert!(server.step(Input::Propose { count: 1 }).proposed.is_some());
}

/// Thesis §3.10: "if leadership transfer does not complete after about an election timeout, the
/// prior leader aborts the transfer and resumes accepting client requests".
#[test]
fn a_transfer_is_given_up_after_an_election_timeout() {
    let mut server = leader();
    server.step(transfer_to(2));
    let begun = server.now;
    for now in (begun..begun + E).step_by(HEARTBEAT as usize) {
        server.tick_at(now);
        drop(server.poll_all(2));
        server.receive(3, 1, accepted(1));
    }
    server.tick_at(begun + E - 1);
    assert!(server.leadership().transfer.is_some());
    server.tick_at(begun + E);
    assert!(server.node.is_leader() && server.leadership().transfer.is_none());
    assert!(!tells(&mut server, 2), "a heartbeat is due again");
    assert!(server.step(transfer_to(3)).refused.is_empty(), "the leader accepts another transfer");
}

/// The driver's next deadline is the end of the transfer, though nothing else is due.
#[test]
fn the_next_deadline_is_at_most_the_end_of_the_transfer() {
    let mut server = leader();
    server.step(transfer_to(2));
    let deadline = server.now + E;
    server.now = deadline - HEARTBEAT / 2;
    for peer in [2, 3] {
        drop(server.poll_all(peer));
        server.receive(peer, 1, accepted(1));
    }
    assert_eq!(server.next_deadline(), deadline);
}

/// The removed server gets no TimeoutNow, and the transfer ends at its deadline.
#[test]
fn a_transfer_to_a_removed_server_ends_at_its_deadline() {
    let mut server = leader();
    server.step(ask_for(&[1, 2, 4], &[]));
    server.sync();
    server.step(transfer_to(3)); // It lags behind.
    let begun = server.now;
    let changed = Target { voters: voters(&[1, 2, 4]).voters, learners: voters(&[]).voters };
    while server.node.settled_members() != Some(changed.clone()) {
        server.now += HEARTBEAT;
        for peer in [2, 4] {
            while let Some(request) = server.poll(peer) {
                server.hears_answer(peer, &request.message);
                server.sync();
            }
        }
    }
    assert!(server.node.is_leader() && !server.leadership().peers.contains_key(&n(3)));
    server.now = begun + E - 1;
    for peer in [2, 4] {
        drop(server.poll_all(peer));
        let last = server.node.log().last().index.0;
        server.receive(peer, 1, accepted(last));
    }
    assert_eq!((server.poll(3), server.next_deadline()), (None, begun + E));
    server.tick_at(begun + E);
    assert!(server.node.is_leader() && server.leadership().transfer.is_none());
    assert!(!server.leadership().handed_over);
}

/// Bug F16: the change would add an entry that the target lacks.
#[test]
fn membership_changes_are_refused_during_a_transfer() {
    let mut server = leader();
    server.step(transfer_to(3));
    let effects = server.step(ask_for(&[1, 2], &[]));
    assert!(refused(&effects, Refusal::TransferInFlight));
    server.now += E - 1;
    [2, 3].iter().for_each(|peer| drop(server.receive(*peer, 1, accepted(1))));
    server.tick_at(server.now + 1);
    assert!(server.step(ask_for(&[1, 2], &[])).refused.is_empty(), "the transfer was given up");
}

/// A TimeoutNow has no answer. The leader also sends heartbeats, whose answers keep it in contact
/// with its quorum and confirm reads.
#[test]
fn a_leader_keeps_sending_heartbeats_to_the_transfer_target() {
    let mut server = Setup { configuration: voters(&[1, 2]), ..Setup::default() }.lead(&[2]);
    round_trip(&mut server, 2);
    let begun = server.now;
    server.step(transfer_to(2));
    let mut told = 0;
    for now in (begun..begun + E).step_by(HEARTBEAT as usize) {
        server.now = now;
        server.step(Input::Tick);
        while let Some(request) = server.poll(2) {
            match request.message.body {
                Body::TimeoutNow => told += 1,
                _ => drop(server.hears_answer(2, &request.message)),
            }
        }
    }
    assert_eq!(told, E.div_ceil(HEARTBEAT), "TimeoutNow is sent once before each heartbeat");
    server.step(Input::Read(Token(7)));
    assert_eq!(server.poll(2).unwrap().message.body, Body::TimeoutNow);
    let effects = round_trip(&mut server, 2);
    assert_eq!(effects.reads.len(), 1);
    server.tick_at(begun + E);
    assert!(server.node.is_leader() && server.leadership().transfer.is_none());
}

/// §4.2.2: the leader is not in `C_new`. Before it steps down, it may hand over to a server that
/// is.
#[test]
fn a_leader_that_is_being_removed_may_transfer_its_leadership() {
    let mut server = leader();
    server.step(ask_for(&[2, 3], &[]));
    server.sync();
    [2, 3].iter().for_each(|peer| drop(round_trip(&mut server, *peer)));
    server.sync();
    round_trip(&mut server, 2);
    assert!(server.node.is_leader() && !server.node.log().configuration().is_voter(n(1)));
    server.step(transfer_to(2));
    assert!(tells(&mut server, 2));
}

/// Clients that read do not notice a transfer that fails.
#[test]
fn reads_are_confirmed_during_a_transfer() {
    let mut server = leader();
    server.step(transfer_to(2));
    assert!(tells(&mut server, 2));
    server.step(read(7));
    assert_eq!(served(&round_trip(&mut server, 3)), [(7, 1)]);
}

// At the target.

/// §4.2.3, thesis §9.6, bug B14: the leader itself asked for the campaign.
#[test]
fn timeout_now_skips_the_pre_vote_and_the_promise() {
    let mut server = follower();
    assert!(server.node.promised_until().0 > server.now);
    assert!(
        refused(&server.step(Input::Campaign), Refusal::PromiseInForce),
        "without a transfer, the promise blocks the campaign"
    );
    let promised = server.node.promised_until();
    let effects = server.receive(2, 1, Body::TimeoutNow);
    assert_eq!((server.role(), server.term()), (RoleName::Candidate, 2));
    let handover = (RoleName::Follower, RoleName::Candidate, Cause::Handover);
    assert_eq!(effects.changed, [handover]);
    assert_eq!(server.node.promised_until(), promised, "claim PromiseKept");
    assert_eq!(request(&mut server, 2).body, request_vote_after_handover(entry(1, 1)));
}

/// A pre-candidate has not heard its leader for a while, but the TimeoutNow still arrives.
#[test]
fn a_pre_candidate_campaigns_on_timeout_now() {
    let mut server = follower();
    server.now = server.node.promised_until().0;
    server.be_pre_candidate();
    let effects = server.receive(2, 1, Body::TimeoutNow);
    assert_eq!((server.role(), server.term()), (RoleName::Candidate, 2));
    let handover = (RoleName::PreCandidate, RoleName::Candidate, Cause::Handover);
    assert_eq!(effects.changed, [handover]);
}

/// Bug F6: the leader of a later term may already hold a lease.
#[test]
fn a_timeout_now_from_a_past_term_is_ignored() {
    let mut server = follower();
    server.hear_leader(3, 2);
    let before = server.node.clone();
    let effects = server.receive(2, 1, Body::TimeoutNow);
    let stale = Refusal::StaleTerm { message: Term(1), current: Term(2) };
    assert!(refused(&effects, stale) && effects.send.is_empty());
    assert_eq!(server.node, before);
}

/// The second TimeoutNow finds a candidate of the next term.
#[test]
fn a_repeated_timeout_now_starts_no_second_campaign() {
    let mut server = follower();
    server.receive(2, 1, Body::TimeoutNow);
    server.receive(2, 1, Body::TimeoutNow);
    assert_eq!((server.role(), server.term()), (RoleName::Candidate, 2));
    let effects = server.receive(2, 2, Body::TimeoutNow);
    assert!(refused(&effects, Refusal::NotInThatRole));
    assert_eq!(server.term(), 2);
}

/// A server that has acknowledged a leader's whole log must have been in its term.
#[test]
fn a_timeout_now_from_an_unknown_higher_term_is_malformed() {
    let mut server = follower();
    let effects = server.receive(2, 5, Body::TimeoutNow);
    assert!(refused(&effects, Refusal::Malformed));
    assert_eq!((server.role(), server.term()), (RoleName::Follower, 5));
}

/// Rule J8: the server could not be elected.
#[test]
fn a_non_voter_refuses_timeout_now() {
    let configuration = voters(&[2, 3]);
    let mut server = Setup { configuration, term: 1, ..Setup::default() }.start();
    server.hear_leader(2, 1);
    assert!(refused(&server.receive(2, 1, Body::TimeoutNow), Refusal::NotAVoter));
    assert_eq!(server.term(), 1);
}

/// Bugs A7, H9: the server's own vote counts once it is durable, even if no other vote is needed.
#[test]
fn a_target_that_is_the_only_voter_leads_once_its_vote_is_durable() {
    let mut server = Setup { configuration: voters(&[1]), term: 1, ..Setup::default() }.start();
    server.hear_leader(2, 1); // It manages the cluster until C_new is committed (§4.2.2).
    let effects = server.receive(2, 1, Body::TimeoutNow);
    assert_eq!(server.role(), RoleName::Candidate, "a crash would forget the vote");
    assert_eq!(effects.persist.map(|persist| persist.id), Some(WriteId(1)));
    server.sync_one();
    assert_eq!((server.role(), server.term()), (RoleName::Leader, 2));
}

/// §4.2.3: an ordinary campaign must respect the voters' promises.
#[test]
fn only_a_campaign_after_timeout_now_has_the_handover_flag() {
    let claims = |server: &mut Server| {
        let body = request(server, 2).body;
        matches!(body, Body::RequestVote { handover: true, .. })
    };
    let mut server = follower();
    server.receive(2, 1, Body::TimeoutNow);
    assert!(claims(&mut server));
    server.now += HEARTBEAT;
    assert!(claims(&mut server), "the candidate asks again in the same campaign");
    server.sync();
    server.be_candidate(&[3]);
    assert!(
        server.term() == 3 && !claims(&mut server),
        "the next campaign is not part of the transfer"
    );
    let params = Params { pre_vote: false, ..params() };
    let mut server = Setup { params, ..Setup::default() }.start();
    server.time_out();
    assert!(server.role() == RoleName::Candidate && !claims(&mut server));
}

// At the voters.

/// §4.2.3: "within the minimum election timeout of hearing from a current leader, it does not
/// update its term or grant its vote". The flag is the only exception.
#[test]
fn only_the_handover_flag_overrides_a_voters_promise() {
    let mut without = follower();
    assert!(!without.votes_for(3, 2, entry(1, 1)));
    assert_eq!(without.term(), 1);
    let mut with = follower();
    let promised = with.node.promised_until();
    let answer = with.answer(3, 2, request_vote_after_handover(entry(1, 1)));
    assert_eq!((answer.term, answer.body), (Term(2), vote(true)));
    assert_eq!(
        with.node.promised_until(),
        promised,
        "the promise still holds for other candidates (claim PromiseKept)"
    );
    assert!(!with.pre_votes_for(2, 2, entry(9, 9)));
}

/// §3.4, §3.6.1: the flag overrides the promise and nothing else.
#[test]
fn the_handover_flag_overrides_no_other_rule_of_voting() {
    let mut behind = follower();
    let answer = behind.answer(3, 2, request_vote_after_handover(entry(0, 0)));
    assert_eq!(answer.body, vote(false), "the candidate's log is not up to date");
    let mut voted = Setup { term: 2, voted_for: Some(2), ..Setup::default() }.start();
    let answer = voted.answer(3, 2, request_vote_after_handover(entry(9, 9)));
    assert_eq!(answer.body, vote(false), "the server has already voted");
    let mut later = Setup { term: 3, ..Setup::default() }.start();
    let answer = later.answer(3, 2, request_vote_after_handover(entry(9, 9)));
    assert_eq!((answer.term, answer.body), (Term(3), vote(false)), "the term has ended");
}

/// Rule L9: the leader steps down for the successor that it has chosen.
#[test]
fn the_old_leader_votes_for_its_successor() {
    let mut server = leader();
    server.step(transfer_to(2));
    assert!(tells(&mut server, 2));
    let effects = server.receive(2, 2, request_vote_after_handover(entry(1, 1)));
    assert_eq!((server.role(), server.term()), (RoleName::Follower, 2));
    assert_eq!((server.node.voted_for(), &effects.send[0].message.body), (Some(n(2)), &vote(true)));
    let mut other = leader();
    assert!(!other.votes_for(2, 2, entry(1, 1)), "the promise still blocks other candidates");
    assert!(other.node.is_leader());
}

// A whole cluster: claim TransferProgress.

/// Thesis §3.10: every voter can become the next leader, and committed entries stay.
#[test]
fn every_voter_can_become_leader_by_transfer() {
    let mut cluster = Cluster::new(5, params());
    let mut leader = cluster.elect();
    for term in 2..8 {
        cluster.propose();
        let target = 1 + leader % 5;
        cluster.step(leader, transfer_to(target));
        assert_eq!(cluster.leader(), Some(target), "at once: every message arrives");
        assert_eq!((cluster.at(target).term(), cluster.at(leader).term()), (term, term));
        leader = target;
        cluster.run(2 * HEARTBEAT);
    }
    assert_eq!(cluster.at(leader).terms(), [1, 1, 2, 2, 3, 3, 4, 4, 5, 5, 6, 6, 7]);
}

/// With leases on: every step checks the claims LeaseExclusive and LinearizableRead.
#[test]
fn a_transfer_within_the_lease_breaks_no_claim() {
    let mut cluster = Cluster::new(3, params().with_lease(0, quorate_spec::Duration(0)));
    let leader = cluster.elect();
    cluster.propose();
    let target = 1 + leader % 3;
    cluster.step(leader, transfer_to(target));
    assert_eq!(cluster.leader(), Some(target));
    let lease = cluster.at(target).read_view().lease_until;
    assert!(lease.is_some(), "the new leader has a lease once it has committed its first entry");
}

/// The leader cannot reach the target. It keeps leading, and accepts proposals again.
#[test]
fn a_transfer_to_an_isolated_server_leaves_the_leader_in_place() {
    let mut cluster = Cluster::new(3, params());
    let leader = cluster.elect();
    let target = 1 + leader % 3;
    cluster.isolate(target);
    cluster.step(leader, transfer_to(target));
    cluster.run(E - 1);
    assert!(cluster.at(leader).leadership().transfer.is_some());
    cluster.run(2);
    assert_eq!((cluster.leader(), cluster.at(leader).term()), (Some(leader), 1));
    cluster.propose();
    assert_eq!(cluster.at(leader).commit(), 2);
}
