//! Shares independent checks between threads.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;

use super::interrupt::interrupted;

/// Checks each item, and returns the results in the order of the items. `finished` gets each result as soon
/// as those before it are there. After an interruption, no further item begins.
///
/// # Panics
/// If a check panics. There is no result then.
pub fn in_parallel<I: Sync, T: Send>(
    threads: usize,
    items: &[I],
    check: impl Fn(&I) -> T + Sync,
    mut finished: impl FnMut(&T),
) -> Vec<T> {
    let next = AtomicUsize::new(0);
    let (sender, results) = mpsc::channel();
    let work = |sender: mpsc::Sender<_>| {
        while interrupted().is_none() {
            let at = next.fetch_add(1, Ordering::Relaxed);
            let Some(item) = items.get(at) else { break };
            sender.send((at, check(item))).expect("the results are read to the end");
        }
    };

    thread::scope(|scope| {
        for _ in 0..threads.max(1) {
            let sender = sender.clone();
            let work = &work;
            scope.spawn(move || work(sender));
        }
        drop(sender);

        let mut done = Vec::new();
        let mut early = BTreeMap::new();
        for (at, result) in results {
            early.insert(at, result);
            while let Some(result) = early.remove(&done.len()) {
                finished(&result);
                done.push(result);
            }
        }
        done
    })
}
