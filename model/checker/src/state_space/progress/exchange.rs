//! Tabulates what two servers do in one exchange of a benign run.

use quorate_spec::Kind;
use quorate_spec::property::history::Event;
use quorate_testbed::server::Server;

use super::pacing;
use crate::server::Operation;
use crate::server::intern::{ByAddress, Interned};
use crate::state_space::model::SliceModel;

/// Everything on which the exchange of one request and its replies depends.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct ServerPair {
    pub(super) sender: ByAddress<Server>,
    pub(super) receiver: ByAddress<Server>,
    pub(super) request_passes: bool,
    pub(super) reply_passes: bool,
    pub(super) sender_is_stalled: bool,
    pub(super) receiver_is_stalled: bool,
    /// The kind of request that every link loses.
    pub(super) loses: Option<Kind>,
}

/// Both servers after an exchange.
#[derive(Clone, Copy)]
pub(super) struct ExchangeResult {
    pub(super) sender: Interned<Server>,
    pub(super) receiver: Interned<Server>,
    /// Whether the receiver heard the sender as its leader.
    pub(super) heard: bool,
}

/// What a request does to both servers. `None` if the exchange does more than change them: it sends
/// further messages, or answers a read.
pub(super) fn exchange_between(model: &SliceModel, pair: ServerPair) -> Option<ExchangeResult> {
    let ServerPair { sender: ByAddress(sender), receiver: ByAddress(receiver), .. } = pair;
    let from = sender.node.id();
    let sender_pacing = pacing(pair.sender_is_stalled);
    let receiver_pacing = pacing(pair.receiver_is_stalled);

    let sending = model.dry_run(sender, Operation::Transmit(receiver.node.id()), sender_pacing);
    let mut sender = sending.server;
    let arriving = sending
        .sent
        .first()
        .filter(|request| pair.request_passes && pair.loses != Some(request.message.body.kind()));
    let Some(request) = arriving else {
        return Some(ExchangeResult { sender, receiver, heard: false });
    };

    let answer = model.dry_run(receiver, Operation::Receive(*request), receiver_pacing);
    let kind = request.message.body.kind();
    let is_append = matches!(kind, Kind::AppendEntries | Kind::InstallSnapshot);
    let heard = is_append && answer.server.node.leader() == Some(from);
    if answers_read(&answer.events) {
        return None;
    }

    for reply in &answer.sent {
        if reply.to != from {
            return None;
        }
        if pair.reply_passes {
            let reaction = model.dry_run(sender, Operation::Receive(*reply), sender_pacing);
            if !reaction.sent.is_empty() || answers_read(&reaction.events) {
                return None;
            }
            sender = reaction.server;
        }
    }
    Some(ExchangeResult { sender, receiver: answer.server, heard })
}

fn answers_read(events: &[Event]) -> bool {
    events.iter().any(|event| matches!(event, Event::ReadAnswered { .. }))
}
