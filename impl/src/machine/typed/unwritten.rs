//! Finds a field that a command's type reads and never writes, as under `#[serde(skip_serializing)]`.
//!
//! Such a field is its default after decoding, so no comparison of bytes shows the loss. But a type names its fields to
//! the decoder. So the type gets a content for each field that it has not written, and must then write something else.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::cbor::reader::{AddField, read};
use super::cbor::writer::{Collection, TokenSink, emit};
use super::cbor::{CborForm, DEEPEST, DecodeProgress};
use super::fingerprint::Fingerprint;

/// The name of a struct or an enum, and that of its field.
type FieldName = (&'static str, &'static str);

pub(super) fn check_all_fields_are_written<T: Serialize + DeserializeOwned>(
    value: &T,
) -> Result<(), String> {
    // A type need not have a readable form.
    match catch_unwind(AssertUnwindSafe(|| unwritten_field(value))) {
        Ok(Some((owner, field))) => Err(format!(
            "`{owner}` never writes its field `{field}`, so `apply` would get that field's default. \
             Remove `skip_serializing`, or replace it by `skip_serializing_if`. If no node needs the \
             field, write `#[serde(skip)]`"
        )),
        _ => Ok(()),
    }
}

fn unwritten_field<T: Serialize + DeserializeOwned>(value: &T) -> Option<FieldName> {
    let mut written = WrittenFields::default();
    emit(value, &mut written, DEEPEST).ok()?;
    if written.0.is_empty() {
        return None;
    }

    let progress = DecodeProgress::default();
    let mut bytes = Vec::new();
    CborForm::Readable.write(value, &mut bytes, &progress).ok()?;
    let decode =
        |add_field: AddField<'_>| Some(read::<T>(&bytes, Some(add_field), &progress).ok()?.0);

    // Under `serde(from)`, a struct of another name reads the bytes, and may know the fields of earlier versions.
    let absent = RefCell::new(Vec::new());
    let decoded = decode(&|owner, fields| {
        let mut absent = absent.borrow_mut();
        for name in fields.iter().map(|field| (owner, *field)) {
            if !written.has(name) && written.has((owner, "")) && !absent.contains(&name) {
                absent.push(name);
            }
        }
        None
    })?;

    // An alias is absent too, but the type refuses it beside its field, or writes that field.
    let hash = |value: &T| Fingerprint::without_any_order(value, &progress);
    absent.into_inner().into_iter().find(|&(wanted, field)| {
        let filled =
            decode(&|owner, fields| (owner == wanted && fields.contains(&field)).then_some(field));
        filled.is_some_and(|filled| hash(&filled) == hash(&decoded))
    })
}

/// Also has the fields that `skip_serializing_if` leaves out.
#[derive(Default)]
struct WrittenFields(Vec<FieldName>);

impl WrittenFields {
    fn has(&self, name: FieldName) -> bool {
        self.0.contains(&name)
    }
}

impl TokenSink for WrittenFields {
    fn scalar(&mut self, _: &[u8], _: &[u8]) {}

    fn open(&mut self, _: Collection) {}

    fn close(&mut self) {}

    fn field(&mut self, owner: &'static str, name: &'static str) {
        if !self.has((owner, name)) {
            self.0.push((owner, name));
        }
    }
}
