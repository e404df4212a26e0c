//! The model can lose any message, however it came to be sent, and however many leave in one step.

use std::collections::HashSet;

use quorate_checker::ClusterCheck;
use quorate_checker::search::narrate;
use quorate_checker::slices::named;
use quorate_checker::state_space::action::{Action, Fate, Fates};
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::state::State;
use quorate_checker::state_space::stepper::Stepper;
use quorate_spec::{Kind, NodeId};
use quorate_testbed::rules::guards::Guards;
use stateright::Model;

use crate::common::reachable::reachable;

fn model(arguments: &str) -> SliceModel {
    SliceModel::new(named(arguments).expect("the settings are valid"), Guards::sound())
}

/// The sentence of a step in which the cluster loses a message of this kind that answers a reply.
fn lost_answer(arguments: &str, kind: Kind) -> Option<String> {
    let model = model(arguments);
    let next = |state: &State| model.plain_steps(state).into_iter().map(|(_, it)| it).collect();
    reachable(model.plain_initials(), &next, 3000).iter().find_map(|state| {
        model.plain_steps(state).into_iter().find_map(|(action, after)| {
            let messages = model.explain(state, action);
            let (last, fate) = messages.sent.last()?;
            let answers = Some(last.from) != messages.actor && last.message.body.kind() == kind;
            (answers && *fate == Fate::Lost).then(|| narrate::step(&model, state, action, &after))
        })
    })
}

#[test]
fn an_answer_to_a_reply_can_be_lost_without_late_messages() {
    for (cluster, kind, words) in [
        ("--learners 1 --change 0,1", Kind::AppendEntries, "n0 sends n2 AppendEntries"),
        ("--reads 1", Kind::ReadIndexReply, "n0 tells n1: \"your read"),
        ("--change 1", Kind::TimeoutNow, "n0 tells n1 to campaign"),
    ] {
        let sentence = lost_answer(&format!("--voters 2 --led --terms 1 {cluster}"), kind);
        let sentence = sentence.unwrap_or_else(|| panic!("{cluster} loses no {kind:?}"));
        let is_told = |clause: &str| clause.starts_with(words) && clause.ends_with("that is lost");
        assert!(sentence.split("; ").any(is_told), "{sentence}");
    }
}

#[test]
fn a_request_can_be_lost_whenever_there_is_a_window() {
    let model = model("--voters 2 --led --commands 1 --no-node-settings");
    let steps = model.plain_steps(&model.plain_initial());
    let (_, proposed) = steps.iter().find(|(it, _)| matches!(it, Action::Propose(..))).unwrap();
    assert!(model.plain_steps(proposed).iter().any(|(it, _)| matches!(it, Action::Lose(..))));
}

#[test]
fn a_removed_learner_finds_out_whichever_messages_are_lost() {
    let led = || ClusterCheck::new().set("learners", 1).led().terms(1).threads(1);
    for check in [led().change([0, 1, 2]), led().voters(2).change([0])] {
        check.run().unwrap().assert_holds();
        check.set("late-messages", 1).run().unwrap().assert_holds();
    }
}

/// n1 has not written the leader's entry, and holds back an answer to each of so many rounds of reads.
fn with_held_answers(model: &SliceModel, rounds: usize) -> State {
    let (leader, follower) = (NodeId(0), NodeId(1));
    let take = |state: State, wanted: &dyn Fn(Action) -> bool| {
        model.plain_steps(&state).into_iter().find(|(it, _)| wanted(*it)).unwrap().1
    };
    let mut state = take(model.plain_initial(), &|it| matches!(it, Action::Propose(..)));
    while state.server(follower).gate.held().count() < rounds {
        state = take(state, &|it| matches!(it, Action::Read(id, _) if id == leader));
        state = take(state, &|it| matches!(it, Action::Exchange(..)));
    }
    state
}

#[test]
fn a_step_with_many_messages_has_every_outcome_of_their_fates() {
    let cluster = "--voters 2 --led --commands 1 --reads 20 --pending-writes 3 --no-instant-writes";
    let model = model(&format!("{cluster} --late-messages 1 --no-drop-dead-messages"));
    let state = with_held_answers(&model, 11);
    let report = |fates| Action::Report(NodeId(1), 1, fates);
    let mut listed = Vec::new();
    model.actions(&state, &mut listed);
    listed.retain(|it| *it == report(it.fates()));
    let ends = |all: Vec<Action>| -> HashSet<State> {
        all.into_iter().filter_map(|it| model.next_state(&state, it)).collect()
    };
    let every: Vec<Action> = Fates::all(11).filter(|it| it.parked(11) <= 1).map(report).collect();
    assert!(listed.len() < every.len() / 10, "{} actions", listed.len());
    assert_eq!(ends(listed), ends(every));
    let stored = model.reduced(state);
    assert!(Stepper::new(&model).successors(&stored) == model.next_states(&stored));
}

#[test]
fn a_slow_disk_beside_a_lease_has_a_verdict() {
    let check = ClusterCheck::new().lease().crashes(1).set("pending-writes", 2).threads(1);
    check.simulate(40, 0).unwrap().assert_no_violation();
}
