//! Decodes format 1 of a failed step, which releases 3 to 16 wrote.
//!
//! A file has the fields and variants by position, so the shapes here and in `format_1_parts` never change.
//! They give the step its names, and the types of the specification then read it as format 2.

use quorate_spec::monitor::BrokenStep;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::format_1_parts::{
    Durable, Effects, EntryId, Envelope, Input, Node, Outgoing, ReadView, Snapshot, shapes,
};

/// The first line of a file.
pub(super) const HEADER: &str = "quorate-violation 1";

/// The step in the bytes of a node's file.
pub(super) fn of_postcard(bytes: &[u8]) -> Option<BrokenStep> {
    match postcard::take_from_bytes(bytes) {
        Ok((step, [])) => in_format_2(&step),
        _ => None,
    }
}

/// The step in an export.
pub(super) fn of_export(export: &Value) -> Option<BrokenStep> {
    in_format_2(&FailedStep::deserialize(export).ok()?)
}

fn in_format_2(step: &FailedStep) -> Option<BrokenStep> {
    let mut named = json!(step);

    // Format 1 has a second kind of step for some inputs and messages. Its messages left after the others.
    if let Observation::AnyStep { moment, input, after, effects, added } = &step.observed {
        let mut effects = json!(effects);
        effects["send"].as_array_mut()?.extend(added.iter().map(plain_outgoing));

        let input = plain_input(input);
        let step = json!({ "moment": moment, "input": input, "after": after, "effects": effects });
        named["observed"] = json!({ "Step": step });
    }
    BrokenStep::deserialize(named).ok()
}

fn plain_input(input: &AnyInput) -> Value {
    match input {
        AnyInput::Base(input) => json!(input),
        AnyInput::Added(AddedInput::Receive(envelope @ AddedEnvelope { from, to, .. })) => {
            json!({ "Receive": { "from": from, "to": to, "message": plain_message(envelope) } })
        }
        AnyInput::Added(input) => json!(input),
    }
}

fn plain_outgoing(AddedOutgoing { needs, envelope }: &AddedOutgoing) -> Value {
    json!({ "needs": needs, "to": envelope.to, "message": plain_message(envelope) })
}

fn plain_message(AddedEnvelope { term, body, .. }: &AddedEnvelope) -> Value {
    json!({ "term": term, "stamp": { "round": 0, "sent": null }, "body": body })
}

shapes! {
    struct FailedStep { found: String, observed: Observation, monitor: Monitor }

    enum Observation {
        Start { now: u64 },
        Step { moment: Moment, input: Input, after: Node, effects: Box<Effects> },
        Poll { now: u64, after: Node, request: Option<Outgoing> },
        AnyStep {
            moment: Moment,
            input: AnyInput,
            after: Node,
            effects: Box<Effects>,
            added: Vec<AddedOutgoing>,
        },
    }

    struct Moment { now: u64, draw: u64 }

    struct Monitor {
        params: Params,
        node: Node,
        view: ReadView,
        reported: Durable,
        pending: Vec<(u64, Durable)>,
        last_vote: Option<(u64, u64)>,
        recent: Vec<(u64, Input)>,
    }

    struct Params {
        election_timeout: u64,
        election_jitter: u64,
        heartbeat_interval: u64,
        pre_vote: bool,
        stickiness: bool,
        check_quorum: bool,
        lease: Option<Lease>,
        max_in_flight: u64,
        max_uncommitted: u64,
        catch_up_lag: u64,
    }

    struct Lease { duration: u64, drift_ppm: u32, granularity: u64 }

    enum AnyInput { Base(Input), Added(AddedInput) }

    enum AddedInput {
        Receive(AddedEnvelope),
        Committed { entry: EntryId, term: u64 },
        ReceiveWithoutSnapshot(Envelope),
        SendSnapshot { to: u64, index: u64 },
    }

    struct AddedOutgoing { needs: u64, envelope: AddedEnvelope }

    struct AddedEnvelope { from: u64, to: u64, term: u64, body: AddedBody }

    enum AddedBody {
        RemovalInquiry,
        RemovalInquiryReply { asked_in: u64, granted: bool },
        SnapshotCopy(Snapshot),
        SnapshotLost(EntryId),
    }
}
