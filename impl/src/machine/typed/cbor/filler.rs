//! Gives most types a value that is not blank: true, one, `Some`, or a collection with one element.

use std::iter::{once, repeat_n};

use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{Deserializer, Error, IntoDeserializer, Visitor};
use serde::forward_to_deserialize_any;

use super::reader::ReadError;

/// A type may contain itself.
const DEEPEST: u8 = 6;

/// A type that holds no data, such as `()`, refuses it. So do a date, a UUID and other texts with a format.
#[derive(Clone, Copy, Default)]
pub(super) struct Filler {
    depth: u8,
}

type Filled<T> = Result<T, ReadError>;

impl Filler {
    fn inner(self) -> Filled<Filler> {
        if self.depth == DEEPEST {
            return Err(ReadError::custom("the type has no end"));
        }
        Ok(Filler { depth: self.depth + 1 })
    }
}

impl IntoDeserializer<'_, ReadError> for Filler {
    type Deserializer = Filler;

    fn into_deserializer(self) -> Filler {
        self
    }
}

impl<'de> Deserializer<'de> for Filler {
    type Error = ReadError;

    forward_to_deserialize_any! {
        i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 unit unit_struct identifier
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Filled<V::Value> {
        visitor.visit_u64(1)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, _: V) -> Filled<V::Value> {
        Err(ReadError::custom("the type does not read the field"))
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Filled<V::Value> {
        visitor.visit_bool(true)
    }

    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Filled<V::Value> {
        visitor.visit_char('1')
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Filled<V::Value> {
        visitor.visit_str("1")
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Filled<V::Value> {
        visitor.visit_str("1")
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Filled<V::Value> {
        visitor.visit_bytes(&[1])
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Filled<V::Value> {
        visitor.visit_bytes(&[1])
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Filled<V::Value> {
        visitor.visit_some(self.inner()?)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Filled<V::Value> {
        visitor.visit_newtype_struct(self.inner()?)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Filled<V::Value> {
        self.deserialize_tuple(1, visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Filled<V::Value> {
        visitor.visit_seq(SeqDeserializer::new(repeat_n(self.inner()?, length)))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &str,
        length: usize,
        visitor: V,
    ) -> Filled<V::Value> {
        self.deserialize_tuple(length, visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: &[&str],
        visitor: V,
    ) -> Filled<V::Value> {
        self.deserialize_tuple(fields.len(), visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Filled<V::Value> {
        let inner = self.inner()?;
        visitor.visit_map(MapDeserializer::new(once((inner, inner))))
    }

    /// The default is seldom the last variant.
    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &str,
        variants: &[&str],
        visitor: V,
    ) -> Filled<V::Value> {
        visitor.visit_enum(variants.last().copied().unwrap_or_default().into_deserializer())
    }
}
