//! Lets simulated clients write and read a [`State`], and shows its commands and answers as text.

use std::fmt::Debug;

use super::Client;
use crate::client::replica::ReplicaError;
use crate::machine::typed::cbor::DecodeProgress;
use crate::machine::typed::cbor::items::CborItem;
use crate::machine::typed::encoding::{ANSWER, COMMAND, decode_answer, encode_command};
use crate::machine::typed::{State, TypedMachine};

impl<S: State> Client<TypedMachine<S>> {
    /// Like [`Client::write`], for a typed command.
    ///
    /// # Panics
    /// If the command or its answer cannot be stored. That fails the run.
    pub async fn write_typed(&mut self, command: S::Command) -> Option<S::Answer> {
        let command = encode_command::<S>(command).map_err(ReplicaError::BadCommand);
        let response = self.write(command.unwrap_or_else(|error| panic!("{error}"))).await?;
        let answer = decode_answer::<S>(&response).map_err(ReplicaError::AnswerLost);
        Some(answer.unwrap_or_else(|error| panic!("{error}")))
    }

    /// Like [`Client::read`], but `query` gets the value.
    pub async fn read_typed<T: PartialEq + Debug + Clone + Send + 'static>(
        &mut self,
        query: impl Fn(&S) -> T + Send + 'static,
    ) -> Option<T> {
        self.read(move |machine| machine.blocking_read(&query)).await
    }
}

/// The beginning of a command or an answer, for messages.
pub(crate) fn text(bytes: &[u8]) -> String {
    let typed = COMMAND.strip(bytes).or_else(|_| ANSWER.strip(bytes)).ok();
    match typed.and_then(|(_, bytes)| CborItem::first(bytes, &DecodeProgress::default())) {
        Some(value) => value.to_string(),
        None => format!("{:.60}", String::from_utf8_lossy(bytes)),
    }
}
