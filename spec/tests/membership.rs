//! Membership changes: catching up, joint consensus, and removed leaders and servers (thesis §4.1
//! to §4.3, rules J1 to J12).
#![allow(missing_docs)]

use crate::common::*;
use quorate_spec::role::Cause;
use quorate_spec::{
    Body, Configuration, Effects, Entries, Envelope, Index, Input, Message, NodeId, Refusal,
    RoleName, Rules, Sound, Target, Term,
};

/// n1 leads n1, n2 and n3 in term 1, and its no-op is committed.
fn leader() -> Server {
    leader_of(&[1, 2, 3], &[])
}

fn leader_of(ids: &[u64], learners: &[u64]) -> Server {
    let configuration = Configuration { learners: voters(learners).voters, ..voters(ids) };
    let others: Vec<u64> = ids.iter().copied().filter(|id| *id != 1).collect();
    let setup = Setup { configuration, ..Setup::default() };
    let mut server = if others.is_empty() { setup.start() } else { setup.lead(&others) };
    if others.is_empty() {
        server.time_out();
        server.sync();
    }
    acknowledge(&mut server, &others, 1);
    server
}

/// Delivers these followers' acknowledgements of the log up to `index`.
fn acknowledge(leader: &mut Server, followers: &[u64], index: u64) {
    leader.sync();
    for follower in followers {
        let term = leader.term();
        leader.receive(*follower, term, accepted(index));
        leader.sync();
    }
}

fn configuration(server: &Server) -> &Configuration {
    server.node.log().configuration()
}

/// The configuration of the voters `now` that waits for the voters of `target` to catch up.
fn waiting(now: &[u64], target: &[u64]) -> Configuration {
    let target = Target { voters: voters(target).voters, ..Target::default() };
    Configuration { target: Some(target), ..voters(now) }
}

fn only(effects: &Effects) -> Refusal {
    assert_eq!(effects.refused.len(), 1, "one reason: {effects:?}");
    assert_eq!(effects.persist, None, "the server writes nothing");
    effects.refused[0]
}

// The steps of a change.

/// §4.3: "When the leader receives a request to change the configuration from C_old to C_new, it
/// saves the configuration for joint consensus as a log entry and replicates that entry"; and
/// "once C_old,new has been committed … the leader can create C_new".
#[test]
fn a_change_goes_through_the_joint_configuration() {
    let mut server = leader();
    server.step(ask_for(&[1, 2], &[]));
    assert_eq!(configuration(&server), &joint(&[1, 2, 3], &[1, 2]));
    acknowledge(&mut server, &[2], 2);
    assert_eq!(configuration(&server), &voters(&[1, 2]));
    assert_eq!(server.commit(), 2);
    acknowledge(&mut server, &[2], 3);
    assert_eq!((server.commit(), server.role()), (3, RoleName::Leader));
}

/// §4.2.1: a new server first catches up as a learner, so that no commit has to wait for it.
#[test]
fn new_voters_catch_up_before_they_count() {
    let mut server = leader();
    server.step(ask_for(&[1, 2, 3, 4], &[]));
    assert_eq!(configuration(&server), &waiting(&[1, 2, 3], &[1, 2, 3, 4]));
    assert!(server.poll_append(4).is_some(), "n4 receives entries");
    acknowledge(&mut server, &[2], 2);
    assert_eq!(server.commit(), 2, "n4 does not count");
    assert!(!configuration(&server).is_joint(), "n4 has not answered");
    acknowledge(&mut server, &[4], 2);
    assert_eq!(configuration(&server), &joint(&[1, 2, 3], &[1, 2, 3, 4]));
}

/// §4.2.1: the server must have answered, and may lack no more entries than the parameter allows.
#[test]
fn a_new_voter_has_caught_up_when_it_lacks_few_entries() {
    let lag = params().catch_up_lag;
    let mut server = leader_of(&[1, 2], &[4]);
    let beyond = 2 + lag;
    server.step(Input::Propose { count: beyond });
    acknowledge(&mut server, &[2], 1 + beyond);
    acknowledge(&mut server, &[4], 2);
    server.step(ask_for(&[1, 2, 4], &[]));
    assert!(!configuration(&server).is_joint(), "n4 lacks {} entries", beyond - 1);
    let mut server = leader_of(&[1, 2], &[4]);
    server.step(ask_for(&[1, 2, 4], &[]));
    assert!(!configuration(&server).is_joint(), "n4 has not answered");
}

/// Learners that have caught up become voters with the joint entry.
#[test]
fn learners_that_have_caught_up_are_promoted_without_waiting() {
    let mut server = leader_of(&[1, 2, 3], &[4, 5]);
    acknowledge(&mut server, &[4, 5], 1);
    server.step(ask_for(&[1, 2, 3, 4, 5], &[]));
    assert_eq!(configuration(&server), &joint(&[1, 2, 3], &[1, 2, 3, 4, 5]));
}

/// Learners do not vote, so the quorums stay the same and one entry is enough.
#[test]
fn a_change_of_learners_needs_only_one_entry() {
    let mut server = leader();
    server.step(ask_for(&[1, 2, 3], &[4]));
    let after = Configuration { learners: voters(&[4]).voters, ..voters(&[1, 2, 3]) };
    assert_eq!(configuration(&server), &after);
    assert_eq!(server.terms().len(), 2);
}

/// §4.3: one request can replace all voters, or turn a voter into a learner.
#[test]
fn one_request_can_replace_and_demote_voters() {
    let mut server = leader_of(&[1, 2], &[3, 4]);
    acknowledge(&mut server, &[3, 4], 1);
    server.step(ask_for(&[3, 4], &[1]));
    let learners = voters(&[1]).voters;
    assert_eq!(configuration(&server), &Configuration { learners, ..joint(&[1, 2], &[3, 4]) });
    acknowledge(&mut server, &[2, 3, 4], 2);
    let learners = voters(&[1]).voters;
    assert_eq!(configuration(&server), &Configuration { learners, ..voters(&[3, 4]) });
}

/// A server that never catches up delays only its own change. The operator can ask for other
/// members instead, or for the current ones.
#[test]
fn a_change_that_waits_for_a_dead_server_can_be_replaced() {
    for (instead, expected) in [
        (&[1, 2, 3][..], voters(&[1, 2, 3])),
        (&[1, 2, 5], waiting(&[1, 2, 3], &[1, 2, 5])),
        (&[1, 2], joint(&[1, 2, 3], &[1, 2])),
    ] {
        let mut server = leader();
        server.step(ask_for(&[1, 2, 3, 4], &[]));
        assert_eq!(only(&server.step(ask_for(instead, &[]))), Refusal::ChangeInFlight);
        acknowledge(&mut server, &[2], 2);
        server.step(ask_for(instead, &[]));
        assert_eq!(configuration(&server), &expected);
        assert!(server.poll_append(4).is_some(), "n4 still gets requests");
        acknowledge(&mut server, &[2, 3], 3);
        acknowledge(&mut server, &[2, 3], 4);
        assert!(!server.leadership().peers.contains_key(&n(4)), "{expected:?}");
    }
}

// Decisions in a joint configuration.

/// §4.3, rule J3: "Agreement (for elections and entry commitment) requires majorities from both
/// the old and new configurations."
#[test]
fn a_joint_configuration_commits_only_with_both_majorities() {
    let joint = joint(&[1, 2, 3], &[3, 4, 5]);
    for (followers, commits) in
        [(&[2, 3][..], false), (&[3, 4], true), (&[4, 5], false), (&[2, 4, 5], true)]
    {
        let setup = Setup { configuration: joint.clone(), ..Setup::default() };
        let mut server = setup.lead(&[2, 3, 4]);
        acknowledge(&mut server, followers, 1);
        assert_eq!(server.commit() == 1, commits, "{followers:?}");
    }
}

/// Rule J3: an election needs both majorities, like a commit.
#[test]
fn a_joint_configuration_elects_only_with_both_majorities() {
    let setup = Setup { configuration: joint(&[1, 2, 3], &[3, 4, 5]), ..Setup::default() };
    for (electors, elected) in [(&[2, 3][..], false), (&[3, 4], true), (&[4, 5], false)] {
        let mut server = setup.start();
        server.be_candidate(&[2, 3, 4]);
        server.sync();
        for elector in electors {
            server.receive(*elector, 1, vote(true));
        }
        assert_eq!(server.node.is_leader(), elected, "{electors:?}");
    }
}

/// Rule J12: check-quorum counts each majority, too.
#[test]
fn a_leader_steps_down_without_answers_from_both_majorities() {
    let mut server = leader();
    server.step(ask_for(&[1, 2], &[]));
    server.now += E;
    let term = server.term();
    server.receive(3, term, stale());
    server.step(Input::Tick);
    assert_eq!(server.role(), RoleName::Follower, "of n1 and n2 one answered");
}

/// Rule J4: "a server uses the latest configuration in its log, regardless of whether the entry is
/// committed". Truncation puts the previous one in force again (bugs E7, E10).
#[test]
fn the_latest_configuration_is_in_force_until_it_is_truncated() {
    let mut server = Setup { log: vec![1], ..Setup::default() }.start();
    let entries = Entries::of_configuration(Index(1), Term(1), voters(&[1]));
    let body = Body::AppendEntries { prev: entry(1, 1), entries, leader_commit: Index(0) };
    server.receive(2, 1, body);
    assert_eq!(configuration(&server), &voters(&[1]));
    server.receive(3, 2, append(entry(1, 1), &[2], 0));
    assert_eq!(configuration(&server), &voters(&[1, 2, 3]));
    server.sync();
    assert_eq!(server.disk.log.configuration(), &voters(&[1, 2, 3]));
}

/// Rule J4, bug E7: the configuration comes from the log on disk.
#[test]
fn a_restart_keeps_an_uncommitted_configuration() {
    let mut server = leader();
    server.step(ask_for(&[1, 2], &[]));
    server.sync();
    server.crash(server.now);
    assert_eq!(configuration(&server), &joint(&[1, 2, 3], &[1, 2]));
}

/// Rule J9, bug E15: the server votes and accepts entries though it knows no members yet. It never
/// campaigns.
#[test]
fn a_joining_server_votes_but_does_not_campaign() {
    let nothing = Configuration::default();
    let mut server = Setup { id: 9, configuration: nothing, ..Setup::default() }.start();
    assert!(server.votes_for(1, 1, entry(0, 0)));
    server.receive(1, 1, append(entry(0, 0), &[1], 1));
    assert_eq!((server.terms(), server.commit()), (vec![1], 1));
    server.now += 3 * E;
    assert_eq!(only(&server.step(Input::Campaign)), Refusal::NotAVoter);
}

// One change at a time.

/// Rule J6, bugs E1, E5.
#[test]
fn a_change_is_refused_before_the_first_commit_and_during_another() {
    let mut server = Setup::default().lead(&[2]);
    assert_eq!(only(&server.step(ask_for(&[1, 2], &[]))), Refusal::NoCommitInTerm);
    acknowledge(&mut server, &[2], 1);
    server.step(ask_for(&[1, 2], &[]));
    assert_eq!(only(&server.step(ask_for(&[1, 3], &[]))), Refusal::ChangeInFlight);
    acknowledge(&mut server, &[2], 2);
    assert_eq!(only(&server.step(ask_for(&[1, 3], &[]))), Refusal::ChangeInFlight);
    acknowledge(&mut server, &[2], 3);
    server.step(ask_for(&[1], &[]));
    assert_eq!(configuration(&server), &joint(&[1, 2], &[1]));
}

/// The message of the refusal suggests what to ask for instead.
#[test]
fn an_impossible_change_is_refused_with_advice() {
    let mut server = leader();
    let many: Vec<u64> = (1..=65).collect();
    for (request, refusal, way_out) in [
        (ask_for(&[], &[1]), Refusal::NoVoters, "name at least one"),
        (ask_for(&[1, 2], &[2]), Refusal::VoterAndLearner(n(2)), "name it once"),
        (ask_for(&[1, 2, 3], &[]), Refusal::NothingToChange, "nothing to do"),
        (ask_for(&many, &[]), Refusal::TooManyMembers { members: 65, limit: 64 }, "name fewer"),
    ] {
        assert_eq!(only(&server.step(request)), refusal);
        assert!(refusal.to_string().contains(way_out), "{refusal}");
    }
    let mut alone = leader_of(&[1], &[]);
    assert_eq!(only(&alone.step(ask_for(&[], &[1]))), Refusal::LastVoter(n(1)));
    let mut follower = Setup::default().start();
    let leader = None;
    assert_eq!(only(&follower.step(ask_for(&[1, 2], &[]))), Refusal::NotLeader { leader });
    for refusal in [Refusal::ChangeInFlight, Refusal::NoCommitInTerm] {
        assert!(refusal.to_string().contains("ask again"), "{refusal}");
    }
    assert!(Refusal::LastVoter(n(1)).to_string().contains("name another one"));
}

// A change under another leader.

/// n1 with a log of two entries in term 1: a no-op, and the configuration `latest`.
fn with_configuration(latest: Configuration, before: Configuration) -> Server {
    let mut server = Setup { configuration: before, log: vec![1], ..Setup::default() }.restart();
    server.disk.log.append(&Entries::of_configuration(Index(1), Term(1), latest));
    server.restart_at(0);
    server.now = E;
    server
}

/// Rules J5', J10, bug E4: the new leader first commits an entry of its own term, and then
/// continues the change.
#[test]
fn a_new_leader_continues_an_unfinished_change() {
    let old = voters(&[1, 2, 3]);
    for (found, next) in [
        (joint(&[1, 2, 3], &[1, 2]), voters(&[1, 2])),
        (waiting(&[1, 2, 3], &[1, 2]), joint(&[1, 2, 3], &[1, 2])),
    ] {
        let mut server = with_configuration(found.clone(), old.clone());
        server.be_elected(&[2]);
        assert_eq!(configuration(&server), &found);
        acknowledge(&mut server, &[2], 2);
        assert_eq!((server.commit(), configuration(&server)), (0, &found), "its term is over");
        acknowledge(&mut server, &[2], 3);
        assert_eq!(configuration(&server), &next);
    }
}

/// §4.2.2, figure 4.6, rule J8: "a server that is not part of its own latest configuration should
/// still start new elections", until that configuration is committed; "it does not count its own
/// vote".
#[test]
fn a_server_may_campaign_until_its_removal_is_committed() {
    let mut server = with_configuration(voters(&[2]), joint(&[1, 2], &[2]));
    server.be_pre_candidate();
    let mut server = with_configuration(voters(&[2]), joint(&[1, 2], &[2]));
    server.be_candidate(&[2]);
    server.sync();
    assert!(!server.node.is_leader(), "the server does not count its own vote");
    server.receive(2, server.term(), vote(true));
    assert!(server.node.is_leader());
    let mut told = with_configuration(voters(&[2]), joint(&[1, 2], &[2]));
    told.receive(2, 1, heartbeat(entry(2, 1), 2));
    told.now += 3 * E;
    assert_eq!(only(&told.step(Input::Campaign)), Refusal::NotAVoter);
}

/// §4.2.2, rule J7 (bugs E19, E20): "a leader that is removed from the configuration steps down
/// once the C_new entry is committed". Until then it leads without counting itself.
#[test]
fn a_removed_leader_leads_until_its_removal_is_committed() {
    let mut server = leader();
    server.step(ask_for(&[2, 3], &[]));
    acknowledge(&mut server, &[2, 3], 2);
    assert_eq!(configuration(&server), &voters(&[2, 3]));
    let effects = server.step(Input::Propose { count: 1 });
    assert_eq!(only(&effects), Refusal::TransferInFlight, "only the next leader could commit it");
    server.sync();
    server.receive(2, 1, accepted(3));
    assert_eq!((server.commit(), server.role()), (2, RoleName::Leader), "n2 is no majority");
    let vote_before = server.node.voted_for();
    let effects = server.receive(3, 1, accepted(3));
    assert_eq!(effects.changed, [(RoleName::Leader, RoleName::Follower, Cause::Removed)]);
    let told = effects.send.iter().map(|outgoing| (outgoing.to, &outgoing.message.body));
    assert_eq!(told.collect::<Vec<_>>(), [(n(3), &Body::TimeoutNow)], "n3 has the whole log");
    assert_eq!(effects.commit, Some(Index(3)));
    assert_eq!((server.term(), server.node.voted_for()), (1, vote_before), "bug A3");
    server.now += 3 * E;
    assert_eq!(only(&server.step(Input::Campaign)), Refusal::NotAVoter);
}

// Removed servers.

/// The message that tells a removed server that its removal, at this index, is committed.
fn dismissal(effects: &Effects) -> Option<(NodeId, Index)> {
    effects.send.iter().find_map(|outgoing| match &outgoing.message.body {
        Body::AppendEntries { prev, entries, leader_commit } => {
            assert_eq!(entries.last_index(prev.index), *leader_commit, "with the removal itself");
            Some((outgoing.to, *leader_commit))
        }
        _ => None,
    })
}

/// §4.2.3: the leader sends entries to a removed server until the removal is committed. Its last
/// message says that the removal is committed. The leader refuses later answers, because they could
/// only disturb it.
#[test]
fn a_removed_server_is_notified_once_its_removal_is_committed() {
    let mut server = leader();
    server.step(ask_for(&[1, 2], &[]));
    acknowledge(&mut server, &[2], 2);
    server.now += HEARTBEAT;
    assert!(server.poll_append(3).is_some(), "C_new is not committed");
    server.sync();
    assert_eq!(dismissal(&server.receive(2, 1, accepted(3))), Some((n(3), Index(3))));
    server.now += HEARTBEAT;
    assert_eq!(server.poll_append(3), None);
    assert_eq!(only(&server.receive(3, 1, accepted(2))), Refusal::NotAPeer);
    assert_eq!(server.protocol.recipients(&server.node), [n(2)]);
}

/// The message may be lost, and a restarted server has forgotten it: the leader repeats it whenever
/// the removed server asks for a pre-vote.
#[test]
fn a_removed_server_that_campaigns_is_notified_again() {
    let mut server = leader();
    server.step(ask_for(&[1, 2], &[]));
    acknowledge(&mut server, &[2], 2);
    acknowledge(&mut server, &[2], 3);
    let asks = |server: &mut Server, from, term| {
        dismissal(&server.receive(from, term, pre_vote(entry(3, 1), 7)))
    };
    assert_eq!(asks(&mut server, 3, 1), Some((n(3), Index(3))));
    assert_eq!(asks(&mut server, 2, 1), None, "n2 is a member");
    assert_eq!(asks(&mut server, 3, 2), None, "a reply of n3 would depose the leader");
    let mut follower = Setup { log: vec![1], ..Setup::default() }.start();
    assert_eq!(asks(&mut follower, 4, 1), None, "only a leader knows who was removed");
}

/// The leader keeps no state for a server that has left the cluster.
#[test]
fn a_removed_learner_is_forgotten_once_its_removal_is_committed() {
    let mut server = leader_of(&[1, 2, 3], &[4]);
    server.step(ask_for(&[1, 2, 3], &[]));
    assert!(server.leadership().peers.contains_key(&n(4)));
    acknowledge(&mut server, &[2], 2);
    assert!(!server.leadership().peers.contains_key(&n(4)));
}

/// §3.8, bug E22: a server with an empty disk gets a new identity, and ignores messages to the old
/// one.
#[test]
fn a_message_for_another_server_id_is_refused() {
    let mut server = Setup { id: 7, ..Setup::default() }.start();
    let message = Message::new(Term(3), request_vote(entry(5, 2)));
    let before = server.node.clone();
    let (from, to): (NodeId, NodeId) = (n(1), n(2));
    let effects = server.step(Input::Receive(Envelope { from, to, message }));
    assert_eq!(only(&effects), Refusal::AnotherIncarnation { to });
    assert!(effects.send.is_empty() && server.node == before);
}

// Whole clusters.

/// §4.3: the operator asks the current leader for each change, and each one is committed.
#[test]
fn a_cluster_grows_from_three_to_five_and_shrinks_to_one() {
    let mut cluster = crate::common::cluster::Cluster::new(3, params());
    let leader = cluster.elect();
    for id in [4, 5] {
        cluster.join(id);
    }
    for ids in [&[1, 2, 3, 4, 5][..], &[1, 4, 5], &[leader]] {
        let leads = cluster.leader().expect("the leader stays");
        cluster.step(leads, ask_for(ids, &[]));
        cluster.run(3 * E);
        let now = cluster.leader().expect("the cluster has a leader");
        let server = cluster.at(now);
        assert_eq!(configuration(server), &voters(ids), "n{now}");
        let (at, _) = server.node.log().latest_configuration();
        assert!(at <= server.node.commit_index());
        cluster.propose();
    }
}

/// §4.2.2, §4.2.3, §3.10: a leader that is removed hands over, and does not disturb its successor.
#[test]
fn removing_the_leader_elects_another_without_a_timeout() {
    let mut cluster = crate::common::cluster::Cluster::new(3, params());
    let removed = cluster.elect();
    let others: Vec<u64> = cluster.ids().into_iter().filter(|id| *id != removed).collect();
    cluster.step(removed, ask_for(&others, &[]));
    assert_eq!(cluster.at(removed).role(), RoleName::Follower);
    let leader = cluster.leader().expect("a leader is elected without an election timeout");
    assert!(others.contains(&leader));
    let term = cluster.at(leader).term();
    cluster.run(20 * E);
    assert_eq!((cluster.leader(), cluster.at(leader).term()), (Some(leader), term));
}

/// §4.2.3: a removed server that keeps running stops campaigning, so it cannot win the election after
/// the next crash of the leader. Here it misses the first message about its removal.
#[test]
fn a_removed_server_that_keeps_running_learns_of_its_removal() {
    let mut cluster = crate::common::cluster::Cluster::new(4, params());
    let leader = cluster.elect();
    let removed = cluster.ids().into_iter().find(|id| *id != leader).unwrap();
    let others: Vec<u64> = cluster.ids().into_iter().filter(|id| *id != removed).collect();
    cluster.isolate(removed);
    cluster.step(leader, ask_for(&others, &[]));
    cluster.run(HEARTBEAT);
    let node = cluster.at(leader).node.clone();
    let (log, (at, latest)) = (node.log(), node.log().latest_configuration());
    assert_eq!((latest, at <= node.commit_index()), (&voters(&others), true));
    // All of the log but the removal had arrived.
    let entries = log.entries_after(Index(1), at.0 - 2);
    let request = Body::AppendEntries { prev: entry(1, 1), entries, leader_commit: Index(1) };
    let term = cluster.at(leader).term();
    let server = cluster.at(removed);
    server.receive(leader, term, request);
    server.sync();
    cluster.heal();
    cluster.run(3 * E);
    assert_eq!(cluster.at(removed).node.log().configuration(), &voters(&others));
    cluster.isolate(leader);
    cluster.run(10 * E);
    assert_eq!(cluster.at(removed).role(), RoleName::Follower, "it does not campaign");
}

#[test]
fn the_members_are_not_settled_before_their_entry_is_committed() {
    let mut server = reading::leader();
    assert!(server.node.settled_members().is_some());
    server.step(ask_for(&[1, 2, 3], &[4]));
    assert_eq!(server.node.settled_members(), None);
}

#[test]
fn truncation_keeps_a_committed_configuration_just_before_the_conflict() {
    let members = joint(&[1, 2, 3], &[1, 2, 4]);
    let mut server = Setup::default().start();
    server.receive(2, 1, append_configuration(entry(0, 0), 1, members.clone(), 1));
    server.receive(2, 1, append(entry(1, 1), &[1], 1));

    server.receive(3, 2, append(entry(1, 1), &[2], 1));
    assert_eq!(server.terms(), [1, 2]);
    assert_eq!(server.node.log().configuration(), &members);
}

#[test]
fn committed_members_are_settled_only_at_the_end_of_a_change() {
    let target = voters(&[1, 2]).destination();
    let waiting = Configuration { target: Some(target.clone()), ..voters(&[1]) };

    let settled = [waiting, joint(&[1], &[1, 2]), voters(&[1, 2])].map(|configuration| {
        Setup { configuration, ..Setup::default() }.start().node.settled_members()
    });
    assert_eq!(settled, [None, None, Some(target)]);
}

#[test]
fn a_new_voter_needs_the_entry_that_asked_for_it() {
    let asked = Index(5);
    let verdicts =
        [4, 5].map(|matched| Sound.has_caught_up(n(4), Index(matched), asked, asked, 100));
    assert_eq!(verdicts, [Err(Refusal::NotCaughtUp(n(4))), Ok(())]);
}

#[test]
fn a_new_voter_may_lack_exactly_as_many_entries_as_the_lag_allows() {
    let commit = Index(10);
    let lag = 3;
    let verdicts =
        [6, 7].map(|matched| Sound.has_caught_up(n(4), Index(matched), Index(1), commit, lag));
    assert_eq!(verdicts, [Err(Refusal::NotCaughtUp(n(4))), Ok(())]);
}
