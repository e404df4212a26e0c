//! Reads the TOML file of `--config`. It may hold a password by mistake, so an error names a line, and quotes
//! only the names of flags.

use std::ffi::OsString;
use std::path::Path;

use clap::Command;
use toml::de::{DeTable, DeValue};

use super::errors::odd_character;
use super::{FlagSetting, SavedSettings, all_flags, meant};
use crate::secrets::read_secret;

pub(super) fn read(file: &Path, definition: &Command) -> Result<SavedSettings, String> {
    let bytes = read_secret("settings", file)?;
    let (text, _, is_damaged) = encoding_rs::UTF_8.decode(&bytes);
    let lines_before = |offset: usize| text.bytes().take(offset).filter(|it| *it == b'\n').count();
    let at = |offset: usize| format!("{}, line {}", file.display(), 1 + lines_before(offset));

    let table = DeTable::parse(&text).map_err(|error| {
        let offset = error.span().unwrap_or_default().start;
        let line = text.split('\n').nth(lines_before(offset)).unwrap_or_default();
        let why =
            if line.starts_with("```") { "delete this fence of Markdown" } else { error.message() };
        format!("{}: {why}{}", at(offset), odd_character(line))
    })?;
    let mut entries: Vec<_> = table.get_ref().iter().collect();
    entries.sort_by_key(|(key, _)| key.span().start);

    let known = all_flags(definition);
    let mut settings = SavedSettings::new();
    for (key, value) in entries {
        let name = key.get_ref().replace('_', "-");
        let source = at(key.span().start);
        if !known.contains(&name.as_str()) {
            return Err(format!("{source}: unknown key. {}", advice_for(&name, &known)));
        }

        let Some(values) = texts(value.get_ref()) else {
            return Err(format!("{source}: `{name}` needs a string, a number or a list of these"));
        };
        // Another encoding does no harm in a comment.
        if is_damaged && values.iter().any(|it| it.contains(char::REPLACEMENT_CHARACTER)) {
            return Err(format!("{source}: the value is not UTF-8. Save the file as UTF-8"));
        }

        let values = values.into_iter().map(OsString::from).collect();
        let setting = FlagSetting { source: source.clone(), values };
        if settings.insert(name.clone(), setting).is_some() {
            return Err(format!("{source}: `{name}` is set twice"));
        }
    }
    Ok(settings)
}

fn advice_for(unknown: &str, known: &[&str]) -> String {
    match meant(unknown, known) {
        Some(name) => format!("Did you mean `{name}`?"),
        None if unknown.contains("pass") => {
            "Put the password into a file, and name that with `password-file`".to_owned()
        }
        None => "The keys are the flags that `quorate serve --help` lists".to_owned(),
    }
}

/// The values of a key as a command line has them. A table gives `key=value` for each of its keys.
fn texts(value: &DeValue<'_>) -> Option<Vec<String>> {
    match value {
        DeValue::Array(all) => all.iter().map(|it| scalar(it.get_ref())).collect(),
        DeValue::Table(all) => all
            .iter()
            .map(|(key, it)| Some(format!("{}={}", key.get_ref(), scalar(it.get_ref())?)))
            .collect(),
        value => scalar(value).map(|text| vec![text]),
    }
}

fn scalar(value: &DeValue<'_>) -> Option<String> {
    match value {
        DeValue::String(text) => Some(text.to_string()),
        DeValue::Integer(number) => {
            i128::from_str_radix(number.as_str(), number.radix()).ok().map(|it| it.to_string())
        }
        DeValue::Float(number) => Some(number.as_str().to_owned()),
        DeValue::Boolean(truth) => Some(truth.to_string()),
        _ => None,
    }
}
