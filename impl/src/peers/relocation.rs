//! Keeps a copied directory away from the cluster that it was copied from.
//!
//! A directory saves the addresses of its peers, and a copy has them too. A node that starts at another
//! address, and whose list also gives a peer another address, may be such a copy. It drops all saved addresses
//! of its peers, so it connects only to those in its list, and to the nodes that these name.
//!
//! A node that moves alone keeps the saved addresses, because its list may be out of date.

use std::collections::BTreeMap;

use quorate_spec::NodeId;

use super::history::PeerHistory;
use super::introduction::{Location, Locations, is_address};

/// Compares the list of this start with the last one, and drops the saved addresses that are void. `own` is
/// `None` for a node that listens on all addresses. Returns whether the node has left its peers behind now.
pub(super) fn follow_list(
    me: NodeId,
    own: Option<&String>,
    list: &BTreeMap<NodeId, String>,
    saved: &mut Locations,
    history: &mut PeerHistory,
) -> bool {
    let announced = saved.get(&me).and_then(|it| it.announced.as_ref());
    let stays = announced.is_some_and(|it| Some(&it.address) == own);
    let leaves = !stays
        && list.iter().any(|(id, address)| *id != me && is_new(*id, address, saved, history));
    if leaves {
        history.left_behind.extend(saved.keys().filter(|id| **id != me));
    }

    for (id, location) in saved {
        if history.left_behind.contains(id) {
            location.added_at = None;
            location.announced = None;
        }
    }

    history.listed = list.clone();
    history.listed.retain(|_, address| is_address(address));
    leaves
}

/// Whether the last run knew addresses of this node, but not this one.
fn is_new(id: NodeId, address: &String, saved: &Locations, history: &PeerHistory) -> bool {
    let learned = saved.get(&id).into_iter().flat_map(Location::addresses);
    let known: Vec<&String> = learned.chain(history.listed.get(&id)).collect();
    !known.is_empty() && !known.contains(&address)
}
