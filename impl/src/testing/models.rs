//! Runs the Stateright models of a node's own decisions.
//!
//! Besides its own properties, each model has the claim [`EVERY_WAIT_ENDS`]: from each state in which a node
//! waits, some run without further faults ends the wait.
//!
//! With `QUORATE_EXPLORE=127.0.0.1:3000`, a test serves its counterexample in Stateright's Explorer.

use std::collections::{HashMap, HashSet};
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use stateright::{Checker, Expectation, HasDiscoveries, Model, Path, Property};

use crate::runtime::lock::lock;
use crate::runtime::safeguards::{REMOVED, Safeguard};

pub(crate) const EVERY_WAIT_ENDS: &str = "EveryWaitEnds";

/// A model whose `always` properties are claims, and whose `sometimes` properties are witnesses. Its bounds
/// belong into `actions` or `next_state`, because the Explorer ignores `within_boundary`.
pub(crate) trait NodeModel:
    Model<
        State: Clone + Debug + Hash + PartialEq + Send + Sync,
        Action: Clone + Debug + PartialEq + Send + Sync,
    > + Send
    + Sync
    + 'static
{
    /// Whether a node waits although the conditions for progress hold.
    fn waits(&self, state: &Self::State) -> bool;

    /// Whether progress must not depend on this action: a crash, a loss, a further request, an operator's help.
    fn is_fault(&self, action: &Self::Action) -> bool;
}

/// Visits every state, and returns their number. Panics unless all claims hold and all witnesses are found.
pub(crate) fn holds<M: NodeModel>(model: M) -> usize {
    match Search::new(model, None, None).run() {
        Ok(states) => {
            println!("{states} states");
            states
        }
        Err(found) => panic!("{}", found.show()),
    }
}

/// Panics unless this claim fails without the safeguard. Returns the actions of the shortest such run.
pub(crate) fn breaks<M: NodeModel>(
    model: M,
    without: impl Into<Option<Safeguard>>,
    claim: &'static str,
) -> Vec<M::Action> {
    let without = without.into();
    match Search::new(model, without, Some(claim)).run() {
        Ok(states) => panic!("{claim} holds in all {states} states without {without:?}"),
        Err(found) => {
            println!("{}", found.show());
            found.path.into_actions()
        }
    }
}

/// The model as Stateright sees it.
struct Search<M: Model> {
    model: Arc<M>,
    without: Option<Safeguard>,
    properties: Vec<Property<M>>,
    /// `None` if this search does not collect them.
    waits: Option<Mutex<Waits>>,
    /// The states in which a wait can no longer end.
    stuck: HashSet<u64>,
    /// Leads the Explorer's own search along a counterexample.
    tour: Vec<M::State>,
}

/// The states in which a node waits, and the steps without a fault between them.
#[derive(Default)]
struct Waits {
    all: HashSet<u64>,
    /// Those with a step that ends the wait.
    ending: Vec<u64>,
    before: HashMap<u64, Vec<u64>>,
}

impl Waits {
    fn stuck(mut self) -> HashSet<u64> {
        while let Some(state) = self.ending.pop() {
            self.all.remove(&state);
            self.ending.extend(self.before.remove(&state).unwrap_or_default());
        }
        self.all
    }
}

struct Counterexample<M: Model> {
    claim: &'static str,
    search: Search<M>,
    path: Path<M::State, M::Action>,
}

impl<M: NodeModel> Search<M> {
    fn new(model: M, without: Option<Safeguard>, only: Option<&str>) -> Search<M> {
        let is_chosen = |name: &str| only.is_none_or(|only| only == name);
        let properties = model.properties().into_iter().filter(|it| is_chosen(it.name)).collect();
        let waits = is_chosen(EVERY_WAIT_ENDS).then(Mutex::default);
        let (stuck, tour) = Default::default();
        Search { model: Arc::new(model), without, properties, waits, stuck, tour }
    }

    /// The same search, for one claim.
    fn only(&self, claim: &str) -> Search<M> {
        Search {
            model: Arc::clone(&self.model),
            without: self.without,
            properties: self.properties.iter().filter(|it| it.name == claim).cloned().collect(),
            waits: None,
            stuck: self.stuck.clone(),
            tour: Vec::new(),
        }
    }

    fn run(self) -> Result<usize, Box<Counterexample<M>>> {
        let checker = self.checker().finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();
        let search = checker.model();
        let (claims, witnesses): (Vec<_>, Vec<_>) =
            search.properties().into_iter().partition(|it| it.expectation == Expectation::Always);
        let mut found = checker.discoveries();
        if let Some((claim, path)) = claims.iter().find_map(|it| found.remove_entry(it.name)) {
            // While it looks for other properties, Stateright replaces the first run by longer ones.
            if claims.len() + witnesses.len() > 1 {
                return search.only(claim).run();
            }
            return Err(Box::new(Counterexample { claim, search: search.only(claim), path }));
        }
        let stuck = search.waits.as_ref().map(|it| std::mem::take(&mut *lock(it)).stuck());
        if let Some(stuck) = stuck.filter(|it| !it.is_empty()) {
            let again = Search { stuck, ..search.only(EVERY_WAIT_ENDS) }.run();
            return Err(again.expect_err("the model is deterministic"));
        }
        for witness in witnesses {
            assert!(found.contains_key(witness.name), "no run shows: {}", witness.name);
        }
        Ok(checker.unique_state_count())
    }

    /// Stateright calls the model on threads of its own, and each thread must lack the safeguard.
    fn mutated<T>(&self, call: impl FnOnce(&M) -> T) -> T {
        let before = REMOVED.replace(self.without);
        let result = call(&self.model);
        REMOVED.set(before);
        result
    }

    /// A condition is a plain function, so it cannot capture the number of its property.
    fn condition<const AT: usize>(&self, state: &M::State) -> bool {
        self.mutated(|model| (self.properties[AT].condition)(model, state))
    }
}

impl<M: NodeModel> Model for Search<M> {
    type State = M::State;
    type Action = M::Action;

    fn init_states(&self) -> Vec<M::State> {
        self.mutated(M::init_states)
    }

    fn actions(&self, state: &M::State, actions: &mut Vec<M::Action>) {
        self.mutated(|model| {
            if let Some(waits) = self.waits.as_ref().filter(|_| model.waits(state)) {
                lock(waits).all.insert(fingerprint(state));
            }
            model.actions(state, actions);
        });
    }

    fn next_state(&self, state: &M::State, action: M::Action) -> Option<M::State> {
        self.mutated(|model| {
            let waits = self.waits.as_ref().filter(|_| !model.is_fault(&action));
            let next = model.next_state(state, action)?;
            match waits.filter(|_| model.waits(state)).map(|it| (lock(it), fingerprint(state))) {
                Some((mut waits, state)) if model.waits(&next) => {
                    waits.before.entry(fingerprint(&next)).or_default().push(state);
                }
                Some((mut waits, state)) => waits.ending.push(state),
                None => {}
            }
            Some(next)
        })
    }

    fn within_boundary(&self, state: &M::State) -> bool {
        self.tour.is_empty() || self.tour.contains(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        macro_rules! conditions {
            ($($at:literal)*) => { [$(Self::condition::<$at>),*] };
        }
        let conditions = conditions!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23);
        let own = self.properties.iter().enumerate().map(|(at, it)| Property {
            expectation: it.expectation.clone(),
            name: it.name,
            condition: conditions[at],
        });
        let ends = Property::<Self>::always(EVERY_WAIT_ENDS, |search, state| {
            search.stuck.is_empty() || !search.stuck.contains(&fingerprint(state))
        });
        own.chain((self.waits.is_some() || !self.stuck.is_empty()).then_some(ends)).collect()
    }

    fn format_action(&self, action: &M::Action) -> String {
        self.model.format_action(action)
    }
}

pub(crate) fn fingerprint(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl<M: NodeModel> Counterexample<M> {
    /// The run in words. With `QUORATE_EXPLORE`, serves it until the process ends.
    fn show(&self) -> String {
        let mut text = format!("This run breaks {}:\n", self.claim);
        for (number, action) in (1..).zip(self.path.clone().into_actions()) {
            text += &format!("{number:3}. {}\n", self.search.format_action(&action));
        }
        let Ok(address) = std::env::var("QUORATE_EXPLORE") else { return text };
        let address = self.serve(&address).unwrap_or_else(|error| {
            panic!("Cannot serve at {address:?}: {error}. Set QUORATE_EXPLORE to a free HOST:PORT.")
        });
        let steps = self.path.encode(&self.search);
        // The test harness would hold `println!` back.
        let _ =
            writeln!(io::stdout(), "{text}http://{address}/#/steps/{steps}\nPress Ctrl-C to stop.");
        loop {
            thread::park();
        }
    }

    /// Returns once the Explorer shows the claim as violated.
    fn serve(&self, address: &str) -> io::Result<SocketAddr> {
        let address = TcpListener::bind(address)?.local_addr()?;
        let tour = Search { tour: self.path.clone().into_states(), ..self.search.only(self.claim) };
        let server = thread::spawn(move || drop(tour.checker().serve(address)));
        while !status(address).is_ok_and(|it| it.contains(r#""done":true"#)) {
            if server.is_finished() {
                return Err(io::Error::other("the web server has failed"));
            }
            thread::sleep(Duration::from_millis(20));
        }
        Ok(address)
    }
}

/// Starts the Explorer's search, and returns what it has found.
fn status(address: SocketAddr) -> io::Result<String> {
    let mut answer = String::new();
    for line in ["POST /.runtocompletion", "GET /.status"] {
        let mut stream = TcpStream::connect(address)?;
        write!(stream, "{line} HTTP/1.0\r\n\r\n")?;
        stream.read_to_string(&mut answer)?;
    }
    Ok(answer)
}

mod tests {
    use super::*;

    /// Waits until it has counted to 2. A fault leads to 5, and only the repair leads back from the cycle there.
    struct Counter;

    impl Model for Counter {
        type State = u8;
        type Action = &'static str;

        fn init_states(&self) -> Vec<u8> {
            vec![0]
        }

        fn actions(&self, _: &u8, actions: &mut Vec<&'static str>) {
            actions.extend(["count", "fault"]);
        }

        fn next_state(&self, state: &u8, action: &str) -> Option<u8> {
            match (state, action) {
                (0 | 1 | 5, "count") => Some(state + 1),
                (6, "count") if Safeguard::Repairs.is_on() => Some(0),
                (1, _) | (6, "count") => Some(5),
                (6, _) => Some(2),
                _ => None,
            }
        }
    }

    impl NodeModel for Counter {
        fn waits(&self, state: &u8) -> bool {
            *state != 2
        }

        fn is_fault(&self, action: &&'static str) -> bool {
            *action == "fault"
        }
    }

    #[test]
    fn a_cycle_that_only_a_fault_leaves_is_a_wait_without_end() {
        assert_eq!(holds(Counter), 5);
        assert_eq!(breaks(Counter, Safeguard::Repairs, EVERY_WAIT_ENDS), ["count", "fault"]);
    }

    #[test]
    fn the_explorer_shows_the_counterexample() -> io::Result<()> {
        let search = Search::new(Counter, Some(Safeguard::Repairs), None);
        let found = search.run().expect_err("a wait has no end");
        let shown = status(found.serve("127.0.0.1:0")?)?;
        let steps = found.path.encode(&found.search);
        assert!(shown.contains(&format!(r#""{EVERY_WAIT_ENDS}","{steps}""#)), "{shown}");
        Ok(())
    }
}
