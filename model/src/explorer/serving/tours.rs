//! The runs that the first page of the actor model links to: a witness of each thing that happens
//! sometimes, and a counterexample for each of the main claims.
//!
//! Finding them takes a minute, so `model/tours.json` records them. A test replays them, and says how
//! to record them again.

use quorate_checker::slices;
use quorate_spec::property::ClaimSet;
use quorate_testbed::rules::mutants::{Mutation, claim_named};
use serde::{Deserialize, Serialize};

use crate::explorer::explanations::tally::capital;
use crate::explorer::walks::actors::ActorWalk;
use crate::explorer::walks::walk::Walk;

/// A recorded run of the actor model.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Tour {
    /// The slice's name.
    pub slice: String,
    /// The mutant's name, if the run is a counterexample.
    pub mutant: Option<String>,
    /// The claim that is false at the end, or what happens there.
    pub shows: String,
    /// The run, as for `explore --steps`.
    pub steps: Vec<usize>,
}

impl Tour {
    /// The recorded tours.
    #[must_use]
    pub fn recorded() -> Vec<Tour> {
        serde_json::from_str(include_str!("../../../tours.json")).expect("a test writes the file")
    }

    /// The walk of this tour at a position. `None` if its steps no longer show what it says, for example
    /// because someone has broken a rule on purpose.
    #[must_use]
    pub fn walk(&self, position: usize) -> Option<ActorWalk> {
        let mutation = self.mutant.as_deref().and_then(Mutation::named);
        let mut walk = ActorWalk::of(&slices::named(&self.slice)?, mutation)?;
        let trace = walk.follow(&self.steps).ok()?;

        let wanted = ClaimSet::of(claim_named(&self.shows).as_slice());
        let title = match mutation {
            Some(mutation) => {
                format!("{} fails. {}", walk.broken(&trace, wanted)?, mutation.about())
            }
            None if walk.sometimes(trace.end()).contains(&(&self.shows, true)) => {
                capital(&self.shows)
            }
            None => return None,
        };

        walk.name_tour(position, title);
        walk.show(&trace, wanted);
        Some(walk)
    }
}

/// This walk, and then the walks of the tours.
#[must_use]
pub fn with_tours(walk: ActorWalk) -> Vec<ActorWalk> {
    let mut walks = vec![walk];
    for tour in Tour::recorded() {
        walks.extend(tour.walk(walks.len()));
    }
    walks
}
