//! Reads and writes the settings of a cluster as TOML.

use std::path::Path;

use quorate_checker::slices::custom::{ClusterSettings, Form, SETTINGS, SettingRow};
use quorate_checker::state_space::slice::Slice;
use toml::de::{DeTable, DeValue};

use crate::cli::{Usage, input, suggestion};

/// A setting in a file.
pub(super) struct FileSetting {
    pub(super) name: &'static str,
    pub(super) value: String,
    pub(super) line: usize,
}

pub(super) fn read(path: &Path) -> Result<Vec<FileSetting>, Usage> {
    // No name or value depends on its letter case, and TOML itself would refuse `TRUE`.
    let text = input::text_of(path)?.to_ascii_lowercase();
    let line = |at: usize| 1 + text.bytes().take(at).filter(|byte| *byte == b'\n').count();
    let refuse =
        |at: usize, why: &str| Usage(format!("{}, line {}: {why}", path.display(), line(at)));

    let table = DeTable::parse(&text).map_err(|error| {
        let why =
            format!("{}; write each setting like voters = 3 or cut = \"0-1\"", error.message());
        refuse(error.span().map_or(0, |span| span.start), &why.replace('\n', " "))
    })?;

    let mut entries: Vec<_> = table.get_ref().iter().collect();
    entries.sort_by_key(|(key, _)| key.span().start);

    let mut settings: Vec<FileSetting> = Vec::new();
    for (key, value) in entries {
        let at = key.span().start;
        let name = key.get_ref();
        let Some(row) = SettingRow::named(name) else {
            return Err(refuse(at, &unknown_setting(name)));
        };
        if settings.iter().any(|other| other.name == row.name) {
            return Err(refuse(at, &format!("{} is set twice: remove one of them", row.name)));
        }

        let Some(value) = flag_value(value.get_ref(), row.form) else {
            return Err(refuse(at, &wrong_type(row, value.get_ref())));
        };
        settings.push(FileSetting { name: row.name, value, line: line(at) });
    }

    if settings.is_empty() {
        return Err(Usage(format!(
            "{} has no settings: `quorate-model list --toml` prints a start",
            path.display()
        )));
    }
    Ok(settings)
}

fn unknown_setting(name: &str) -> String {
    let known: Vec<&str> = SETTINGS.iter().map(|row| row.name).collect();
    let hint = suggestion(name, &known);
    format!("no setting is named {name:?}: {hint}`quorate-model list --toml` shows all")
}

fn wrong_type(row: &SettingRow, value: &DeValue<'_>) -> String {
    let kind = value.type_str();
    format!("{} does not take this {kind}: `quorate-model list --toml` shows its form", row.name)
}

/// The value as the command line has it. `None` if no setting of this form takes such a value.
fn flag_value(value: &DeValue<'_>, form: Form) -> Option<String> {
    match (value, form) {
        (DeValue::String(text), _) => Some(text.to_string()),
        (DeValue::Boolean(on), _) => Some(on.to_string()),
        (DeValue::Integer(it), _) => {
            Some(i128::from_str_radix(it.as_str(), it.radix()).ok()?.to_string())
        }
        (DeValue::Array(items), Form::List(..)) if items.is_empty() => Some("none".to_owned()),
        (DeValue::Array(items), Form::List(..) | Form::Value("IDS")) => {
            // Numbers are the servers of one item.
            let separator = match form {
                Form::List(_, separator) if !items.iter().all(|it| it.get_ref().is_integer()) => {
                    separator
                }
                _ => ',',
            };
            let items = items.iter().map(|it| flag_value(it.get_ref(), Form::Value("IDS")));
            Some(items.collect::<Option<Vec<_>>>()?.join(&separator.to_string()))
        }
        _ => None,
    }
}

/// A file with the bounds of this slice. Settings that have their default are comments.
pub(in crate::cli) fn text(slice: &Slice) -> String {
    let given = ClusterSettings::of_slice(slice);
    let all = ClusterSettings::all_of(slice);
    let mut text = format!(
        "# {}: {}\n# Check it with: quorate-model check --file FILE",
        slice.name, slice.about
    );

    let mut heading = "";
    for row in SETTINGS {
        if row.heading != heading {
            heading = row.heading;
            text += &format!("\n\n## {heading}");
        }

        let value = toml_value(all.get(row.name).unwrap_or("none"), row.form);
        let comment = if given.get(row.name).is_some() { "" } else { "# " };
        text += &format!("\n\n# {}\n{comment}{} = {value}", row.help, row.name);
    }
    text
}

/// The value of a flag as a file has it.
fn toml_value(value: &str, form: Form) -> String {
    match form {
        Form::List(..) if value == "none" => "[]".to_owned(),
        Form::List(_, separator) => format!("{:?}", value.split(separator).collect::<Vec<_>>()),
        Form::Switch { .. } => value.to_owned(),
        Form::Value(_) if value.parse::<u64>().is_ok() => value.to_owned(),
        Form::Value(_) => format!("{value:?}"),
    }
}
