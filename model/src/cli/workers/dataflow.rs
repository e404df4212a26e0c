//! Exchanges the messages of a search through timely dataflow.
//!
//! One exchange is one epoch. timely routes each message to its worker, and its progress tracking says
//! when an epoch is complete. Its worker has a thread of its own, which also sends heartbeats. So a
//! process that computes for long is not silent.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::TcpStream;
use std::rc::Rc;
use std::sync::Mutex;
use std::sync::mpsc::{self, Receiver, Sender, TryRecvError};
use std::thread::Thread;
use std::time::{Duration, Instant};

use quorate_checker::search::resources::{Exchange, SearchError};
use serde_bytes::ByteBuf;
use timely::communication::allocator::ProcessBuilder;
use timely::communication::allocator::zero_copy::initialize::initialize_networking_from_sockets;
use timely::communication::{AllocatorBuilder, Hooks, initialize_from};
use timely::dataflow::operators::{Exchange as _, Input, Inspect, Probe};
use timely::dataflow::{InputHandle, ProbeHandle};
use timely::worker::Worker;

use super::link::{Failure, Link};

const HEARTBEAT: Duration = Duration::from_millis(200);

/// The receiver, the sender, the epoch and the bytes.
type Message = (u64, usize, u64, ByteBuf);

/// A message for each worker, and where to send the messages from each worker.
type Request = (Vec<Vec<u8>>, Sender<Vec<Vec<u8>>>);

pub(super) struct TimelyExchange {
    /// This worker's index, and the number of workers.
    position: (usize, usize),
    requests: Sender<Request>,
    worker: Thread,
    failure: Failure,
}

impl TimelyExchange {
    pub(super) fn start(
        sockets: Vec<Option<TcpStream>>,
        addresses: &[String],
        index: usize,
        timeout: Duration,
    ) -> Result<TimelyExchange, SearchError> {
        let failed = |error| SearchError::Worker(format!("cannot start the exchange: {error}"));
        for socket in sockets.iter().flatten() {
            socket.set_read_timeout(Some(timeout)).map_err(failed)?;
        }

        let failure = Failure::default();
        let link = |(at, socket): (usize, Option<TcpStream>)| {
            let peer = format!("worker {at} at {}", addresses[at]);
            Some(Link { socket: socket?, peer, failure: failure.clone() })
        };
        let links = sockets.into_iter().enumerate().map(link).collect();
        let hooks = Hooks::default();
        let local = ProcessBuilder::new_typed_vector(1, hooks.refill.clone(), None);
        let (builders, threads) =
            initialize_networking_from_sockets(local, links, index, 1, hooks).map_err(failed)?;

        let (requests, queue) = mpsc::channel();
        let seen = failure.clone();
        let queue = Mutex::new(Some(queue));
        let work = move |allocator| {
            let queue =
                queue.lock().ok().and_then(|mut it| it.take()).expect("there is one worker");
            let mut worker = Worker::new(Default::default(), allocator, Some(Instant::now()));
            serve(&mut worker, &queue, &seen);
            // Its links stay open until the process ends.
            std::mem::forget(worker);
        };

        let builders = builders.into_iter().map(AllocatorBuilder::Tcp).collect();
        let guards =
            initialize_from(builders, Box::new(threads), work).map_err(SearchError::Worker)?;
        let position = (index, addresses.len());
        let worker = guards.guards()[0].thread().clone();
        // Dropping the guards would wait for the threads of failed links.
        std::mem::forget(guards);
        Ok(TimelyExchange { position, requests, worker, failure })
    }

    /// Waits until every worker has all messages of the search, or has failed. After that, ending
    /// this process disturbs no other one.
    pub(super) fn close(&self) {
        drop(self.swap(vec![Vec::new(); self.position.1]));
    }
}

impl Exchange for TimelyExchange {
    fn position(&self) -> (usize, usize) {
        self.position
    }

    fn swap(&self, outgoing: Vec<Vec<u8>>) -> Result<Vec<Vec<u8>>, String> {
        let (reply, incoming) = mpsc::channel();
        drop(self.requests.send((outgoing, reply)));
        self.worker.unpark();
        let why = || self.failure.get().cloned().unwrap_or_else(|| "timely has failed".to_owned());
        incoming.recv().map_err(|_| why())
    }
}

/// Answers requests until the queue or a link ends.
fn serve(worker: &mut Worker, queue: &Receiver<Request>, failure: &Failure) {
    let index = worker.index();
    let count = worker.peers();
    let mut messages = InputHandle::new();
    let mut heartbeats = InputHandle::new();
    let probe = ProbeHandle::new();

    // A faster worker may already send its next epoch.
    let arrived = Rc::new(RefCell::new(BTreeMap::<u64, Vec<Vec<u8>>>::new()));
    worker.dataflow::<u64, _, _>(|scope| {
        let arrived = arrived.clone();
        let keep = move |(_, from, epoch, bytes): &Message| {
            let mut arrived = arrived.borrow_mut();
            arrived.entry(*epoch).or_insert_with(|| vec![Vec::new(); count])[*from] =
                bytes.to_vec();
        };
        let routed = scope
            .input_from(&mut messages)
            .container::<Vec<Message>>()
            .exchange(|it: &Message| it.0);
        routed.inspect(keep).probe_with(&probe);
        scope.input_from(&mut heartbeats).container::<Vec<u64>>().exchange(|to: &u64| *to);
    });

    let mut waiting = None::<Sender<_>>;
    let mut last_heartbeat = Instant::now();
    loop {
        worker.step_or_park(Some(HEARTBEAT));

        let next = *messages.time();
        let is_epoch_complete = !probe.less_than(&next);
        if is_epoch_complete && let Some(reply) = waiting.take() {
            let incoming = arrived.borrow_mut().remove(&(next - 1));
            drop(reply.send(incoming.expect("a worker sends to itself")));
        } else if failure.get().is_some() {
            return;
        }

        match queue.try_recv() {
            Ok((outgoing, reply)) => {
                for (to, bytes) in (0..).zip(outgoing) {
                    messages.send((to, index, next, ByteBuf::from(bytes)));
                }
                messages.advance_to(next + 1);
                waiting = Some(reply);
            }
            Err(TryRecvError::Empty) => {}
            Err(TryRecvError::Disconnected) => return,
        }

        if last_heartbeat.elapsed() >= HEARTBEAT {
            (0..count as u64).for_each(|to| heartbeats.send(to));
            // timely holds messages back until their epoch ends.
            heartbeats.advance_to(heartbeats.time() + 1);
            last_heartbeat = Instant::now();
        }
    }
}
