//! The plain model: Stateright's own steps, with the bound on each link. It defines which states the
//! symbolic search must find, and uses neither the table nor a diagram.

use std::hash::Hash;
use std::iter::repeat_n;

use stateright::actor::{Actor, ActorModel, ActorModelAction, ActorModelState, Envelope, Network};
use stateright::{Expectation, Model, Property};

use crate::{Action, Error};

/// A model whose links each hold `room` messages, for Stateright's searches. Its only property says
/// that all `Always` properties of the model are true.
///
/// A step may send on a link only if the link then holds at most `room` messages, or if the link was
/// empty. Without that exception, a step that sends a *burst* of more messages could never happen.
pub struct Plain<A: Actor<Msg: Ord, Timer: Ord>, C> {
    /// The actors, the network and the boundary.
    pub model: ActorModel<A, C>,
    /// How many messages a link holds.
    pub room: usize,
}

impl<A: Actor<Msg: Ord, Timer: Ord>, C> Model for Plain<A, C> {
    type State = ActorModelState<A>;
    type Action = Action<A>;

    fn init_states(&self) -> Vec<Self::State> {
        self.model.init_states()
    }

    fn actions(&self, state: &Self::State, actions: &mut Vec<Self::Action>) {
        self.model.actions(state, actions);
    }

    fn next_state(&self, state: &Self::State, action: Self::Action) -> Option<Self::State> {
        let mut next = next_state(&self.model, self.room, state, action)?;

        // No step reads which message has arrived last.
        if let Network::UnorderedDuplicating(_, last) = &mut next.network {
            *last = None;
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always("Invariants", |plain: &Self, state| {
            let all = plain.model.properties.iter();
            let mut invariants = all.filter(|it| it.expectation == Expectation::Always);
            invariants.all(|it| (it.condition)(&plain.model, state))
        })]
    }
}

/// The state after this action. `None` if the action does nothing, leaves the model's boundary, or
/// sends on a link [without room](Plain).
pub fn next_state<A: Actor<Msg: Ord, Timer: Ord>, C>(
    model: &ActorModel<A, C>,
    room: usize,
    state: &ActorModelState<A>,
    action: Action<A>,
) -> Option<ActorModelState<A>> {
    let next = model.next_state(state, action.clone())?;
    if !Model::within_boundary(model, &next) {
        return None;
    }

    let all = in_flight(&next.network);
    let mut crowded = all.iter().filter(|it| count_on_link(&all, it) > room).peekable();
    if crowded.peek().is_none() {
        return Some(next);
    }

    let [kept, sent] = kept_and_sent(model, state, action)?;
    let kept = in_flight(&kept);
    let sent = in_flight(&sent);
    let is_refused = crowded.any(|it| count_on_link(&sent, it) > 0 && count_on_link(&kept, it) > 0);
    (!is_refused).then_some(next)
}

/// Takes the actions in the plain model, up to the first state that decides the goal.
pub(crate) fn replay<A: Actor<Msg: Ord, Timer: Ord>, C>(
    model: &ActorModel<A, C>,
    room: usize,
    goal: usize,
    mut actions: impl Iterator<Item = Action<A>>,
) -> Result<Vec<Action<A>>, Error> {
    let false_run = || Error::FalseRun(model.properties[goal].name);
    let mut state = model.init_states().remove(0);
    let mut taken = Vec::new();

    while !decides(model, goal, &state) {
        let mut possible = Vec::new();
        model.actions(&state, &mut possible);
        let action = actions.next().filter(|it| possible.contains(it)).ok_or_else(false_run)?;

        state = next_state(model, room, &state, action.clone()).ok_or_else(false_run)?;
        taken.push(action);
    }
    Ok(taken)
}

/// Whether the state breaks the property at this position, or shows that witness.
pub(crate) fn decides<A: Actor<Msg: Ord, Timer: Ord>, C>(
    model: &ActorModel<A, C>,
    property: usize,
    state: &ActorModelState<A>,
) -> bool {
    let property = &model.properties[property];
    (property.condition)(model, state) != (property.expectation == Expectation::Always)
}

/// The earlier messages that stay in flight after this action, and the messages that it sends.
fn kept_and_sent<A: Actor<Msg: Ord, Timer: Ord>, C>(
    model: &ActorModel<A, C>,
    state: &ActorModelState<A>,
    action: Action<A>,
) -> Option<[Network<A::Msg>; 2]> {
    let taken = match action.clone() {
        ActorModelAction::Deliver { src, dst, msg } => Some(Envelope { src, dst, msg }),
        ActorModelAction::Drop(envelope) => Some(envelope),
        _ => None,
    };

    // The same action, in a network that has nothing else, leaves only what it sends.
    let network = Network::new_unordered_nonduplicating(taken.clone());
    let sent = model.next_state(&ActorModelState { network, ..state.clone() }, action)?.network;

    let kept = match (&state.network, taken) {
        (Network::UnorderedNonDuplicating(_), Some(taken)) => {
            model.next_state(state, ActorModelAction::Drop(taken))?.network
        }
        _ => state.network.clone(),
    };
    Some([kept, sent])
}

fn count_on_link<M>(messages: &[&Envelope<M>], like: &Envelope<M>) -> usize {
    messages.iter().filter(|it| it.src == like.src && it.dst == like.dst).count()
}

/// Each copy of each message in an unordered network, sorted.
pub(crate) fn in_flight<M: Ord + Hash>(network: &Network<M>) -> Vec<&Envelope<M>> {
    let mut all = match network {
        Network::UnorderedDuplicating(set, _) => Vec::from_iter(set.iter()),
        Network::UnorderedNonDuplicating(counts) => {
            counts.iter().flat_map(|(envelope, count)| repeat_n(envelope, *count)).collect()
        }
        Network::Ordered(_) => panic!("Only an unordered network has links with a bound."),
    };
    all.sort_unstable();
    all
}
