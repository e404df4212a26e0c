//! Removes the data from serde's error texts, because they end up in logs.
//!
//! serde quotes the value that it refuses, and a type's own code may say anything. So only known sentences pass.

use super::items::{ItemHead, MAP, TEXT};

/// serde's sentences that have only names from the program.
const WITHOUT_DATA: [&str; 10] = [
    "missing field `",
    "duplicate field `",
    "integer too large",
    "data did not match any variant of untagged enum ",
    "no variant of enum ",
    "can only flatten structs and maps",
    "cannot serialize tagged newtype variant ",
    "the enum variant ",
    "i128 is not supported",
    "u128 is not supported",
];

/// The beginning of each sentence that quotes a value before it says what was expected, and its replacement.
const WITH_DATA: [(&str, &str); 5] = [
    ("invalid type: ", "a stored value has another type"),
    ("invalid value: ", "a stored value is invalid"),
    ("invalid length ", "a stored value has another length"),
    ("unknown variant `", "unknown variant"),
    ("unknown field `", "unknown field"),
];

/// For an error of a type's `Serialize`.
pub(super) fn of_encoder(why: &str) -> String {
    if is_without_data(why) { why } else { "a type's own `Serialize` has failed" }.to_owned()
}

/// For an error of a type's `Deserialize`, which has read these bytes.
pub(super) fn of_decoder(why: &str, bytes: &[u8]) -> String {
    if is_without_data(why) {
        return why.to_owned();
    }
    let Some((_, sentence)) = WITH_DATA.iter().find(|(start, _)| why.starts_with(start)) else {
        return "a type's own `Deserialize` has refused a stored value".to_owned();
    };

    // An inner variant may be a text that an earlier version stored. The outermost one names a command.
    let is_unknown = |name: &&str| why.starts_with(&format!("unknown variant `{name}`,"));
    let name = outermost_name(bytes).filter(is_unknown).map(|name| format!(" `{name}`"));

    // The value may hold these words too, but it comes first.
    let expects_nothing =
        why.ends_with(", there are no variants") || why.ends_with(", there are no fields");
    let expected = why.rfind(", expected ").filter(|_| !expects_nothing).map(|at| &why[at..]);
    format!("{sentence}{}{}", name.unwrap_or_default(), expected.unwrap_or_default())
}

fn is_without_data(why: &str) -> bool {
    WITHOUT_DATA.iter().any(|start| why.starts_with(start))
}

/// The variant, if the bytes are an enum.
fn outermost_name(mut bytes: &[u8]) -> Option<&str> {
    let mut head = ItemHead::read(bytes)?;
    if head.major == MAP {
        bytes = &bytes[head.length..];
        head = ItemHead::read(bytes)?;
    }

    let text = bytes[head.length..].get(..head.string_length()).filter(|_| head.major == TEXT)?;
    str::from_utf8(text).ok().filter(|name| is_identifier(name.as_bytes()))
}

/// Whether the text could be the name of a field or a variant.
pub(in super::super) fn is_identifier(text: &[u8]) -> bool {
    const LONGEST: usize = 40;
    text.len() <= LONGEST
        && text.first().is_some_and(|first| !first.is_ascii_digit())
        && text.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
}
