//! Lists the steps that the numbers of `--steps`, of links and of saved runs refer to.

use quorate_spec::{Body, Envelope, Message};
use quorate_testbed::rules::released::Release;

use crate::server::Operation;
use crate::server::intern::Interned;
use crate::state_space::action::{Action, Fates};
use crate::state_space::model::SliceModel;
use crate::state_space::state::State;

impl SliceModel {
    /// The plain steps from this state, as the release of the model's rules has listed them.
    #[must_use]
    pub fn numbered_steps(&self, state: &State) -> Vec<(Action, State)> {
        let mut steps = self.plain_steps(state);
        if self.silent.protocol.rules.release() == Some(Release::FIRST_WITH_STEPS) {
            steps.retain(|(action, after)| self.is_of_release_3(state, *action, after));
            steps.dedup_by(|later, first| {
                matches!((later.0, first.0), (Action::Timeout(a, _), Action::Timeout(b, _)) if a == b)
            });

            // With any number of late messages, a lost inquiry would stay under way.
            for (_, after) in &mut steps {
                after.net.retain(|envelope| !is_inquiry(&envelope.message));
            }
        }
        steps
    }

    /// Release 3 lost no answer to a reply. Its learners sent no inquiries, which is the same as losing them all.
    fn is_of_release_3(&self, state: &State, action: Action, after: &State) -> bool {
        let sent = self.first_messages(state, action);
        if sent.iter().any(|envelope| is_inquiry(&envelope.message)) {
            let unheard = self.after(state, action.with(Fates::ALL_LOST));
            return after.servers != state.servers
                && unheard.is_some_and(|unheard| self.without_dead_messages(unheard) == *after);
        }
        !self.slice.delivers_at_once() || !action.fates().loses_from(sent.len())
    }

    /// The messages that the acting server sends in this action, without the answers to them.
    fn first_messages(&self, state: &State, action: Action) -> Vec<Interned<Envelope>> {
        let acting = match action {
            Action::Exchange(from, to, what, _) => self
                .request(state.server(from), to, what)
                .map(|(_, request)| (to, Operation::Receive(request))),
            _ => self.operation(state, action),
        };
        let Some((id, operation)) = acting else { return Vec::new() };
        self.act(state, id, operation).sent.to_vec()
    }
}

fn is_inquiry(message: &Message) -> bool {
    message.body == Body::RemovalInquiry
}
