//! Lets simulated clients write and read a [`State`], and shows its commands and answers as text.

use std::fmt::Debug;

use ciborium::Value;

use super::Client;
use crate::client::replica::ReplicaError;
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
pub(super) fn text(bytes: &[u8]) -> String {
    let typed = bytes.strip_prefix(COMMAND).or_else(|| bytes.strip_prefix(ANSWER));
    match typed.and_then(|bytes| ciborium::from_reader(bytes).ok()) {
        Some(value) => format!("{:.200}", like_json(&value)),
        None => format!("{:.60}", String::from_utf8_lossy(bytes)),
    }
}

fn like_json(value: &Value) -> String {
    let field = |(key, value): &(Value, Value)| format!("{}: {}", like_json(key), like_json(value));
    match value {
        Value::Text(text) => format!("{text:?}"),
        Value::Integer(number) => i128::from(*number).to_string(),
        Value::Array(items) => {
            format!("[{}]", Vec::from_iter(items.iter().map(like_json)).join(", "))
        }
        Value::Map(fields) => {
            format!("{{{}}}", Vec::from_iter(fields.iter().map(field)).join(", "))
        }
        other => format!("{other:?}"),
    }
}
