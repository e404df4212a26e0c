//! Names each action in a saved run. Saved files depend on these names, so they never change.

use quorate_spec::NodeId;
use serde_json::{Value, json};
use stateright::actor::{ActorModelAction, Envelope, Id};

use crate::{Action, Group, Msg, Timer, node_id};

/// The value that stands for this action, and for no other.
pub(in crate::results) fn saved_action(action: &Action) -> Value {
    match action {
        ActorModelAction::Deliver { src, dst, msg } => json!({ "deliver": sent(*src, *dst, msg) }),
        ActorModelAction::Drop(Envelope { src, dst, msg }) => {
            json!({ "lose": sent(*src, *dst, msg) })
        }
        ActorModelAction::Timeout(id, timer) => {
            let mut fired = saved_timer(*timer);
            fired["server"] = node_id(*id).0.into();
            fired
        }
        _ => unreachable!("the actors neither crash nor draw numbers by Stateright's own means"),
    }
}

fn sent(from: Id, to: Id, msg: &Msg) -> Value {
    let mut sent = match msg {
        // The fields of a message are those that travel between nodes.
        Msg::Raft { message, backs } => json!({ "message": **message, "backs": backs }),
        Msg::Read(seen) => json!({ "read_after": seen.0 }),
    };
    sent["from"] = node_id(from).0.into();
    sent["to"] = node_id(to).0.into();
    sent
}

fn saved_timer(timer: Timer) -> Value {
    let plain = |name: &str| json!({ "timer": name });
    let towards = |name: &str, peer: NodeId| json!({ "timer": name, "peer": peer.0 });
    let ids = |group: Group| Vec::from_iter(group.ids().map(|id| id.0));

    match timer {
        Timer::Clock => plain("clock"),
        Timer::Deadline => plain("deadline"),
        Timer::Send(peer) => towards("send", peer),
        Timer::ChangeMembers(voters, learners) => {
            json!({ "timer": "change_members", "voters": ids(voters), "learners": ids(learners) })
        }
        Timer::Crash => plain("crash"),
        Timer::LoseDisk => plain("lose_disk"),
        Timer::Write => plain("write"),
        Timer::Sync => plain("sync"),
        Timer::Read(peer) => towards("read", peer),
        Timer::Snapshot => plain("snapshot"),
        Timer::Transfer(peer) => towards("transfer", peer),
        Timer::SendOne(peer) => towards("send_one", peer),
        Timer::SendTwice(peer) => towards("send_twice", peer),
        Timer::Campaign => plain("campaign"),
        Timer::GiveUp(peer) => towards("give_up", peer),
        Timer::SendSnapshot(peer) => towards("send_snapshot", peer),
        Timer::ReportLoss(peer) => towards("report_loss", peer),
        Timer::LoseLeader => plain("lose_leader"),
    }
}
