//! Models that ask for more than the search can do. It obeys, reports or refuses each of them.

use std::borrow::Cow;
use std::cell::Cell;
use std::ops::ControlFlow;

use stateright::Expectation::Always;
use stateright::actor::{
    Actor, ActorModel, ActorModelState, Envelope, Id, LossyNetwork, Network, Out, model_timeout,
};

use crate::{Action, Error, Guide, Outcome, Question, Reads, Search};

type Senders = ActorModel<Sender, Rule>;

/// Counts to two. At each count, the first of two servers sends the second these messages.
#[derive(Clone)]
struct Sender(Vec<u8>);

impl Actor for Sender {
    type Msg = u8;
    type State = u8;
    type Timer = ();
    type Random = ();
    type Storage = ();

    fn on_start(&self, _: Id, _: &Option<()>, out: &mut Out<Self>) -> u8 {
        out.set_timer((), model_timeout());
        0
    }

    fn on_timeout(&self, _: Id, count: &mut Cow<u8>, _: &(), out: &mut Out<Self>) {
        *count.to_mut() += 1;
        if **count < 2 {
            out.set_timer((), model_timeout());
        }
        self.0.iter().for_each(|message| out.send(Id::from(1), *message));
    }
}

/// A bound on the counts, which serves as the guide and as the boundary.
#[derive(Clone, Copy)]
struct Rule {
    allows: fn(&[&u8]) -> bool,
    summary: fn(&u8) -> u8,
}

const ANY: Rule = Rule { allows: |_| true, summary: |count| *count };

impl Guide<Sender> for Rule {
    type Summary = u8;
    type Outline = ();

    fn allows(&self, servers: &[&u8]) -> bool {
        (self.allows)(servers)
    }

    fn summary(&self, server: &u8) -> u8 {
        (self.summary)(server)
    }

    fn outline(&self, _: &u8) {}
}

fn senders(rule: Rule, messages: impl IntoIterator<Item = u8>) -> Senders {
    ActorModel::new(rule, ())
        .actors([Sender(messages.into_iter().collect()), Sender(Vec::new())])
        .init_network(Network::new_unordered_nonduplicating([]))
        .within_boundary(|rule, state| {
            rule.allows(&Vec::from_iter(state.actor_states.iter().map(|it| &**it)))
        })
}

fn search(model: &Senders, room: usize) -> Result<Outcome<Action<Sender>>, Error> {
    let progress = |_| ControlFlow::Continue(());
    Search { room, questions: &[], progress: &progress }.run(model, &model.cfg)
}

fn states(model: &Senders, room: usize) -> Result<u128, Error> {
    search(model, room).map(|outcome| outcome.states)
}

fn sum(counts: &[&u8]) -> u8 {
    counts.iter().copied().sum()
}

#[test]
fn a_boundary_that_one_server_cannot_decide_alone_is_refused() {
    let under = |allows| states(&senders(Rule { allows, ..ANY }, []), 1);
    let some_is_at_zero: fn(&[&u8]) -> bool = |counts| counts.contains(&&0);

    assert_eq!(under(some_is_at_zero), Err(Error::BoundaryOnServers));
    assert_eq!(under(|counts| counts.len() == 1 || counts.contains(&&0)), Ok(5));

    // Only a combination beyond the first servers shows that a count of 2 is allowed.
    let two_beside_one = under(|counts| !counts.contains(&&2) || counts.contains(&&1));
    assert_eq!(two_beside_one, Err(Error::BoundaryOnServers));
}

#[test]
fn a_summary_that_omits_what_the_boundary_adds_up_is_refused() {
    let rule = Rule { allows: |counts| sum(counts) <= 2, ..ANY };
    assert_eq!(states(&senders(rule, []), 1), Ok(6));

    let coarse = Rule { summary: |count| *count.min(&1), ..rule };
    assert_eq!(states(&senders(coarse, []), 1), Err(Error::BoundaryOnServers));
}

#[test]
fn a_boundary_on_messages_is_refused() {
    let under = |boundary: fn(&Rule, &ActorModelState<Sender>) -> bool| {
        states(&senders(ANY, [7]).within_boundary(boundary), 2)
    };

    assert_eq!(under(|_, _| true), Ok(9));
    assert_eq!(under(|_, state| state.network.len() < 2), Err(Error::BoundaryOnMessages));

    let without_seven = under(|_, state| state.network.iter_deliverable().all(|it| *it.msg != 7));
    assert_eq!(without_seven, Err(Error::BoundaryOnMessages));
}

#[test]
fn a_step_that_a_full_link_has_cut_is_reported() {
    let has_cut = |rule, room| search(&senders(rule, [7]), room).map(|it| it.has_cut_steps);

    assert_eq!(has_cut(ANY, 1), Ok(true));
    assert_eq!(has_cut(ANY, 2), Ok(false));

    // The boundary forbids the second message anyway.
    let allows: fn(&[&u8]) -> bool = |counts| counts.len() == 1 || *counts[0] < 2;
    assert_eq!(has_cut(Rule { allows, ..ANY }, 1), Ok(false));
}

#[test]
fn a_hidden_last_delivery_is_reported() {
    let hides = |network, reads| {
        let model = senders(ANY, [7]).init_network(network).property(Always, "True", |_, _| true);
        let questions = [Question { property: 0, reads, is_goal: true }];
        let progress = |_| ControlFlow::Continue(());

        let outcome =
            Search { room: 1, questions: &questions, progress: &progress }.run(&model, &ANY);
        outcome.expect("the model is supported").hides_last_delivery
    };

    assert!(hides(Network::new_unordered_duplicating([]), Reads::Everything));
    assert!(!hides(Network::new_unordered_duplicating([]), Reads::OneLink));
    assert!(!hides(Network::new_unordered_nonduplicating([]), Reads::Everything));
}

/// The first server sends once.
fn burst(messages: impl IntoIterator<Item = u8>) -> Senders {
    let rule = Rule { allows: |counts| counts.iter().all(|it| **it < 2), ..ANY };
    senders(rule, messages).lossy_network(LossyNetwork::Yes)
}

#[test]
fn a_burst_with_too_many_ways_to_lose_messages_is_refused() {
    assert_eq!(states(&burst(0..12), 1), Ok(2 * (1 + 4096)));
    assert_eq!(states(&burst([7; 21]), 1), Ok(2 * (1 + 22)));
    assert_eq!(states(&burst(0..21).lossy_network(LossyNetwork::No), 1), Ok(4));

    assert_eq!(states(&burst(0..21), 1), Err(Error::Burst(21)));

    let envelope = |msg| Envelope { src: Id::from(0), dst: Id::from(1), msg };
    let crowded = Network::new_unordered_nonduplicating((0..21).map(envelope));
    assert_eq!(states(&burst([]).init_network(crowded), 1), Err(Error::Burst(21)));
}

#[test]
fn the_caller_is_asked_while_bursts_add_up_on_a_link() {
    let model = senders(ANY, 0..7).lossy_network(LossyNetwork::Yes);
    let reports = Cell::new(0);
    let progress = |_| {
        reports.set(reports.get() + 1);
        ControlFlow::Continue(())
    };

    // The second burst meets 128 contents of the link, and turns most of them into hundreds.
    let outcome = Search { room: 14, questions: &[], progress: &progress }.run(&model, &ANY);
    assert!(outcome.is_ok_and(|it| it.is_complete));
    assert!(reports.get() > 100, "only {} reports", reports.get());
}
