//! What a node shows a peer in a letter, on a transport without the built-in handshake.

use std::num::NonZeroU16;

use quorate_spec::NodeId;
use serde::{Deserialize, Serialize};

use super::founding::{Belonging, DirectoryMatch, FoundingEvent, FoundingId, PeerRecords};
use super::register::DirectoryId;
use crate::runtime::advice::OTHER_FOUNDING;

/// Later versions may append fields.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) struct Card {
    pub(crate) belonging: Belonging,
    fingerprint: Option<NonZeroU16>,
    directory: u64,
    /// The directory with which the sender has met the receiver.
    yours: Option<u64>,
}

impl PeerRecords {
    pub(crate) fn card_for(&self, peer: NodeId) -> Card {
        Card {
            belonging: self.belonging(),
            fingerprint: self.fingerprint(self.me),
            directory: DirectoryId::number(self.directory),
            yours: self.met.get(&peer).copied().map(DirectoryId::number),
        }
    }

    /// What this node learns from a peer's card. The error says why the node refuses that peer.
    pub(crate) fn read(&self, from: NodeId, card: Card) -> Result<Vec<FoundingEvent>, String> {
        if self.excludes(card.belonging) {
            let own = FoundingId::describe(self.belonging().id());
            let other = FoundingId::describe(card.belonging.id());
            return Err(format!("it belongs to {other}, and this node to {own}. {OTHER_FOUNDING}"));
        }

        let directory = DirectoryId::new(card.directory);
        let knows_another = card.yours.is_some_and(|it| DirectoryId::new(it) != self.directory);
        if knows_another || self.judge(from, directory) == DirectoryMatch::Other {
            return Err(
                "one of the two nodes had another directory before. Check the path and the mount \
                        of each node. A node that has lost its disk needs a new id"
                    .to_owned(),
            );
        }
        if !self.fits(from, card.fingerprint) {
            return Err("the two nodes have different lists of founders, or different first states. \
                        Check the lists and the paths, and keep all directories and stores. Then create \
                        the wrong founder again, on a new directory"
                .to_owned());
        }

        let met = self.plan.founders.contains(&from).then_some(FoundingEvent::Met(from, directory));
        Ok(met.into_iter().chain([FoundingEvent::Shown(from, card.belonging)]).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_of_a_card_never_change() -> Result<(), Box<dyn std::error::Error>> {
        let id = FoundingId::of_old_cluster(9);
        for (belonging, bytes) in [
            (Belonging::Joining, &[0][..]),
            (Belonging::Meeting, &[1]),
            (Belonging::Proposing(id), &[2, 9]),
            (Belonging::Member(None), &[3, 0]),
            (Belonging::Member(Some(id)), &[3, 1, 9]),
        ] {
            let card =
                Card { belonging, fingerprint: NonZeroU16::new(5), directory: 6, yours: Some(7) };
            assert_eq!(postcard::to_vec(&card)?, [bytes, &[1, 5, 6, 1, 7]].concat());
        }
        Ok(())
    }
}
