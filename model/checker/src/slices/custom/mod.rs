//! Describes a slice by named settings. The command line, a file and the library all use these names.
//!
//! The name of such a slice is its command line, for example `--voters 6 --quorum 3`. Links, scenarios
//! and exports therefore carry the whole cluster.

mod build;
mod describe;
mod limits;
mod notes;
pub mod quorums;
mod table;
mod values;

use std::collections::BTreeMap;
use std::fmt;

pub use self::table::{Form, SETTINGS, SettingRow};

/// Why a cluster cannot be checked, and what to do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SettingError {
    setting: String,
    message: String,
}

impl SettingError {
    pub(crate) fn new(setting: &str, message: impl Into<String>) -> SettingError {
        SettingError { setting: setting.to_owned(), message: message.into() }
    }

    /// The name of the setting that is wrong, such as `voters`.
    #[must_use]
    pub fn setting(&self) -> &str {
        &self.setting
    }
}

impl fmt::Display for SettingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.setting.escape_debug(), self.message)
    }
}

impl std::error::Error for SettingError {}

/// The settings that were given, each in the words of the command line. The others have their defaults.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClusterSettings(BTreeMap<&'static str, String>);

impl ClusterSettings {
    /// Gives a setting a value. [`ClusterSettings::slice`] checks the value.
    ///
    /// # Errors
    /// If no setting has this name.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), SettingError> {
        let unknown = "there is no such setting; `quorate-model list --toml` shows all";
        let row = SettingRow::named(name).ok_or_else(|| SettingError::new(name, unknown))?;
        self.put(row.name, value.trim());
        Ok(())
    }

    pub(crate) fn put(&mut self, name: &'static str, value: impl fmt::Display) {
        self.0.insert(name, value.to_string());
    }

    /// Gives a setting its default again.
    pub fn remove(&mut self, name: &str) {
        self.0.remove(name);
    }

    /// Adds an item to a setting that is a list.
    pub(crate) fn push(&mut self, name: &'static str, item: &str) {
        let Some(Form::List(_, separator)) = SettingRow::named(name).map(|row| row.form) else {
            return self.put(name, item);
        };
        let list = self.value(name).map(|list| format!("{list}{separator}{item}"));
        self.put(name, list.as_deref().unwrap_or(item));
    }

    /// The value that was given for this setting.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// The same, unless the value is `none`.
    pub(crate) fn value(&self, name: &str) -> Option<&str> {
        self.get(name).filter(|value| !value.eq_ignore_ascii_case("none"))
    }

    /// Reads the name of a slice, which [`ClusterSettings::arguments`] wrote.
    ///
    /// # Errors
    /// If a flag is unknown, or lacks its value.
    pub fn parse(arguments: &str) -> Result<ClusterSettings, SettingError> {
        let mut settings = ClusterSettings::default();
        let mut words = arguments.split_whitespace();
        while let Some(word) = words.next() {
            let flag = word.trim_start_matches("--");
            let (name, value) = match (flag.strip_prefix("no-"), SettingRow::named(flag)) {
                (Some(name), _) => (name, "false"),
                (None, Some(SettingRow { form: Form::Switch { .. }, .. })) => (flag, "true"),
                (None, _) => (flag, words.next().unwrap_or_default()),
            };
            settings.set(name, value)?;
        }
        Ok(settings)
    }

    /// The settings as a command line. It always begins with `--voters`.
    #[must_use]
    pub fn arguments(&self) -> String {
        let mut flags = Vec::new();
        for SettingRow { name, form, .. } in SETTINGS {
            let value = match self.get(name) {
                Some(value) => value,
                None if *name == "voters" => "3",
                None => continue,
            };
            flags.push(match form {
                Form::Switch { .. } if value.eq_ignore_ascii_case("true") => format!("--{name}"),
                Form::Switch { .. } => format!("--no-{name}"),
                _ => format!("--{name} {}", value.split_whitespace().collect::<String>()),
            });
        }
        flags.join(" ")
    }
}
