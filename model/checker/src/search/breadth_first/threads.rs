//! Runs one phase of a round on several threads.

use std::panic::resume_unwind;
use std::thread;

/// Gives each item a thread. The calling thread runs `first` on the first item. Returns the results
/// in the order of the items.
pub(super) fn on_each<I: Send, T: Send>(
    mut items: impl Iterator<Item = I>,
    first: impl FnOnce(I) -> T,
    others: impl Fn(I) -> T + Sync,
) -> Vec<T> {
    let mine = items.next();
    let others = &others;
    thread::scope(|scope| {
        let threads: Vec<_> = items.map(|item| scope.spawn(move || others(item))).collect();
        let mine = mine.map(first);
        let theirs = threads.into_iter().map(|it| it.join().unwrap_or_else(|it| resume_unwind(it)));
        mine.into_iter().chain(theirs).collect()
    })
}
