//! Merges the messages that have become alike, as far as the guide's guesses are not refuted.

use std::ops::Index;

use foldhash::HashSet;

use crate::actors::Actors;
use crate::interner::narrow;

/// A guide could merge in a circle. A shorter chain of merges is still right.
const LONGEST_CHAIN: usize = 8;

/// The guesses of the guide that an earlier attempt has refuted.
#[derive(Default)]
pub(super) struct Refuted {
    /// Each message with the position of a merge among those that the guide has named.
    pub(super) merges: HashSet<(u32, usize)>,
    /// The milestones that some step has lost again.
    pub(super) milestones: u64,
    /// Whether no message may be merged at all.
    pub(super) is_all: bool,
}

/// A message that a server has sent, or a stand-in.
pub(super) struct Message {
    /// The table's number for it.
    pub(super) in_table: u32,
    pub(super) receiver: usize,
    /// Its position among the messages to this receiver.
    pub(super) slot: usize,
    /// Whether a class may have it although no server has sent it.
    pub(super) is_stand_in: bool,
    /// A bit for its receiver, and one for each server that sends it or a message that it stands for.
    pub(super) concerned: u64,
    pub(super) merges: Vec<KnownMerge>,
    /// Itself, and all that it can become.
    pub(super) forms: Vec<u32>,
}

/// A [`Merge`](crate::Merge) as numbers.
#[derive(Clone)]
pub(super) struct KnownMerge {
    /// For each server.
    pub(super) needs: Vec<u64>,
    pub(super) stand_in: Option<u32>,
    /// Its position among those that the guide has named.
    pub(super) position: usize,
}

/// Numbers the messages of one attempt.
pub(super) struct Messages {
    all: Vec<Message>,
    /// By the table's numbers.
    numbers: Vec<Option<u32>>,
    /// For each server, how many messages it can receive.
    slots: Vec<usize>,
    pub(super) refuted: Refuted,
}

impl Messages {
    pub(super) fn new(servers: usize, refuted: Refuted) -> Messages {
        Messages { all: Vec::new(), numbers: Vec::new(), slots: vec![0; servers], refuted }
    }

    pub(super) fn len(&self) -> u32 {
        narrow(self.all.len())
    }

    /// The number of a message that a server has sent.
    pub(super) fn sent(&mut self, actors: &dyn Actors, in_table: u32) -> u32 {
        let known = self.len();
        let message = self.number(actors, in_table);
        for new in known..self.len() {
            self.all[new as usize].forms = self.forms_of(new);
        }

        let (sender, _) = actors.ends(in_table);
        for position in 0..self[message].forms.len() {
            let form = self[message].forms[position];
            self.all[form as usize].concerned |= 1 << sender;
        }
        message
    }

    /// What the message counts as among servers that have these milestones. `None` if it has no effect.
    pub(super) fn merged(&self, mut message: u32, milestones: &[u64]) -> Option<u32> {
        for _ in 0..LONGEST_CHAIN {
            let mut merges = self[message].merges.iter().rev();
            match merges.find(|it| has_reached(milestones, &it.needs)) {
                Some(merge) => message = merge.stand_in?,
                None => break,
            }
        }
        Some(message)
    }

    /// [`Messages::merged`] for each message, sorted and without repeats.
    pub(super) fn all_merged(&self, messages: &[u32], milestones: &[u64]) -> Vec<u32> {
        let mut merged = Vec::with_capacity(messages.len());
        merged.extend(messages.iter().filter_map(|it| self.merged(*it, milestones)));
        merged.sort_unstable();
        merged.dedup();
        merged
    }

    /// Whether any message may have been merged.
    pub(super) fn has_merges(&self) -> bool {
        self.all.iter().any(|it| !it.merges.is_empty())
    }

    fn number(&mut self, actors: &dyn Actors, in_table: u32) -> u32 {
        if self.numbers.len() <= in_table as usize {
            self.numbers.resize(in_table as usize + 1, None);
        }
        if let Some(known) = self.numbers[in_table as usize] {
            return known;
        }

        let number = self.len();
        self.numbers[in_table as usize] = Some(number);

        let (_, receiver) = actors.ends(in_table);
        self.all.push(Message {
            in_table,
            receiver,
            slot: self.slots[receiver],
            is_stand_in: false,
            concerned: 1 << receiver,
            merges: Vec::new(),
            forms: Vec::new(),
        });
        self.slots[receiver] += 1;

        self.all[number as usize].merges = self.merges_of(actors, in_table);
        number
    }

    fn merges_of(&mut self, actors: &dyn Actors, in_table: u32) -> Vec<KnownMerge> {
        let (_, receiver) = actors.ends(in_table);
        let mut merges = Vec::new();

        for (position, (needs, stand_in)) in actors.merges(in_table).into_iter().enumerate() {
            let is_refuted = self.refuted.is_all
                || self.refuted.merges.contains(&(in_table, position))
                || needs.iter().any(|it| it & self.refuted.milestones != 0);
            let is_useless =
                stand_in.is_some_and(|it| it == in_table || actors.ends(it).1 != receiver);
            if is_refuted || is_useless {
                continue;
            }

            let stand_in = stand_in.map(|it| self.number(actors, it));
            if let Some(stand_in) = stand_in {
                self.all[stand_in as usize].is_stand_in = true;
            }
            merges.push(KnownMerge { needs, stand_in, position });
        }
        merges
    }

    fn forms_of(&self, message: u32) -> Vec<u32> {
        let mut forms = vec![message];
        let mut next = 0;
        while let Some(&form) = forms.get(next) {
            for stand_in in self[form].merges.iter().filter_map(|it| it.stand_in) {
                if !forms.contains(&stand_in) {
                    forms.push(stand_in);
                }
            }
            next += 1;
        }
        forms
    }
}

impl Index<u32> for Messages {
    type Output = Message;

    fn index(&self, message: u32) -> &Message {
        &self.all[message as usize]
    }
}

/// Whether each server has all the milestones that are needed of it.
fn has_reached(milestones: &[u64], needs: &[u64]) -> bool {
    milestones.iter().zip(needs).all(|(has, needed)| has & needed == *needed)
}
