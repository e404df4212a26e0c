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
    /// This worker, and the number of all workers.
    pub(super) position: (usize, usize),
    links: Vec<(PartWriter, PartReader)>,
}

fn encoded(value: &impl Serialize) -> Vec<u8> {
    postcard::to_allocvec(value).expect("every length is known")
}

fn garbled(worker: usize) -> SearchError {
    SearchError::Worker(format!(
        "worker {worker} has other slices to check: give all the same arguments"
    ))
}

impl Team {
    pub(super) fn new(exchange: Option<Arc<dyn Exchange>>) -> Team {
        let position = exchange.as_ref().map_or((0, 1), |it| it.position());
        Team { exchange, position, links: (0..position.1).map(|_| Default::default()).collect() }
    }

    /// Tells the other workers why this one ends.
    pub(super) fn abandon(&mut self, error: &SearchError) {
        if let Some(exchange) = self.exchange.take() {
            // A worker that cannot be reached has its own error.
            drop(exchange.swap(vec![encoded(&Err::<(), _>(error)); self.position.1]));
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
        let mut outgoing = vec![encoded(&Ok::<_, SearchError>(own)); self.position.1];
        outgoing.iter_mut().enumerate().for_each(|(to, message)| body(to, message));
        let read = |(from, mut message): (usize, Vec<u8>)| {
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
        };
        let incoming = exchange.swap(outgoing).map_err(SearchError::Worker)?;
        let all = incoming.into_iter().enumerate().map(read).collect::<Result<_, _>>()?;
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
        let workers = self.position.1;
        if workers == 1 {
            return insert(fingerprints);
        }
        let owner = |fingerprint: &Fingerprint| fingerprint.place(1, workers);
        let mut questions = vec![Vec::new(); workers];
        fingerprints.iter().for_each(|it| questions[owner(it)].extend(it.to_bytes()));
        let asked = self.swap((), |to, message| message.extend_from_slice(&questions[to]))?;
        let owned = asked.iter().flat_map(|(_, bytes)| bytes.chunks_exact(Fingerprint::BYTES));
        let mut is_new = insert(&Vec::from_iter(owned.map(Fingerprint::from_bytes)))?.into_iter();
        let answers = self.swap((), |to, message| {
            let count = asked[to].1.len() / Fingerprint::BYTES;
            message.extend(is_new.by_ref().take(count).map(u8::from));
        })?;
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
        let (me, mut links) = (self.position.0, std::mem::take(&mut self.links));
        let mut mine = std::mem::take(&mut batches[me]);
        let mut state = NumberedState::default();
        parts.catch_up();
        let incoming = self.swap(own, |to, message| {
            let mut described = Vec::new();
            for mut candidate in batches[to].iter().flat_map(Batch::iter) {
                parts.unpack(&mut candidate.packed, &mut state);
                links[to].0.write_used(parts, &mut state, &mut described);
            }
            message.extend((described.len() as u64).to_le_bytes());
            message.extend(described);
            batches[to].iter().for_each(|batch| message.extend_from_slice(&batch.0));
        })?;
        let mut values = Vec::new();
        for (from, (value, message)) in incoming.into_iter().enumerate() {
            values.push(value);
            if from != me {
                mine.push(
                    received(message, &mut links[from].1, parts).ok_or_else(|| garbled(from))?,
                );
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
    let (mut ours, mut state) =
        (Batch(Vec::with_capacity(message.len())), NumberedState::default());
    for mut candidate in Batch(message).iter() {
        parts.unpack(&mut candidate.packed, &mut state);
        reader.translate(parts, &mut state);
        ours.push(parts, (candidate.fingerprint, candidate.way), &state);
    }
    Some(ours)
}
