//! Only for speed: the copies of a state share their servers.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash, Hasher};
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use crate::Server;

/// A server that is cheap to copy, and is hashed only once.
#[derive(Clone)]
pub struct Shared(Arc<Hashed>);

struct Hashed {
    server: Server,
    hash: OnceLock<u64>,
}

impl Shared {
    /// Only the clones of one value have the same address.
    pub(crate) fn address(&self) -> *const Server {
        &raw const self.0.server
    }
}

impl From<Server> for Shared {
    fn from(server: Server) -> Shared {
        Shared(Arc::new(Hashed { server, hash: OnceLock::new() }))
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
        let first = BuildHasherDefault::<DefaultHasher>::new();
        self.0.hash.get_or_init(|| first.hash_one(&self.0.server)).hash(hasher);
    }
}

impl PartialEq for Shared {
    fn eq(&self, other: &Shared) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || **self == **other
    }
}

impl Eq for Shared {}
