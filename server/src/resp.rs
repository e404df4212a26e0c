//! Reads requests and writes replies of the Redis protocol, RESP.
//!
//! Requests are the small part of RESP: a flat list of strings, or a line of words. A parser for all
//! of RESP would also accept nested lists, with which a client could exhaust the stack.

use std::io::Write;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The version of the protocol that a client has chosen with `HELLO`.
#[derive(Clone, Copy, Serialize, Deserialize, PartialEq, Eq, Default, Debug)]
pub(crate) enum RespVersion {
    #[default]
    Resp2,
    Resp3,
}

/// The most bytes of a request.
pub(crate) const LONGEST_REQUEST: usize = 32 << 20;
/// The most strings in a request.
const MOST_ARGUMENTS: usize = 1 << 20;
/// The most bytes of a line: a length, or a request that a person typed.
const LONGEST_LINE: usize = 64 << 10;

/// These bytes are no request, so nothing after them can be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub(crate) enum Malformed {
    #[error("Protocol error: expected '*', '$' or a number")]
    NotRequest,
    #[error("Protocol error: the request is too long, the limit is {LONGEST_REQUEST} bytes")]
    TooLong,
}

/// A request, and the number of its bytes.
type RespRequest<'a> = (Vec<&'a [u8]>, usize);

/// Reads the first request. `None` if its end has not arrived yet.
pub(crate) fn request(bytes: &[u8]) -> Result<Option<RespRequest<'_>>, Malformed> {
    let Some((first, mut at)) = line(bytes)? else { return Ok(None) };
    let Some(count) = first.strip_prefix(b"*") else {
        // People who type into `nc`, and `redis-benchmark`, send words.
        let words = first.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
        return Ok(Some((words.collect(), at)));
    };
    let count = number(count)?;
    if count > MOST_ARGUMENTS {
        return Err(Malformed::TooLong);
    }
    let mut arguments = Vec::with_capacity(count.min(16));
    for _ in 0..count {
        let Some((head, length)) = line(&bytes[at..])? else { return Ok(None) };
        let begin = at + length;
        let end = begin + number(head.strip_prefix(b"$").ok_or(Malformed::NotRequest)?)?;
        if end > LONGEST_REQUEST {
            return Err(Malformed::TooLong);
        }
        let Some(argument) = bytes.get(begin..end).filter(|_| bytes.len() >= end + 2) else {
            return Ok(None);
        };
        arguments.push(argument);
        at = end + 2;
    }
    Ok(Some((arguments, at)))
}

/// The first line, and the number of its bytes with its end.
fn line(bytes: &[u8]) -> Result<Option<(&[u8], usize)>, Malformed> {
    match bytes.iter().take(LONGEST_LINE).position(|byte| *byte == b'\n') {
        Some(end) => {
            let line = &bytes[..end];
            Ok(Some((line.strip_suffix(b"\r").unwrap_or(line), end + 1)))
        }
        None if bytes.len() >= LONGEST_LINE => Err(Malformed::TooLong),
        None => Ok(None),
    }
}

fn number(digits: &[u8]) -> Result<usize, Malformed> {
    let text = std::str::from_utf8(digits).map_err(|_| Malformed::NotRequest)?;
    let number: i64 = text.parse().map_err(|_| Malformed::NotRequest)?;
    // Redis takes a negative number of arguments for an empty request.
    Ok(usize::try_from(number).unwrap_or(0))
}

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

    pub(crate) fn ok(&mut self) {
        self.simple("OK");
    }

    pub(crate) fn simple(&mut self, text: &str) {
        self.line('+', text);
    }

    /// An error. By convention its first word is a code in capitals.
    pub(crate) fn error(&mut self, text: &str) {
        // An error is one line.
        self.line('-', text.replace(['\r', '\n'], " "));
    }

    pub(crate) fn integer(&mut self, number: i64) {
        self.line(':', number);
    }

    pub(crate) fn bulk(&mut self, bytes: impl AsRef<[u8]>) {
        let bytes = bytes.as_ref();
        self.line('$', bytes.len());
        self.bytes.extend_from_slice(bytes);
        self.bytes.extend_from_slice(b"\r\n");
    }

    pub(crate) fn null(&mut self) {
        self.bytes.extend_from_slice(match self.protocol {
            RespVersion::Resp2 => b"$-1\r\n",
            RespVersion::Resp3 => b"_\r\n",
        });
    }

    /// Begins a list of so many replies.
    pub(crate) fn array(&mut self, length: usize) {
        self.line('*', length);
    }

    /// Begins a map of so many pairs of replies.
    pub(crate) fn map(&mut self, length: usize) {
        match self.protocol {
            RespVersion::Resp2 => self.line('*', 2 * length),
            RespVersion::Resp3 => self.line('%', length),
        }
    }

    fn line(&mut self, kind: char, content: impl std::fmt::Display) {
        write!(self.bytes, "{kind}{content}\r\n").expect("memory takes all bytes");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_read_once_its_last_byte_has_arrived() {
        let bytes = b"*2\r\n$3\r\nGET\r\n$4\r\na\r\nb\r\n*1\r\n";
        let length = bytes.len() - 4;
        for end in 0..length {
            assert_eq!(request(&bytes[..end]), Ok(None), "{end} bytes");
        }
        let expected = (vec![&b"GET"[..], b"a\r\nb"], length);
        assert_eq!(request(bytes), Ok(Some(expected)));
    }

    #[test]
    fn a_line_of_words_is_a_request() {
        assert_eq!(request(b"set  a 1\nget"), Ok(Some((vec![&b"set"[..], b"a", b"1"], 9))));
        assert_eq!(request(b"\r\n"), Ok(Some((vec![], 2))));
    }

    #[test]
    fn hostile_bytes_are_refused_before_they_fill_the_memory() {
        let nested = "*1\r\n".repeat(100_000);
        assert_eq!(request(nested.as_bytes()), Err(Malformed::NotRequest));
        assert_eq!(request(b"*1\r\n$99999999999\r\n"), Err(Malformed::TooLong));
        assert_eq!(request(b"*99999999999\r\n"), Err(Malformed::TooLong));
        assert_eq!(request(&[b'x'; LONGEST_LINE]), Err(Malformed::TooLong));
        assert_eq!(request(b"*1\r\n$x\r\n"), Err(Malformed::NotRequest));
    }
}
