//! Only for speed: millions of states consist of far fewer servers, so each step is computed once.

use std::cell::RefCell;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash, Hasher};
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use quorate_spec::NodeId;
use stateright::util::HashableHashMap;
use thread_local::ThreadLocal;

use crate::server::Sent;
use crate::{Event, Msg, Scenario, Server};

/// A cache with so many servers begins anew. That bounds the memory of each further thread.
const MOST_SERVERS: usize = 5_000;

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
    /// Threads that shared one cache would contend for its lock and its reference counts.
    cache: Option<ThreadLocal<RefCell<Cache>>>,
}

/// The known steps of each server. Equal servers share the copy in the key.
type Cache = HashableHashMap<Shared, HashableHashMap<Event, Step>>;

struct Step {
    /// The server after the step, unless it is unchanged.
    changed: Option<Shared>,
    sent: Sent,
}

impl Steps {
    pub(crate) fn new(react: React, is_cached: bool) -> Steps {
        Steps { react, cache: is_cached.then(ThreadLocal::new) }
    }

    /// Sends the server's messages. Returns the server after the event, unless it is unchanged.
    pub(crate) fn take(
        &self,
        server: &Shared,
        scenario: &Scenario,
        event: Event,
        send: impl FnMut(NodeId, Msg),
    ) -> Option<Shared> {
        let Some(cache) = &self.cache else {
            return self.compute(server, scenario, event).perform(send);
        };
        let mut cache = cache.get_or_default().borrow_mut();

        if let Some(step) = cache.get(server).and_then(|steps| steps.get(&event)) {
            return step.perform(send);
        }
        if cache.len() >= MOST_SERVERS {
            cache.clear();
        }

        let mut step = self.compute(server, scenario, event.clone());
        if let Some(changed) = &mut step.changed {
            let entry = cache.entry(changed.clone());
            *changed = entry.key().clone();
            entry.or_default();
        }

        let steps = cache.entry(server.clone()).or_default();
        steps.entry(event).or_insert(step).perform(send)
    }

    fn compute(&self, server: &Server, scenario: &Scenario, event: Event) -> Step {
        let mut next = server.clone();
        let sent = (self.react)(&mut next, scenario, event);

        let changed = if next == *server { None } else { Some(Shared::from(next)) };
        Step { changed, sent }
    }
}

impl Step {
    fn perform(&self, mut send: impl FnMut(NodeId, Msg)) -> Option<Shared> {
        for (to, msg) in &self.sent {
            send(*to, msg.clone());
        }
        self.changed.clone()
    }
}

/// A copy begins with an empty cache, because its actor may get another scenario.
impl Clone for Steps {
    fn clone(&self) -> Steps {
        Steps::new(self.react.clone(), self.cache.is_some())
    }
}

impl Shared {
    /// Only the clones of one value have the same address.
    pub(crate) fn address(&self) -> *const Server {
        &raw const self.0.server
    }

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
