//! Each input about a lost snapshot or a durable store has an effect within the bounds of a family, and a run says so in plain words.

use quorate_actors::results::{describe, line, news};
use quorate_actors::{Bug, Msg, RaftModel, Scenario, State, Timer, model, with_monitor};
use quorate_spec::{Body, Index, Node, NodeId, RoleName, Term};
use stateright::{Checker, Model, Property};

/// A run that a test chooses step by step. Each of its states is within the bounds.
struct Run {
    model: RaftModel,
    state: State,
}

impl Run {
    fn start(name: &str) -> Run {
        let scenario = Scenario::named(name).expect("the scenario exists");
        let model = with_monitor(&model(scenario, Bug::None));
        Run { state: model.init_states().remove(0), model }
    }

    /// The line and the result of the step whose sentence begins so, if that step is possible.
    fn step(&self, beginning: &str) -> Option<(String, State)> {
        let mut steps = self.model.next_steps(&self.state).into_iter();
        let (action, next) = steps.find(|(action, next)| {
            describe(action).starts_with(beginning) && Model::within_boundary(&self.model, next)
        })?;

        let news = news(&self.model.cfg, &self.state, &next);
        Some((line(&describe(&action), &news), next))
    }

    /// Takes these steps, and returns the line of the last.
    #[track_caller]
    fn take(&mut self, beginnings: &[&str]) -> String {
        let mut last = String::new();
        for beginning in beginnings {
            let step = self.step(beginning);
            (last, self.state) = step.unwrap_or_else(|| panic!("{beginning} is impossible"));
            assert!(!last.contains("BREAKS THIS RULE"), "{last}");
        }
        last
    }

    /// A request and its reply. Returns the line in which the reply arrives.
    #[track_caller]
    fn exchange(&mut self, from: &str, to: &str) -> String {
        let sends = format!("{from} sends to {to}");
        self.take(&[&sends, &format!("{to} receives"), &format!("{from} receives")])
    }

    fn node(&self, id: usize) -> &Node {
        &self.state.actor_states[id].node
    }

    fn lacks_snapshot(&self, id: usize) -> bool {
        format!("{:?}", self.state.actor_states[id]).contains("it has lost its snapshot")
    }
}

/// n0 leads three voters, and has committed the joint configuration in entry 2. n1 has that entry,
/// but does not know of its commit.
fn with_unknown_commit(family: &str) -> Run {
    let mut run = Run::start(&format!("{family}-012-to-01"));
    run.take(&["n0 is asked to change"]);
    run.exchange("n0", "n1");

    assert_eq!(run.node(0).commit_index(), Index(2));
    assert_eq!(run.node(1).commit_index(), Index(1));
    run
}

#[test]
fn a_store_restores_the_commit_index_after_a_restart() {
    let mut run = with_unknown_commit("change-store");
    let line = run.take(&["n0 crashes"]);

    assert_eq!(run.node(0).commit_index(), Index(2));
    assert!(
        line.ends_with("finds 2@t1 applied in its durable store, and commits entry 2@t1"),
        "{line}"
    );

    let mut without_store = with_unknown_commit("change-crash");
    without_store.take(&["n0 crashes"]);
    assert_eq!(without_store.node(0).commit_index(), Index(0));
}

#[test]
fn a_leader_sends_a_snapshot_that_it_has_not_stored() {
    let mut run = with_unknown_commit("change-copy");
    let line = run.take(&["n0 sends a snapshot to n2", "n2 receives from n0: InstallSnapshot"]);

    assert_eq!(run.node(0).log().base().index, Index(0));
    assert!(run.node(2).log().configuration().is_joint());
    assert!(line.contains("installs the snapshot up to 2@t1"), "{line}");
}

#[test]
fn a_copy_commits_an_entry_without_a_leader() {
    let mut run = with_unknown_commit("change-copy");
    let line = run.take(&["n0 times out", "n0 sends a snapshot to n1", "n1 receives"]);

    assert_eq!(run.node(1).commit_index(), Index(2));
    assert!(line.starts_with("n1 receives from n0: SnapshotCopy t1 up to 2@t1 with the"), "{line}");
}

#[test]
fn a_copy_raises_the_term_and_deposes_a_leader() {
    let mut run = Run::start("change-copy-012-to-01");
    run.take(&["n1 times out"]);
    run.exchange("n1", "n2");
    run.take(&["n1 sends a snapshot to n0", "n0 receives from n1: SnapshotCopy t2"]);

    assert_eq!(run.node(0).current_term(), Term(2));
    assert!(!run.node(0).is_leader());
}

#[test]
fn the_report_of_a_loss_commits_the_entry_whose_copy_ends_that_loss() {
    let mut run = with_unknown_commit("change-damage");
    let line = run.take(&["n0 takes a snapshot", "n0 crashes"]);
    assert!(line.ends_with("has lost its snapshot up to 2@t1"), "{line}");
    assert!(run.step("n0 times out").is_none());
    assert!(run.step("n0 sends a snapshot").is_none());

    run.take(&["n1 sends a snapshot to n0", "n0 receives from n1: SnapshotCopy t1 up to 1@t1"]);
    assert!(run.lacks_snapshot(0), "this copy is too old");

    run.take(&["n0 tells n1 that it has lost", "n1 receives from n0: SnapshotLost t1 up to 2@t1"]);
    assert_eq!(run.node(1).commit_index(), Index(2));

    let line = run.take(&["n1 sends a snapshot to n0", "n0 receives"]);
    assert!(line.ends_with("replaces its lost snapshot by this one"), "{line}");
    assert!(!run.lacks_snapshot(0) && run.step("n0 times out").is_some());
}

#[test]
fn a_follower_acknowledges_nothing_until_it_has_a_snapshot_again() {
    let mut run = with_unknown_commit("change-damage");
    run.take(&["n0 sends a snapshot to n2", "n2 receives", "n0 receives", "n2 crashes"]);

    let line = run.take(&["n0 sends to n2", "n2 receives"]);
    assert!(line.contains("handles that message without its snapshot"), "{line}");
    assert_eq!(run.node(2).log().last().index, Index(3));
    assert!(run.step("n0 receives from n2: AppendAccepted").is_none());

    run.take(&["n0 receives", "n0 sends a snapshot to n2", "n2 receives", "n0 receives"]);
    assert!(run.exchange("n0", "n2").contains("AppendAccepted t1 up to 3"));
}

#[test]
fn the_log_is_cut_at_a_newer_snapshot_that_ends_the_loss() {
    let mut run = with_unknown_commit("change-damage");
    run.take(&["n0 sends a snapshot to n2", "n2 receives", "n0 receives", "n2 crashes"]);
    run.exchange("n0", "n2");

    // n0 commits the removal of n2, and tells it so.
    run.exchange("n0", "n1");
    run.take(&["n2 receives", "n0 receives", "n0 sends a snapshot to n2", "n2 receives"]);

    assert!(!run.lacks_snapshot(2));
    assert_eq!(run.node(2).log().base().index, Index(3));
}

#[test]
fn a_server_without_its_snapshot_votes_while_two_rivals_campaign() {
    let mut run = Run::start("change-duel-damage-012-to-01");
    run.take(&["n0 takes a snapshot", "n0 is asked to change"]);

    // Both followers get the joint configuration. n0 crashes before that entry is committed.
    run.exchange("n0", "n2");
    run.take(&["n0 sends to n1", "n1 receives", "n0 crashes", "n0 receives"]);

    // n2 is no new voter, so it needs the pre-votes of both others.
    run.take(&["n2 times out"]);
    run.exchange("n2", "n0");
    run.exchange("n2", "n1");
    run.take(&["n1 times out"]);
    run.exchange("n1", "n0");

    let line = run.take(&["n1 sends to n0", "n0 receives"]);
    assert!(line.ends_with("without its snapshot, and votes for n1 in t2"), "{line}");

    assert!(run.lacks_snapshot(0));
    assert_eq!(run.node(0).voted_for(), Some(NodeId(1)));
    for rival in [run.node(1), run.node(2)] {
        assert_eq!(rival.role().name(), RoleName::Candidate);
        assert!(rival.log().configuration().is_joint());
    }
}

/// The senders of these messages in flight.
fn senders(state: &State, is_meant: fn(&Body) -> bool) -> Vec<usize> {
    let meant = |msg: &Msg| matches!(msg, Msg::Raft { message, .. } if is_meant(&message.body));
    state.network.iter_deliverable().filter(|it| meant(it.msg)).map(|it| it.src.into()).collect()
}

fn timers_name_real_servers(_: &RaftModel, state: &State) -> bool {
    let mut timers = state.timers_set.iter().flat_map(|timers| timers.iter());
    timers.all(|timer| match timer {
        Timer::GiveUp(peer) | Timer::SendSnapshot(peer) | Timer::ReportLoss(peer) => peer.0 < 2,
        _ => true,
    })
}

fn only_the_leader_installs(_: &RaftModel, state: &State) -> bool {
    senders(state, |body| matches!(body, Body::InstallSnapshot { .. })).iter().all(|id| *id == 0)
}

fn the_leader_answers_no_entries(_: &RaftModel, state: &State) -> bool {
    !senders(state, |body| matches!(body, Body::AppendEntriesReply(_))).contains(&0)
}

/// Only n0 leads in this scenario. The last two properties show that the search has both messages.
#[test]
fn a_condition_sees_the_real_timers_and_messages_of_a_repair() {
    let scenario = Scenario::named("change-damage-01-to-0-demote").expect("the scenario exists");
    let mut model = model(scenario, Bug::None);
    model.properties = vec![
        Property::always("RealServers", timers_name_real_servers),
        Property::always("LeaderInstalls", only_the_leader_installs),
        Property::always("LeaderNeverAnswers", the_leader_answers_no_entries),
        Property::sometimes("FollowerCopies", |_, state| {
            senders(state, |body| matches!(body, Body::SnapshotCopy(_))).contains(&1)
        }),
        Property::sometimes("LeaderReportsLoss", |_, state| {
            senders(state, |body| matches!(body, Body::SnapshotLost(_))).contains(&0)
        }),
    ];
    model.checker().spawn_dfs().join().assert_properties();
}
