//! Starts to load what the next states will look up, while the present state is expanded.
//!
//! One look-up gives the address of the next one. So each state passes four stages, while earlier states
//! are expanded. Nothing here changes a result.

use prefetch_index::prefetch_index;

use super::{NumberedState, Stepper};
use crate::state_space::slice::NetworkModel;

impl Stepper<'_> {
    /// Advances the stages. `upcoming` are the states after the next one.
    pub(crate) fn look_ahead(&self, upcoming: &[NumberedState]) {
        let servers = self.model.slice.servers;
        if let Some(state) = upcoming.get(3) {
            for id in &state.servers[..servers] {
                self.parts.servers.prefetch(*id);
                self.steps.own.prefetch(&(*id, state.budget));
            }
        }

        if let Some(state) = upcoming.get(2) {
            self.each_request_key(state, |key| self.steps.requests.prefetch(key));
            for message in &state.net {
                self.steps.arrivals.prefetch(&self.arrival_key(state, *message));
            }
        }

        if let Some(state) = upcoming.get(1) {
            let own = |id: &_| self.steps.own.peek(&(*id, state.budget));
            state.servers[..servers].iter().filter_map(own).for_each(prefetch_list);
            self.each_request_key(state, |key| {
                if let Some(requests) = self.steps.requests.peek(key) {
                    prefetch_list(requests);
                }
            });
        }

        if let Some(state) = upcoming.first() {
            self.each_request_key(state, |key| {
                for request in self.steps.requests.peek(key).unwrap_or_default() {
                    self.steps.arrivals.prefetch(&self.arrival_key(state, request.message));
                }
            });
        }
    }

    #[inline(always)]
    fn each_request_key(&self, state: &NumberedState, visit: impl FnMut(&(u32, u32))) {
        if let NetworkModel::Pull { parked } = self.model.slice.network {
            let keys = self.request_keys(state, state.net.len() < parked).keys;
            keys[..self.model.slice.servers].iter().for_each(visit);
        }
    }
}

fn prefetch_list<T>(list: &[T]) {
    prefetch_index(list, 0);
    prefetch_index(list, list.len().saturating_sub(1));
}
