//! Lists the messages that servers send in an action, to explain a trace.

use quorate_spec::{Envelope, NodeId};

use crate::server::Operation;
use crate::server::intern::Interned;
use crate::state_space::action::{Action, Fate};
use crate::state_space::model::SliceModel;
use crate::state_space::state::State;

/// The messages that servers send in an action.
#[derive(Default)]
pub struct ActionMessages {
    /// The server that acts.
    pub actor: Option<NodeId>,
    /// The request that the action generates.
    pub request: Option<Interned<Envelope>>,
    /// The messages that the acting server sends, each with its fate.
    pub sent: Vec<(Interned<Envelope>, Fate)>,
}

impl SliceModel {
    /// The messages that servers send in this action: a request that the action generates, then the
    /// messages of the acting server, in order and with their fates.
    #[must_use]
    pub fn explain(&self, state: &State, action: Action) -> ActionMessages {
        let (id, operation, request) = match action {
            Action::Timeout(id, _) => (id, Operation::Timeout, None),
            Action::Tick(id, _) => (id, Operation::Tick, None),
            Action::Lapse(id) => (id, self.lapse(), None),
            Action::Advance(id) => (id, Operation::Advance, None),
            Action::Campaign(id, _) => (id, Operation::Campaign, None),
            Action::Propose(id, _) => (id, Operation::Propose, None),
            Action::ChangeMembers(id, to, _) => (id, Operation::ChangeMembers(to), None),
            Action::Read(id, _) => (id, Operation::Read(self.next_token(&state.budget)), None),
            Action::Transfer(id, to, _) => (id, Operation::Transfer(to), None),
            Action::Wipe(id) => {
                return ActionMessages { actor: Some(id), ..ActionMessages::default() };
            }
            Action::Report(id, writes, _) => (id, Operation::Report(writes), None),
            Action::TakeSnapshot(id, index) => (id, Operation::TakeSnapshot(index), None),
            Action::StopMoving(id, peer) => (id, Operation::StopMoving(peer), None),
            Action::Crash(id, kept) => (id, Operation::Crash(kept), None),
            Action::Deliver(envelope, _) => (envelope.to, Operation::Receive(envelope), None),
            Action::Exchange(from, to, what, _) => match self.request(state.server(from), to, what)
            {
                Some((_, request)) => (to, Operation::Receive(request), Some(request)),
                None => return ActionMessages::default(),
            },
            Action::Park(from, to, what) => {
                let request =
                    self.request(state.server(from), to, what).map(|(_, request)| request);
                return ActionMessages { actor: Some(from), request, sent: Vec::new() };
            }
            Action::AdvanceAll | Action::Heal | Action::Break => return ActionMessages::default(),
        };
        let sent = self.act(state, id, operation).sent.clone();
        let fated = |(position, envelope)| (envelope, action.fates().of(position));
        ActionMessages {
            actor: Some(id),
            request,
            sent: sent.into_iter().enumerate().map(fated).collect(),
        }
    }
}
