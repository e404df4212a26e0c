//! Looks up whether a message stays, is shortened or is dropped. `reduce::dead_messages` decides.
//!
//! Most answers depend only on the message and its receiver. The others also depend on the sender, and
//! are soon useless. Each thread caches its latest answers of both kinds. A table has one byte for each
//! answer, and keeps the answers of a link together.

use super::numbering::Id;
use super::parts::{NumberedState, Parts};
use crate::state_space::reduce::dead_messages::{Left, Remains, fate};
use crate::state_space::reduce::watched::Watched;
use crate::state_space::slots::{Slots, hash_of};

/// With its key, a row fills half of a cache line.
const ROW: usize = 20;

/// The size of each of a thread's tables.
const BYTES: usize = 4 << 20;

/// A row's answers. From `OTHER` on, they are positions in `others`.
const UNKNOWN: u8 = 0;
const DEAD: u8 = 1;
const STAYS: u8 = 2;
const STAYS_IF_ALONE: u8 = 3;
const ASK_SENDER: u8 = 4;
const OTHER: u8 = 5;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct MessageKey {
    /// The sender's position, or its number if the answer depends on its state.
    sender: Id,
    receiver: Id,
    row: u16,
    crashes_left: bool,
}

type Rows = Slots<MessageKey, [u8; ROW]>;

/// One thread's tables.
#[derive(Clone, Default)]
pub(super) struct LiveMessages {
    by_receiver: Rows,
    by_both: Rows,
    /// For each message, the few fates in which it changes, or depends on other messages.
    others: Vec<Vec<NumberedFate>>,
    /// The messages of the present state, each with its answer.
    answers: Vec<(Id, u8)>,
}

/// A [`Remains`] whose messages are numbers. Each has one of the three plain answers.
#[derive(Clone, PartialEq)]
struct NumberedFate {
    idle_beside: Option<Vec<Id>>,
    idle: (Id, u8),
    otherwise: (Id, u8),
}

impl LiveMessages {
    /// Starts to load the answers for the state's messages.
    pub(super) fn prefetch(&self, parts: &Parts, state: &NumberedState) {
        for message in &state.net {
            let (key, _) = place(parts, state, *message);
            self.by_receiver.prefetch(hash_of(&key));
            // The answer for a reply rarely depends on its sender.
            if parts.messages[*message].link != 0 {
                self.by_both.prefetch(hash_of(&key.with_sender(state)));
            }
        }
    }

    /// Does what `SliceModel::without_the_dead` does.
    pub(super) fn drop_the_dead(&mut self, parts: &mut Parts, state: &mut NumberedState) {
        if !parts.model.slice.reduced || state.net.is_empty() {
            return;
        }
        // All look-ups come first, so that the processor waits for their memory only once.
        let mut answers = std::mem::take(&mut self.answers);
        answers.clear();
        answers.extend(state.net.iter().map(|id| (*id, self.look_up(parts, state, *id))));
        let mut covered_links = 0;
        for left in &mut answers {
            if !(DEAD..=STAYS_IF_ALONE).contains(&left.1) {
                *left = self.resolve(parts, state, left.0, left.1);
            }
            let (message, answer) = *left;
            covered_links |= parts.messages[message].link * u64::from(answer == STAYS);
        }
        let (net, mut kept, mut has_changed) = (state.net.as_mut_slice(), 0, false);
        for (at, (message, answer)) in answers.iter().copied().enumerate() {
            let is_alone = parts.messages[message].link & covered_links == 0;
            let mut stays = (answer == STAYS) | ((answer == STAYS_IF_ALONE) & is_alone);
            has_changed |= stays & (message != net[at]);
            if has_changed {
                stays &= net[..kept].iter().all(|other| *other != message);
            }
            net[kept] = message;
            kept += usize::from(stays);
        }
        state.net.truncate(kept);
        self.answers = answers;
    }

    /// Whether sending this message adds nothing: it is dead, or its reduced form is under way.
    pub(super) fn is_redundant(
        &mut self,
        parts: &mut Parts,
        state: &NumberedState,
        message: Id,
    ) -> bool {
        if !parts.model.slice.reduced {
            return state.net.contains(&message);
        }
        let (left, answer) =
            self.resolve(parts, state, message, self.look_up(parts, state, message));
        answer == DEAD || state.net.contains(&left)
    }

    #[inline(always)]
    fn look_up(&self, parts: &Parts, state: &NumberedState, message: Id) -> u8 {
        let (key, column) = place(parts, state, message);
        answer(&self.by_receiver, key, column)
    }

    /// The reduced message, with `DEAD`, `STAYS` or `STAYS_IF_ALONE`.
    fn resolve(
        &mut self,
        parts: &mut Parts,
        state: &NumberedState,
        message: Id,
        mut answer: u8,
    ) -> (Id, u8) {
        if answer == ASK_SENDER {
            let (key, column) = place(parts, state, message);
            answer = self::answer(&self.by_both, key.with_sender(state), column);
        }
        if answer == UNKNOWN {
            answer = self.learn(parts, state, message);
        }
        let Some(position) = answer.checked_sub(OTHER) else { return (message, answer) };
        let fate = &self.others[message as usize][usize::from(position)];
        let is_idle = |replies: &Vec<Id>| replies.iter().all(|it| state.net.contains(it));
        if fate.idle_beside.as_ref().is_some_and(is_idle) { fate.idle } else { fate.otherwise }
    }

    /// Computes the answer, and stores it.
    #[cold]
    fn learn(&mut self, parts: &mut Parts, state: &NumberedState, message: Id) -> u8 {
        let (key, column) = place(parts, state, message);
        let both = key.with_sender(state);
        let [from, to] =
            [both.sender, key.receiver].map(|id| Watched::from(*parts.servers.value(id)));
        let remains =
            fate(parts.model, (*parts.messages.value(message), &from, &to, key.crashes_left));
        let answer = self.numbered(parts, message, remains);
        let store = |rows: &mut Rows, key, answer| {
            let room = (BYTES, &*parts.model.cache_memory);
            rows.get_or_insert(hash_of(&key), (key, [UNKNOWN; ROW]), room)[column] = answer;
        };
        if from.was_read() {
            store(&mut self.by_both, both, answer);
        }
        store(&mut self.by_receiver, key, if from.was_read() { ASK_SENDER } else { answer });
        answer
    }

    fn numbered(&mut self, parts: &mut Parts, message: Id, remains: Remains) -> u8 {
        let (Remains { idle_beside, idle, otherwise }, whole) =
            (remains, *parts.messages.value(message));
        let [idle, otherwise] = [idle, otherwise].map(|left: Option<Left>| {
            let Some(Left { envelope, replaceable, .. }) = left else { return (message, DEAD) };
            let left = if envelope == whole { message } else { parts.message(envelope) };
            (left, if replaceable { STAYS_IF_ALONE } else { STAYS })
        });
        if idle_beside.is_none() && otherwise.0 == message {
            return otherwise.1;
        }
        let idle_beside = idle_beside.map(|all| all.iter().map(|it| parts.message(*it)).collect());
        let fate = NumberedFate { idle_beside, idle, otherwise };
        self.others.resize_with(self.others.len().max(message as usize + 1), Vec::new);
        let known = &mut self.others[message as usize];
        let position = known.iter().position(|it| *it == fate).unwrap_or_else(|| {
            known.push(fate);
            known.len() - 1
        });
        u8::try_from(position + usize::from(OTHER)).expect("a message has few fates")
    }
}

impl MessageKey {
    fn with_sender(self, state: &NumberedState) -> MessageKey {
        MessageKey { sender: state.servers[self.sender as usize], ..self }
    }
}

#[inline(always)]
fn answer(rows: &Rows, key: MessageKey, column: usize) -> u8 {
    rows.get(hash_of(&key), &key).map_or(UNKNOWN, |row| row[column])
}

/// The row and the column of a message's answer, by its receiver.
#[inline(always)]
fn place(parts: &Parts, state: &NumberedState, message: Id) -> (MessageKey, usize) {
    let part = &parts.messages[message];
    let [from, to] = part.ends();
    let key = MessageKey {
        sender: from as Id,
        receiver: state.servers[to],
        row: u16::try_from(part.rank / ROW as u32).expect("a link has under a million messages"),
        crashes_left: parts.budgets.value(state.budget).crashes > 0,
    };
    (key, part.rank as usize % ROW)
}
