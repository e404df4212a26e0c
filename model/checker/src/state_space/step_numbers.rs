//! Keeps the meaning of the numbers in `--steps`, links, exports and saved runs while the model grows.
//!
//! The first number of a run is the position of its initial state, and each further one is the position of
//! a step. So whatever the model gains must come after all that a release has numbered.
//!
//! The search also keeps some late messages that release 8 dropped. Such a message would shift the later
//! numbers, and change the fingerprints. So each initial state is listed twice. From its first copy, the
//! network loses these messages, which a network may always do. A trace begins there if it can.

use crate::state_space::action::Action;
use crate::state_space::model::SliceModel;
use crate::state_space::state::{SampledFutures, State};

impl SliceModel {
    /// The plain initial states, in the order of a run's first number.
    #[must_use]
    pub fn numbered_initials(&self) -> Vec<State> {
        self.with_released_copies(self.plain_initials())
    }

    /// These initial states as release 8 has them, and then the states themselves, if that can differ.
    pub(crate) fn with_released_copies(&self, initial: Vec<State>) -> Vec<State> {
        if !self.slice.drops_messages() {
            return initial;
        }

        let released = initial.iter().map(|state| state.sampling(SampledFutures::OfRelease8));
        released.chain(initial.iter().cloned()).collect()
    }
}

impl Action {
    /// Whether release 8 lacks this step, so that it gets a number after all others.
    #[must_use]
    pub fn is_numbered_last(&self) -> bool {
        matches!(self, Action::TransferExpires(_))
    }
}
