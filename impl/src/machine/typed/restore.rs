//! Decodes a stored state, and decides which of its parts this program may drop.

use std::any::type_name;
use std::cmp::Ordering;

use tracing::warn;

use super::State;
use super::cbor::{CborForm, DecodeProgress, MOST_NAMES};
use super::encoding::{OTHER_TYPE, StoredState};
use super::losses::{Loss, LossKind, Losses};
use super::stack::can_decode_here;
use crate::runtime::host::off_runtime;

/// Refuses a snapshot or a first state of which this program would lose data.
pub(super) fn restore_state<S: State>(
    bytes: &[u8],
    progress: &DecodeProgress<'_>,
) -> Result<S, String> {
    let state = type_name::<S>();
    let stored = StoredState::of(bytes).map_err(|why| format!("{OTHER_TYPE}: {why}"))?;
    if !can_decode_here(stored.bytes) {
        // Only a node's own threads report progress, and they never get here.
        return off_runtime(|| restore_state(bytes, &DecodeProgress::default()));
    }

    let decoded = stored.read::<S>(progress).map_err(|why| {
        format!(
            "{OTHER_TYPE}: the bytes are no `{state}`: {why}. Start the version that wrote them, or let \
             the type read its earlier form too"
        )
    })?;

    let writer = stored.level.cmp(&S::LEVEL);
    let Losses { parts, has_new_field } =
        Losses::find(stored.form, stored.bytes, &decoded, S::DROPPED_FIELDS, progress);
    let is_hidden = stored.form == CborForm::Compact && decoded.unknown_fields.is_empty();
    let may_go = |loss: &Loss| match (loss.kind, writer) {
        (LossKind::Content, _) => false,
        // A new field has only its default until the cluster's level rises, and this node then refuses the whole
        // snapshot. But if this program has a field that the snapshot lacks, the data may be that field's.
        (LossKind::FieldWithData, Ordering::Greater) => !has_new_field,
        (LossKind::FieldWithData, _) => false,
        (_, Ordering::Greater) => true,
        // An empty field that is renamed would get data under a name that older nodes drop.
        (_, Ordering::Less) => !has_new_field,
        // An unknown field of the same level shows that the writer has not raised its level.
        (_, Ordering::Equal) => is_hidden && !has_new_field,
    };

    let (dropped, refused): (Vec<Loss>, Vec<Loss>) = parts.into_iter().partition(may_go);
    if !refused.is_empty() {
        let lost = list(&refused);
        let advice = advice(writer, &refused);
        return Err(format!("{OTHER_TYPE}: `{state}` would lose {lost}. {advice}"));
    }
    if writer == Ordering::Greater && !dropped.is_empty() {
        warn!(
            state,
            fields = list(&dropped),
            stored_level = stored.level,
            own_level = S::LEVEL,
            "this program skips fields that a newer version has added: upgrade this node too"
        );
    }
    Ok(decoded.value)
}

fn list(losses: &[Loss]) -> String {
    let mut parts: Vec<&str> = Vec::new();
    for loss in losses {
        if parts.len() < MOST_NAMES && !parts.contains(&loss.part.as_str()) {
            parts.push(&loss.part);
        }
    }
    parts.join(", ")
}

fn advice(writer: Ordering, losses: &[Loss]) -> String {
    let renamed =
        "If you have renamed a field, keep its stored name with `#[serde(rename = \"…\")]`";
    let dropped = "To drop data on purpose, list its field in `State::DROPPED_FIELDS`";
    let has_content = losses.iter().any(|it| it.kind == LossKind::Content);
    match writer {
        Ordering::Less | Ordering::Equal if has_content => format!(
            "Start the version that wrote the value, change that data with a command, and let each node take a \
             snapshot. {renamed}. {dropped}"
        ),
        Ordering::Less => format!("{renamed}. {dropped}"),
        Ordering::Equal => {
            format!("{renamed}. A version that adds a field must raise `State::LEVEL`. {dropped}")
        }
        Ordering::Greater => {
            format!("A newer version of the program wrote the value: start that version. {renamed}")
        }
    }
}
