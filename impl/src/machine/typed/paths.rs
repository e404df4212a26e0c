//! The path to a stored part, as a message shows it and as [`State::DROPPED_FIELDS`](super::State::DROPPED_FIELDS)
//! declares it: `open.*.owner`.
//!
//! CBOR stores a struct like a map, and the keys of a map are data. So a message shows `*` for each key that the
//! program does not have as a name.

use super::cbor::DecodeProgress;
use super::cbor::error_text::is_identifier;
use super::cbor::items::CborItem;
use super::difference::PathStep;
use super::survey::TypeSurvey;

/// Stands for any key or position.
const ANY: &str = "*";
/// No struct has more fields, in practice.
const MOST_FIELDS: usize = 256;

/// Whether the path leads to a declared field, or into one.
pub(super) fn is_declared(path: &[PathStep<'_>], declared: &[&str]) -> bool {
    declared.iter().any(|pattern| {
        let mut steps = path.iter();
        pattern.split('.').all(|wanted| match steps.next() {
            None => false,
            Some(_) if wanted == ANY => true,
            Some(PathStep::Key(key)) => key.to_text() == Some(wanted.as_bytes()),
            Some(PathStep::Position(position)) => wanted.parse() == Ok(*position),
        })
    })
}

/// The bytes of the item at `path`, without its declared fields.
pub(super) fn without_declared<'a>(
    item: CborItem<'a>,
    path: &mut Vec<PathStep<'a>>,
    declared: &[&str],
) -> Vec<u8> {
    let is_below_all = declared.iter().all(|pattern| pattern.split('.').count() <= path.len());
    if is_below_all || !(item.is_map() || item.is_list()) {
        return item.bytes.to_vec();
    }

    let progress = DecodeProgress::pausing();
    let entries =
        item.entries(&progress).map(|(key, value)| (PathStep::Key(key), key.bytes, value));
    let elements = (0..).zip(item.elements(&progress));
    let elements = elements.map(|(at, element)| (PathStep::Position(at), &[][..], element));

    let mut kept = Vec::new();
    for (step, key, value) in entries.chain(elements) {
        path.push(step);
        if !is_declared(path, declared) {
            kept.push([key, &without_declared(value, path, declared)].concat());
        }
        path.pop();
    }
    item.with_parts(&kept)
}

/// Like [`is_declared`], for a path of `serde_ignored`. Such a path lacks the variants, so only one name is compared.
pub(super) fn may_be_declared(path: &str, declared: &[&str]) -> bool {
    let mut names = declared.iter().filter_map(|it| it.rsplit('.').find(|step| *step != ANY));
    names.any(|name| path.split('.').any(|step| step == name))
}

/// Describes stored parts without their data.
pub(super) struct PartNamer<'a, 'b> {
    pub(super) survey: TypeSurvey,
    pub(super) progress: &'a DecodeProgress<'b>,
}

impl PartNamer<'_, '_> {
    /// Says where `what` is.
    pub(super) fn locate(&self, what: &str, path: &[PathStep<'_>]) -> String {
        if path.is_empty() {
            return what.to_owned();
        }
        format!("{what} in `{}`", self.steps(path).join("."))
    }

    /// Describes the entry of `map` with which the path ends.
    pub(super) fn field(&self, path: &[PathStep<'_>], map: CborItem<'_>) -> String {
        match path.split_last() {
            Some((PathStep::Key(key), outer)) if self.is_field(*key, map) => {
                let steps = [self.steps(outer), vec![key.to_step()]].concat();
                format!("the field `{}`", steps.join("."))
            }
            Some((_, outer)) => self.locate("a field", outer),
            None => "a field".to_owned(),
        }
    }

    fn steps(&self, path: &[PathStep<'_>]) -> Vec<String> {
        let step = |step: &PathStep<'_>| match step {
            PathStep::Key(key) if self.is_known(*key) => key.to_step(),
            _ => ANY.to_owned(),
        };
        path.iter().map(step).collect()
    }

    fn is_known(&self, key: CborItem<'_>) -> bool {
        key.to_text().is_some_and(|name| self.survey.has_name(name))
    }

    /// Whether a lost key was a field's name. It may also be left of a flattened map, or of a map that has become a
    /// struct. So it counts only beside a field that the program has, in a struct without `flatten`. Only such a struct
    /// has a length, and only in the compact form.
    fn is_field(&self, key: CborItem<'_>, map: CborItem<'_>) -> bool {
        if self.is_known(key) {
            return true;
        }

        let mut keys = map.entries(self.progress).take(MOST_FIELDS).map(|(key, _)| key);
        map.has_length()
            && key.to_text().is_some_and(is_identifier)
            && keys.any(|other| self.is_known(other))
    }
}
