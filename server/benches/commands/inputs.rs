//! The kinds of input that grow, and the data that a server gets for each.

use crate::client::{Client, request};
use crate::filling::fill;

/// What is small or large. `cases.txt` says which data each input has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CaseInput {
    Keys,
    ExpiringKeys,
    Fields,
    Bytes,
    Arguments,
    Scripts,
    Channels,
}

impl CaseInput {
    pub(crate) const ALL: [CaseInput; 7] = [
        CaseInput::Keys,
        CaseInput::ExpiringKeys,
        CaseInput::Fields,
        CaseInput::Bytes,
        CaseInput::Arguments,
        CaseInput::Scripts,
        CaseInput::Channels,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            CaseInput::Keys => "keys",
            CaseInput::ExpiringKeys => "expiring keys",
            CaseInput::Fields => "fields",
            CaseInput::Bytes => "bytes",
            CaseInput::Arguments => "arguments",
            CaseInput::Scripts => "scripts",
            CaseInput::Channels => "channels",
        }
    }

    pub(crate) fn sizes(self) -> [u64; 2] {
        match self {
            CaseInput::Keys | CaseInput::Fields => [1_000, 1_000_000],
            CaseInput::ExpiringKeys => [1_000, 100_000],
            CaseInput::Bytes => [100, 1_000_000],
            CaseInput::Arguments => [10, 10_000],
            // Valkey keeps 500 scripts of `EVAL`, and a node takes 4,096 patterns.
            CaseInput::Scripts => [4, 400],
            CaseInput::Channels => [4, 4_000],
        }
    }

    /// Loads the data. Subscriptions last as long as this client.
    pub(crate) fn load(self, client: &mut Client, size: u64) {
        match self {
            CaseInput::Keys => fill(client, &["MSET"], "key", size),
            CaseInput::ExpiringKeys => {
                send_each(client, size, |it| format!("SET key:{it} 1 EX {}", 90_000 + it));
            }
            CaseInput::Fields => fill(client, &["HSET", "hash"], "field", size),
            CaseInput::Bytes => {
                let text = "x".repeat(size as usize);
                send_each(client, 1, |_| format!("SET text {text}"));
            }
            CaseInput::Arguments => {
                CaseInput::Keys.load(client, size);
                CaseInput::Fields.load(client, size);
            }
            CaseInput::Scripts => send_each(client, size, |it| format!("EVAL return({it}) 0")),
            CaseInput::Channels => {
                send_each(client, size, |it| format!("SUBSCRIBE channel:{it}"));
                send_each(client, size, |it| format!("PSUBSCRIBE pattern:{it}:*"));
            }
        }
    }
}

/// Sends a pipeline with the command for each number below `count`.
fn send_each(client: &mut Client, count: u64, command: impl Fn(u64) -> String) {
    let requests = (0..count).flat_map(|number| request(command(number).split(' ')));
    client.send(requests.collect::<Vec<u8>>());

    for _ in 0..count {
        let reply = client.reply();
        assert!(!reply.starts_with('-'), "{reply}");
    }
}
