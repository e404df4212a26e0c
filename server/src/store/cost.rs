//! Estimates how many bytes the operations of a batch reply, copy or visit. The estimate decides where a batch
//! ends and on which thread it runs, but no reply. So it may differ from node to node.

use super::data::Data;
use super::execution::{FRAMING, VISIT};
use super::hashes::{Fields, HashRead, NEIGHBOURS, SMALL};
use super::keys::Keys;
use super::operation::{StoreOperation as Op, Text};
use super::record::KeyRecord;
use super::string_value::PAGE_BYTES;
use super::strings::StringWrite;

/// If no value is longer, the longest one stands for all. That saves the look-up.
const SHORT_BYTES: usize = 1 << 10;
/// A pattern counts as one more visit of each name for so many of its bytes.
const PATTERN_BYTES: usize = 16;

/// Bounds, in bytes, on writes that the data does not show yet.
#[derive(Clone, Copy, Default)]
pub(crate) struct PendingWrites {
    /// The longest name, string or field.
    longest: usize,
    appended: usize,
    total: usize,
}

/// The cost of a batch so far.
pub(crate) struct BatchCost<'a> {
    data: &'a Data,
    database: u8,
    /// The writes of the batch before, which this node may not have applied.
    earlier: PendingWrites,
    own: PendingWrites,
    bytes: usize,
}

impl<'a> BatchCost<'a> {
    pub(crate) fn new(data: &'a Data, database: u8, earlier: PendingWrites) -> Self {
        BatchCost { data, database, earlier, own: PendingWrites::default(), bytes: 0 }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn writes(&self) -> PendingWrites {
        self.own
    }

    pub(crate) fn add_bytes(&mut self, bytes: usize) {
        self.bytes = self.bytes.saturating_add(bytes);
    }

    pub(crate) fn add(&mut self, operation: &Op<'_>) {
        if let Op::Select(database) = operation {
            self.database = *database;
        }

        let bytes = match operation.copied_keys() {
            Some(names) => sum(names.iter().map(|key| self.of_content(key))),
            None => self.of_part(operation),
        };
        self.add_bytes(bytes);
    }

    /// Lets later operations count with what this one may write.
    pub(crate) fn note_write(&mut self, operation: &Op<'_>, request_bytes: usize) {
        if operation.is_read() {
            return;
        }

        let beyond_request = match operation {
            Op::WriteString { write: StringWrite::SetRange(offset, _), .. } => size(*offset),
            Op::WriteString { write: StringWrite::Append(bytes), .. } => {
                self.own.appended += bytes.len();
                0
            }
            Op::Rename { from, .. } | Op::Copy { from, .. } => {
                self.fields(from).map_or_else(|| self.string_bytes(from), Fields::longest)
            }
            _ => 0,
        };

        self.own.longest = self.own.longest.max(request_bytes.saturating_add(beyond_request));
        self.own.total += request_bytes;
    }

    /// The cost of an operation whose arguments decide how much it touches.
    fn of_part(&self, operation: &Op<'_>) -> usize {
        let keys = self.keys();
        match operation {
            // Only positions that count from the same side bound the length.
            Op::Range { key, start, end } if (*start < 0) == (*end < 0) => {
                let asked = size(end.abs_diff(*start)).saturating_add(FRAMING);
                self.of_content(key).min(asked)
            }
            Op::Range { key, .. } => self.of_content(key),
            Op::WriteString { key, write: StringWrite::Append(_) | StringWrite::SetRange(..) } => {
                self.of_content(key).min(PAGE_BYTES)
            }
            Op::Common { first, second, .. } => {
                let appended = self.earlier.appended + self.own.appended;
                let side = |key| self.of_value(self.string_bytes(key)).saturating_add(appended);
                side(first).saturating_mul(side(second))
            }
            Op::Names(pattern) => {
                let stored = self.of_visits(keys.stored(), keys.longest_name());
                let pending = self.earlier.total + self.own.total;
                matched(stored.saturating_add(pending), Some(pattern))
            }
            Op::Scan { page, .. } => {
                matched(self.of_visits(size(page.count), keys.longest_name()), page.pattern)
            }
            Op::ReadHash { key, read } => self.of_fields(self.fields(key), read),
            _ => usize::MAX,
        }
    }

    fn of_fields(&self, fields: Option<&Fields>, read: &HashRead<'_>) -> usize {
        let longest = fields.map_or(0, Fields::longest);
        let of_field = |name: &Text<'_>| {
            self.of_value(match longest {
                ..SHORT_BYTES => longest,
                _ => fields.and_then(|it| it.get(name)).map_or(0, <[u8]>::len),
            })
        };

        match read {
            HashRead::Get(name) => of_field(name),
            HashRead::GetSome(names) => sum(names.iter().map(of_field)),
            HashRead::Scan { page, .. } => {
                matched(self.of_visits(size(page.count).max(SMALL), longest), page.pattern)
            }
            HashRead::Sample { count, .. } => {
                let wanted = size(count.map_or(1, i64::unsigned_abs));
                self.of_visits(wanted.saturating_mul(NEIGHBOURS).max(SMALL), longest)
            }
            _ => usize::MAX,
        }
    }

    fn of_content(&self, key: &[u8]) -> usize {
        let stored_bytes = match self.keys().longest() {
            longest @ ..SHORT_BYTES => longest,
            _ => self.keys().get(key).map_or(0, KeyRecord::content_bytes),
        };
        self.of_value(stored_bytes)
    }

    fn of_visits(&self, count: usize, longest: usize) -> usize {
        count.saturating_mul(self.of_value(longest).max(size(VISIT)))
    }

    /// A pending write may replace the stored value with a longer one.
    fn of_value(&self, stored_bytes: usize) -> usize {
        stored_bytes.max(self.earlier.longest).max(self.own.longest).saturating_add(FRAMING)
    }

    fn string_bytes(&self, key: &[u8]) -> usize {
        self.keys().get(key).map_or(0, |record| record.value().len())
    }

    fn fields(&self, key: &[u8]) -> Option<&'a Fields> {
        self.keys().get(key)?.fields()
    }

    fn keys(&self) -> &'a Keys {
        self.data.keys(self.database)
    }
}

impl Data {
    /// The bytes of the long values that these operations would reply if they ran now, each on this data.
    pub(crate) fn long_reply_bytes<'a, 'b: 'a>(
        &self,
        operations: impl Iterator<Item = (u8, &'a Op<'b>)>,
    ) -> usize {
        let mut bytes = 0;
        for (database, operation) in operations {
            let keys = self.keys(database);
            if keys.longest() < SHORT_BYTES {
                continue;
            }

            for key in operation.copied_keys().unwrap_or_default() {
                bytes += keys.get(key).map_or(0, |it| it.content_bytes() + FRAMING);
            }
        }
        bytes
    }
}

/// The cost of visiting so many bytes of names, and of comparing them with the pattern.
fn matched(bytes: usize, pattern: Option<Text<'_>>) -> usize {
    bytes.saturating_mul(1 + pattern.map_or(0, |it| it.len() / PATTERN_BYTES))
}

fn sum(costs: impl Iterator<Item = usize>) -> usize {
    costs.fold(0, usize::saturating_add)
}

fn size(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}
