//! Tells whether a function has read a server. If it has not, its result holds for every server.

use std::cell::Cell;
use std::ops::Deref;

use quorate_testbed::server::Server;

use crate::server::intern::Interned;

/// A server that cannot be read without a record of it.
pub(crate) struct Watched {
    server: Interned<Server>,
    was_read: Cell<bool>,
}

impl Watched {
    pub(crate) fn get(&self) -> Interned<Server> {
        self.was_read.set(true);
        self.server
    }

    pub(crate) fn was_read(&self) -> bool {
        self.was_read.get()
    }
}

impl From<Interned<Server>> for Watched {
    fn from(server: Interned<Server>) -> Watched {
        Watched { server, was_read: Cell::new(false) }
    }
}

impl Deref for Watched {
    type Target = Server;

    fn deref(&self) -> &Server {
        self.was_read.set(true);
        &self.server
    }
}
