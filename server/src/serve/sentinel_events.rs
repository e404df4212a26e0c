//! The events with which a Sentinel tells its subscribers what has changed.

use quorate::NodeId;

use super::sentinel_view::{ClientAddress, SentinelView, run_id};

/// A channel and a message.
type SentinelEvent = (String, String);

/// The events of the Sentinel `me`, whose view changes from `old` to `new`. `service` names the master.
pub(super) fn between(
    old: &SentinelView,
    new: &SentinelView,
    service: &str,
    me: NodeId,
) -> Vec<SentinelEvent> {
    let from = old.address().place();
    let to = new.address().place();

    let mut events = Vec::new();
    if from != to {
        events.push(("+switch-master".to_owned(), format!("{service} {from} {to}")));
    }
    // node-redis looks for the master after this event, but not after `+switch-master`.
    if from != to || old.address().is_up != new.address().is_up {
        events.push((health_channel(new.address()), format!("master {service} {to}")));
    }

    let master = format!("{service} {to}");
    for (id, node) in new.others(me) {
        let before = old.nodes.get(id).map(|it| &it.sentinel);
        events.extend(of_node("sentinel", &run_id(*id), before, &node.sentinel, &master));
    }
    for (id, node) in new.others(new.master) {
        // The old master is new as a replica.
        let before = if *id == old.master { None } else { old.nodes.get(id).map(|it| &it.data) };
        events.extend(of_node("slave", &node.data.address, before, &node.data, &master));
    }
    for (_, node) in old.nodes.iter().filter(|(id, _)| !new.nodes.contains_key(id)) {
        let removed = ClientAddress { is_up: false, ..node.data.clone() };
        events.extend(of_node("slave", &removed.address, Some(&node.data), &removed, &master));
    }
    events
}

/// The event if a replica or a Sentinel is new, has failed, or is back.
fn of_node(
    role: &str,
    name: &str,
    before: Option<&ClientAddress>,
    now: &ClientAddress,
    master: &str,
) -> Option<SentinelEvent> {
    let channel = match before.filter(|before| before.address == now.address) {
        None => format!("+{role}"),
        Some(before) if before.is_up != now.is_up => health_channel(now),
        Some(_) => return None,
    };
    Some((channel, format!("{role} {name} {} @ {master}", now.place())))
}

fn health_channel(node: &ClientAddress) -> String {
    if node.is_up { "-sdown" } else { "+sdown" }.to_owned()
}
