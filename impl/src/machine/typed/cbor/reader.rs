//! Decodes the readable form. A type sees the same calls as from `serde_json`, except for the keys of a map.

use std::any::type_name;
use std::fmt::Display;

use serde::de::value::SeqDeserializer;
use serde::de::{
    self, DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, IntoDeserializer, MapAccess,
    SeqAccess, VariantAccess, Visitor,
};
use serde::{Deserialize, forward_to_deserialize_any};
use thiserror::Error;

use super::filler::Filler;
use super::items::{
    BYTES, CLOSE, CborItem, FALSE, ItemHead, NEGATIVE, NULL, OPEN_LIST, OPEN_MAP, TEXT, TRUE,
    UNSIGNED,
};
use super::{DEEPEST, DecodeProgress, TOO_DEEP, TOO_SHORT, error_text};

/// `serde_json::value::RawValue` writes a struct of this name, and reads it as a newtype.
const RAW_JSON: &str = "$serde_json::private::RawValue";

/// Gets the Rust type, serde's name and the fields of each struct or enum that a type asks for. It may name fields that
/// the bytes lack, and the type then gets a [`Filler`] for each.
pub(in super::super) type AddField<'a> =
    &'a dyn Fn(&'static str, &'static str, &'static [&'static str]) -> Vec<&'static str>;

/// The first value, and the number of its bytes.
pub(in super::super) fn read<T: DeserializeOwned>(
    bytes: &[u8],
    add_field: Option<AddField<'_>>,
    progress: &DecodeProgress<'_>,
) -> Result<(T, usize), String> {
    let mut reader = ValueReader {
        rest: bytes,
        depth: 0,
        progress,
        add_field,
        added: Vec::new(),
        last_enum: "",
    };
    let ReadError { why, is_own, within } = match T::deserialize(&mut reader) {
        Ok(value) => return Ok((value, bytes.len() - reader.rest.len())),
        Err(error) => error,
    };

    let why = if is_own { why } else { error_text::of_decoder(&why, bytes) };
    match within {
        Some(name) => Err(format!("{why}, in a `{name}`")),
        None => Err(why),
    }
}

#[derive(Debug, Error)]
#[error("{why}")]
pub(super) struct ReadError {
    why: String,
    /// This reader has written the text, so it has no data.
    is_own: bool,
    /// The innermost type that has failed.
    within: Option<&'static str>,
}

impl ReadError {
    fn own(why: &str) -> ReadError {
        ReadError { why: why.to_owned(), is_own: true, within: None }
    }

    fn within(self, name: &'static str) -> ReadError {
        let is_of_serde = name.starts_with("serde::") || name.starts_with("serde_core::");
        let is_generated = name.contains("::__");
        if self.within.is_some() || is_of_serde || is_generated {
            return self;
        }
        ReadError { within: Some(name), ..self }
    }
}

impl de::Error for ReadError {
    fn custom<T: Display>(why: T) -> Self {
        ReadError { why: why.to_string(), is_own: false, within: None }
    }
}

type Read<T> = Result<T, ReadError>;

/// The beginning of an item. Reading it is not generic, which keeps the code for each type short.
enum Token<'de> {
    Null,
    Bool(bool),
    Unsigned(u64),
    Negative(i64),
    LongUnsigned(u128),
    LongNegative(i128),
    Float(f64),
    Text(&'de str),
    Bytes(&'de [u8]),
    List,
    Map,
}

struct ValueReader<'de, 'a, 'b> {
    rest: &'de [u8],
    depth: usize,
    progress: &'a DecodeProgress<'b>,
    add_field: Option<AddField<'a>>,
    /// The fields whose keys and values come before the stored ones.
    added: Vec<&'static str>,
    last_enum: &'static str,
}

impl<'de> ValueReader<'de, '_, '_> {
    fn token(&mut self) -> Read<Token<'de>> {
        self.progress.step();
        let head = ItemHead::read(self.rest).ok_or_else(|| ReadError::own(TOO_SHORT))?;

        let token = match (self.rest[0], head.major, head.argument) {
            (NULL, ..) => Token::Null,
            (FALSE, ..) => Token::Bool(false),
            (TRUE, ..) => Token::Bool(true),
            (OPEN_LIST | OPEN_MAP, ..) if self.depth == DEEPEST => {
                return Err(ReadError::own(TOO_DEEP));
            }
            (OPEN_LIST, ..) => Token::List,
            (OPEN_MAP, ..) => Token::Map,
            (_, UNSIGNED, Some(number)) => Token::Unsigned(number),
            (_, NEGATIVE, Some(number)) => match i64::try_from(number) {
                Ok(number) => Token::Negative(!number),
                Err(_) => Token::LongNegative(!i128::from(number)),
            },
            (_, BYTES, _) => return self.string(head).map(Token::Bytes),
            (_, TEXT, _) => {
                let text = str::from_utf8(self.string(head)?);
                return text.map(Token::Text).map_err(|_| ReadError::own("a text is no UTF-8"));
            }
            // The two tags of long integers, and the three widths of floats (RFC 8949, §3.4.3 and §3.3).
            (0xc2, ..) => return self.number().map(Token::LongUnsigned),
            (0xc3, ..) => return self.number().map(Token::LongNegative),
            (0xf9..=0xfb, ..) => return self.number().map(Token::Float),
            _ => return Err(ReadError::own("the bytes are no CBOR")),
        };

        self.depth += usize::from(matches!(token, Token::List | Token::Map));
        self.rest = &self.rest[head.length..];
        Ok(token)
    }

    fn string(&mut self, head: ItemHead) -> Read<&'de [u8]> {
        let parts = self.rest[head.length..].split_at_checked(head.string_length());
        let (string, rest) = parts.ok_or_else(|| ReadError::own(TOO_SHORT))?;
        self.rest = rest;
        Ok(string)
    }

    fn number<T: DeserializeOwned>(&mut self) -> Read<T> {
        let number = ciborium::de::from_reader_with_buffer(&mut self.rest, &mut []);
        number.map_err(|_| ReadError::own("a number is damaged"))
    }

    fn is_at(&self, byte: u8) -> bool {
        self.rest.first() == Some(&byte)
    }

    /// Ends a collection. A type must not leave a part of it unread.
    fn close(&mut self) -> Read<()> {
        match self.rest.split_first() {
            Some((&CLOSE, rest)) => {
                self.rest = rest;
                self.depth -= 1;
                Ok(())
            }
            Some(_) => Err(ReadError::own("the stored value has more parts than its type")),
            None => Err(ReadError::own(TOO_SHORT)),
        }
    }

    fn part<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Read<S::Value> {
        seed.deserialize(self).map_err(|error| error.within(type_name::<S::Value>()))
    }

    fn next_part<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Read<Option<S::Value>> {
        if self.is_at(CLOSE) { Ok(None) } else { self.part(seed).map(Some) }
    }
}

impl<'de> Deserializer<'de> for &mut ValueReader<'de, '_, '_> {
    type Error = ReadError;

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string
        unit unit_struct seq tuple tuple_struct map
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Read<V::Value> {
        if let Some(add_field) = self.add_field
            && self.is_at(OPEN_MAP)
        {
            self.added = add_field(type_name::<V::Value>(), name, fields);
        }
        self.deserialize_any(visitor)
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        let collection = match self.token()? {
            Token::Null => return visitor.visit_unit(),
            Token::Bool(truth) => return visitor.visit_bool(truth),
            Token::Unsigned(number) => return visitor.visit_u64(number),
            Token::Negative(number) => return visitor.visit_i64(number),
            Token::LongUnsigned(number) => return visitor.visit_u128(number),
            Token::LongNegative(number) => return visitor.visit_i128(number),
            Token::Float(number) => return visitor.visit_f64(number),
            Token::Text(text) => return visitor.visit_borrowed_str(text),
            // As in JSON. Otherwise an untagged enum would take the bytes for a string.
            Token::Bytes(bytes) => {
                return SeqDeserializer::new(bytes.iter().copied()).deserialize_any(visitor);
            }
            Token::List => visitor.visit_seq(&mut *self)?,
            Token::Map => visitor.visit_map(&mut *self)?,
        };
        self.close().map(|()| collection)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        match ItemHead::read(self.rest) {
            Some(head) if head.major == BYTES => visitor.visit_borrowed_bytes(self.string(head)?),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        if self.is_at(NULL) {
            self.token().and(visitor.visit_none())
        } else {
            visitor.visit_some(self)
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &str, visitor: V) -> Read<V::Value> {
        match name {
            RAW_JSON => self.deserialize_any(visitor),
            _ => visitor.visit_newtype_struct(self),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        _: &[&str],
        visitor: V,
    ) -> Read<V::Value> {
        self.last_enum = name;
        match self.token()? {
            Token::Text(variant) => visitor.visit_enum(variant.into_deserializer()),
            Token::Map => {
                let value = visitor.visit_enum(&mut *self)?;
                self.close().map(|()| value)
            }
            _ => Err(ReadError::own("the stored value is no variant of an enum")),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Read<V::Value> {
        let item = CborItem::first(self.rest, self.progress);
        let item = item.ok_or_else(|| ReadError::own(TOO_SHORT))?;
        self.rest = &self.rest[item.bytes.len()..];
        visitor.visit_unit()
    }
}

impl<'de> SeqAccess<'de> for ValueReader<'de, '_, '_> {
    type Error = ReadError;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Read<Option<S::Value>> {
        self.next_part(seed)
    }
}

impl<'de> MapAccess<'de> for ValueReader<'de, '_, '_> {
    type Error = ReadError;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Read<Option<S::Value>> {
        match self.added.last() {
            Some(&name) => seed.deserialize(name.into_deserializer()).map(Some),
            None => self.next_part(seed),
        }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Read<S::Value> {
        match self.added.pop() {
            Some(_) => seed.deserialize(Filler::default()),
            None => self.part(seed),
        }
    }
}

impl<'de> EnumAccess<'de> for &mut ValueReader<'de, '_, '_> {
    type Error = ReadError;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Read<(S::Value, Self)> {
        Ok((seed.deserialize(&mut *self)?, self))
    }
}

impl<'de> VariantAccess<'de> for &mut ValueReader<'de, '_, '_> {
    type Error = ReadError;

    fn unit_variant(self) -> Read<()> {
        <()>::deserialize(self)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Read<S::Value> {
        self.part(seed)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Read<V::Value> {
        self.deserialize_any(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Read<V::Value> {
        let name = self.last_enum;
        self.deserialize_struct(name, fields, visitor)
    }
}
