//! Says from which level of the cluster on the log may contain an operation.
//!
//! A node stops at an operation that it cannot read. So a new variant of any of these enums needs a level
//! that no release knows. Reads need one too, because transactions and scripts log them.
#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use super::hashes::{HashRead, HashWrite};
use super::operation::{
    EndCondition, Expiry, SetCondition, SetReply, StoreOperation as Op, TimeUnit,
};
use super::part::KeyPart;
use super::restore::RestoreStep;
use super::strings::{CommonReply, StringWrite};

impl Op<'_> {
    /// The lowest level whose nodes can read the operation, with all its parts.
    pub(crate) fn level(&self) -> u32 {
        match self {
            Op::Get(_)
            | Op::GetAll(_)
            | Op::Exists(_)
            | Op::Size
            | Op::SetAll(_)
            | Op::Delete(_)
            | Op::DeleteIfEqual { .. }
            | Op::Add { .. }
            | Op::Expire { .. }
            | Op::RemoveExpired(_)
            | Op::SetNode { .. } => 0,
            Op::TimeToLive { unit, .. } => unit.level(),
            Op::Set { condition, expiry, reply, .. } => {
                condition.level().max(expiry.level()).max(reply.level())
            }

            Op::Increment { .. } | Op::Sweep(_) => 1,
            Op::Remaining { unit, .. } => unit.level().max(1),
            Op::ExpireAfter { conditions, .. } => {
                conditions.iter().map(EndCondition::level).fold(1, u32::max)
            }
            Op::Restore { step, .. } => step.level(),

            Op::Select(_)
            | Op::Unchanged(_)
            | Op::Kind(_)
            | Op::Length(_)
            | Op::Range { .. }
            | Op::Names(_)
            | Op::Scan { .. }
            | Op::RandomName(_)
            | Op::Time
            | Op::HasScripts(_)
            | Op::SetAllIfAbsent(_)
            | Op::Rename { .. }
            | Op::Copy { .. }
            | Op::Flush { .. }
            | Op::LoadScript(_)
            | Op::FlushScripts
            | Op::Reserve { .. } => 2,
            Op::Common { reply, .. } => reply.level(),
            Op::EndOf { unit, .. } => unit.level().max(2),
            Op::ExpireAt { conditions, .. } => {
                conditions.iter().map(EndCondition::level).fold(2, u32::max)
            }
            Op::GetAndExpire { expiry, .. } => expiry.level().max(2),
            Op::ReadHash { read, .. } => read.level(),
            Op::WriteHash { write, .. } => write.level(),
            Op::WriteString { write, .. } => write.level(),

            Op::SweepOlder { .. } | Op::PinScript(_) | Op::Publish { .. } => 3,
        }
    }
}

impl SetCondition<'_> {
    fn level(&self) -> u32 {
        match self {
            Self::Always | Self::Absent | Self::Present | Self::Equal(_) => 0,
        }
    }
}

impl Expiry {
    fn level(&self) -> u32 {
        match self {
            Self::Never | Self::Keep | Self::At(_) => 0,
            Self::After(_) => 1,
        }
    }
}

impl SetReply {
    fn level(&self) -> u32 {
        match self {
            Self::Done | Self::Before | Self::Number => 0,
        }
    }
}

impl TimeUnit {
    fn level(&self) -> u32 {
        match self {
            Self::Seconds | Self::Milliseconds => 0,
        }
    }
}

impl EndCondition {
    fn level(&self) -> u32 {
        match self {
            Self::Absent | Self::Present | Self::Later | Self::Earlier => 1,
        }
    }
}

impl RestoreStep<'_> {
    fn level(&self) -> u32 {
        match self {
            Self::Begin { .. } | Self::Keys(_) | Self::Finish { .. } | Self::Abandon => 1,
            Self::Parts(parts) => parts.iter().map(KeyPart::level).fold(2, u32::max),
        }
    }
}

impl CommonReply {
    fn level(&self) -> u32 {
        match self {
            Self::Text | Self::Length | Self::Pieces { .. } => 2,
        }
    }
}

impl StringWrite<'_> {
    fn level(&self) -> u32 {
        match self {
            Self::Append(_) | Self::SetRange(..) | Self::IncrementFloat(_) | Self::Take => 2,
        }
    }
}

impl HashRead<'_> {
    fn level(&self) -> u32 {
        match self {
            Self::Get(_)
            | Self::GetSome(_)
            | Self::Exists(_)
            | Self::Length(_)
            | Self::Size
            | Self::All { .. }
            | Self::Scan { .. }
            | Self::Sample { .. } => 2,
        }
    }
}

impl HashWrite<'_> {
    fn level(&self) -> u32 {
        match self {
            Self::Set { .. }
            | Self::SetIfAbsent(..)
            | Self::Delete(_)
            | Self::Increment(..)
            | Self::IncrementFloat(..) => 2,
        }
    }
}
