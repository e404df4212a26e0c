//! Decides whether two typed values are equal. serde shows a `Vec` and a `HashSet` alike, so the question is which
//! orders count. One rule answers it: an order counts where the type keeps it, which an [`echo`] shows.
//!
//! A digest only raises a suspicion, so it counts each order unless an echo has come back changed. [`are_equal`] can
//! stop a node, so it counts an order only if the echo has come back whole.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::State;
use super::cbor::DecodeProgress;
use super::cbor::items::CborItem;
use super::cbor::writer::{Place, Shape};
use super::echo::{Echo, Extent, echo};
use super::encoding::StoredState;
use super::fingerprint::Fingerprint;
use super::paths::without_declared;
use super::stack::can_decode_here;
use super::survey::TypeSurvey;
use crate::machine::comparison::{Digest, Summary};
use crate::runtime::host::off_runtime;
use crate::runtime::lock::{PlainLock, lock};

/// Whether the order counts, for each place that was met so far.
type Orders = Vec<(Place, bool)>;

/// Remembers the echoes for the digests of one type, so that each list's place needs only one.
#[derive(Default)]
pub(crate) struct KnownOrders(PlainLock<Orders>);

impl KnownOrders {
    /// The digest's `content` ignores every order, so even a hash set inside a text leaves it the same.
    pub(crate) fn digest<T: Serialize + DeserializeOwned>(
        &self,
        value: &T,
    ) -> Result<Digest, String> {
        self.summary(value).map(|summary| summary.digest)
    }

    /// A decoder may panic at an echo. No list's order counts if that would end the process.
    pub(super) fn summary<T: Serialize + DeserializeOwned>(
        &self,
        value: &T,
    ) -> Result<Summary, String> {
        self.summarise(value, cfg!(panic = "unwind"))
    }

    /// Founders must not begin with different orders, and lose nothing if a panic ends their process.
    pub(super) fn first_digest<T: Serialize + DeserializeOwned>(value: &T) -> Option<u64> {
        let summary = KnownOrders::default().summarise(value, true).ok()?;
        Some(summary.digest.order)
    }

    fn summarise<T: Serialize + DeserializeOwned>(
        &self,
        value: &T,
        may_echo: bool,
    ) -> Result<Summary, String> {
        let survey = TypeSurvey::of(value, &DecodeProgress::pausing());
        survey.check_unshared()?;

        let may_have_order = |place: Place| match echo(value, place, Extent::Sample) {
            // A type may check its parts against each other, and then refuses a sample.
            Echo::Refused => echo(value, place, Extent::All) != Echo::Changed,
            sample => sample == Echo::Whole,
        };

        // The state machine's thread must not wait for another thread's digest.
        let mut orders = lock(&self.0).clone();
        let has_order = |place: Place| may_echo && may_have_order(place);
        let digest = hash(value, &mut orders, |place| place.shape == Shape::List, has_order);
        *lock(&self.0) = orders;
        Ok(Summary { digest: digest?, form: survey.form.finish() })
    }
}

/// The order counts at each place that is not `in_doubt`. `has_order` decides once about each other place.
fn hash(
    value: &impl Serialize,
    orders: &mut Orders,
    in_doubt: impl Fn(Place) -> bool,
    has_order: impl Fn(Place) -> bool,
) -> Result<Digest, String> {
    loop {
        let mut new_places = Vec::new();
        let mut rule = |place: Place| {
            if !in_doubt(place) {
                return true;
            }
            let known = orders.iter().find(|it| it.0 == place);
            if known.is_none() && !new_places.contains(&place) {
                new_places.push(place);
            }
            known.is_none_or(|it| it.1)
        };
        let found = Fingerprint::with_rule(value, &mut rule, &DecodeProgress::pausing())?;

        // An echo serializes the value too, which must not happen inside the rule: the value may hold a lock there.
        let known_before = orders.len();
        orders.extend(new_places.into_iter().map(|place| (place, has_order(place))));
        if orders[known_before..].iter().all(|it| it.1) {
            return Ok(Digest { content: found.unordered, order: found.ordered, ordered_parts: 0 });
        }
    }
}

/// Whether this program decodes two snapshots as equal values, so that time zones and encodings cancel. The `ignored`
/// fields, in the syntax of [`State::DROPPED_FIELDS`], do not count. An error says why the program cannot tell.
pub(crate) fn same_values<S: State>(
    ours: &[u8],
    theirs: &[u8],
    ignored: &[&str],
) -> Result<bool, String> {
    let stored = [StoredState::of(ours)?, StoredState::of(theirs)?];
    if !stored.iter().all(|it| can_decode_here(it.bytes)) {
        return off_runtime(|| same_values::<S>(ours, theirs, ignored));
    }

    let [ours, theirs] = stored.map(|it| decode_without::<S>(&it, ignored));
    are_equal(&ours?, &theirs?)
}

fn decode_without<S: State>(stored: &StoredState<'_>, ignored: &[&str]) -> Result<S, String> {
    let progress = DecodeProgress::pausing();
    if ignored.is_empty() {
        return Ok(stored.read(&progress)?.value);
    }

    let item = CborItem::first(stored.bytes, &progress).ok_or("the bytes are no CBOR")?;
    let bytes = &without_declared(item, &mut Vec::new(), ignored);
    Ok(StoredState { bytes, ..*stored }.read(&progress)?.value)
}

/// False only if the values differ in their content, or in an order that their type keeps.
pub(crate) fn are_equal<T: Serialize + DeserializeOwned>(
    one: &T,
    other: &T,
) -> Result<bool, String> {
    let orders = KnownOrders::default();
    let digests = [orders.digest(one)?, orders.digest(other)?];
    let has_same_content = digests[0].content == digests[1].content;
    if !has_same_content || digests[0] == digests[1] || cfg!(panic = "abort") {
        return Ok(has_same_content);
    }

    let has_order = |place: Place| match echo(one, place, Extent::All) {
        Echo::Whole => true,
        Echo::Changed => false,
        // A tuple has a fixed length, and no set has one.
        Echo::Refused => place.shape == Shape::Tuple,
    };
    let mut proven = Orders::new();
    Ok(hash(one, &mut proven, |_| true, has_order)?
        == hash(other, &mut proven, |_| true, has_order)?)
}
