//! Tabulates what two servers do in one exchange of a benign run.

use quorate_spec::property::history::Event;
use quorate_spec::{Envelope, Kind};
use quorate_testbed::server::Server;

use super::pacing;
use crate::server::Operation;
use crate::server::intern::{ByAddress, Interned};
use crate::state_space::model::SliceModel;

/// Two servers that exchange messages: the sender of the request, its receiver, whether the links to
/// the receiver and back are open, whether their disks are stalled, and the kind of message that is lost.
pub(super) type ServerPair =
    (ByAddress<Server>, ByAddress<Server>, [bool; 2], [bool; 2], Option<Kind>);

/// Both servers after an exchange, and whether the receiver then heard the sender as its leader.
pub(super) type ExchangeResult = (Interned<Server>, Interned<Server>, bool);

/// What a request from the first server to the second one does to both. `None` if it concerns a third
/// server, or a read.
pub(super) fn exchange_between(
    model: &SliceModel,
    (ByAddress(from), ByAddress(to), open, stalls, loses): ServerPair,
) -> Option<ExchangeResult> {
    let (id, node) = (to.node.id(), &from.node);
    let act = |server: Interned<Server>, operation| {
        model.imagine(server, operation, pacing(stalls[usize::from(server.node.id() == id)]))
    };
    let sent = act(from, Operation::Transmit(id));
    let arrives =
        |request: &&Interned<Envelope>| open[0] && loses != Some(request.message.body.kind());
    let Some(request) = sent.sent.first().filter(arrives) else {
        return Some((sent.server, to, false));
    };
    let answer = act(to, Operation::Receive(*request));
    let kind = request.message.body.kind();
    let append = matches!(kind, Kind::AppendEntries | Kind::InstallSnapshot);
    let heard = append && answer.server.node.leader() == Some(node.id());
    let (mut sender, mut events) = (sent.server, answer.events.clone());
    for reply in &answer.sent {
        if reply.to != node.id() {
            return None;
        }
        if open[1] {
            let last = act(sender, Operation::Receive(*reply));
            if !last.sent.is_empty() {
                return None;
            }
            sender = last.server;
            events.extend(last.events.iter().cloned());
        }
    }
    let reads = |event: &Event| matches!(event, Event::ReadAnswered { .. });
    (!events.iter().any(reads)).then_some((sender, answer.server, heard))
}
