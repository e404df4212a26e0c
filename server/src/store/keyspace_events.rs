//! Keyspace notifications: the messages that say which key has changed, and how. The names of the events
//! and the letters of the setting are the same as in Redis.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use super::data::Data;
use super::entry::ClusterMillis;
use super::execution::BatchRun;
use super::hashes::HashWrite;
use super::operation::{Expiry, StoreOperation as Op};
use super::outbox::{ChannelMessage, OutboxItem};
use super::properties::any_read;
use super::replay::ScriptBatch;
use super::strings::StringWrite;
use crate::secrets::BadValue;

/// Each letter has one bit. Some stand for kinds of keys that this server does not have.
const LETTERS: &str = "g$lshzxetdnKE";
/// The letters that `A` stands for.
const ALL: u16 = (1 << 10) - 1;

/// A value of `--notify-keyspace-events`.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(crate) struct KeyspaceEvents(u16);

/// An event, after the letter of its class.
type KeyEvent = (char, &'static str);

pub(super) const EXPIRED: KeyEvent = ('x', "expired");
const EXPIRE: KeyEvent = ('g', "expire");
const DELETE: KeyEvent = ('g', "del");

/// What an operation has done to a key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum KeyChange {
    /// A key that is created is also written.
    Created,
    Removed,
    Written,
}

/// The changes of one operation in one database.
pub(super) type KeyJournal = Vec<(Box<[u8]>, KeyChange)>;

impl KeyspaceEvents {
    fn has(self, letter: char) -> bool {
        LETTERS.find(letter).is_some_and(|bit| self.0 >> bit & 1 == 1)
    }

    pub(super) fn is_on(self) -> bool {
        self.0 != 0
    }

    pub(crate) fn has_expiry(self) -> bool {
        self.has(EXPIRED.0)
    }

    /// The messages for one event of a key.
    pub(super) fn messages<'a>(
        self,
        database: u8,
        key: &'a [u8],
        event: &'a str,
    ) -> impl Iterator<Item = ChannelMessage<'a>> {
        let mut by_key = None;
        if self.has('K') {
            let channel = [format!("__keyspace@{database}__:").as_bytes(), key].concat();
            by_key = Some(ChannelMessage::new(channel, event.as_bytes()));
        }

        let mut by_event = None;
        if self.has('E') {
            let channel = format!("__keyevent@{database}__:{event}").into_bytes();
            by_event = Some(ChannelMessage::new(channel, key));
        }

        by_key.into_iter().chain(by_event)
    }
}

impl FromStr for KeyspaceEvents {
    type Err = BadValue;

    fn from_str(text: &str) -> Result<KeyspaceEvents, BadValue> {
        let mut events = KeyspaceEvents::default();
        for letter in text.trim().chars() {
            events.0 |= bits_of(letter)?;
        }

        let has_channel = events.has('K') || events.has('E');
        let has_class = "g$hxn".chars().any(|class| events.has(class));
        if events.is_on() && !(has_channel && has_class) {
            return Err(BadValue(
                "this sends nothing: write K or E with a class, such as KEA or Ex",
            ));
        }
        Ok(events)
    }
}

fn bits_of(letter: char) -> Result<u16, BadValue> {
    match (letter, LETTERS.find(letter)) {
        ('A', _) => Ok(ALL),
        (_, Some(bit)) => Ok(1 << bit),
        ('m', _) => Err(BadValue("there are no events for missed keys: remove `m`")),
        _ => Err(BadValue("a letter is no class of events: write for example KEA or Ex")),
    }
}

impl fmt::Display for KeyspaceEvents {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rest = *self;
        if self.0 & ALL == ALL {
            out.write_str("A")?;
            rest.0 &= !ALL;
        }

        let letters: String = LETTERS.chars().filter(|letter| rest.has(*letter)).collect();
        out.write_str(&letters)
    }
}

impl Data {
    /// Runs `write`, and notes the events of its changes.
    pub(super) fn with_events(
        &mut self,
        operation: &Op<'_>,
        run: &mut BatchRun<'_>,
        write: impl FnOnce(&mut Data, &mut BatchRun<'_>),
    ) {
        let databases = databases_of(operation, run.database);
        for database in databases {
            self.keys_mut(database).journal = Some(KeyJournal::new());
        }

        write(self, run);

        let mut changes = Vec::new();
        for database in databases {
            let journal = self.keys_mut(database).journal.take().unwrap_or_default();
            changes.extend(journal.into_iter().map(|(key, change)| (database, key, change)));
        }
        // A key that moves is new, then leaves its old name, and then has its new one.
        if matches!(operation, Op::Rename { .. } | Op::Copy { .. }) {
            changes.sort_by_key(|(.., change)| *change);
        }

        match &changes[..] {
            // `SET` with a moment in the past creates nothing, and ends a key that exists.
            [(database, key, KeyChange::Created), _] if !self.has(*database, key) => {}
            [(database, key, KeyChange::Written)] if !self.has(*database, key) => {
                self.notify(*database, key, EXPIRED);
            }
            changes => {
                for (database, key, change) in changes {
                    for event in events_of(operation, *change) {
                        self.notify(*database, key, *event);
                    }
                }
            }
        }
    }

    /// Notes the keys that expire when the time moves on to `until`.
    pub(super) fn notify_expired(&mut self, until: ClusterMillis) {
        if !self.outbox.events().has_expiry() {
            return;
        }

        for (database, keys) in (0..).zip(self.databases.iter()) {
            if let Some(keys) = keys.expiring(until) {
                self.outbox.add(OutboxItem::Expired { database, keys });
            }
        }
    }

    /// Notes the keys that a script has written, and whose moment of expiry has passed before its entry.
    pub(super) fn notify_expired_in(&mut self, script: ScriptBatch<'_>) {
        if !self.outbox.events().has_expiry() {
            return;
        }

        let mut expired = BTreeSet::new();
        for call in script.calls.iter().filter(|call| !call.operation.is_read()) {
            for key in call.operation.keys().unwrap_or_default() {
                for database in databases_of(&call.operation, call.database) {
                    if self.has_written_expired(database, key, script.time) {
                        expired.insert((database, key));
                    }
                }
            }
        }

        for (database, key) in expired {
            self.notify(database, key, EXPIRED);
        }
    }

    /// Whether the present generation has written the key, with an end between `since` and now.
    fn has_written_expired(&self, database: u8, key: &[u8], since: ClusterMillis) -> bool {
        let Some(record) = self.keys(database).items.get(key) else { return false };
        record.version() == self.generation
            && record.end().is_some_and(|end| (since..self.time()).contains(&end))
    }

    fn notify(&mut self, database: u8, key: &[u8], (class, event): KeyEvent) {
        if self.outbox.events().has(class) {
            self.outbox.add(OutboxItem::Changed { database, key: key.into(), event });
        }
    }
}

/// The databases that an operation in this one may change.
pub(super) fn databases_of(operation: &Op<'_>, database: u8) -> [u8; 2] {
    let target = if let Op::Copy { database, .. } = operation { *database } else { None };
    [database, target.unwrap_or(database)]
}

#[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
fn events_of(operation: &Op<'_>, change: KeyChange) -> &'static [KeyEvent] {
    const SET: KeyEvent = ('$', "set");
    const PERSIST: KeyEvent = ('g', "persist");

    let (written, removed): (&[KeyEvent], &[KeyEvent]) = match operation {
        Op::Set { expiry: Expiry::At(_) | Expiry::After(_), .. } => (&[SET, EXPIRE], &[DELETE]),
        Op::Set { expiry: Expiry::Never | Expiry::Keep, .. }
        | Op::SetAll(_)
        | Op::SetAllIfAbsent(_) => (&[SET], &[DELETE]),
        Op::Delete(_) | Op::DeleteIfEqual { .. } => (&[], &[DELETE]),
        Op::Add { .. } | Op::Increment { .. } => (&[('$', "incrby")], &[DELETE]),
        Op::WriteString { write, .. } => match write {
            StringWrite::Append(_) => (&[('$', "append")], &[DELETE]),
            StringWrite::SetRange(..) => (&[('$', "setrange")], &[DELETE]),
            StringWrite::IncrementFloat(_) => (&[('$', "incrbyfloat")], &[DELETE]),
            StringWrite::Take => (&[DELETE], &[DELETE]),
        },
        Op::WriteHash { write, .. } => {
            let written: &[KeyEvent] = match write {
                HashWrite::Set { .. } | HashWrite::SetIfAbsent(..) => &[('h', "hset")],
                HashWrite::Delete(_) => &[('h', "hdel")],
                HashWrite::Increment(..) => &[('h', "hincrby")],
                HashWrite::IncrementFloat(..) => &[('h', "hincrbyfloat")],
            };
            (written, &[('h', "hdel"), DELETE])
        }
        Op::Rename { .. } => (&[('g', "rename_to")], &[('g', "rename_from")]),
        Op::Copy { is_move: true, .. } => (&[('g', "move_to")], &[('g', "move_from")]),
        Op::Copy { is_move: false, .. } => (&[('g', "copy_to")], &[]),
        Op::Expire { at: None, .. } => (&[PERSIST], &[DELETE]),
        Op::Expire { at: Some(_), .. } => (&[EXPIRE], &[DELETE]),
        Op::GetAndExpire { expiry: Expiry::Never, .. } => (&[PERSIST], &[EXPIRED]),
        Op::GetAndExpire { expiry: Expiry::Keep | Expiry::At(_) | Expiry::After(_), .. }
        | Op::ExpireAfter { .. }
        | Op::ExpireAt { .. } => (&[EXPIRE], &[EXPIRED]),
        // These change no key that they name.
        any_read!()
        | Op::RemoveExpired(_)
        | Op::SetNode { .. }
        | Op::Sweep(_)
        | Op::Restore { .. }
        | Op::Flush { .. }
        | Op::LoadScript(_)
        | Op::FlushScripts
        | Op::Reserve { .. }
        | Op::SweepOlder { .. }
        | Op::PinScript(_)
        | Op::Publish { .. } => (&[], &[]),
    };

    match change {
        KeyChange::Created => &[('n', "new")],
        KeyChange::Removed => removed,
        KeyChange::Written => written,
    }
}
