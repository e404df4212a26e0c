//! Words the errors of the command line. clap's own errors quote the wrong word, which may be a password.

use std::error::Error as _;
use std::ffi::OsString;
use std::num::ParseIntError;

use clap::error::{ContextKind, ErrorKind};
use clap::{Command, Error};
use tracing::level_filters::ParseLevelFilterError;

use super::refusal;
use crate::secrets::BadValue;

/// The same error, made only of fixed text and of words from the definition.
pub(super) fn without_quotes(error: Error, definition: &Command, arguments: &[OsString]) -> Error {
    let text = match error.kind() {
        ErrorKind::DisplayHelp
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
        | ErrorKind::DisplayVersion
        | ErrorKind::MissingRequiredArgument
        | ErrorKind::MissingSubcommand
        | ErrorKind::ArgumentConflict
        | ErrorKind::InvalidUtf8 => return error,
        ErrorKind::InvalidValue | ErrorKind::ValueValidation | ErrorKind::TooManyValues => {
            invalid_value(&context(&error, ContextKind::InvalidArg), &error)
        }
        _ => unexpected(&error, definition, arguments),
    };
    refusal(&format!("{text}\n\nFor more information, try '--help'."))
}

/// Says why the flag has refused its value.
pub(super) fn invalid_value(flag: &str, error: &Error) -> String {
    let value = context(error, ContextKind::InvalidValue);
    let choices = context(error, ContextKind::ValidValue);
    let fixed = error.source().filter(|it| {
        it.is::<BadValue>() || it.is::<ParseIntError>() || it.is::<ParseLevelFilterError>()
    });

    let why = match fixed {
        Some(reason) => reason.to_string(),
        None if !choices.is_empty() => format!("write one of {choices}"),
        None if error.kind() == ErrorKind::TooManyValues => "the flag takes no value".to_owned(),
        None if value.is_empty() => "the value is missing".to_owned(),
        None => "`--help` says what the flag takes".to_owned(),
    };
    format!("invalid value for `{flag}`: {why}{}", odd_character(&value))
}

/// Names the wrong word by its position: the first one with which the arguments cause this error.
fn unexpected(error: &Error, definition: &Command, arguments: &[OsString]) -> String {
    let fails = |last: &usize| {
        let parsed = definition.clone().try_get_matches_from(&arguments[..=*last]);
        parsed.is_err_and(|it| it.kind() == error.kind())
    };
    let position = (1..arguments.len()).find(fails).unwrap_or(0);
    let word = arguments.get(position).map(|it| it.to_string_lossy()).unwrap_or_default();

    let similar = [ContextKind::SuggestedArg, ContextKind::SuggestedSubcommand];
    let similar = similar.map(|kind| context(error, kind)).concat();
    let tip = if similar.is_empty() { similar } else { format!(" Did you mean `{similar}`?") };
    format!(
        "unexpected argument number {position} after `quorate`{}.{tip}\nThe argument is hidden, because it \
         may be a secret. A password belongs in a file, whose name you give to --password-file",
        odd_character(&word)
    )
}

fn context(error: &Error, kind: ContextKind) -> String {
    error.get(kind).map(ToString::to_string).unwrap_or_default()
}

/// A further sentence, if the text has a character that looks like another one, or like none. Web pages and word
/// processors put them into examples.
pub(super) fn odd_character(text: &str) -> String {
    let named = |character: char| {
        let name = match character {
            '\u{a0}' | '\u{2007}' | '\u{202f}' => "a no-break space",
            '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => {
                "an invisible character"
            }
            '\u{2018}'..='\u{201f}' => "a curly quote",
            '\u{2010}'..='\u{2015}' | '\u{2212}' => "a typographic dash",
            _ if character.is_whitespace() && !character.is_ascii() => "an unusual space",
            _ => return None,
        };
        Some(format!(". It has {name}, U+{:04X}: type it again in ASCII", u32::from(character)))
    };
    text.chars().find_map(named).unwrap_or_default()
}
