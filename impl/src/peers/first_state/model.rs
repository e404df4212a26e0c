//! Checks with Stateright how three founders choose their first state.
//!
//! The founders run [`PeerRecords::step`], and restart from the text of their register. They meet in any order,
//! through handshakes or letters, and one answer to a handshake may be late. The model has no log: a founder
//! restores from any peer that it is connected to.

use std::num::NonZeroU16;

use stateright::{Checker, Model, Property};

use super::*;
use crate::peers::founding::{FoundingEvent, PeerRecords};
use crate::peers::register::{parse, print};

const ALL: [usize; 3] = [0, 1, 2];

/// The digests that a founder's store may have. The length is half of the digest, so two have the same length.
const STORES: [Option<u64>; 4] = [None, Some(2), Some(4), Some(5)];

type Step = fn(&PeerRecords, NodeId, FoundingEvent) -> PeerRecords;

/// The second field says whether the founders exchange letters.
struct FoundingModel(Step, bool);

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct ChoosingFounders {
    notes: [PeerRecords; 3],
    stores: [Option<u64>; 3],
    median: Option<u64>,
    /// Only two stores count, and their lengths differ.
    is_tie: bool,
    late: Option<(usize, FoundingEvent)>,
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum FounderAction {
    Call { caller: usize, callee: usize, is_late: bool },
    Arrive,
    Restore { node: usize, from: usize },
    Restart(usize),
}

fn id(node: usize) -> NodeId {
    NodeId(node as u64)
}

impl ChoosingFounders {
    fn fingerprint(&self, node: usize) -> Option<NonZeroU16> {
        self.notes[node].fingerprint(id(node))
    }

    fn answer(&self, caller: usize, callee: usize) -> Option<FoundingEvent> {
        if self.notes[callee].fits(id(caller), self.fingerprint(caller)) {
            return Some(FoundingEvent::Confirmed(id(callee), self.fingerprint(callee)));
        }
        Some(FoundingEvent::Offered(id(callee), self.notes[callee].state.offer()?))
    }

    fn serves(&self, node: usize) -> bool {
        self.notes[node].missing.is_empty() && !self.notes[node].state.is_borrowed
    }
}

impl FoundingModel {
    fn step(&self, state: &mut ChoosingFounders, node: usize, event: FoundingEvent) {
        state.notes[node] = self.0(&state.notes[node], id(node), event);
    }

    fn act(&self, state: &mut ChoosingFounders, action: FounderAction) -> Option<()> {
        match action {
            FounderAction::Call { caller, callee, .. } if self.1 => {
                for (from, to) in [(caller, callee), (callee, caller)] {
                    let letter = state.notes[from].letter(id(from), 1);
                    let events = state.notes[to].hear((id(to), 1), id(from), &letter);
                    events.into_iter().flatten().for_each(|event| self.step(state, to, event));
                }
            }
            FounderAction::Call { caller, callee, is_late } => {
                match state.answer(caller, callee)? {
                    answer if is_late => state.late = Some((caller, answer)),
                    answer => self.step(state, caller, answer),
                }
            }
            FounderAction::Arrive => {
                let (caller, answer) = state.late.take()?;
                self.step(state, caller, answer);
            }
            FounderAction::Restore { node, from } => {
                let notes = &state.notes[node];
                let is_connected =
                    notes.missing.is_empty() && notes.fits(id(from), state.fingerprint(from));
                (is_connected && notes.state.is_borrowed && state.serves(from)).then_some(())?;
                state.stores[node] = state.stores[from];
                self.step(state, node, FoundingEvent::Choice(ChoiceEvent::Restored));
            }
            FounderAction::Restart(node) => {
                state.late.take_if(|(caller, _)| *caller == node);
                let text = print(1, &state.notes[node]);
                state.notes[node] = parse(id(node), 1, &text).expect("the register opens");
            }
        }
        Some(())
    }

    /// Whether all founders serve after four rounds without a fault.
    fn ends(&self, state: &ChoosingFounders) -> bool {
        let mut state = state.clone();
        for (one, two) in (0..4).flat_map(|_| pairs()) {
            self.act(&mut state, FounderAction::Call { caller: one, callee: two, is_late: false });
            self.act(&mut state, FounderAction::Restore { node: one, from: two });
        }
        ALL.iter().all(|node| state.serves(*node))
    }
}

fn pairs() -> impl Iterator<Item = (usize, usize)> {
    ALL.into_iter().flat_map(|one| ALL.map(|two| (one, two))).filter(|(one, two)| one != two)
}

const AGREES: &str = "a founder serves only with the median state, and never after a tie";
const ENDS: &str = "without a tie, every founder comes to serve";
const STAYS: &str = "a founder with the median state restores nothing";

impl Model for FoundingModel {
    type State = ChoosingFounders;
    type Action = FounderAction;

    fn init_states(&self) -> Vec<ChoosingFounders> {
        let all = (0..64).map(|number| ALL.map(|node| STORES[number >> (2 * node) & 3]));
        let begin = |stores: [Option<u64>; 3]| {
            let notes = ALL.map(|node| {
                let mut notes = PeerRecords::fresh(id(node), ALL.map(id).into());
                notes.state.digest = stores[node];
                let last = EntryId { term: Term(1), index: Index(1) };
                let extent = stores[node].map(|it| StateExtent { last, bytes: it / 2 });
                let extent = extent.unwrap_or_default();
                self.0(&notes, id(node), FoundingEvent::Choice(ChoiceEvent::Measured(extent)))
            });
            // An empty store does not count.
            let median = if stores[0].is_some() { stores[1] } else { stores[2] };
            let is_tie = matches!(stores, [None, Some(one), Some(two)] if one / 2 != two / 2);
            ChoosingFounders { notes, stores, median, is_tie, late: None }
        };
        // No rule compares ids, so one order of the stores stands for all.
        all.filter(|stores| stores.is_sorted()).map(begin).collect()
    }

    fn actions(&self, _: &ChoosingFounders, actions: &mut Vec<FounderAction>) {
        actions.push(FounderAction::Arrive);
        actions.extend(ALL.map(FounderAction::Restart));
        for (caller, callee) in pairs() {
            let call = |is_late| FounderAction::Call { caller, callee, is_late };
            actions.push(call(false));
            actions.extend((!self.1).then(|| call(true)));
            actions.push(FounderAction::Restore { node: caller, from: callee });
        }
    }

    fn next_state(
        &self,
        state: &ChoosingFounders,
        action: FounderAction,
    ) -> Option<ChoosingFounders> {
        let mut next = state.clone();
        self.act(&mut next, action).map(|()| next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(AGREES, |_, it| {
                let is_right = |node: usize| !it.is_tie && it.stores[node] == it.median;
                ALL.iter().all(|node| !it.serves(*node) || is_right(*node))
            }),
            // The rounds ignore a late answer, and the same state is reachable without that answer.
            Property::<Self>::always(ENDS, |model, it| {
                it.is_tie || it.late.is_some() || model.ends(it)
            }),
            Property::<Self>::always(STAYS, |_, it| {
                ALL.iter()
                    .all(|node| it.stores[*node] != it.median || !it.notes[*node].state.is_borrowed)
            }),
            Property::<Self>::sometimes("two founders replace the longest state", |_, it| {
                it.notes[2].state.is_borrowed && it.stores[0] == it.stores[1]
            }),
            Property::<Self>::sometimes(
                "one founder serves before the others have met",
                |_, it| {
                    it.serves(2)
                        && it.notes[0].state.is_borrowed
                        && it.notes[0].missing.contains(&id(1))
                },
            ),
        ]
    }
}

#[test]
#[cfg_attr(not(feature = "optimised"), ignore = "slow: cargo test -p quorate-unit-tests")]
fn founders_agree_on_the_median_state_in_any_order_and_after_any_restart() {
    for has_letters in [false, true] {
        let checked = FoundingModel(PeerRecords::step, has_letters).checker().spawn_bfs().join();
        println!("{} states", checked.unique_state_count());
        checked.assert_properties();
    }
}

#[test]
#[cfg_attr(not(feature = "optimised"), ignore = "slow: cargo test -p quorate-unit-tests")]
fn each_mutant_of_the_choice_breaks_its_claim() {
    let keeps_its_own_data: Step = |notes, own, event| {
        notes.step(own, event).step(own, FoundingEvent::Choice(ChoiceEvent::Restored))
    };
    let compares_only_lengths: Step = |notes, own, event| match event {
        FoundingEvent::Offered(_, it) if notes.state.open == Some(it.extent) => notes.clone(),
        _ => notes.step(own, event),
    };
    let takes_the_longest: Step = |notes, own, event| match event {
        FoundingEvent::Offered(_, it) if it.digest > notes.state.digest.unwrap_or(0) => {
            notes.step(own, FoundingEvent::Choice(ChoiceEvent::Chosen(it)))
        }
        _ => notes.step(own, event),
    };
    for (mutant, claim) in
        [(keeps_its_own_data, AGREES), (compares_only_lengths, ENDS), (takes_the_longest, STAYS)]
    {
        let found = stateright::HasDiscoveries::AnyOf([claim].into());
        FoundingModel(mutant, false)
            .checker()
            .finish_when(found)
            .spawn_bfs()
            .join()
            .assert_any_discovery(claim);
    }
}
