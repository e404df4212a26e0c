//! Runs a future on a thread of a model.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use loom::sync::{Condvar, Mutex};
use loom::thread;

use crate::primitives::{lock, wait};

/// Polls a future again only after its waker was called, as a runtime does.
#[derive(Default)]
struct Task {
    is_woken: Mutex<bool>,
    woken: Condvar,
}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        *lock(&self.is_woken) = true;
        self.woken.notify_one();

        // A runtime may poll the future before the waking thread goes on.
        thread::yield_now();
    }
}

pub(crate) fn run<T>(future: impl Future<Output = T>) -> T {
    let task = Arc::new(Task::default());
    let waker = Waker::from(Arc::clone(&task));
    let mut future = pin!(future);
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return output;
        }
        let mut is_woken = lock(&task.is_woken);
        while !std::mem::take(&mut *is_woken) {
            is_woken = wait(&task.woken, is_woken);
        }
    }
}
