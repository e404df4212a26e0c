//! Only for speed: millions of states consist of far fewer servers, so each step is computed once.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash, Hasher};
use std::ops::Deref;
use std::sync::{Arc, Mutex, OnceLock};

use stateright::util::{HashableHashMap, HashableHashSet};

use crate::server::Sent;
use crate::{Event, Server};

/// A server that is cheap to copy, and is hashed only once.
#[derive(Clone)]
pub struct Shared(Arc<(Server, OnceLock<u64>)>);

type React = Box<dyn Fn(&mut Server, Event) -> Sent + Send + Sync>;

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
        Steps { react, cache: is_cached.then(Mutex::default) }
    }

    /// The server after the event, and the messages that it sends.
    pub(crate) fn take(&self, server: &Shared, event: Event) -> (Shared, Sent) {
        let compute = |event: Event| {
            let mut next = Server::clone(server);
            let sent = (self.react)(&mut next, event);
            (Shared::from(next), sent)
        };
        let Some(cache) = &self.cache else { return compute(event) };
        let Cache { steps, servers } = &mut *cache.lock().expect("no step has panicked");
        let known = steps.entry((server.clone(), event)).or_insert_with_key(|(_, event)| {
            let (next, sent) = compute(event.clone());
            let next = servers.get(&next).cloned().unwrap_or(next);
            servers.insert(next.clone());
            (next, sent)
        });
        known.clone()
    }
}

impl From<Server> for Shared {
    fn from(server: Server) -> Shared {
        Shared(Arc::new((server, OnceLock::new())))
    }
}

impl Deref for Shared {
    type Target = Server;

    fn deref(&self) -> &Server {
        &self.0.0
    }
}

impl Hash for Shared {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let (server, hash) = &*self.0;
        hash.get_or_init(|| BuildHasherDefault::<DefaultHasher>::new().hash_one(server))
            .hash(hasher);
    }
}

impl PartialEq for Shared {
    fn eq(&self, other: &Shared) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || **self == **other
    }
}

impl Eq for Shared {}
