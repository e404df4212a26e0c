//! The Redis protocol, RESP: requests and replies.

pub(crate) mod request;

use core::fmt::NumBuffer;

use serde::{Deserialize, Serialize};

/// The version of the protocol that a client has chosen with `HELLO`.
#[derive(Clone, Copy, Serialize, Deserialize, PartialEq, Eq, Default, Debug)]
pub(crate) enum RespVersion {
    #[default]
    Resp2,
    Resp3,
}

/// The most bytes of the replies to one command, transaction or log entry.
pub(crate) const LONGEST_REPLY: usize = 64 << 20;
/// Takes the place of a reply that does not fit.
pub(crate) const REPLY_TOO_LONG: &str = "ERR the reply is too long: ask for less at a time";

/// The most bytes around a string: its length, and two ends of a line.
const BULK_FRAMING: usize = 16;

/// Replies to a client, one after the other.
#[derive(Default, Debug)]
pub(crate) struct RespReplies {
    pub(crate) bytes: Vec<u8>,
    pub(crate) protocol: RespVersion,
}

impl RespReplies {
    pub(crate) fn new(protocol: RespVersion) -> RespReplies {
        RespReplies { bytes: Vec::new(), protocol }
    }

    /// The bytes of one error.
    pub(crate) fn of_error(text: &str) -> Vec<u8> {
        let mut reply = RespReplies::default();
        reply.error(text);
        reply.bytes
    }

    /// The reply of a transaction that this error has discarded.
    pub(crate) fn of_abort(error: &str) -> Vec<u8> {
        let why = error.trim_start_matches("ERR ");
        RespReplies::of_error(&format!("EXECABORT Transaction discarded because of: {why}"))
    }

    pub(crate) fn ok(&mut self) {
        self.bytes.extend_from_slice(b"+OK\r\n");
    }

    pub(crate) fn simple(&mut self, text: &str) {
        self.line('+', text);
    }

    /// An error. By convention its first word is a code in capitals.
    pub(crate) fn error(&mut self, text: &str) {
        // An error is one line.
        self.line('-', &text.replace(['\r', '\n'], " "));
    }

    pub(crate) fn integer(&mut self, number: i64) {
        self.line(':', number.format_into(&mut NumBuffer::new()));
    }

    pub(crate) fn bulk(&mut self, bytes: impl AsRef<[u8]>) {
        let bytes = bytes.as_ref();
        self.bulk_with(bytes.len(), |out| out.extend_from_slice(bytes));
    }

    /// A string of so many bytes, which `append` adds.
    pub(crate) fn bulk_with(&mut self, length: usize, append: impl FnOnce(&mut Vec<u8>)) {
        self.bytes.reserve(length + BULK_FRAMING);
        self.length_line('$', length);
        append(&mut self.bytes);
        self.bytes.extend_from_slice(b"\r\n");
    }

    /// Text for people, with several lines.
    pub(crate) fn text(&mut self, text: &str) {
        if self.protocol == RespVersion::Resp2 {
            return self.bulk(text);
        }

        // A verbatim string differs from a bulk string only in its first byte.
        let start = self.bytes.len();
        self.bulk(format!("txt:{text}"));
        self.bytes[start] = b'=';
    }

    pub(crate) fn null(&mut self) {
        self.bytes.extend_from_slice(match self.protocol {
            RespVersion::Resp2 => b"$-1\r\n",
            RespVersion::Resp3 => b"_\r\n",
        });
    }

    /// The reply of a transaction that has not run.
    pub(crate) fn null_array(&mut self) {
        match self.protocol {
            RespVersion::Resp2 => self.line('*', "-1"),
            RespVersion::Resp3 => self.null(),
        }
    }

    /// Strings and nulls, one after the other.
    pub(crate) fn values(&mut self, values: &[Option<&[u8]>]) {
        for value in values {
            match value {
                Some(value) => self.bulk(value),
                None => self.null(),
            }
        }
    }

    /// Begins a list of so many replies.
    pub(crate) fn array(&mut self, length: usize) {
        self.length_line('*', length);
    }

    /// Begins a message or a confirmation for a subscriber, of so many parts.
    pub(crate) fn push(&mut self, length: usize) {
        self.length_line(if self.protocol == RespVersion::Resp3 { '>' } else { '*' }, length);
    }

    /// Begins a map of so many pairs of replies.
    pub(crate) fn map(&mut self, length: usize) {
        match self.protocol {
            RespVersion::Resp2 => self.length_line('*', 2 * length),
            RespVersion::Resp3 => self.length_line('%', length),
        }
    }

    /// A line that begins with the ASCII character `kind`.
    pub(crate) fn line(&mut self, kind: char, content: &str) {
        self.bytes.reserve(content.len() + 3);
        self.bytes.push(kind as u8);
        self.bytes.extend_from_slice(content.as_bytes());
        self.bytes.extend_from_slice(b"\r\n");
    }

    pub(crate) fn length_line(&mut self, kind: char, length: usize) {
        self.line(kind, length.format_into(&mut NumBuffer::new()));
    }
}

/// The number of bytes of the first reply. Replies of the store and of scripts are lines, strings, lists and maps.
pub(crate) fn reply_length(replies: &[u8]) -> usize {
    let mut at = 0;
    let mut missing = 1;

    while missing > 0
        && let Some(end) = replies.iter().skip(at).position(|byte| *byte == b'\r')
    {
        let number = replies.get(at + 1..at + end).and_then(request::integer);
        let number = number.and_then(|number| usize::try_from(number).ok());
        match (replies[at], number) {
            (b'$', Some(length)) => at += length + 2,
            (b'*' | b'~', Some(count)) => missing += count,
            (b'%', Some(count)) => missing += 2 * count,
            _ => {}
        }
        at += end + 2;
        missing -= 1;
    }

    at.min(replies.len())
}
