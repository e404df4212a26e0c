//! Gives a server many keys, or a hash many fields.

use crate::client::{Client, request};

/// The keys or fields of one request.
const CHUNK: u64 = 1_000;

/// Sends the command with so many pairs of `PREFIX:NUMBER` and `NUMBER`.
pub(crate) fn fill(client: &mut Client, command: &[&str], prefix: &str, size: u64) {
    for first in (0..size).step_by(CHUNK as usize) {
        let numbers = first..size.min(first + CHUNK);
        let pairs = numbers.flat_map(|it| [format!("{prefix}:{it}"), it.to_string()]);
        client.send(request(command.iter().map(|word| (*word).to_owned()).chain(pairs)));
        let reply = client.reply();
        assert!(!reply.starts_with('-'), "{reply}");
    }
}
