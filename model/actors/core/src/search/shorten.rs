//! Removes the steps of a run that its result does not need.

use stateright::Model;
use stateright::actor::ActorModelAction::{Deliver, Drop};
use stateright::actor::{Envelope, Id};

use crate::{Action, Msg, RaftModel, State, next_within_bounds};

type Goal<'a> = &'a dyn Fn(&State) -> bool;

/// A run to the goal from which no short stretch of steps can be removed.
pub(super) fn shorten(model: &RaftModel, actions: Vec<Action>, goal: Goal) -> Vec<Action> {
    let mut run = replay(model, &actions, goal).expect("the run reaches its goal");
    loop {
        let before = run.len();
        for length in [1024, 256, 64, 32, 16, 12, 10, 8, 7, 6, 5, 4, 3, 2, 1] {
            remove_stretches(model, &mut run, length, goal);
        }

        if run.len() == before {
            return run;
        }
    }
}

fn remove_stretches(model: &RaftModel, run: &mut Vec<Action>, length: usize, goal: Goal) {
    let mut start = 0;
    while start + length <= run.len() {
        let rest = [&run[..start], &run[start + length..]].concat();
        match replay(model, &rest, goal) {
            Some(shorter) => *run = shorter,
            None => start += length.div_ceil(8),
        }
    }
}

/// Takes those actions that are still possible, up to the goal. `None` if they do not reach it.
fn replay(model: &RaftModel, actions: &[Action], goal: Goal) -> Option<Vec<Action>> {
    let mut state = model.init_states().remove(0);
    let mut taken = Vec::new();

    for action in actions {
        if goal(&state) {
            break;
        }

        let Some(action) = adapted(&state, action) else { continue };
        if let Some(next) = next_within_bounds(model, &state, action.clone()) {
            state = next;
            taken.push(action);
        }
    }

    if goal(&state) { Some(taken) } else { None }
}

/// Without an earlier step, a message may carry another term or time. It then stands for the old one.
fn adapted(state: &State, action: &Action) -> Option<Action> {
    match action {
        Deliver { src, dst, msg } => {
            let Envelope { src, dst, msg } = similar(state, *src, *dst, msg)?;
            Some(Deliver { src, dst, msg })
        }
        Drop(Envelope { src, dst, msg }) => similar(state, *src, *dst, msg).map(Drop),
        other => Some(other.clone()),
    }
}

fn similar(state: &State, src: Id, dst: Id, msg: &Msg) -> Option<Envelope<Msg>> {
    let on_link = state.network.iter_deliverable().filter(|it| it.src == src && it.dst == dst);
    let alike = on_link.filter(|it| it.msg.kind() == msg.kind());
    alike.max_by_key(|it| (it.msg == msg, it.msg)).map(|it| it.to_cloned_msg())
}
