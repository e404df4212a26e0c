//! The search behind Stateright's own page: the model that `check --stateright` searches, with each claim as
//! a property. Its states are reduced, so "Run to completion" counts the same states as `check`. The page
//! shows none of them: see `stock_page`.

use std::fmt::Debug;
use std::hash::Hash;
use std::net::SocketAddr;
use std::sync::Arc;
use std::{process, thread};

use quorate_checker::actors::{ActorState, Actors};
use quorate_checker::search::progress::resident_memory;
use quorate_checker::search::usable_memory::usable_memory;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::properties::{Judged, properties};
use quorate_checker::state_space::state::State;
use quorate_spec::property::Claim;
use stateright::{Expectation, Model, Property};

use crate::explorer::choose;

/// The exit code of a check that has hit a limit.
const INCOMPLETE: i32 = 3;

/// A model of a slice that Stateright searches.
pub(crate) trait Searched:
    Model<
        State: Clone + PartialEq + Debug + Hash + Send + Sync,
        Action: Clone + PartialEq + Debug + Send + Sync,
    > + Send
    + Sync
    + Sized
    + 'static
{
    fn raft(&self) -> &SliceModel;

    fn cluster(&self, state: &Self::State) -> State;

    fn state(&self, cluster: &State) -> Self::State;

    /// Whether the page numbers this action after all real steps.
    fn is_numbered_last(_: &Self::Action) -> bool {
        false
    }

    /// The `sometimes` properties.
    fn examples(&self) -> Vec<Property<Self>>;
}

impl Searched for SliceModel {
    fn raft(&self) -> &SliceModel {
        self
    }

    fn cluster(&self, state: &State) -> State {
        state.clone()
    }

    fn state(&self, cluster: &State) -> State {
        cluster.clone()
    }

    fn is_numbered_last(action: &Self::Action) -> bool {
        action.is_numbered_last()
    }

    fn examples(&self) -> Vec<Property<Self>> {
        let campaigns = Property::sometimes("a server campaigns", |_, state: &State| {
            state.servers.iter().any(|it| it.node.campaign().is_some())
        });
        let leads = Property::sometimes("a server leads the last term", |model: &Self, state| {
            state
                .servers
                .iter()
                .any(|it| it.node.is_leader() && it.node.current_term().0 == model.slice.max_term)
        });
        let commits = Property::sometimes("an entry is committed", |_, state: &State| {
            !state.history.committed.is_empty()
        });
        let joins = Property::sometimes("a joint configuration is in force", |_, state: &State| {
            state.servers.iter().any(|it| it.node.log().configuration().is_joint())
        });
        let leases = Property::sometimes("a leader holds a lease", |model: &Self, state| {
            !model.lease_readers(state).is_empty()
        });

        let slice = &self.slice;
        let elects = slice.established.is_none() && slice.max_term > u64::from(slice.led);
        let all = [
            (slice.established.is_some(), campaigns),
            (elects, leads),
            (slice.appends, commits),
            (!slice.changes.is_empty(), joins),
            (slice.lease.is_some(), leases),
        ];
        all.into_iter().filter(|(applies, _)| *applies).map(|(_, example)| example).collect()
    }
}

impl Searched for Actors {
    fn raft(&self) -> &SliceModel {
        &self.raft
    }

    fn cluster(&self, state: &ActorState) -> State {
        Actors::cluster(self, state)
    }

    fn state(&self, cluster: &State) -> ActorState {
        Actors::state(self, cluster)
    }

    fn examples(&self) -> Vec<Property<Self>> {
        self.properties()
            .into_iter()
            .filter(|it| it.expectation == Expectation::Sometimes)
            .collect()
    }
}

/// The page shows the name of this type.
pub(crate) struct Quorate<M: Searched> {
    pub(crate) model: Arc<M>,
    examples: Vec<Property<M>>,
}

impl<M: Searched> Quorate<M> {
    pub(crate) fn new(model: Arc<M>) -> Quorate<M> {
        Quorate { examples: model.examples(), model }
    }

    /// Starts Stateright's server, and returns its address.
    pub(crate) fn start(&self) -> Option<SocketAddr> {
        let at = choose("127.0.0.1:0", false).ok()?;
        let served = Quorate::new(Arc::clone(&self.model));

        let threads = thread::available_parallelism().map_or(1, usize::from);
        thread::spawn(move || drop(served.checker().threads(threads).serve(at)));
        thread::spawn(end_before_memory_runs_out);
        Some(at)
    }

    /// Stateright takes only functions without captures, so each position needs its own.
    fn example<const AT: usize>(&self, state: &M::State) -> bool {
        (self.examples[AT].condition)(&self.model, state)
    }
}

impl<M: Searched> Judged for Quorate<M> {
    fn is_true(&self, state: &M::State, claim: Claim) -> bool {
        self.model.raft().holds(&self.model.cluster(state), claim)
    }
}

impl<M: Searched> Model for Quorate<M> {
    type State = M::State;
    type Action = M::Action;

    fn init_states(&self) -> Vec<M::State> {
        self.model.init_states()
    }

    fn actions(&self, state: &M::State, actions: &mut Vec<M::Action>) {
        self.model.actions(state, actions);
    }

    fn next_state(&self, last: &M::State, action: M::Action) -> Option<M::State> {
        self.model.next_state(last, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let conditions = [
            Self::example::<0>,
            Self::example::<1>,
            Self::example::<2>,
            Self::example::<3>,
            Self::example::<4>,
            Self::example::<5>,
        ];
        let examples = self.examples.iter().enumerate();
        let examples = examples.map(|(at, it)| Property::sometimes(it.name, conditions[at]));
        examples.chain(properties(self.model.raft().slice.claims)).collect()
    }
}

/// The page would take a stopped search for a complete one. So the whole process ends instead.
fn end_before_memory_runs_out() {
    let Some(most) = usable_memory().map(|bytes| bytes / 4 * 3) else { return };
    while resident_memory() < Some(most) {
        thread::sleep(std::time::Duration::from_millis(200));
    }

    eprintln!("INCOMPLETE: Stateright's search needs more memory. `check` needs far less.");
    process::exit(INCOMPLETE);
}
