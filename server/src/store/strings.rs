//! The operations on parts of strings, and the other operations on strings that need level 2.

use serde::{Deserialize, Serialize};

use super::decimal;
use super::execution::{BatchRun, StoreResult, WRONG_TYPE, signed};
use super::keys::Keys;
use super::operation::Text;
use super::record::KeyRecord;
use super::string_value::{LONGEST_WHOLE, PAGE_BYTES, StringValue};
use crate::resp::request::LONGEST_REQUEST;

/// The most cells of the table of `LCS`: the product of both lengths.
const MOST_CELLS: usize = 1 << 24;
const TOO_MANY_CELLS: &str =
    "ERR the strings are too long for LCS: the product of their lengths may be 16 Mi";
const TOO_LONG: &str = "ERR string exceeds maximum allowed size: a key and its value have 32 MiB";

/// An operation that changes a string. It is part of the log's format.
#[derive(Clone, Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) enum StringWrite<'a> {
    Append(#[serde(borrow)] Text<'a>),
    /// Overwrites the bytes from this offset on.
    SetRange(u64, #[serde(borrow)] Text<'a>),
    IncrementFloat(#[serde(borrow)] Text<'a>),
    /// Replies the value, and removes the key.
    Take,
}

/// What `LCS` replies about the longest common subsequence. It is part of the log's format.
#[derive(Clone, Copy, Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) enum CommonReply {
    Text,
    Length,
    /// Its pieces of at least `least` bytes, as positions in both strings.
    Pieces {
        least: u64,
        lengths: bool,
    },
}

impl Keys {
    /// The key, unless it is absent. It holds a string.
    pub(super) fn string(&self, key: &[u8]) -> StoreResult<Option<&KeyRecord>> {
        let record = self.get(key);
        if record.is_some_and(|it| it.fields().is_some()) { Err(WRONG_TYPE) } else { Ok(record) }
    }

    /// The string of a key. It is empty if the key is absent.
    pub(super) fn text(&self, key: &[u8]) -> StoreResult<StringValue<'_>> {
        Ok(self.string(key)?.map_or(StringValue::EMPTY, KeyRecord::value))
    }

    pub(super) fn write_string(
        &mut self,
        key: &[u8],
        write: &StringWrite<'_>,
        run: &mut BatchRun<'_>,
    ) -> StoreResult {
        let record = self.string(key)?;
        let before = record.map(KeyRecord::value);
        let length = before.map_or(0, StringValue::len);

        match write {
            StringWrite::Append(bytes) => self.edit(key, length as u64, bytes, run)?,
            StringWrite::SetRange(_, bytes) if bytes.is_empty() => run.reply_count(length),
            StringWrite::SetRange(offset, bytes) => self.edit(key, *offset, bytes, run)?,
            StringWrite::IncrementFloat(amount) => {
                let invalid = "ERR value is not a valid float";
                let old = before.map_or(Some(&b"0"[..]), StringValue::whole).ok_or(invalid)?;
                let sum = decimal::sum(old, amount, invalid)?;

                let end = record.and_then(KeyRecord::end);
                self.put(KeyRecord::new(key, sum.as_bytes(), end));
                run.replies.bulk(sum);
            }
            StringWrite::Take => {
                run.reply_string(before)?;
                self.remove(key);
            }
        }
        Ok(())
    }

    /// Overwrites the key's string from `offset` on, and replies its new length.
    fn edit(
        &mut self,
        key: &[u8],
        offset: u64,
        bytes: &[u8],
        run: &mut BatchRun<'_>,
    ) -> StoreResult {
        if offset.saturating_add((key.len() + bytes.len()) as u64) > LONGEST_REQUEST as u64 {
            return Err(run.exceed(TOO_LONG));
        }

        let record = self.get(key);
        let old = record.map_or(StringValue::EMPTY, KeyRecord::value);
        let offset = offset as usize;
        let length = old.len().max(offset + bytes.len());

        // Before level 4, an edit counts as a copy of the whole string.
        let copied = match run.level {
            ..4 => length,
            _ if old.len() > LONGEST_WHOLE => bytes.len() + PAGE_BYTES,
            _ => length.min(LONGEST_WHOLE + bytes.len()),
        };
        run.spend(2 * copied as u64)?;

        // The new record shares most pages with the old one, so little is freed.
        let discarded = self.discarded;
        self.put(KeyRecord::edited(key, old, offset, bytes, record.and_then(KeyRecord::end)));
        self.discarded = discarded.wrapping_add(bytes.len() as u64);

        run.reply_count(length);
        Ok(())
    }

    /// `LCS`.
    pub(super) fn compare(
        &self,
        first_key: &[u8],
        second_key: &[u8],
        reply: CommonReply,
        run: &mut BatchRun<'_>,
    ) -> StoreResult {
        let (Ok(first), Ok(second)) = (self.text(first_key), self.text(second_key)) else {
            return Err("ERR The specified keys must contain string values");
        };

        let cells = (first.len() + 1).saturating_mul(second.len() + 1);
        if cells > MOST_CELLS {
            return Err(run.exceed(TOO_MANY_CELLS));
        }
        run.spend(16 * cells as u64)?;

        let first = first.to_bytes();
        let pieces = common_pieces(&first, &second.to_bytes());
        match reply {
            CommonReply::Length => run.reply_count(total_length(&pieces)),
            CommonReply::Text => {
                let mut text = Vec::new();
                for piece in pieces.iter().rev() {
                    text.extend_from_slice(&first[piece.starts[0]..][..piece.length]);
                }
                run.reply_value(Some(&text))?;
            }
            CommonReply::Pieces { least, lengths } => reply_pieces(&pieces, least, lengths, run)?,
        }
        Ok(())
    }
}

/// The bytes from `start` to `end`, both included. A negative position counts from the end.
pub(super) fn range(text: StringValue<'_>, start: i64, end: i64) -> StringValue<'_> {
    let length = signed(text.len() as u64);
    let position = |at: i64| if at < 0 { (length + at).max(0) } else { at };
    let from = position(start);
    let to = position(end).min(length - 1);

    // Two negative positions in the wrong order may both have become 0.
    let is_empty = from > to || (start < 0 && end < start);
    if is_empty { StringValue::EMPTY } else { text.part(from as usize..to as usize + 1) }
}

/// Bytes of the longest common subsequence that are adjacent in both strings.
struct CommonPiece {
    /// Its position in each string.
    starts: [usize; 2],
    length: usize,
}

fn total_length(pieces: &[CommonPiece]) -> usize {
    pieces.iter().map(|piece| piece.length).sum()
}

/// The reply of `LCS` with `IDX`.
fn reply_pieces(
    pieces: &[CommonPiece],
    least: u64,
    with_lengths: bool,
    run: &mut BatchRun<'_>,
) -> StoreResult {
    let shown = pieces.iter().filter(|piece| piece.length as u64 >= least);
    let count = shown.clone().count();
    run.make_room(&vec![None; 4 * count])?;

    run.replies.map(2);
    run.replies.bulk("matches");
    run.replies.array(count);
    for piece in shown {
        run.replies.array(2 + usize::from(with_lengths));
        for start in piece.starts {
            run.replies.array(2);
            run.reply_count(start);
            run.reply_count(start + piece.length - 1);
        }
        if with_lengths {
            run.reply_count(piece.length);
        }
    }

    run.replies.bulk("len");
    run.reply_count(total_length(pieces));
    Ok(())
}

/// The pieces of the longest common subsequence, from the last one on.
fn common_pieces(first: &[u8], second: &[u8]) -> Vec<CommonPiece> {
    let width = second.len() + 1;

    // For each two prefixes, the length of their longest common subsequence.
    // It fits, because the shorter string has at most 4,096 bytes.
    let mut longest = vec![0_u16; width * (first.len() + 1)];
    for (row, one) in (1..).zip(first) {
        for (cell, other) in (row * width + 1..).zip(second) {
            longest[cell] = if one == other {
                longest[cell - width - 1] + 1
            } else {
                longest[cell - width].max(longest[cell - 1])
            };
        }
    }

    // Walks back from the last cell.
    let mut pieces: Vec<CommonPiece> = Vec::new();
    let mut row = first.len();
    let mut column = second.len();
    while row > 0 && column > 0 {
        let cell = row * width + column;
        if first[row - 1] == second[column - 1] {
            let adjacent = pieces.pop_if(|piece| piece.starts == [row, column]);
            let length = 1 + adjacent.map_or(0, |piece| piece.length);
            row -= 1;
            column -= 1;
            pieces.push(CommonPiece { starts: [row, column], length });
        } else if longest[cell - width] > longest[cell - 1] {
            row -= 1;
        } else {
            column -= 1;
        }
    }
    pieces
}
