//! Lists the messages that servers send in an action, to explain a trace.

use quorate_spec::property::Claim;
use quorate_spec::property::history::Event;
use quorate_spec::{Envelope, NodeId};

use crate::server::Operation;
use crate::server::intern::Interned;
use crate::state_space::action::{Action, Fate};
use crate::state_space::model::SliceModel;
use crate::state_space::outcomes::StepDetails;
use crate::state_space::state::State;

/// The messages that servers send in an action.
#[derive(Default)]
pub struct ActionMessages {
    /// The server that acts.
    pub actor: Option<NodeId>,
    /// The request that the action generates.
    pub request: Option<Interned<Envelope>>,
    /// The messages that the acting server sends, each with its fate. Then the lost answers to them.
    pub sent: Vec<(Interned<Envelope>, Fate)>,
    /// The answers that clients get to their reads.
    pub reads: Vec<Event>,
    /// The duties that fail in the action, in sentences.
    pub reasons: Vec<(Claim, String)>,
}

impl SliceModel {
    /// The messages that servers send in this action: a request that the action generates, then the
    /// messages of the acting server, in order and with their fates.
    #[must_use]
    pub fn explain(&self, state: &State, action: Action) -> ActionMessages {
        let mut during = state.clone();
        let request = match action {
            Action::Exchange(from, to, what, _)
            | Action::Park(from, to, what)
            | Action::Lose(from, to, what) => {
                self.request(state.server(from), to, what).map(|(sender, request)| {
                    during.servers[from.0 as usize] = sender.server;
                    request
                })
            }
            _ => None,
        };

        let acts = match action {
            Action::Wipe(id) | Action::Park(id, ..) | Action::Lose(id, ..) => {
                return ActionMessages { actor: Some(id), request, ..ActionMessages::default() };
            }
            Action::Exchange(_, to, ..) => request.map(|it| (to, Operation::Receive(it))),
            _ => self.operation(state, action),
        };
        let Some((id, operation)) = acts else { return ActionMessages::default() };

        let outcome = self.act(state, id, operation);
        let StepDetails { lost, reads, reasons } =
            self.put(&mut during, id, outcome, self.real_fates(action));

        let fated = |(position, envelope)| (envelope, action.fates().of(position));
        let sent = outcome.sent.iter().copied().enumerate().map(fated);
        let sent = sent.chain(lost.into_iter().map(|answer| (answer, Fate::Lost))).collect();
        ActionMessages { actor: Some(id), request, sent, reads, reasons }
    }
}
