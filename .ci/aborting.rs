//! A user's program whose decoder panics at any bytes that it has not written. `.ci/versions` builds it with
//! `panic = "abort"`, so the library's checks of a type must give it no others.

use std::time::Duration;

use quorate::{Replica, ReplicaError, State};
use serde::{Deserialize, Serialize};

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(from = "Vec<u8>", into = "Vec<u8>")]
struct Key([u8; 4]);

impl From<Vec<u8>> for Key {
    fn from(bytes: Vec<u8>) -> Key {
        Key(bytes.try_into().expect("a key has four bytes"))
    }
}

impl From<Key> for Vec<u8> {
    fn from(key: Key) -> Vec<u8> {
        key.0.into()
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct Rotate {
    #[serde(default, alias = "new", skip_serializing_if = "Option::is_none")]
    key: Option<Key>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Vault {
    key: Key,
}

impl State for Vault {
    type Command = Rotate;
    type Answer = ();

    fn apply(&mut self, command: Rotate) {
        self.key = command.key.unwrap_or(Key([1, 2, 3, 4]));
    }
}

#[tokio::main]
async fn main() -> Result<(), ReplicaError> {
    let nodes = Replica::<Vault>::in_memory(3);
    nodes[0].write(Rotate { key: None }).await?;

    while nodes[0].handle().comparison().compared.0 == 0 {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    println!("the nodes have compared their values");
    Ok(())
}
