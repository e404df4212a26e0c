//! What a node needs to know about an operation before it executes it.

use serde_bytes::Bytes;
use smallvec::{SmallVec, smallvec};

use super::hashes::{HashRead, HashWrite};
use super::operation::{Expiry, SetReply, StoreOperation as Op, Text, UnixMillis};
use super::restore::RestoreStep;
use super::strings::StringWrite;

type KeyNames<'a> = SmallVec<[Text<'a>; 2]>;

impl<'a> Op<'a> {
    /// Whether the operation changes nothing, so that it needs no log entry.
    pub(crate) fn is_read(&self) -> bool {
        use Op::{Common, EndOf, Exists, Get, GetAll, HasScripts, Kind, Length, Names, RandomName};
        use Op::{Range, ReadHash, Remaining, Scan, Select, Size, Time, TimeToLive, Unchanged};
        matches!(self, Get(_) | GetAll(_) | Exists(_) | TimeToLive { .. } | Remaining { .. } | Size)
            || matches!(self, Select(_) | Unchanged(_) | Kind(_) | Length(_) | Range { .. } | Time)
            || matches!(self, Common { .. } | EndOf { .. } | Names(_) | Scan { .. } | RandomName(_))
            || matches!(self, ReadHash { .. } | HasScripts(_))
    }

    /// Whether a node of level 1 can read the operation.
    pub(crate) fn is_of_level_one(&self) -> bool {
        use Op::{Add, Delete, DeleteIfEqual, Exists, Expire, ExpireAfter, Get, GetAll, Increment};
        use Op::{
            Remaining, RemoveExpired, Restore, Set, SetAll, SetNode, Size, Sweep, TimeToLive,
        };
        matches!(self, Get(_) | GetAll(_) | Exists(_) | TimeToLive { .. } | Remaining { .. } | Size)
            || matches!(self, Set { .. } | SetAll(_) | Delete(_) | DeleteIfEqual { .. } | Sweep(_))
            || matches!(self, Add { .. } | Increment { .. } | Expire { .. } | ExpireAfter { .. })
            || matches!(self, RemoveExpired(_) | SetNode { .. })
            || matches!(self, Restore { step, .. } if !matches!(step, RestoreStep::Parts(_)))
    }

    /// Whether the operation is `PUBLISH`, which needs level 3, and whose reply differs from node to node.
    pub(crate) fn is_publish(&self) -> bool {
        matches!(self, Op::Publish { .. })
    }

    /// Whether only the execution shows by how much the operation lets the data grow.
    pub(super) fn has_unknown_growth(&self) -> bool {
        match self {
            Op::WriteString { write, .. } => *write != StringWrite::Take,
            Op::WriteHash { write, .. } => !matches!(write, HashWrite::Delete(_)),
            Op::Restore { step, .. } => matches!(step, RestoreStep::Parts(_)),
            _ => matches!(self, Op::SetAllIfAbsent(_) | Op::Copy { .. } | Op::Rename { .. }),
        }
    }

    /// The end that the operation gives a key, unless that may lie before the entry's time.
    pub(super) fn expiry(&self) -> Option<Expiry> {
        match self {
            Op::Set { expiry, .. } | Op::GetAndExpire { expiry, .. } => Some(*expiry),
            Op::Expire { at: Some(at), .. } | Op::ExpireAt { at, .. } => Some(Expiry::At(*at)),
            _ => None,
        }
    }

    /// Whether the operation concerns the keys that it names, and nothing else.
    pub(crate) fn names_keys(&self) -> bool {
        self.keys().is_some_and(|keys| !keys.is_empty())
    }

    /// The key to which the operation gives an end, and whether that end is a time to live.
    pub(crate) fn new_end(&self) -> Option<(Text<'a>, bool)> {
        match self {
            Op::Set { key, expiry, .. } | Op::GetAndExpire { key, expiry } => match expiry {
                Expiry::Never | Expiry::Keep => None,
                _ => Some((*key, matches!(expiry, Expiry::After(_)))),
            },
            Op::ExpireAfter { key, .. } => Some((*key, true)),
            Op::ExpireAt { key, .. } => Some((*key, false)),
            _ => None,
        }
    }

    /// The keys that the operation reads or changes for a client. `None` stands for all.
    pub(super) fn keys(&self) -> Option<KeyNames<'a>> {
        Some(match self {
            Op::Get(key) | Op::Kind(key) | Op::Length(key) => smallvec![*key],
            Op::TimeToLive { key, .. }
            | Op::Set { key, .. }
            | Op::DeleteIfEqual { key, .. }
            | Op::Add { key, .. }
            | Op::Expire { key, .. }
            | Op::Remaining { key, .. }
            | Op::Increment { key, .. }
            | Op::ExpireAfter { key, .. }
            | Op::Range { key, .. }
            | Op::EndOf { key, .. }
            | Op::ExpireAt { key, .. }
            | Op::GetAndExpire { key, .. }
            | Op::WriteString { key, .. }
            | Op::ReadHash { key, .. }
            | Op::WriteHash { key, .. } => smallvec![*key],
            Op::GetAll(keys) | Op::Exists(keys) | Op::Delete(keys) => keys[..].into(),
            Op::SetAll(pairs) | Op::SetAllIfAbsent(pairs) => pairs.iter().map(|it| it.0).collect(),
            Op::Unchanged(watched) => watched.iter().map(|it| it.key).collect(),
            Op::Common { first: from, second: to, .. }
            | Op::Rename { from, to, .. }
            | Op::Copy { from, to, .. } => smallvec![*from, *to],
            Op::Size | Op::Names(_) | Op::Scan { .. } | Op::RandomName(_) | Op::Flush { .. } => {
                return None;
            }
            Op::RemoveExpired(_) | Op::SetNode { .. } | Op::Sweep(_) | Op::Restore { .. } => {
                smallvec![]
            }
            Op::Select(_) | Op::Time | Op::Reserve { .. } | Op::SweepOlder { .. } => smallvec![],
            Op::Publish { .. } => smallvec![],
            Op::HasScripts(_) | Op::LoadScript(_) | Op::PinScript(_) | Op::FlushScripts => {
                smallvec![]
            }
        })
    }

    /// The keys whose content the operation replies or copies, once for each time. `None` if that does not
    /// bound its work.
    pub(super) fn copied_keys(&self) -> Option<KeyNames<'a>> {
        use HashRead::{All, Get, GetSome, Sample, Scan};
        match self {
            Op::ReadHash { read: Sample { .. } | Scan { .. }, .. } | Op::Common { .. } => None,
            Op::WriteString { write: StringWrite::SetRange(4_096.., _), .. } => None,
            Op::Names(_) | Op::Scan { .. } => None,
            Op::ReadHash { key, read: GetSome(names) } => Some(smallvec![*key; names.len()]),
            Op::Get(_) | Op::GetAll(_) | Op::Set { reply: SetReply::Before, .. } => self.keys(),
            Op::Range { .. } | Op::GetAndExpire { .. } | Op::WriteString { .. } => self.keys(),
            Op::ReadHash { read: Get(_) | All { .. }, .. } => self.keys(),
            _ => Some(smallvec![]),
        }
    }

    /// A rough measure of the operation's length. It is never 0.
    pub(crate) fn bytes(&self) -> usize {
        const EACH: usize = 32;
        let of = |text: &Bytes| EACH + text.len();
        EACH + match self {
            Op::GetAll(keys) | Op::Exists(keys) | Op::Delete(keys) | Op::HasScripts(keys) => {
                EACH * keys.len()
            }
            Op::SetAll(pairs)
            | Op::SetAllIfAbsent(pairs)
            | Op::WriteHash { write: HashWrite::Set { pairs, .. }, .. } => {
                pairs.iter().map(|(_, value)| of(value)).sum()
            }
            Op::Set { value, .. } | Op::Publish { payload: value, .. } => value.len(),
            _ => 0,
        }
    }

    /// The nearest operation that a node of level 0 knows, if there is one. `now` is this node's time of day.
    pub(crate) fn at_level_zero(self, now: UnixMillis) -> Option<Op<'a>> {
        Some(match self {
            Op::Set { key, value, condition, expiry: Expiry::After(millis), reply } => {
                let expiry = Expiry::At(now.saturating_add(millis));
                Op::Set { key, value, condition, expiry, reply }
            }
            Op::Remaining { key, unit } => Op::TimeToLive { key, now, unit },
            Op::Increment { key, amount } => Op::Add { key, amount },
            Op::ExpireAfter { key, millis, conditions } if conditions.is_empty() => match millis {
                ..=0 => Op::Delete(vec![key]),
                _ => Op::Expire { key, at: Some(now.saturating_add_signed(millis)) },
            },
            Op::Sweep(_) => Op::RemoveExpired(now),
            Op::ExpireAfter { .. } | Op::Restore { .. } => return None,
            other => return other.is_of_level_one().then_some(other),
        })
    }
}
