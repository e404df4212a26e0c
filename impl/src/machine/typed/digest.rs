//! Hashes a typed value for the comparison of the replicas. Equal values must never get different digests.
//!
//! serde shows a `Vec` and a `HashSet` alike, and a `Serialize` may collect a hash set into a `Vec` or a text. So the
//! digest's content ignores the order of all elements and of all bytes in a text. Its order counts only in the parts
//! that the value itself *holds*. Three rules find such parts, and none of them can take a temporary for one:
//!
//! 1. The whole value is held.
//! 2. serde's own code writes a [`STANDARD`] type, and passes on only what that type holds.
//! 3. Any other type may build temporaries. Its part is held only if the part lies within the type's own bytes.
//!
//! serde does not show where a pointer leads, and it passes the elements of a collection by pointer. So the third rule
//! finds no part of a struct in a `Box` or a `Vec`. That is a blind spot, and never a false alarm.

use serde::Serialize;

use super::cbor::DEEPEST;
use super::cbor::items::{BYTES, LIST, MAP, TEXT, mix, scalar_digest};
use super::cbor::writer::{Collection, MemorySpan, TokenSink, emit};
use super::fingerprint::unordered_digest;
use crate::machine::comparison::Digest;
use crate::runtime::background::{BYTES_PER_PAUSE, pause};

/// serde passes through these without a token.
const POINTERS: [&str; 3] = ["&", "alloc::boxed::Box<", "alloc::sync::Arc<"];
const STANDARD: [&str; 7] = [
    "alloc::vec::Vec<",
    "alloc::collections::",
    "std::collections::",
    "core::option::Option<",
    "core::result::Result<",
    "(",
    "[",
];
const SEQUENCES: [&str; 2] = ["alloc::vec::Vec<", "alloc::collections::vec_deque::"];
const STRING: [&str; 1] = ["alloc::string::String"];
/// How many types [`TypeKinds`] remembers.
const KNOWN_TYPES: usize = 64;

/// A scalar takes about as long as so many bytes of a text.
const BYTES_PER_SCALAR: usize = 32;

pub(super) fn digest_of(value: &impl Serialize) -> Result<Digest, String> {
    let mut hasher = ValueHasher::default();
    emit(value, &mut hasher, DEEPEST)?;
    Ok(hasher.digest)
}

#[derive(Default)]
struct ValueHasher {
    digest: Digest,
    open: Vec<OpenPart>,
    /// The value whose first token comes next.
    next: Option<Origin>,
    kinds: TypeKinds,
    bytes_since_pause: usize,
}

#[derive(Clone, Copy)]
struct Origin {
    kind: TypeKind,
    held_parts: HeldParts,
}

impl Origin {
    fn is_held(self) -> bool {
        self.held_parts != HeldParts::None
    }

    fn is_held_as(self, kind: TypeKind) -> bool {
        self.is_held() && self.kind == kind
    }
}

/// What the type behind all pointers is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TypeKind {
    Sequence,
    OtherStandard,
    String,
    Unknown,
}

impl TypeKind {
    fn of(type_name: &str) -> TypeKind {
        let type_name = without_pointers(type_name);
        let is_one_of = |types: &[&str]| types.iter().any(|it| type_name.starts_with(it));
        if is_one_of(&SEQUENCES) {
            TypeKind::Sequence
        } else if is_one_of(&STANDARD) {
            TypeKind::OtherStandard
        } else if is_one_of(&STRING) {
            TypeKind::String
        } else {
            TypeKind::Unknown
        }
    }
}

/// Remembers kinds by the address of the type's name, because a large value has millions of parts of a few types.
struct TypeKinds([(&'static str, TypeKind); KNOWN_TYPES]);

impl Default for TypeKinds {
    fn default() -> TypeKinds {
        TypeKinds([("", TypeKind::Unknown); KNOWN_TYPES])
    }
}

impl TypeKinds {
    fn of(&mut self, type_name: &'static str) -> TypeKind {
        let (name, kind) = &mut self.0[type_name.as_ptr().addr() % KNOWN_TYPES];
        if !std::ptr::eq(*name, type_name) {
            *name = type_name;
            *kind = TypeKind::of(type_name);
        }
        *kind
    }
}

fn without_pointers(mut type_name: &str) -> &str {
    while let Some(inner) = POINTERS.iter().find_map(|pointer| type_name.strip_prefix(pointer)) {
        type_name = inner;
    }
    type_name
}

/// Which parts of a part the value holds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum HeldParts {
    All,
    Within(MemorySpan),
    /// The part itself is not known to be held.
    None,
}

impl HeldParts {
    fn include(self, part: MemorySpan) -> bool {
        match self {
            HeldParts::All => true,
            HeldParts::Within(whole) => whole.start <= part.start && part.end <= whole.end,
            HeldParts::None => false,
        }
    }
}

#[derive(Clone, Copy, Default)]
struct PartHashes {
    content: u64,
    order: u64,
}

struct OpenPart {
    hashes: PartHashes,
    held_parts: HeldParts,
    is_map: bool,
    has_order: bool,
    elements: u64,
    /// The key whose value comes next.
    key: Option<PartHashes>,
}

impl ValueHasher {
    /// The content of a tuple variant or a struct variant is no value of its own, and shares its enum's parts.
    fn take_origin(&mut self) -> Origin {
        let held_parts = self.open.last().map_or(HeldParts::None, |outer| outer.held_parts);
        self.next.take().unwrap_or(Origin { kind: TypeKind::Unknown, held_parts })
    }

    /// Adds a complete part to the collection that contains it.
    fn add(&mut self, part: PartHashes, is_held: bool) {
        let Some(outer) = self.open.last_mut() else {
            self.digest.content = part.content;
            self.digest.order = part.order;
            return;
        };
        if outer.is_map && outer.key.is_none() {
            outer.key = Some(part);
            return;
        }

        let mut key = outer.key.take().unwrap_or_default();
        outer.elements += 1;
        if outer.has_order && is_held {
            key.order = outer.elements;
            self.digest.ordered_parts = self.digest.ordered_parts.wrapping_add(part.content);
        }
        outer.hashes.content = outer.hashes.content.wrapping_add(mix(key.content, part.content));
        outer.hashes.order = outer.hashes.order.wrapping_add(mix(key.order, part.order));
    }
}

impl TokenSink for ValueHasher {
    fn value(&mut self, type_name: &'static str, span: MemorySpan) {
        let of_outer = match self.next {
            // An `Option` or a newtype has no token of its own.
            Some(outer) => outer.held_parts,
            None => self.open.last().map_or(HeldParts::All, |outer| outer.held_parts),
        };

        let kind = self.kinds.of(type_name);
        let held_parts = if !of_outer.include(span) {
            HeldParts::None
        } else if matches!(kind, TypeKind::Sequence | TypeKind::OtherStandard) {
            HeldParts::All
        } else {
            HeldParts::Within(span)
        };
        self.next = Some(Origin { kind, held_parts });
    }

    fn scalar(&mut self, head: &[u8], body: &[u8]) {
        let origin = self.take_origin();
        let content = match head[0] >> 5 {
            TEXT | BYTES => unordered_digest(body),
            _ if is_nan(head) => 0,
            _ => scalar_digest(head, body),
        };

        let mut order = content;
        if !body.is_empty() && origin.is_held_as(TypeKind::String) {
            order = scalar_digest(head, body);
            self.digest.ordered_parts = self.digest.ordered_parts.wrapping_add(!content);
        }
        self.add(PartHashes { content, order }, origin.is_held());

        self.bytes_since_pause += BYTES_PER_SCALAR + body.len();
        if self.bytes_since_pause >= BYTES_PER_PAUSE {
            self.bytes_since_pause = 0;
            pause();
        }
    }

    fn open(&mut self, Collection { is_map, has_fields, .. }: Collection) {
        let origin = self.take_origin();
        self.open.push(OpenPart {
            hashes: PartHashes::default(),
            held_parts: origin.held_parts,
            is_map,
            has_order: !is_map && (has_fields || origin.is_held_as(TypeKind::Sequence)),
            elements: 0,
            key: None,
        });
    }

    fn close(&mut self) {
        if let Some(OpenPart { hashes, held_parts, is_map, .. }) = self.open.pop() {
            let major = u64::from(if is_map { MAP } else { LIST });
            let content = mix(major, hashes.content);
            let is_held = held_parts != HeldParts::None;
            self.add(PartHashes { content, order: mix(major, hashes.order) }, is_held);
        }
    }
}

/// Processors differ in the sign and the payload that they give a NaN.
fn is_nan(head: &[u8]) -> bool {
    match *head {
        [0xf9, high, low] => u16::from_be_bytes([high, low]) & 0x7fff > 0x7c00,
        [0xfa, a, b, c, d] => f32::from_be_bytes([a, b, c, d]).is_nan(),
        [0xfb, a, b, c, d, e, f, g, h] => f64::from_be_bytes([a, b, c, d, e, f, g, h]).is_nan(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap, HashSet, VecDeque};
    use std::sync::Arc;

    use serde::Serializer;
    use serde::ser::{SerializeStruct, SerializeTuple};

    use super::*;

    fn digest(value: impl Serialize) -> Digest {
        digest_of(&value).expect("the value has a readable form")
    }

    /// Whether two nodes with these values accuse each other.
    fn differ<A: Serialize, B: Serialize>(one: A, other: B) -> bool {
        let one = digest(one);
        let other = digest(other);
        one.content != other.content
            || one.ordered_parts == other.ordered_parts && one.order != other.order
    }

    #[derive(Serialize)]
    struct Field<T> {
        field: T,
    }

    #[derive(Serialize)]
    struct Newtype<T>(T);

    #[derive(Serialize)]
    enum Variant<T> {
        Tuple(T, u8),
        Struct { field: T },
    }

    #[test]
    fn swapped_values_and_doubled_elements_are_found() {
        let map = |a, b| HashMap::from([("a", a), ("b", b)]);
        assert!(differ(map(1, 2), map(2, 1)));
        assert!(differ(Field { field: (1, 2) }, Field { field: (2, 1) }));
        assert!(differ(Variant::Tuple(1, 2), Variant::Tuple(2, 1)));
        assert!(differ(vec![7], vec![7, 7]));
        assert!(differ(vec![7, 7], vec![8, 8]));
        assert!(differ("12".to_owned(), "21".to_owned()));
    }

    #[test]
    fn the_order_of_a_held_sequence_counts() {
        fn check<T: Serialize>(hold: impl Fn(Vec<u8>) -> T) {
            assert!(differ(hold(vec![1, 2]), hold(vec![2, 1])), "{}", std::any::type_name::<T>());
            assert_eq!(digest(hold(vec![1, 2])), digest(hold(vec![1, 2])));
        }
        check(|it| it);
        check(VecDeque::from);
        check(|field| Field { field });
        check(|it| Newtype(Some(Box::new(it))));
        check(|field| Variant::Struct { field });
        check(|it| Variant::Tuple(it, 0));
        check(|it| HashMap::from([(1, vec![it])]));
        check(|it| BTreeMap::from([(1, Arc::new((0, Ok::<_, u8>(it))))]));
        check(|field| vec![Some(Field { field })]);
    }

    #[test]
    fn a_struct_behind_a_pointer_hides_only_its_order() {
        let jobs = |field: Vec<u8>| vec![Field { field }];
        assert!(!differ(jobs(vec![1, 2]), jobs(vec![2, 1])));
        assert!(differ(jobs(vec![1, 2]), jobs(vec![1, 2, 2])));
        assert!(differ(
            vec![Field { field: 1 }, Field { field: 2 }],
            vec![Field { field: 2 }, Field { field: 1 }]
        ));
    }

    fn set() -> HashSet<u8> {
        (0..40).collect()
    }

    fn listed(set: &HashSet<u8>) -> Vec<u8> {
        set.iter().copied().collect()
    }

    #[derive(Clone, Serialize)]
    #[serde(into = "Field<Vec<u8>>")]
    struct Proxied(HashSet<u8>);

    impl From<Proxied> for Field<Vec<u8>> {
        fn from(Proxied(set): Proxied) -> Self {
            Field { field: listed(&set) }
        }
    }

    #[derive(Clone, Serialize)]
    #[serde(into = "Box<Field<Vec<u8>>>")]
    struct ProxiedOnHeap(HashSet<u8>);

    impl From<ProxiedOnHeap> for Box<Field<Vec<u8>>> {
        fn from(ProxiedOnHeap(set): ProxiedOnHeap) -> Self {
            Box::new(Field { field: listed(&set) })
        }
    }

    struct AsTuple(HashSet<u8>);

    impl Serialize for AsTuple {
        fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
            let mut tuple = out.serialize_tuple(self.0.len())?;
            self.0.iter().try_for_each(|element| tuple.serialize_element(element))?;
            tuple.end()
        }
    }

    /// Writes its set in several ways that look ordered.
    struct Disguised(HashSet<u8>);

    impl Serialize for Disguised {
        fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
            let list = listed(&self.0);
            let text: Vec<String> = list.iter().map(u8::to_string).collect();
            let mut fields = out.serialize_struct("Disguised", 6)?;
            fields.serialize_field("on_heap", &*Arc::new(list.clone()))?;
            fields.serialize_field("list", &list)?;
            fields.serialize_field("slice", &list[..])?;
            fields.serialize_field("text", &text.join(","))?;
            fields.serialize_field("boxed", &Some(Box::new(Field { field: list.clone() })))?;
            fields.serialize_field("nested", &vec![Field { field: list.clone() }])?;
            fields.end()
        }
    }

    fn nested<S: Serializer>(set: &HashSet<u8>, out: S) -> Result<S::Ok, S::Error> {
        vec![Field { field: listed(set) }].serialize(out)
    }

    #[derive(Serialize)]
    struct With(#[serde(serialize_with = "nested")] HashSet<u8>, u8);

    struct Nested(HashSet<u8>);

    impl Serialize for Nested {
        fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
            nested(&self.0, out)
        }
    }

    #[test]
    fn equal_values_have_one_digest_whatever_order_their_hash_sets_have() {
        fn check<T: Serialize>(make: impl Fn() -> T) {
            assert_eq!(digest(make()), digest(make()), "{}", std::any::type_name::<T>());
        }
        check(set);
        check(|| vec![Field { field: set() }]);
        check(|| set().into_iter().map(|it| (it, vec![it, 0])).collect::<HashMap<_, _>>());
        check(|| set().into_iter().collect::<BinaryHeap<_>>());
        check(|| Proxied(set()));
        check(|| vec![Some(Proxied(set()))]);
        check(|| Field { field: ProxiedOnHeap(set()) });
        check(|| Field { field: AsTuple(set()) });
        check(|| vec![Disguised(set())]);
        check(|| Field { field: Disguised(set()) });
        check(|| With(set(), 0));
        check(|| Field { field: Nested(set()) });
    }

    #[test]
    fn builds_with_other_collections_or_processors_agree() {
        assert!(!differ(vec![2, 1], BTreeSet::from([1, 2])));
        assert!(!differ(set(), listed(&set())));
        assert!(!differ(vec![1, 2], &*Arc::<[u8]>::from([1, 2])));
        assert!(!differ(f64::NAN, -f64::NAN));
        assert!(!differ(f64::NAN, f64::from_bits(f64::NAN.to_bits() + 1)));
        assert!(!differ(Some(None::<u8>), None::<u8>));
        assert!(differ(f64::NAN, f64::INFINITY));
    }

    /// Nodes of all releases with one library level compare these numbers.
    #[test]
    fn the_digest_of_a_value_never_changes() {
        let value = Field { field: (vec![1, -2], "ab".to_owned(), BTreeMap::from([(1, 0.5)])) };
        let Digest { content, order, ordered_parts } = digest(value);
        let expected =
            [16_339_004_669_619_230_248, 9_978_298_742_135_064_418, 11_842_702_188_722_938_865];
        assert_eq!([content, order, ordered_parts], expected);
    }
}
