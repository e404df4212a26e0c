//! Matches names against the patterns of `KEYS`, `SCAN` and `PSUBSCRIBE`: `*`, `?`, `[a-c]`, `[^a]` and `\`.

use super::execution::{BatchRun, StoreResult, VISIT};
use super::subscribers::Topic;
use crate::resp::RespVersion;

/// The work of comparing one byte.
const STEP: u64 = 4;

/// Whether a subscriber's pattern matches the channel. `None` if that takes more steps.
pub(super) fn covers(pattern: &[u8], channel: &[u8], steps: u64) -> Option<bool> {
    let mut room = |_| false;
    let mut run = BatchRun::new(RespVersion::Resp2, 0, 0, &mut room);
    run.work = VISIT + STEP * steps;
    run.matches(Some(pattern), channel).ok()
}

/// The channels that match, within the work of one command.
pub(crate) fn among(pattern: Option<&[u8]>, channels: Vec<Topic>) -> StoreResult<Vec<Topic>> {
    let mut room = |_| false;
    let mut run = BatchRun::new(RespVersion::Resp2, 0, 0, &mut room);

    let mut matching = Vec::new();
    for channel in channels {
        if run.matches(pattern, &channel)? {
            matching.push(channel);
        }
    }
    Ok(matching)
}

impl BatchRun<'_> {
    /// Whether the name matches. Every name matches if there is no pattern.
    pub(super) fn matches(&mut self, pattern: Option<&[u8]>, name: &[u8]) -> StoreResult<bool> {
        self.spend(VISIT)?;
        match pattern {
            None | Some(b"*") => Ok(true),
            Some(pattern) if name.is_empty() => Ok(pattern.is_empty()),
            Some(pattern) => self.matches_bytes(pattern, name),
        }
    }

    fn matches_bytes(&mut self, mut pattern: &[u8], mut name: &[u8]) -> StoreResult<bool> {
        // The pattern after the last star, and the name after the bytes that this star has taken.
        // Only the last star ever has to take more bytes, so no recursion is needed.
        let mut after_star = None;

        loop {
            self.spend(STEP)?;
            match (pattern, name) {
                ([b'*'], _) | ([], []) => return Ok(true),
                ([b'*', rest @ ..], _) => {
                    pattern = rest;
                    after_star = Some((pattern, name));
                }
                (_, []) => return Ok(false),
                (_, [byte, others @ ..]) => {
                    let (is_match, rest) = first_matches(pattern, *byte);
                    let further_bytes = (pattern.len() - rest.len()).saturating_sub(1);
                    self.spend(STEP * further_bytes as u64)?;

                    if is_match {
                        pattern = rest;
                        name = others;
                    } else if let Some((after, [_, later @ ..])) = after_star {
                        // The star takes one more byte.
                        pattern = after;
                        name = later;
                        after_star = Some((pattern, name));
                    } else {
                        return Ok(false);
                    }
                }
            }
        }
    }
}

/// Whether the first element of the pattern matches the byte, and the rest of the pattern.
fn first_matches(pattern: &[u8], byte: u8) -> (bool, &[u8]) {
    let (is_negated, mut class) = match pattern {
        [] => return (false, pattern),
        [b'?', rest @ ..] => return (true, rest),
        [b'[', b'^', class @ ..] => (true, class),
        [b'[', class @ ..] => (false, class),
        [b'\\', it, rest @ ..] | [it, rest @ ..] => return (*it == byte, rest),
    };

    let mut is_member = false;
    loop {
        let (from, to, rest) = match class {
            [b'\\', it, rest @ ..] => (it, it, rest),
            [b']', rest @ ..] | rest @ [] => return (is_member != is_negated, rest),
            [from, b'-', to, rest @ ..] => (from.min(to), from.max(to), rest),
            [it, rest @ ..] => (it, it, rest),
        };
        is_member |= (*from..=*to).contains(&byte);
        class = rest;
    }
}
