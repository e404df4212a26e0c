//! Compares the guide with the model's own boundary, before a search may call itself complete.
//!
//! The search obeys only the guide, which judges each server alone and then all summaries. No search
//! could ask the boundary about billions of states, so it gets these samples:
//!
//! - each local state, beside the first states of the other servers;
//! - each combination of summaries that the search has reached, with each change of one server in it;
//! - the first servers, with all messages that any link has held.

use stateright::Model;
use stateright::actor::{Actor, ActorModel};

use crate::{Error, Shown, Table};

/// Asks a model's boundary about states that are given as numbers.
pub(crate) struct BoundaryProbe<'a, A: Actor<Msg: Ord, Timer: Ord>, C> {
    model: &'a ActorModel<A, C>,
    table: &'a Table<A>,
    shown: Shown<A>,
}

impl<'a, A: Actor<Msg: Ord, Timer: Ord>, C> BoundaryProbe<'a, A, C> {
    pub(crate) fn new(model: &'a ActorModel<A, C>, table: &'a Table<A>) -> Self {
        let mut shown = Shown::new(model.init_states().remove(0));
        shown.show_messages(table, &[], None);
        BoundaryProbe { model, table, shown }
    }

    /// Puts each substitute in turn among these servers. The boundary must then say what `allows` says.
    pub(crate) fn agrees_on_servers(
        &mut self,
        servers: &[u32],
        substitutes: impl Iterator<Item = u32>,
        allows: impl Fn(&[u32]) -> bool,
    ) -> Result<(), Error> {
        let mut changed = servers.to_vec();
        for substitute in substitutes {
            changed.copy_from_slice(servers);
            changed[self.table.locals[substitute].server] = substitute;

            if self.contains(&changed) != allows(&changed) {
                return Err(Error::BoundaryOnServers);
            }
        }
        Ok(())
    }

    /// The boundary must say the same about these servers with all these messages, and with none.
    pub(crate) fn ignores_messages(
        &mut self,
        servers: &[u32],
        messages: &[u32],
    ) -> Result<(), Error> {
        let verdicts = [messages, &[]].map(|messages| {
            self.shown.show_messages(self.table, messages, messages.first().copied());
            self.contains(servers)
        });
        if verdicts[0] == verdicts[1] { Ok(()) } else { Err(Error::BoundaryOnMessages) }
    }

    fn contains(&mut self, servers: &[u32]) -> bool {
        for &local in servers {
            self.shown.show_server(self.table, local);
        }
        Model::within_boundary(self.model, self.shown.state())
    }
}
