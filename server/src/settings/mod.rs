//! Parses the command line, and takes the flags that it lacks from `QUORATE_*` variables, and then from a TOML
//! file. The flags come from the definition of the command line.

mod errors;
mod file;
pub(crate) mod paths;
mod variables;

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::PathBuf;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command};

pub(crate) use self::variables::unknown_variables;
use self::variables::variable;

/// A wrong setting that shows only during the start. The program exits with 2, because a restart cannot help.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct WrongSetting(pub(crate) String);

/// The values of a flag, and where they come from.
struct FlagSetting {
    source: String,
    values: Vec<OsString>,
}

/// The settings of a file, by the names of their flags.
type SavedSettings = BTreeMap<String, FlagSetting>;

/// All settings of a command. No error repeats a word that the definition does not have.
pub(crate) fn parse(
    definition: &Command,
    arguments: Vec<OsString>,
) -> Result<ArgMatches, clap::Error> {
    let arguments = complete(definition.clone(), arguments).map_err(|error| refusal(&error))?;
    let parsed = definition.clone().try_get_matches_from(&arguments);
    parsed.map_err(|error| errors::without_quotes(error, definition, &arguments))
}

/// An error that exits as clap does after a wrong flag.
pub(crate) fn refusal(text: &str) -> clap::Error {
    clap::Error::raw(ErrorKind::InvalidValue, format!("{text}\n"))
}

/// The arguments with the flags that they lack.
fn complete(
    mut definition: Command,
    mut arguments: Vec<OsString>,
) -> Result<Vec<OsString>, String> {
    // The real parse reports what is wrong with the command line.
    let Ok(matches) = definition.clone().ignore_errors(true).try_get_matches_from(&arguments)
    else {
        return Ok(arguments);
    };

    definition.build();
    let (command, given) = innermost(&definition, &matches);
    if command.has_subcommands() {
        return Ok(arguments);
    }

    let mut saved = match config_file(given.get_one("config"))? {
        Some(path) => file::read(&path, &definition)?,
        None => BTreeMap::new(),
    };
    name_own_node(command, &mut saved);

    let is_set = |name: &str| {
        let is_given = flags(command).any(|(it, flag)| it == name && is_typed(given, flag));
        is_given || variable(name).is_some() || saved.contains_key(name)
    };
    let is_node = command.get_name() == "serve";
    let has_password = is_set("password") || is_set("password-file");
    variables::refuse_misspellings(&definition, command, is_node && !has_password)?;
    if is_node && !is_set("clients") {
        refuse_port(&saved)?;
    }

    let added = missing_flags(command, given, saved)?;
    let end = arguments.iter().position(|word| word == "--").unwrap_or(arguments.len());
    arguments.splice(end..end, added);
    Ok(arguments)
}

/// The last subcommand on the command line, and its flags.
fn innermost<'a>(
    mut command: &'a Command,
    mut given: &'a ArgMatches,
) -> (&'a Command, &'a ArgMatches) {
    while let Some((name, inner)) = given.subcommand() {
        command = command.find_subcommand(name).unwrap_or(command);
        given = inner;
    }
    (command, given)
}

fn is_typed(given: &ArgMatches, flag: &Arg) -> bool {
    given.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine)
}

/// The path of the configuration file. It comes from `--config`, or else from `QUORATE_CONFIG`.
pub(crate) fn config_file(flag: Option<&PathBuf>) -> Result<Option<PathBuf>, String> {
    if let Some(file) = flag {
        return Ok(Some(file.clone()));
    }

    let Some(FlagSetting { source, values }) = variable("config") else { return Ok(None) };
    let file = paths::resolve(PathBuf::from(&values[0]));
    file.map(Some).map_err(|error| format!("{source}: {error}"))
}

/// Redis has a setting `port`. A node would ignore it, and listen at its default address.
fn refuse_port(saved: &SavedSettings) -> Result<(), String> {
    let from_variable = variable("port");
    match from_variable.as_ref().or(saved.get("port")) {
        Some(FlagSetting { source, values }) if *values != ["6379"] => Err(format!(
            "{source}: `port` is only for `quorate dev`. Give a node `clients`, as HOST:PORT"
        )),
        _ => Ok(()),
    }
}

/// The words for the flags that the command line lacks, and that a variable or the file sets.
fn missing_flags(
    command: &Command,
    given: &ArgMatches,
    mut saved: SavedSettings,
) -> Result<Vec<OsString>, String> {
    let mut added = Vec::new();
    for (name, flag) in flags(command).filter(|(_, flag)| !is_typed(given, flag)) {
        let Some(setting) = variable(name).or_else(|| saved.remove(name)) else { continue };

        let FlagSetting { source, values } = setting;
        added.extend(words(name, flag, &values).map_err(|error| format!("{source}: {error}"))?);
    }
    Ok(added)
}

/// The word `name=value`.
fn assignment(name: impl Into<OsString>, value: impl AsRef<OsStr>) -> OsString {
    let mut word = name.into();
    word.push("=");
    word.push(value);
    word
}

/// In a node's file, `admin` is the address of the node `id`. An operator's command needs both for TLS.
fn name_own_node(command: &Command, saved: &mut SavedSettings) {
    let flag = |wanted| flags(command).find(|(name, _)| *name == wanted).map(|(_, flag)| flag);
    let (Some(admin), None, Some(id)) = (flag("admin"), flag("id"), saved.get("id")) else {
        return;
    };

    let addresses = match saved.get("admin") {
        Some(setting) => setting.values.clone(),
        None => admin.get_default_values().iter().map(OsString::from).collect(),
    };
    let ([saved_id], [address]) = (&id.values[..], &addresses[..]) else { return };
    if address.as_encoded_bytes().contains(&b'=') {
        return;
    }

    let id_value = variable("id").map_or(saved_id.clone(), |it| it.values[0].clone());
    // A template may have a placeholder here, which the node's own command line overrides.
    if id_value.to_string_lossy().trim().parse::<u64>().is_err() {
        return;
    }

    let values = vec![assignment(id_value, address)];
    saved.insert("admin".to_owned(), FlagSetting { source: id.source.clone(), values });
}

fn flags(command: &Command) -> impl Iterator<Item = (&str, &Arg)> {
    let named = command.get_arguments().filter_map(|flag| Some((flag.get_long()?, flag)));
    named.filter(|(name, _)| !["help", "version", "config"].contains(name))
}

/// The flags of this command and of all below it. So one file serves a node and its operator.
fn all_flags(command: &Command) -> Vec<&str> {
    let own = flags(command).map(|(name, _)| name);
    own.chain(command.get_subcommands().flat_map(all_flags)).collect()
}

/// The known name of which this one is probably a misspelling.
fn meant<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let name = name.to_lowercase().replace('_', "-");
    let slips = |it: &str| strsim::damerau_levenshtein(&name, it);

    // A short name is near many other words.
    let near = known.iter().copied().filter(|it| slips(it) <= (it.len() / 3).min(2));
    near.min_by_key(|it| slips(it))
}

/// The words for the command line, if the flag accepts these values.
fn words(name: &str, flag: &Arg, values: &[OsString]) -> Result<Vec<OsString>, String> {
    if values.len() != 1 && !matches!(flag.get_action(), ArgAction::Append) {
        return Err(format!("`{name}` takes one value"));
    }

    if !flag.get_action().takes_values() {
        return match trimmed(flag, &values[0]).to_ascii_lowercase().to_str() {
            Some("true" | "yes" | "on" | "1") => Ok(vec![format!("--{name}").into()]),
            Some("false" | "no" | "off" | "0") => Ok(Vec::new()),
            _ => Err(format!("`{name}` must be true or false")),
        };
    }

    let mut words = Vec::new();
    for value in values {
        let value = trimmed(flag, value);
        check_value(name, flag, value)?;
        words.push(assignment(format!("--{name}"), value));
    }
    Ok(words)
}

/// Spaces and line ends around a value can matter only in a path.
fn trimmed<'a>(flag: &Arg, value: &'a OsStr) -> &'a OsStr {
    value.to_str().filter(|_| !paths::is_path(flag)).map_or(value, |text| text.trim().as_ref())
}

/// Has clap parse this value alone, so that the caller can add the value's source to the error.
fn check_value(name: &str, flag: &Arg, value: &OsStr) -> Result<(), String> {
    let alone = Arg::new("value").value_parser(flag.get_value_parser().clone());
    let alone = alone.ignore_case(flag.is_ignore_case_set());
    let check = Command::new("quorate").no_binary_name(true).arg(alone);

    let parsed = check.try_get_matches_from([OsStr::new("--"), value]);
    parsed.map(drop).map_err(|error| errors::invalid_value(name, &error))
}
