//! Finds a field that a command's type reads and never writes, as under `#[serde(skip_serializing)]`.
//!
//! Such a field is its default after decoding, so no comparison of bytes shows the loss. But a type names its fields to
//! the decoder. So the type gets a content for each field that it has not written, and must then write something else.

use std::any::type_name;
use std::cell::RefCell;
use std::collections::HashSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::cbor::reader::{AddField, read};
use super::cbor::writer::{Collection, TokenSink, emit};
use super::cbor::{CborForm, DEEPEST, DecodeProgress};
use super::fingerprint::Fingerprint;

/// The name of a struct or an enum, and the field's name.
type FieldName = (&'static str, &'static str);

/// A thread remembers so many kinds of commands.
const MOST_ACCEPTED: usize = 4_096;

thread_local! {
    /// The hashes of the types and written fields that have passed, so that most writes need no further decoding.
    static ACCEPTED: RefCell<HashSet<u64>> = RefCell::default();
}

pub(super) fn check_all_fields_are_written<T: Serialize + DeserializeOwned>(
    value: &T,
) -> Result<(), String> {
    // A type need not have a readable form, and its decoder may panic at a content that it has not written.
    if cfg!(panic = "abort") {
        return Ok(());
    }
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
    let kind = BuildHasherDefault::<DefaultHasher>::new().hash_one((type_name::<T>(), &written.0));
    if written.0.is_empty() || ACCEPTED.with_borrow(|accepted| accepted.contains(&kind)) {
        return None;
    }

    let found = fill_absent_fields(value, &written);
    ACCEPTED.with_borrow_mut(|accepted| {
        if found.is_none() && accepted.len() < MOST_ACCEPTED {
            accepted.insert(kind);
        }
    });
    found
}

/// Returns the first field whose content changes nothing in what the type writes.
fn fill_absent_fields<T: Serialize + DeserializeOwned>(
    value: &T,
    written: &WrittenFields,
) -> Option<FieldName> {
    let progress = DecodeProgress::default();
    let mut bytes = Vec::new();
    CborForm::Readable.write(value, &mut bytes, &progress).ok()?;
    let decode =
        |add_field: AddField<'_>| Some(read::<T>(&bytes, Some(add_field), &progress).ok()?.0);

    // Under `serde(from)`, another struct reads the bytes, and may know the fields of earlier versions.
    let mut types = WrittenTypes::default();
    emit(value, &mut types, DEEPEST).ok()?;
    let absent = RefCell::new(Vec::new());
    let decoded = decode(&|reader, owner, fields| {
        let mut absent = absent.borrow_mut();
        for name in fields.iter().map(|field| (owner, *field)) {
            let is_new = !written.has(name) && !absent.contains(&name);
            if is_new && written.has((owner, "")) && types.0.iter().any(|it| it.contains(reader)) {
                absent.push(name);
            }
        }
        Vec::new()
    })?;

    // All variants of an enum have one name, so only the absent field tells which variant is meant.
    let fill = |(wanted, absent): FieldName, added: &[&'static str]| {
        decode(&|_, owner, fields| {
            let has_all = added.iter().chain([&absent]).all(|it| fields.contains(it));
            if owner == wanted && has_all { added.to_vec() } else { Vec::new() }
        })
    };
    // An alias is absent too. But the type refuses it beside its field, even if it has skipped that field.
    let is_alias = |name: FieldName| {
        let mut fields = written.0.iter().filter(|it| it.0 == name.0).map(|it| it.1);
        fields.any(|field| fill(name, &[field]).is_some() && fill(name, &[field, name.1]).is_none())
    };

    let hash = |value: &T| Fingerprint::without_any_order(value, &progress);
    absent.into_inner().into_iter().find(|&name| {
        let is_lost = fill(name, &[name.1]).is_some_and(|filled| hash(&filled) == hash(&decoded));
        is_lost && !is_alias(name)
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

/// A name such as `Box<T>` stands for `T` too.
#[derive(Default)]
struct WrittenTypes(HashSet<&'static str>);

impl TokenSink for WrittenTypes {
    fn scalar(&mut self, _: &[u8], _: &[u8]) {}

    fn open(&mut self, _: Collection) {}

    fn close(&mut self) {}

    fn value(&mut self, type_name: &'static str) {
        self.0.insert(type_name);
    }
}
