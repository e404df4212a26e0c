//! What a node needs to know about an operation before it executes it.

use smallvec::SmallVec;

use super::hashes::{HashRead, HashWrite};
use super::operation::{Expiry, SetReply, StoreOperation as Op, Text};
use super::record::weight;
use super::restore::RestoreStep;
use super::strings::StringWrite;

type KeyNames<'a> = SmallVec<Text<'a>, 2>;

/// The most bytes of an `i64` as text.
const LONGEST_INTEGER: usize = 20;
/// More than the bytes of any `f64` as text without an exponent, which are about 330.
const LONGEST_SUM: usize = 512;

/// A pattern for the operations that change nothing. They need no memory, and send no events.
/// The caller imports `StoreOperation` as `Op`.
macro_rules! any_read {
    () => {
        Op::Get(_)
            | Op::GetAll(_)
            | Op::Exists(_)
            | Op::TimeToLive { .. }
            | Op::Size
            | Op::Remaining { .. }
            | Op::Select(_)
            | Op::Unchanged(_)
            | Op::Kind(_)
            | Op::Length(_)
            | Op::Range { .. }
            | Op::Common { .. }
            | Op::EndOf { .. }
            | Op::Names(_)
            | Op::Scan { .. }
            | Op::RandomName(_)
            | Op::Time
            | Op::ReadHash { .. }
            | Op::HasScripts(_)
    };
}
pub(super) use any_read;

impl<'a> Op<'a> {
    /// Whether the operation changes nothing, so that it needs no log entry.
    pub(crate) fn is_read(&self) -> bool {
        matches!(self, any_read!())
    }

    /// Whether the operation is `PUBLISH`, whose reply differs from node to node.
    pub(crate) fn is_publish(&self) -> bool {
        matches!(self, Op::Publish { .. })
    }

    /// The most bytes by which the operation counts against `--max-memory`. `before` is the weight of a key.
    ///
    /// With `None`, the store measures the growth, and undoes the operation if there is no room. That is always
    /// right, but slower. Never change the answer for a released operation: all nodes must refuse the same writes.
    #[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
    pub(super) fn growth(&self, before: &dyn Fn(Text<'_>) -> u64) -> Option<u64> {
        let set =
            |key: Text<'_>, value, has_end| weight(key, value, has_end).saturating_sub(before(key));

        match self {
            Op::Set { key, value, expiry, .. } => {
                Some(set(key, value.len(), *expiry != Expiry::Never))
            }
            Op::SetAll(pairs) => {
                Some(pairs.iter().map(|(key, value)| set(key, value.len(), false)).sum())
            }
            // A counter that exists keeps counting.
            Op::Increment { key, .. } => {
                Some(if before(key) == 0 { weight(key, LONGEST_INTEGER, false) } else { 0 })
            }
            Op::Restore { step, .. } => match step {
                RestoreStep::Keys(keys) => Some(
                    keys.iter().map(|(key, it, end)| weight(key, it.len(), end.is_some())).sum(),
                ),
                RestoreStep::Parts(_) => None,
                RestoreStep::Begin { .. } | RestoreStep::Finish { .. } | RestoreStep::Abandon => {
                    Some(0)
                }
            },
            Op::WriteString { write, .. } => match write {
                StringWrite::Append(_)
                | StringWrite::SetRange(..)
                | StringWrite::IncrementFloat(_) => None,
                StringWrite::Take => Some(0),
            },
            Op::WriteHash { write, .. } => match write {
                HashWrite::Set { .. }
                | HashWrite::SetIfAbsent(..)
                | HashWrite::Increment(..)
                | HashWrite::IncrementFloat(..) => None,
                HashWrite::Delete(_) => Some(0),
            },
            Op::SetAllIfAbsent(_) | Op::Copy { .. } | Op::Rename { .. } => None,
            any_read!()
            | Op::Delete(_)
            | Op::DeleteIfEqual { .. }
            | Op::Add { .. }
            | Op::Expire { .. }
            | Op::RemoveExpired(_)
            | Op::SetNode { .. }
            | Op::ExpireAfter { .. }
            | Op::Sweep(_)
            | Op::ExpireAt { .. }
            | Op::GetAndExpire { .. }
            | Op::Flush { .. }
            | Op::LoadScript(_)
            | Op::FlushScripts
            | Op::Reserve { .. }
            | Op::SweepOlder { .. }
            | Op::PinScript(_)
            | Op::Publish { .. } => Some(0),
        }
    }

    /// A bound on the growth that the store would measure. With that much room, it keeps no copy for an undo.
    pub(super) fn most_measured_growth(&self, before: &dyn Fn(Text<'_>) -> u64) -> Option<u64> {
        let of = |name: Text<'_>, value: usize| weight(name, value, false);
        let of_all = |pairs: &[(Text<'_>, Text<'_>)]| -> u64 {
            pairs.iter().map(|(name, value)| of(name, value.len())).sum()
        };

        Some(match self {
            Op::WriteHash { key, write } => {
                let fields = match write {
                    HashWrite::Set { pairs, .. } => of_all(pairs),
                    HashWrite::SetIfAbsent(name, value) => of(name, value.len()),
                    HashWrite::Increment(name, _) => of(name, LONGEST_INTEGER),
                    HashWrite::IncrementFloat(name, _) => of(name, LONGEST_SUM),
                    HashWrite::Delete(_) => return None,
                };
                of(key, 0) + fields
            }
            Op::WriteString { key, write } => match write {
                StringWrite::Append(bytes) => of(key, bytes.len()),
                StringWrite::SetRange(offset, bytes) => offset.saturating_add(of(key, bytes.len())),
                StringWrite::IncrementFloat(_) => of(key, LONGEST_SUM),
                StringWrite::Take => return None,
            },
            Op::SetAllIfAbsent(pairs) => of_all(pairs),
            // The name of a key with an end counts twice.
            Op::Copy { from, to, .. } | Op::Rename { from, to, .. } => {
                before(from) + 2 * to.len() as u64
            }
            _ => return None,
        })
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
                Expiry::At(_) => Some((*key, false)),
                Expiry::After(_) => Some((*key, true)),
            },
            Op::ExpireAfter { key, .. } => Some((*key, true)),
            Op::ExpireAt { key, .. } => Some((*key, false)),
            _ => None,
        }
    }

    /// Each key that the operation names, once for each field that it names there.
    pub(crate) fn keys_and_fields(&self) -> SmallVec<(Text<'a>, Option<Text<'a>>), 2> {
        match (&self.keys().unwrap_or_default()[..], &self.fields()[..]) {
            ([key], fields @ [_, ..]) => fields.iter().map(|name| (*key, Some(*name))).collect(),
            (keys, _) => keys.iter().map(|key| (*key, None)).collect(),
        }
    }

    /// The key of a read that depends on all fields of a hash.
    pub(crate) fn whole_hash(&self) -> Option<Text<'a>> {
        match self {
            Op::ReadHash { key, .. } if self.fields().is_empty() => Some(*key),
            _ => None,
        }
    }

    /// The fields that the operation names, if it concerns a hash.
    fn fields(&self) -> KeyNames<'a> {
        match self {
            Op::ReadHash { read, .. } => match read {
                HashRead::Get(name) | HashRead::Exists(name) | HashRead::Length(name) => {
                    [*name].into()
                }
                HashRead::GetSome(names) => names[..].into(),
                _ => KeyNames::new(),
            },
            Op::WriteHash { write, .. } => match write {
                HashWrite::Set { pairs, .. } => pairs.iter().map(|(name, _)| *name).collect(),
                HashWrite::Delete(names) => names[..].into(),
                HashWrite::SetIfAbsent(name, _)
                | HashWrite::Increment(name, _)
                | HashWrite::IncrementFloat(name, _) => [*name].into(),
            },
            _ => KeyNames::new(),
        }
    }

    /// The keys that the operation reads or changes for a client. `None` stands for all.
    pub(crate) fn keys(&self) -> Option<KeyNames<'a>> {
        Some(match self {
            Op::Get(key) | Op::Kind(key) | Op::Length(key) => [*key].into(),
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
            | Op::WriteHash { key, .. } => [*key].into(),
            Op::GetAll(keys) | Op::Exists(keys) | Op::Delete(keys) => keys[..].into(),
            Op::SetAll(pairs) | Op::SetAllIfAbsent(pairs) => pairs.iter().map(|it| it.0).collect(),
            Op::Unchanged(watched) => watched.iter().map(|it| it.key).collect(),
            Op::Common { first: from, second: to, .. }
            | Op::Rename { from, to, .. }
            | Op::Copy { from, to, .. } => [*from, *to].into(),
            Op::Size | Op::Names(_) | Op::Scan { .. } | Op::RandomName(_) | Op::Flush { .. } => {
                return None;
            }
            Op::RemoveExpired(_)
            | Op::SetNode { .. }
            | Op::Sweep(_)
            | Op::Restore { .. }
            | Op::Select(_)
            | Op::Time
            | Op::Reserve { .. }
            | Op::SweepOlder { .. }
            | Op::Publish { .. }
            | Op::HasScripts(_)
            | Op::LoadScript(_)
            | Op::PinScript(_)
            | Op::FlushScripts => KeyNames::new(),
        })
    }

    /// The keys whose whole content the operation replies, once for each time. `None` if that does
    /// not describe its work. It then gets a batch of its own, unless `cost.rs` has an estimate.
    #[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
    pub(super) fn copied_keys(&self) -> Option<KeyNames<'a>> {
        let nothing = Some(KeyNames::new());
        match self {
            Op::Common { .. } | Op::Names(_) | Op::Scan { .. } | Op::Range { .. } => None,
            Op::Get(_) | Op::GetAll(_) | Op::GetAndExpire { .. } => self.keys(),
            Op::Set { reply, .. } => match reply {
                SetReply::Before => self.keys(),
                SetReply::Done | SetReply::Number => nothing,
            },
            Op::WriteString { write, .. } => match write {
                StringWrite::Append(_) | StringWrite::SetRange(..) => None,
                StringWrite::IncrementFloat(_) => nothing,
                StringWrite::Take => self.keys(),
            },
            Op::ReadHash { read, .. } => match read {
                HashRead::Get(_)
                | HashRead::GetSome(_)
                | HashRead::Sample { .. }
                | HashRead::Scan { .. } => None,
                HashRead::All { .. } => self.keys(),
                HashRead::Exists(_) | HashRead::Length(_) | HashRead::Size => nothing,
            },
            Op::WriteHash { write, .. } => match write {
                HashWrite::Set { .. }
                | HashWrite::SetIfAbsent(..)
                | HashWrite::Delete(_)
                | HashWrite::Increment(..)
                | HashWrite::IncrementFloat(..) => nothing,
            },
            Op::Exists(_)
            | Op::TimeToLive { .. }
            | Op::Size
            | Op::SetAll(_)
            | Op::Delete(_)
            | Op::DeleteIfEqual { .. }
            | Op::Add { .. }
            | Op::Expire { .. }
            | Op::RemoveExpired(_)
            | Op::SetNode { .. }
            | Op::Remaining { .. }
            | Op::Increment { .. }
            | Op::ExpireAfter { .. }
            | Op::Sweep(_)
            | Op::Restore { .. }
            | Op::Select(_)
            | Op::Unchanged(_)
            | Op::Kind(_)
            | Op::Length(_)
            | Op::EndOf { .. }
            | Op::RandomName(_)
            | Op::Time
            | Op::HasScripts(_)
            | Op::SetAllIfAbsent(_)
            | Op::ExpireAt { .. }
            | Op::Rename { .. }
            | Op::Copy { .. }
            | Op::Flush { .. }
            | Op::LoadScript(_)
            | Op::FlushScripts
            | Op::Reserve { .. }
            | Op::SweepOlder { .. }
            | Op::PinScript(_)
            | Op::Publish { .. } => nothing,
        }
    }

    /// A rough measure of the operation's length. It is never 0.
    pub(crate) fn bytes(&self) -> usize {
        const EACH: usize = 32;

        let content = match self {
            Op::GetAll(keys) | Op::Exists(keys) | Op::Delete(keys) | Op::HasScripts(keys) => {
                EACH * keys.len()
            }
            Op::SetAll(pairs)
            | Op::SetAllIfAbsent(pairs)
            | Op::WriteHash { write: HashWrite::Set { pairs, .. }, .. } => {
                pairs.iter().map(|(_, value)| EACH + value.len()).sum()
            }
            Op::Set { value, .. } | Op::Publish { payload: value, .. } => value.len(),
            _ => 0,
        };
        EACH + content
    }
}
