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

/// The events if a replica or a Sentinel is new, has failed, or is back.
fn of_node(
    role: &str,
    name: &str,
    before: Option<&ClientAddress>,
    now: &ClientAddress,
    master: &str,
) -> Vec<SentinelEvent> {
    let before = before.filter(|before| before.address == now.address);
    // Clients take a new node to be up, also an old master that was replaced as soon as it failed.
    let was_up = before.is_none_or(|before| before.is_up);

    let arrival = before.is_none().then(|| format!("+{role}"));
    let health = (was_up != now.is_up).then(|| health_channel(now));
    let text = format!("{role} {name} {} @ {master}", now.place());
    arrival.into_iter().chain(health).map(|channel| (channel, text.clone())).collect()
}

fn health_channel(node: &ClientAddress) -> String {
    if node.is_up { "-sdown" } else { "+sdown" }.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn channels(was_up: Option<bool>, is_up: bool) -> Vec<String> {
        let node = |is_up| ClientAddress { address: "10.0.0.1:6379".to_owned(), is_up };
        let events = of_node("slave", "a", was_up.map(node).as_ref(), &node(is_up), "shop");
        events.into_iter().map(|(channel, _)| channel).collect()
    }

    #[test]
    fn a_new_replica_that_is_down_gets_both_events() {
        assert_eq!(channels(None, false), ["+slave", "+sdown"]);
        assert_eq!(channels(None, true), ["+slave"]);
    }

    #[test]
    fn a_known_replica_gets_an_event_only_if_its_health_changes() {
        assert_eq!(channels(Some(true), false), ["+sdown"]);
        assert_eq!(channels(Some(false), true), ["-sdown"]);
        assert!(channels(Some(false), false).is_empty());
    }
}
