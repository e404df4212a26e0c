//! Looks up whether a message stays, is shortened or is dropped. `reduce::dead_messages` decides.
//!
//! Most answers depend only on the message and its receiver. The others also depend on the sender, and
//! are soon useless. Each thread caches its latest answers of both kinds. A table has one byte for each
//! answer, and keeps the answers of a link together.

use super::numbering::Id;
use super::parts::{NumberedState, Parts};
use crate::state_space::reduce::dead_messages::{KeptMessage, MessageReduction};
use crate::state_space::reduce::watched::Watched;
use crate::state_space::slots::{Slots, hash_of};
use crate::state_space::state::SampledFutures;

/// With its key, a row fills half of a cache line.
const ROW: usize = 20;

/// The size of each of a thread's tables.
const BYTES: usize = 4 << 20;

// The answers in a row.
const UNKNOWN: u8 = 0;
const DEAD: u8 = 1;
const STAYS: u8 = 2;
/// The message stays unless another request on its link stays.
const STAYS_IF_ALONE: u8 = 3;
/// The answer depends on the sender, so `by_both` has it.
const ASK_SENDER: u8 = 4;
/// From here on, an answer is a position in `others`.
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
    /// For each message, the few reductions that change it, or that depend on other messages.
    others: Vec<Vec<NumberedReduction>>,
    /// The messages of the present state, each with its answer.
    answers: Vec<(Id, u8)>,
}

/// A [`MessageReduction`] whose messages are numbers. Each has one of the three plain answers.
#[derive(Clone, PartialEq)]
struct NumberedReduction {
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

    /// Does what `SliceModel::without_dead_messages` does.
    pub(super) fn drop_dead_messages(&mut self, parts: &mut Parts, state: &mut NumberedState) {
        if !parts.model.slice.reduced || state.net.is_empty() {
            return;
        }

        // All look-ups come first, so that the processor waits for their memory only once.
        let mut answers = std::mem::take(&mut self.answers);
        answers.clear();
        answers.extend(state.net.iter().map(|id| (*id, self.look_up(parts, state, *id))));

        let mut covered_links = 0;
        for (message, answer) in &mut answers {
            if !(DEAD..=STAYS_IF_ALONE).contains(answer) {
                (*message, *answer) = self.resolve(parts, state, *message, *answer);
            }
            covered_links |= parts.messages[*message].link * u64::from(*answer == STAYS);
        }

        // Move the staying messages to the front. `|` and `&` avoid branches.
        let net = state.net.as_mut_slice();
        let mut kept = 0;
        let mut has_changed = false;
        for (at, (message, answer)) in answers.iter().copied().enumerate() {
            let is_alone = parts.messages[message].link & covered_links == 0;
            let mut stays = (answer == STAYS) | ((answer == STAYS_IF_ALONE) & is_alone);
            has_changed |= stays & (message != net[at]);
            if has_changed {
                // Two messages can have the same shortened form.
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

        let answer = self.look_up(parts, state, message);
        let (kept, answer) = self.resolve(parts, state, message, answer);
        answer == DEAD || state.net.contains(&kept)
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
        let reduction = &self.others[message as usize][usize::from(position)];
        let is_idle = |replies: &Vec<Id>| replies.iter().all(|it| state.net.contains(it));
        if reduction.idle_beside.as_ref().is_some_and(is_idle) {
            reduction.idle
        } else {
            reduction.otherwise
        }
    }

    /// Computes the answer, and stores it.
    #[cold]
    fn learn(&mut self, parts: &mut Parts, state: &NumberedState, message: Id) -> u8 {
        let (key, column) = place(parts, state, message);
        let both = key.with_sender(state);
        let sender = Watched::from(*parts.servers.value(both.sender));
        let receiver = Watched::from(*parts.servers.value(key.receiver));
        let envelope = *parts.messages.value(message);
        let reduction = parts.model.reduce_message(
            envelope,
            &sender,
            &receiver,
            key.crashes_left,
            SampledFutures::All,
        );
        let answer = self.encode(parts, message, reduction);

        let store = |rows: &mut Rows, key, answer| {
            let memory = &parts.model.cache_memory;
            rows.get_or_insert(hash_of(&key), key, [UNKNOWN; ROW], BYTES, memory)[column] = answer;
        };
        if sender.was_read() {
            store(&mut self.by_both, both, answer);
            store(&mut self.by_receiver, key, ASK_SENDER);
        } else {
            store(&mut self.by_receiver, key, answer);
        }
        answer
    }

    /// The answer that stands for this reduction of the message.
    fn encode(&mut self, parts: &mut Parts, message: Id, reduction: MessageReduction) -> u8 {
        let MessageReduction { idle_beside, idle, otherwise } = reduction;
        let idle = plain_answer(parts, message, idle);
        let otherwise = plain_answer(parts, message, otherwise);
        if idle_beside.is_none() && otherwise.0 == message {
            return otherwise.1;
        }

        let idle_beside = idle_beside.map(|all| all.iter().map(|it| parts.message(*it)).collect());
        let reduction = NumberedReduction { idle_beside, idle, otherwise };
        self.others.resize_with(self.others.len().max(message as usize + 1), Vec::new);
        let known = &mut self.others[message as usize];
        let position = known.iter().position(|it| *it == reduction).unwrap_or_else(|| {
            known.push(reduction);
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

/// The number of what is kept of the message, with `DEAD`, `STAYS` or `STAYS_IF_ALONE`.
fn plain_answer(parts: &mut Parts, message: Id, kept: Option<KeptMessage>) -> (Id, u8) {
    let Some(KeptMessage { envelope, replaceable, .. }) = kept else { return (message, DEAD) };
    let is_whole = envelope == *parts.messages.value(message);
    let number = if is_whole { message } else { parts.message(envelope) };
    (number, if replaceable { STAYS_IF_ALONE } else { STAYS })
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
