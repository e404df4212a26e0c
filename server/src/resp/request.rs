//! Reads requests of the Redis protocol: flat lists of strings, or lines of words.
//!
//! A parser for all of RESP would also accept nested lists, with which a client could exhaust the
//! stack. This file uses nothing else of the server, so that a fuzz target can include it.

use thiserror::Error;

/// The most bytes of a request.
pub(crate) const LONGEST_REQUEST: usize = 32 << 20;
/// The most strings in a request.
const MOST_ARGUMENTS: usize = 1 << 20;
/// The most bytes of a line: a length, or a request that a person typed.
const LONGEST_LINE: usize = 64 << 10;

/// These bytes are no request, so nothing after them can be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub(crate) enum Malformed {
    #[error("invalid multibulk length")]
    Count,
    #[error("invalid bulk length")]
    Length,
    #[error("expected '$', got '{}'", char::from(*.0))]
    NotString(u8),
    #[error("invalid CRLF in request")]
    NoLineEnd,
    #[error("unbalanced quotes in request")]
    Quotes,
    #[error("too big inline request")]
    LongLine,
    #[error(
        "the request is too long: the limit is {LONGEST_REQUEST} bytes in {MOST_ARGUMENTS} strings"
    )]
    TooLong,
    #[error("the request is too long for a client that has not given the password")]
    Unauthenticated,
    /// A web page can make a browser send requests, in the body of a form.
    #[error("this port does not speak HTTP")]
    Http,
}

/// Finds the end of a request that arrives bit by bit. It remembers how far it has read, so a long
/// request costs no more than its length.
#[derive(Default, Debug)]
pub(crate) struct RequestScanner {
    /// The end of the last complete string.
    at: usize,
    /// How many strings of the request are still to come.
    missing: usize,
}

impl RequestScanner {
    /// If the first request of `bytes` is complete, appends it to `out` as a list of strings, and returns
    /// the number of its bytes. Otherwise call again with the same bytes and those that came since.
    pub(crate) fn take(
        &mut self,
        bytes: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<Option<usize>, Malformed> {
        if self.at == 0 {
            let Some((first, length)) = line(bytes)? else { return Ok(None) };
            let Some(count) = first.strip_prefix(b"*") else {
                put(&words(first)?, out);
                return Ok(Some(length));
            };

            // Redis takes a negative number of arguments for an empty request.
            match usize::try_from(integer(count).ok_or(Malformed::Count)?) {
                Ok(0) | Err(_) => return Ok(Some(length)),
                Ok(count) if count > MOST_ARGUMENTS => return Err(Malformed::TooLong),
                Ok(count) => {
                    self.at = length;
                    self.missing = count;
                }
            }
        }

        while self.missing > 0 {
            let Some((_, end)) = string(bytes, self.at)? else { return Ok(None) };
            self.at = end;
            self.missing -= 1;
        }

        let length = std::mem::take(&mut self.at);
        out.extend_from_slice(&bytes[..length]);
        Ok(Some(length))
    }
}

/// The strings of the first request that [`RequestScanner::take`] has written, and the number of its
/// bytes. A request has at least one string. `None` if there is no request.
pub(crate) fn arguments(requests: &[u8]) -> Option<(Vec<&[u8]>, usize)> {
    let (first, mut at) = line(requests).ok()??;
    let count = usize::try_from(integer(first.get(1..)?)?).ok()?;

    let mut arguments = Vec::with_capacity(count);
    for _ in 0..count {
        let (argument, end) = string(requests, at).ok()??;
        arguments.push(argument);
        at = end;
    }
    Some((arguments, at))
}

/// A number as Redis reads it: no `+`, no space, no leading zero and no `-0`.
pub(crate) fn integer(text: &[u8]) -> Option<i64> {
    let is_plain = matches!(text, b"0" | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]);
    // The length comes first, so that a long value costs no time.
    if !is_plain || text.len() > 20 {
        return None;
    }
    std::str::from_utf8(text).ok()?.parse().ok()
}

/// The string that begins at `at`, and the place after it.
fn string(bytes: &[u8], at: usize) -> Result<Option<(&[u8], usize)>, Malformed> {
    let Some((head, length)) = line(&bytes[at..])? else { return Ok(None) };
    let digits = head.strip_prefix(b"$").ok_or(Malformed::NotString(bytes[at]))?;
    let size = integer(digits).and_then(|size| usize::try_from(size).ok());
    let size = size.ok_or(Malformed::Length)?;

    let begin = at + length;
    let end = begin.saturating_add(size);
    if end > LONGEST_REQUEST {
        return Err(Malformed::TooLong);
    }

    match bytes.get(end..end + 2) {
        None => Ok(None),
        Some(b"\r\n") => Ok(Some((&bytes[begin..end], end + 2))),
        Some(_) => Err(Malformed::NoLineEnd),
    }
}

/// The first line, and the number of its bytes with its end.
fn line(bytes: &[u8]) -> Result<Option<(&[u8], usize)>, Malformed> {
    match bytes.iter().take(LONGEST_LINE).position(|byte| *byte == b'\n') {
        Some(end) => {
            let line = &bytes[..end];
            Ok(Some((line.strip_suffix(b"\r").unwrap_or(line), end + 1)))
        }
        None if bytes.len() >= LONGEST_LINE => Err(Malformed::LongLine),
        None => Ok(None),
    }
}

/// The words of a line that a person typed. Quotes keep spaces, and double quotes have escapes.
fn words(mut line: &[u8]) -> Result<Vec<Vec<u8>>, Malformed> {
    if is_http(line) {
        return Err(Malformed::Http);
    }

    let mut words = Vec::new();
    let mut word: Option<Vec<u8>> = None;
    let mut quote = None;

    loop {
        // The byte that the word gains, if any, and how many bytes of the line stand for it.
        let (byte, length) = match (quote, line) {
            (Some(_), []) => return Err(Malformed::Quotes),
            (None, []) => return Ok(words.into_iter().chain(word).collect()),
            (None, [space, rest @ ..]) if space.is_ascii_whitespace() => {
                words.extend(word.take());
                line = rest;
                continue;
            }
            (None, [open @ (b'"' | b'\''), ..]) => {
                quote = Some(*open);
                (None, 1)
            }
            (Some(open), [close, ..]) if open == *close => {
                quote = None;
                (None, 1)
            }
            (Some(b'"'), [b'\\', b'x', high, low, ..])
                if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() =>
            {
                (Some((hex_digit(*high) << 4) | hex_digit(*low)), 4)
            }
            (Some(b'"'), [b'\\', letter, ..]) => (Some(unescaped(*letter)), 2),
            (Some(b'\''), [b'\\', b'\'', ..]) => (Some(b'\''), 2),
            (_, [byte, ..]) => (Some(*byte), 1),
        };

        // A quote alone begins a word too, so `""` is an empty one.
        word.get_or_insert_default().extend(byte);
        line = &line[length..];
    }
}

fn hex_digit(byte: u8) -> u8 {
    char::from(byte).to_digit(16).unwrap_or_default() as u8
}

/// The byte that a letter stands for after a backslash.
fn unescaped(letter: u8) -> u8 {
    match letter {
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'b' => 0x08,
        b'a' => 0x07,
        other => other,
    }
}

/// Whether the line begins an HTTP request, or is the header that every browser sends next.
fn is_http(line: &[u8]) -> bool {
    let words: Vec<&[u8]> = line.splitn(4, |byte| *byte == b' ').collect();
    let is = |name: &&str| words[0].eq_ignore_ascii_case(name.as_bytes());
    let has_version = matches!(words[..], [_, _, version] if version.starts_with(b"HTTP/"));

    // `GET` is also a command of Redis, so the version has to tell.
    ["POST", "Host:"].iter().any(is)
        || (has_version && ["GET", "HEAD", "PUT", "PATCH", "DELETE", "OPTIONS"].iter().any(is))
}

/// Appends the words as a request. No words are no request.
fn put(words: &[Vec<u8>], out: &mut Vec<u8>) {
    if !words.is_empty() {
        out.extend_from_slice(format!("*{}\r\n", words.len()).as_bytes());
    }
    for word in words {
        out.extend_from_slice(format!("${}\r\n", word.len()).as_bytes());
        out.extend_from_slice(word);
        out.extend_from_slice(b"\r\n");
    }
}

/// Any bytes give the same requests and the same error, however they are cut on their way.
///
/// # Panics
/// If that is not so.
#[cfg(any(test, fuzzing))]
pub(crate) fn check_any_bytes(bytes: &[u8]) {
    let scan = |step: usize| {
        let (mut scanner, mut out, mut start) = (RequestScanner::default(), Vec::new(), 0);
        for end in (0..bytes.len()).step_by(step).chain([bytes.len()]) {
            loop {
                match scanner.take(&bytes[start..end], &mut out) {
                    Ok(Some(length)) => start += length,
                    Ok(None) => break,
                    Err(error) => return (out, Some(error)),
                }
            }
        }
        (out, None)
    };
    let whole = scan(usize::MAX);
    assert_eq!(scan(1 + bytes.len() / 64), whole);
    let mut requests = &whole.0[..];
    while !requests.is_empty() {
        let (strings, length) = arguments(requests).expect("the scanner writes whole requests");
        assert!(!strings.is_empty());
        requests = &requests[length..];
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use quorate_test_seed::chosen_seed_or;

    use super::*;

    fn first(bytes: &[u8]) -> Result<Option<Vec<Vec<u8>>>, Malformed> {
        let mut out = Vec::new();
        let taken = RequestScanner::default().take(bytes, &mut out)?;
        let strings = arguments(&out).unwrap_or_default().0;
        Ok(taken.map(|_| strings.into_iter().map(<[u8]>::to_vec).collect()))
    }

    fn strings(all: &[&str]) -> Result<Option<Vec<Vec<u8>>>, Malformed> {
        Ok(Some(all.iter().map(|it| it.as_bytes().to_vec()).collect()))
    }

    #[test]
    fn a_request_is_read_once_its_last_byte_has_arrived() {
        let bytes = b"*2\r\n$3\r\nGET\r\n$4\r\na\r\nb\r\n*1\r\n";
        for end in 0..bytes.len() - 4 {
            assert_eq!(first(&bytes[..end]), Ok(None), "{end} bytes");
        }
        assert_eq!(first(bytes), strings(&["GET", "a\r\nb"]));
    }

    #[test]
    fn a_line_of_words_is_a_request() {
        assert_eq!(first(b"set  a 1\nget"), strings(&["set", "a", "1"]));
        assert_eq!(first(b"\r\n"), strings(&[]));
        let quoted = br#"set "a b" '' x"\x41\n\q"y 'it\'s\n'
"#;
        assert_eq!(first(quoted), strings(&["set", "a b", "", "xA\nqy", "it's\\n"]));
        assert_eq!(first(b"set a \"b\n"), Err(Malformed::Quotes));
        assert_eq!(first(b"set /a HTTP/1.1\n"), strings(&["set", "/a", "HTTP/1.1"]));
    }

    #[test]
    fn hostile_bytes_are_refused_before_they_fill_the_memory() {
        let nested = "*1\r\n".repeat(100_000);
        assert_eq!(first(nested.as_bytes()), Err(Malformed::NotString(b'*')));
        assert_eq!(first(b"*1\r\n$99999999999\r\n"), Err(Malformed::TooLong));
        assert_eq!(first(b"*99999999999\r\n"), Err(Malformed::TooLong));
        assert_eq!(first(&[b'x'; LONGEST_LINE]), Err(Malformed::LongLine));
        assert_eq!(first(b"*1\r\n$x\r\n"), Err(Malformed::Length));
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(chosen_seed_or(1)),
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn prop_any_bytes_are_read_alike_however_they_arrive(
            text in r#"(\*[12]\r\n|\$1\r\na\r\n|\$1\r\na\r\n|\r\n|[-*$0-2ax"'\\ \n]){0,24}"#
        ) {
            check_any_bytes(text.as_bytes());
        }
    }
}
