//! Tables of pure functions, so that each result is computed once.

use std::cell::RefCell;
use std::hash::Hash;

use thread_local::ThreadLocal;

use crate::state_space::flat_map::FlatMap;

/// The known results of one function. Each thread has its own, so no thread waits for another.
///
/// The function is a plain function pointer, which captures nothing. So it can read only its key and
/// the slice with its rules, and the compiler refuses a key that omits something:
///
/// ```compile_fail
/// let crashes = 1;
/// let is_over: fn(&(), u8) -> bool = |_, term| term > crashes;
/// ```
pub(crate) struct MemoTable<C, K: Send, V: Send> {
    compute: fn(&C, K) -> V,
    known: ThreadLocal<RefCell<FlatMap<K, V>>>,
}

impl<C, K: Clone + Eq + Hash + Send, V: Clone + Send> MemoTable<C, K, V> {
    /// An empty table of this function.
    pub(crate) fn new(compute: fn(&C, K) -> V) -> MemoTable<C, K, V> {
        MemoTable { compute, known: ThreadLocal::new() }
    }

    /// The function's result for this key.
    pub(crate) fn of(&self, context: &C, key: K) -> V {
        let table = self.known.get_or_default();
        if let Some(known) = table.borrow().get(&key) {
            return known.clone();
        }
        let value = (self.compute)(context, key.clone());
        table.borrow_mut().get_or_insert(key, value).clone()
    }
}
