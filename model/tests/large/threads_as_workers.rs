//! Workers that are threads of the test. Each has its own numbers, and gets parts as bytes.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread;

use quorate_checker::search::check::check_with;
use quorate_checker::search::resources::{Exchange, Resources, SearchError};
use quorate_checker::slices::custom::ClusterSettings;
use quorate_checker::state_space::slice::Slice;
use quorate_checker::{ClusterCheck, slices};
use quorate_spec::property::ClaimSet;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;

use super::{VARIED, checked, facts, short_rounds};
use crate::common::WATCH;

struct Channels {
    index: usize,
    to: Vec<Sender<Vec<u8>>>,
    from: Mutex<Vec<Receiver<Vec<u8>>>>,
}

impl Exchange for Channels {
    fn position(&self) -> (usize, usize) {
        (self.index, self.to.len())
    }

    fn swap(&self, outgoing: Vec<Vec<u8>>) -> Result<Vec<Vec<u8>>, String> {
        self.to.iter().zip(outgoing).for_each(|(to, message)| drop(to.send(message)));
        let from = self.from.lock().unwrap();
        from.iter().map(|it| it.recv().map_err(|_| "a worker has ended".to_owned())).collect()
    }
}

/// The result of `work` in each of so many workers.
pub(super) fn team<T: Send>(count: usize, work: impl Fn(usize, Resources) -> T + Sync) -> Vec<T> {
    let mut senders = vec![Vec::new(); count];
    let inbox = |_| {
        let link = |to: &mut Vec<_>| {
            let (sender, receiver) = channel();
            to.push(sender);
            receiver
        };
        senders.iter_mut().map(link).collect()
    };
    let receivers: Vec<Vec<_>> = (0..count).map(inbox).collect();
    thread::scope(|scope| {
        let start = |(index, (to, from))| {
            let (work, channels) = (&work, Channels { index, to, from: Mutex::new(from) });
            let resources = Resources { workers: Some(Arc::new(channels)), ..short_rounds() };
            scope.spawn(move || work(index, resources))
        };
        let threads: Vec<_> = senders.into_iter().zip(receivers).enumerate().map(start).collect();
        threads.into_iter().map(|it| it.join().unwrap()).collect()
    })
}

#[test]
fn three_workers_find_what_one_finds() {
    for name in VARIED {
        let alone = checked(name, 1, &Resources::default());
        for run in team(3, |_, resources| checked(name, 2, &resources)) {
            assert_eq!(facts(&run), facts(&alone), "{name}");
            assert_eq!((run.shares.len(), run.shares.iter().sum()), (3, alone.unique));
            assert!(alone.unique < 1000 || run.shares.iter().all(|it| *it > alone.unique / 6));
        }
    }
}

/// Most states of this slice have the same logs.
#[test]
fn four_workers_get_even_shares_of_a_slice_with_few_logs() {
    let run = team(4, |_, resources| checked("election-async", 1, &resources)).remove(0);
    assert!(run.shares.iter().all(|it| *it < run.unique / 3), "{:?}", run.shares);
}

#[test]
fn workers_find_the_shortest_trace_of_a_mutant() {
    for mutation in [Mutation::VotesForEveryone, Mutation::AppendsWithoutMatch] {
        let slice = slices::named(mutation.slices()[0]).unwrap();
        let slice = Slice { claims: ClaimSet::of(&[mutation.killer()]), ..slice };
        let steps = |_, resources: Resources| {
            let run = check_with(slice, Guards::broken(mutation), &WATCH, &resources);
            run.violations[0].trace.as_ref().unwrap().steps.len()
        };
        assert_eq!(team(3, steps), [steps(0, Resources::default()); 3], "{mutation:?}");
    }
}

#[test]
fn workers_refuse_another_slice_and_all_learn_of_a_failure() {
    for run in team(2, |index, it| checked(["node-late", "node-read"][index], 1, &it)) {
        assert!(
            matches!(run.error, Some(SearchError::Refused(why)) if why.contains("other bounds"))
        );
    }
    if cfg!(target_os = "linux") {
        let memory = |index| (index == 2).then_some(1);
        let runs = team(3, |at, it| {
            checked("node-late", 1, &Resources { memory: memory(at), table_bytes: None, ..it })
        });
        let expected = SearchError::Worker(format!("worker 2: {}", SearchError::Memory(1)));
        assert_eq!([&runs[0].error, &runs[1].error], [&Some(expected); 2]);
    }
}

#[test]
fn each_worker_searches_again_with_fewer_guesses() {
    let settings = ClusterSettings::parse("--voters 2 --led --lease --late-messages 1").unwrap();
    let cluster = ClusterCheck::of(settings, Some(Mutation::VotesInsidePromise));
    let outcomes = team(2, |_, resources| cluster.clone().resources(resources).run().unwrap());

    for outcome in outcomes {
        assert!(outcome.violation().is_some(), "{outcome}");
    }
}
