//! What the workers of a search tell each other. A single process is a team of one.
//!
//! All workers make the same exchanges in the same order. Each message begins with its sender's error,
//! if there is one, so a failure ends every worker at the same exchange.

use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::batch::Batch;
use crate::search::resources::{Exchange, SearchError};
use crate::server::fingerprint::Fingerprint;
use crate::state_space::stepper::portable::{PartReader, PartWriter};
use crate::state_space::stepper::{NumberedState, Parts};

pub(super) struct Team {
    /// `None` for a single process, and after a failure that every worker knows of.
    exchange: Option<Arc<dyn Exchange>>,
    /// The index of this worker.
    pub(super) worker: usize,
    /// The number of all workers.
    pub(super) workers: usize,
    links: Vec<WorkerLink>,
}

/// Translates states to and from another worker, which gives other numbers to the same parts.
#[derive(Default)]
struct WorkerLink {
    writer: PartWriter,
    reader: PartReader,
}

fn encoded(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("every length is known")
}

/// The value at the start of a worker's message, and the bytes after it.
fn decoded<T: DeserializeOwned>(
    from: usize,
    mut message: Vec<u8>,
) -> Result<(T, Vec<u8>), SearchError> {
    let (value, rest) = postcard::take_from_bytes(&message).map_err(|_| garbled(from))?;
    let header = message.len() - rest.len();
    message.drain(..header);

    match value {
        Ok(value) => Ok((value, message)),
        Err(SearchError::Refused(why)) => {
            Err(SearchError::Refused(format!("worker {from}: {why}")))
        }
        Err(error) => Err(SearchError::Worker(format!("worker {from}: {error}"))),
    }
}

fn garbled(worker: usize) -> SearchError {
    SearchError::Worker(format!(
        "worker {worker} has other slices to check: give all the same arguments"
    ))
}

impl Team {
    pub(super) fn new(exchange: Option<Arc<dyn Exchange>>) -> Team {
        let (worker, workers) = exchange.as_ref().map_or((0, 1), |it| it.position());
        let links = (0..workers).map(|_| WorkerLink::default()).collect();
        Team { exchange, worker, workers, links }
    }

    /// Tells the other workers why this one ends.
    pub(super) fn abandon(&mut self, error: &SearchError) {
        if let Some(exchange) = self.exchange.take() {
            // A worker that cannot be reached has its own error.
            drop(exchange.swap(vec![encoded(&Err::<(), _>(error)); self.workers]));
        }
    }

    /// The value of each worker.
    pub(super) fn gather<T: Serialize + DeserializeOwned>(
        &mut self,
        own: T,
    ) -> Result<Vec<T>, SearchError> {
        let all = self.swap(own, |_, _| {})?;
        Ok(all.into_iter().map(|(value, _)| value).collect())
    }

    /// Sends a value to all workers, and after it the bytes that `body` appends for each one.
    fn swap<T: Serialize + DeserializeOwned>(
        &mut self,
        own: T,
        mut body: impl FnMut(usize, &mut Vec<u8>),
    ) -> Result<Vec<(T, Vec<u8>)>, SearchError> {
        let Some(exchange) = self.exchange.take() else { return Ok(vec![(own, Vec::new())]) };

        let mut outgoing = vec![encoded(&Ok::<_, SearchError>(own)); self.workers];
        for (to, message) in outgoing.iter_mut().enumerate() {
            body(to, message);
        }

        let incoming = exchange.swap(outgoing).map_err(SearchError::Worker)?;
        let all = incoming.into_iter().enumerate().map(|(from, message)| decoded(from, message));
        let all = all.collect::<Result<_, _>>()?;

        // After an error above, the exchange stays taken, so `abandon` sends nothing more.
        self.exchange = Some(exchange);
        Ok(all)
    }

    /// Returns for each fingerprint whether its owner finds it new. `insert` decides that for the
    /// fingerprints that this worker owns, in the order of their senders.
    pub(super) fn ask_owners(
        &mut self,
        fingerprints: &[Fingerprint],
        insert: impl FnOnce(&[Fingerprint]) -> Result<Vec<bool>, SearchError>,
    ) -> Result<Vec<bool>, SearchError> {
        let workers = self.workers;
        if workers == 1 {
            return insert(fingerprints);
        }

        let owner = |fingerprint: &Fingerprint| fingerprint.place(Fingerprint::OWNER_WORD, workers);
        let mut questions = vec![Vec::new(); workers];
        for fingerprint in fingerprints {
            questions[owner(fingerprint)].extend(fingerprint.to_bytes());
        }
        let asked = self.swap((), |to, message| message.extend_from_slice(&questions[to]))?;

        let owned = asked.iter().flat_map(|(_, bytes)| bytes.chunks(Fingerprint::BYTES));
        let mut is_new = insert(&Vec::from_iter(owned.map(Fingerprint::from_bytes)))?.into_iter();
        let answers = self.swap((), |to, message| {
            let count = asked[to].1.len() / Fingerprint::BYTES;
            message.extend(is_new.by_ref().take(count).map(u8::from));
        })?;

        // Each owner has answered in the order of the questions.
        let mut answers = Vec::from_iter(answers.into_iter().map(|(_, bytes)| bytes.into_iter()));
        let answer =
            |from: usize| answers[from].next().map(|it| it == 1).ok_or_else(|| garbled(from));
        fingerprints.iter().map(owner).map(answer).collect()
    }

    /// Gives each worker its batches, with a value. Returns the values, and the batches for this worker.
    pub(super) fn deliver<T: Serialize + DeserializeOwned>(
        &mut self,
        own: T,
        mut batches: Vec<Vec<Batch>>,
        parts: &mut Parts,
    ) -> Result<(Vec<T>, Vec<Batch>), SearchError> {
        let me = self.worker;
        let mut links = std::mem::take(&mut self.links);
        let mut mine = std::mem::take(&mut batches[me]);
        let mut state = NumberedState::default();
        parts.catch_up();

        // The parts go before the batches, because the receiver needs them to translate the states.
        let incoming = self.swap(own, |to, message| {
            let mut described = Vec::new();
            for mut candidate in batches[to].iter().flat_map(Batch::iter) {
                parts.unpack(&mut candidate.packed, &mut state);
                links[to].writer.write_used(parts, &mut state, &mut described);
            }
            message.extend((described.len() as u64).to_le_bytes());
            message.extend(described);
            batches[to].iter().for_each(|batch| message.extend_from_slice(&batch.0));
        })?;

        let mut values = Vec::new();
        for (from, (value, message)) in incoming.into_iter().enumerate() {
            values.push(value);
            if from != me {
                let batch = received(message, &mut links[from].reader, parts);
                mine.push(batch.ok_or_else(|| garbled(from))?);
            }
        }

        self.links = links;
        Ok((values, mine))
    }
}

/// The batch in a message, in this worker's numbers.
fn received(mut message: Vec<u8>, reader: &mut PartReader, parts: &mut Parts) -> Option<Batch> {
    let (length, rest) = message.split_first_chunk()?;
    let described = rest.get(..usize::try_from(u64::from_le_bytes(*length)).ok()?)?;
    reader.read(parts, described)?;
    message.drain(..length.len() + described.len());

    let mut ours = Batch(Vec::with_capacity(message.len()));
    let mut state = NumberedState::default();
    for mut candidate in Batch(message).iter() {
        parts.unpack(&mut candidate.packed, &mut state);
        reader.translate(parts, &mut state);
        ours.push(parts, candidate.fingerprint, candidate.back_pointer, &state);
    }
    Some(ours)
}
