//! Only for speed: millions of states consist of far fewer servers, so each step is computed once.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash, Hasher};
use std::ops::Deref;
use std::sync::{Arc, Mutex, OnceLock};

use stateright::util::{HashableHashMap, HashableHashSet};

use crate::server::Sent;
use crate::{Event, Scenario, Server};

/// A server that is cheap to copy, and is hashed and renamed only once.
#[derive(Clone)]
pub struct Shared(Arc<Cached>);

struct Cached {
    server: Server,
    hash: OnceLock<u64>,
    renamed_copies: OnceLock<Vec<Arc<Shared>>>,
}

type React = Arc<dyn Fn(&mut Server, &Scenario, Event) -> Sent + Send + Sync>;

/// The steps of one actor.
pub(crate) struct Steps {
    react: React,
    cache: Option<Mutex<Cache>>,
}

#[derive(Default)]
struct Cache {
    steps: HashableHashMap<(Shared, Event), (Shared, Sent)>,
    /// Equal servers share one copy.
    servers: HashableHashSet<Shared>,
}

impl Steps {
    pub(crate) fn new(react: React, is_cached: bool) -> Steps {
        let cache = if is_cached { Some(Mutex::default()) } else { None };
        Steps { react, cache }
    }

    /// The server after the event, and the messages that it sends.
    pub(crate) fn take(
        &self,
        server: &Shared,
        scenario: &Scenario,
        event: Event,
    ) -> (Shared, Sent) {
        let Some(cache) = &self.cache else { return self.compute(server, scenario, event) };
        let Cache { steps, servers } = &mut *cache.lock().expect("no step has panicked");

        let known = steps.entry((server.clone(), event)).or_insert_with_key(|(_, event)| {
            let (next, sent) = self.compute(server, scenario, event.clone());
            let next = servers.get(&next).cloned().unwrap_or(next);
            servers.insert(next.clone());
            (next, sent)
        });
        known.clone()
    }

    fn compute(&self, server: &Server, scenario: &Scenario, event: Event) -> (Shared, Sent) {
        let mut next = server.clone();
        let sent = (self.react)(&mut next, scenario, event);
        (Shared::from(next), sent)
    }
}

/// A copy begins with an empty cache, because its actor may get another scenario.
impl Clone for Steps {
    fn clone(&self) -> Steps {
        Steps::new(self.react.clone(), self.cache.is_some())
    }
}

impl Shared {
    pub(crate) fn cached_hash(&self) -> u64 {
        let hasher = BuildHasherDefault::<DefaultHasher>::new();
        *self.0.hash.get_or_init(|| hasher.hash_one(&self.0.server))
    }

    /// The server under each order of names that its scenario allows. `symmetry.rs` fills this in.
    pub(crate) fn renamed_copies(&self) -> &OnceLock<Vec<Arc<Shared>>> {
        &self.0.renamed_copies
    }
}

impl From<Server> for Shared {
    fn from(server: Server) -> Shared {
        Shared(Arc::new(Cached { server, hash: OnceLock::new(), renamed_copies: OnceLock::new() }))
    }
}

impl Deref for Shared {
    type Target = Server;

    fn deref(&self) -> &Server {
        &self.0.server
    }
}

impl Hash for Shared {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.cached_hash().hash(hasher);
    }
}

impl PartialEq for Shared {
    fn eq(&self, other: &Shared) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || **self == **other
    }
}

impl Eq for Shared {}
