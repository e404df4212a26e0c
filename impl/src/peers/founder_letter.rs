//! Lets founders follow the rules of `founding.rs` on a transport without the built-in handshake.
//!
//! A founder sends a [`FounderLetter`] to each founder that it misses, and gets one back. Both sides treat the
//! letter alike. The model in `first_state` runs this exchange too.

use std::collections::BTreeMap;
use std::num::NonZeroU16;

use quorate_spec::NodeId;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::first_state::StateOffer;
use super::founding::{DirectoryMatch, FoundingEvent, PeerRecords};
use super::register::DirectoryId;

/// What one founder tells another.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) struct FounderLetter {
    fingerprint: Option<NonZeroU16>,
    offer: Option<Vec<u8>>,
    /// The directories of the founders that the sender has noted, and its own.
    directories: BTreeMap<NodeId, u64>,
    /// Whether all founders have confirmed the sender.
    has_begun: bool,
}

/// Why two founders do not confirm each other.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub(crate) enum FounderDiscord {
    #[error(
        "the two nodes have different lists of founders, or different first states. Check the lists and \
         the paths, and keep all directories and stores. Then create the wrong founder again, on a new \
         directory"
    )]
    OtherFounders,
    #[error(
        "one of the founders had another directory before. Check the path and the mount of each node. A \
         node that has lost its disk needs a new id"
    )]
    OtherDirectory,
}

impl PeerRecords {
    /// The letter of the founder `own`, whose directory has this number.
    pub(super) fn letter(&self, own: NodeId, directory: u64) -> FounderLetter {
        let met = self.met.iter().filter(|(id, _)| self.founders.contains(id));
        let met = met.map(|(id, directory)| (*id, DirectoryId::number(*directory)));
        FounderLetter {
            fingerprint: self.fingerprint(own),
            offer: self.state.offer().map(|offer| offer.to_bytes(&self.founders)),
            directories: met.chain([(own, directory)]).collect(),
            has_begun: self.missing.is_empty(),
        }
    }

    /// What the founder `own`, whose directory has this number, learns from a letter.
    pub(super) fn hear(
        &self,
        (own, directory): (NodeId, u64),
        from: NodeId,
        letter: &FounderLetter,
    ) -> Result<Vec<FoundingEvent>, FounderDiscord> {
        let named = |id: NodeId| Some(DirectoryId::new(*letter.directories.get(&id)?));
        let differs = |id: NodeId| match named(id) {
            Some(named) if id == own => named != DirectoryId::new(directory),
            Some(named) => self.judge(id, named) == DirectoryMatch::Other,
            None => false,
        };
        if differs(own) || differs(from) {
            return Err(FounderDiscord::OtherDirectory);
        }
        if !self.founders.contains(&from) {
            return Err(FounderDiscord::OtherFounders);
        }

        if letter.fingerprint != self.fingerprint(from) {
            let offer = letter.offer.as_ref().and_then(|it| StateOffer::parse(it, &self.founders));
            let offer = offer.filter(|_| self.state.is_open());
            let offered = FoundingEvent::Offered(from, offer.ok_or(FounderDiscord::OtherFounders)?);
            if self.step(own, offered).lacks_median() {
                return Err(FounderDiscord::OtherFounders);
            }
            return Ok(vec![offered]);
        }

        // A founder that has begun speaks for all, because the others may be gone by now (rule 4).
        let speaks_for_all = letter.has_begun && !self.founders.iter().any(|id| differs(*id));
        let mut events = Vec::new();
        for &id in self.missing.iter().filter(|id| **id == from || speaks_for_all) {
            let Some(directory) = named(id) else { continue };
            events.push(FoundingEvent::Met(id, directory));
            if named(own).is_some() {
                events.push(FoundingEvent::Confirmed(id, self.fingerprint(id)));
            }
        }
        Ok(events)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    #[test]
    fn the_bytes_of_a_letter_never_change() -> Result<(), Box<dyn std::error::Error>> {
        let letter = FounderLetter {
            fingerprint: NonZeroU16::new(5),
            offer: Some(vec![6]),
            directories: [(NodeId(7), 8)].into(),
            has_begun: true,
        };
        assert_eq!(postcard::to_vec(&letter)?, [1, 5, 1, 1, 6, 1, 7, 8, 1]);
        Ok(())
    }

    #[test]
    fn a_founder_that_has_begun_lets_a_late_one_begin_but_not_an_emptied_one() {
        let [one, two, three] = ALL;
        let mut begun = PeerRecords::fresh(one, ALL.into());
        begun.met = [(two, DirectoryId::new(20)), (three, DirectoryId::new(30))].into();
        begun.missing.clear();
        let letter = begun.letter(one, 10);
        let late = PeerRecords::fresh(three, ALL.into());

        let events = late.hear((three, 30), one, &letter).expect("the directories agree");
        let after = events.into_iter().fold(late.clone(), |notes, it| notes.step(three, it));
        assert!(after.missing.is_empty());
        assert_eq!(after.judge(two, DirectoryId::new(21)), DirectoryMatch::Other);

        let emptied = Err(FounderDiscord::OtherDirectory);
        assert_eq!(late.hear((three, 31), one, &letter), emptied);
        assert_eq!(begun.hear((one, 10), three, &late.letter(three, 31)), emptied);
    }
}
