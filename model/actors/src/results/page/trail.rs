//! A path through the page's model, and the addresses of its states.

use stateright::Model;

use super::Step;
use super::address::check_of;
use super::browsing::{Place, RaftActors};

/// The states and steps from a first state on.
pub(super) struct Trail {
    /// The property or witness that the page explains first.
    pub(super) goal: Option<&'static str>,
    /// One more than the steps.
    pub(super) places: Vec<Place>,
    pub(super) steps: Vec<Step>,
    /// The position of each step among the offers of its state.
    pub(super) numbers: Vec<usize>,
}

impl Trail {
    /// The first state of the goal with this number.
    pub(super) fn new(model: &RaftActors, goal: Option<usize>) -> Trail {
        let start = goal.filter(|_| goal != model.own_goal()).map_or(0, |number| number + 1);
        Trail {
            goal: goal.map(|number| model.page.goals[number].name),
            places: vec![model.starts[start].clone()],
            steps: Vec::new(),
            numbers: Vec::new(),
        }
    }

    /// The page's own run, or else its first state.
    pub(super) fn own(model: &RaftActors) -> Trail {
        let steps = model.page.run.as_ref().map_or(&[][..], |(_, steps)| steps);
        Trail::new(model, model.own_goal()).along(model, steps)
    }

    /// Takes the steps of a run that a search has found.
    pub(super) fn along(mut self, model: &RaftActors, steps: &[Step]) -> Trail {
        for step in steps {
            self.take(model, step).expect("the model has taken this step");
        }
        self
    }

    /// `None` if the last state does not offer this step.
    pub(super) fn take(&mut self, model: &RaftActors, step: &Step) -> Option<()> {
        let number = model.offers(self.last()).iter().position(|it| it == step)?;
        self.take_number(model, number)
    }

    /// `None` if the last state has fewer offers.
    pub(super) fn take_number(&mut self, model: &RaftActors, number: usize) -> Option<()> {
        let step = model.offers(self.last()).get(number)?.clone();
        self.places.push(model.next_state(self.last(), step.clone())?);
        self.steps.push(step);
        self.numbers.push(number);
        Some(())
    }

    pub(super) fn last(&self) -> &Place {
        &self.places[self.steps.len()]
    }

    /// The beginning with so many steps.
    pub(super) fn up_to(&self, steps: usize) -> Trail {
        Trail {
            goal: self.goal,
            places: self.places[..=steps].to_vec(),
            steps: self.steps[..steps].to_vec(),
            numbers: self.numbers[..steps].to_vec(),
        }
    }

    pub(super) fn check(&self) -> String {
        check_of(self.keys().iter().map(String::as_str))
    }

    /// The address of each state. Each keeps the whole trail.
    pub(super) fn addresses(&self, model: &RaftActors) -> Vec<String> {
        let check = self.check();
        let address = |selected| model.subject.state(self.goal, &self.numbers, selected, &check);
        (0..self.places.len()).map(address).collect()
    }

    /// The address after each offer of the last state.
    pub(super) fn next_addresses(&self, model: &RaftActors) -> Vec<String> {
        let keys = self.keys();
        let address = |(number, step): (usize, &Step)| {
            let numbers = [&self.numbers[..], &[number]].concat();
            let check = check_of(keys.iter().chain([&step.key()]).map(String::as_str));
            model.subject.state(self.goal, &numbers, numbers.len(), &check)
        };
        model.offers(self.last()).iter().enumerate().map(address).collect()
    }

    fn keys(&self) -> Vec<String> {
        self.steps.iter().map(Step::key).collect()
    }
}
