//! Defines the text and the numbers that stand for a value in saved runs, exports and links.
//!
//! | use | what depends on it |
//! |---|---|
//! | [`Frozen::text`] | the fingerprint of a state, the words of a step, the calls of a user's rules |
//! | [`hash`], [`order`] | the order of messages and servers, and so the numbers of steps |
//!
//! Saved files depend on these results, so they never change. `tables` lists each field and variant
//! that counts. Leave a new field out of it. Give a new variant the next free number.

pub(crate) mod macros;
mod numbers;
mod tables;

use std::collections::BTreeMap;

pub use numbers::{NumberSink, hash, order};
use quorate_spec::small::{Map, Set};

/// A value whose text and numbers are the same in every release.
pub trait Frozen {
    /// The value as text.
    fn text(&self) -> String;

    /// Gives the sink the numbers of the value.
    fn feed(&self, sink: &mut impl NumberSink);
}

/// The texts of the items, with commas between them.
fn listed(items: impl IntoIterator<Item: Frozen>) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.text())).join(", ")
}

/// The text of a map.
fn paired<K: Frozen, V: Frozen>(pairs: impl IntoIterator<Item = (K, V)>) -> String {
    let pairs = pairs.into_iter().map(|(key, value)| format!("{}: {}", key.text(), value.text()));
    format!("{{{}}}", Vec::from_iter(pairs).join(", "))
}

/// The text of the call of a rule with these arguments.
pub(crate) fn call(rule: &str, arguments: &[String]) -> String {
    let comma = if arguments.len() == 1 { "," } else { "" };
    format!("{rule}({}{comma})", arguments.join(", "))
}

impl Frozen for u64 {
    fn text(&self) -> String {
        self.to_string()
    }

    #[inline]
    fn feed(&self, sink: &mut impl NumberSink) {
        sink.number(*self);
    }
}

impl Frozen for usize {
    fn text(&self) -> String {
        self.to_string()
    }

    fn feed(&self, sink: &mut impl NumberSink) {
        sink.number(*self as u64);
    }
}

impl Frozen for bool {
    fn text(&self) -> String {
        self.to_string()
    }

    fn feed(&self, sink: &mut impl NumberSink) {
        sink.flag(*self);
    }
}

impl Frozen for () {
    fn text(&self) -> String {
        "()".to_owned()
    }

    fn feed(&self, _: &mut impl NumberSink) {}
}

impl<T: Frozen + ?Sized> Frozen for &T {
    fn text(&self) -> String {
        T::text(self)
    }

    fn feed(&self, sink: &mut impl NumberSink) {
        T::feed(self, sink);
    }
}

impl<A: Frozen, B: Frozen> Frozen for (A, B) {
    fn text(&self) -> String {
        format!("({}, {})", self.0.text(), self.1.text())
    }

    fn feed(&self, sink: &mut impl NumberSink) {
        self.0.feed(sink);
        self.1.feed(sink);
    }
}

impl<T: Frozen> Frozen for Option<T> {
    fn text(&self) -> String {
        self.as_ref().map_or_else(|| "None".to_owned(), |value| format!("Some({})", value.text()))
    }

    fn feed(&self, sink: &mut impl NumberSink) {
        sink.number(u64::from(self.is_some()));
        if let Some(value) = self {
            value.feed(sink);
        }
    }
}

impl<T: Frozen> Frozen for [T] {
    fn text(&self) -> String {
        format!("[{}]", listed(self))
    }

    fn feed(&self, sink: &mut impl NumberSink) {
        sink.list(self.iter());
    }
}

impl<T: Frozen> Frozen for Vec<T> {
    fn text(&self) -> String {
        self.as_slice().text()
    }

    fn feed(&self, sink: &mut impl NumberSink) {
        self.as_slice().feed(sink);
    }
}

impl<T: Frozen> Frozen for Set<T> {
    fn text(&self) -> String {
        format!("{{{}}}", listed(self))
    }

    fn feed(&self, sink: &mut impl NumberSink) {
        sink.list(self.iter());
    }
}

impl<K: Frozen, V: Frozen> Frozen for Map<K, V> {
    fn text(&self) -> String {
        paired(self)
    }

    fn feed(&self, sink: &mut impl NumberSink) {
        sink.list(self.iter());
    }
}

impl<K: Frozen, V: Frozen> Frozen for BTreeMap<K, V> {
    fn text(&self) -> String {
        paired(self)
    }

    fn feed(&self, sink: &mut impl NumberSink) {
        sink.list(self.iter());
    }
}
