//! Takes the flags that the command line lacks from `QUORATE_*` variables, and then from a TOML file. The
//! flags come from the definition of the command line.

use std::any::TypeId;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command};
use rustix::fs::{Access, access};
use toml::de::{DeTable, DeValue};

use crate::secrets::{hide_secret, read_secret};

/// A wrong setting that shows only during the start. The program exits with 2, because a restart cannot help.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct WrongSetting(pub(crate) String);

/// The values of a flag, and where they come from.
struct FlagSetting {
    source: String,
    values: Vec<OsString>,
}

/// The arguments with the flags that they lack. Adds to `warnings` what the log should say once it runs.
pub(crate) fn complete(
    mut definition: Command,
    mut arguments: Vec<OsString>,
    warnings: &mut Vec<String>,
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

    let mut saved = match config_file(given, warnings) {
        Some(file) => read(file.as_ref(), &definition)?,
        None => BTreeMap::new(),
    };
    if command.get_name() == "serve"
        && let Some(FlagSetting { source, .. }) = saved.get("port")
    {
        warnings.push(format!(
            "{source}: `port` is only for `quorate dev`, and has no effect here. `clients` sets the address"
        ));
    }
    name_own_node(command, &mut saved);

    let added = missing_flags(command, given, saved)?;
    let end = arguments.iter().position(|word| word == "--").unwrap_or(arguments.len());
    arguments.splice(end..end, added);
    Ok(with_homes(command, arguments, warnings))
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

fn config_file(given: &ArgMatches, warnings: &mut Vec<String>) -> Option<OsString> {
    let file = match given.get_one::<PathBuf>("config") {
        Some(file) => file.into(),
        None => variable("config")?.values[0].clone(),
    };
    Some(at_home(&file, warnings))
}

/// The words for the flags that the command line lacks, and that a variable or the file sets.
fn missing_flags(
    command: &Command,
    given: &ArgMatches,
    mut saved: BTreeMap<String, FlagSetting>,
) -> Result<Vec<OsString>, String> {
    let mut added = Vec::new();
    for (name, flag) in flags(command) {
        if given.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine) {
            continue;
        }
        let Some(setting) = variable(name).or_else(|| saved.remove(name)) else { continue };

        let FlagSetting { source, values } = setting;
        added.extend(words(name, flag, &values).map_err(|error| format!("{source}: {error}"))?);
    }
    Ok(added)
}

/// Replaces `~` in the paths. No shell does that in a file, in a systemd unit, or after `--data=`.
fn with_homes(
    command: &Command,
    mut arguments: Vec<OsString>,
    warnings: &mut Vec<String>,
) -> Vec<OsString> {
    let is_path = |flag: &Arg| flag.get_value_parser().type_id() == TypeId::of::<PathBuf>();
    for (name, _) in flags(command).filter(|(_, flag)| is_path(flag)) {
        let alone = format!("--{name}");
        let joined = format!("--{name}=");

        for at in 1..arguments.len() {
            if arguments[at - 1] == *alone {
                arguments[at] = at_home(&arguments[at], warnings);
            } else if let Some(path) =
                arguments[at].to_str().and_then(|it| it.strip_prefix(&joined))
            {
                arguments[at] = assignment(format!("--{name}"), at_home(path.as_ref(), warnings));
            }
        }
    }
    arguments
}

/// The word `name=value`.
fn assignment(name: impl Into<OsString>, value: impl AsRef<OsStr>) -> OsString {
    let mut word = name.into();
    word.push("=");
    word.push(value);
    word
}

/// A path that exists with the name `~` stays, because an earlier version may have put data there.
fn at_home(path: &OsStr, warnings: &mut Vec<String>) -> OsString {
    let path = Path::new(path);
    let Ok(rest) = path.strip_prefix("~") else { return path.into() };
    if path.exists() {
        return path.into();
    }

    // A system user often has a home directory that does not exist. Release 4 has created it where it could.
    match std::env::home_dir().filter(|home| can_exist(home)) {
        Some(home) => home.join(rest).into(),
        None => {
            let why =
                "this user has no home directory, so `~` is a folder in the working directory";
            warnings.push(format!("{}: {why}", path.display()));
            path.into()
        }
    }
}

/// Whether the directory exists, or this process may create it.
fn can_exist(directory: &Path) -> bool {
    let Some(nearest) = directory.ancestors().find(|it| it.exists()) else { return true };
    nearest.is_dir() && (nearest == directory || access(nearest, Access::WRITE_OK).is_ok())
}

/// In a node's file, `admin` is the address of the node `id`. An operator's command needs both for TLS.
fn name_own_node(command: &Command, saved: &mut BTreeMap<String, FlagSetting>) {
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

/// Whether this command or one below it has the flag. So one file serves a node and its operator.
fn is_known(command: &Command, key: &str) -> bool {
    flags(command).any(|(name, _)| name == key)
        || command.get_subcommands().any(|inner| is_known(inner, key))
}

/// The names of the `QUORATE_*` variables that set nothing. They are no error, because Kubernetes sets such
/// variables for a service that is named `quorate`.
pub(crate) fn unknown_variables(definition: &Command) -> Vec<String> {
    let sets_nothing = |name: &String| {
        let Some(flag) = name.strip_prefix("QUORATE_") else { return false };
        let flag = flag.to_lowercase().replace('_', "-");
        flag != "config" && flag != "password" && !is_known(definition, &flag)
    };

    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    names.filter(sets_nothing).collect()
}

/// An empty variable counts as unset. So does the URL that Kubernetes puts into `QUORATE_PORT`.
fn variable(flag: &str) -> Option<FlagSetting> {
    let source = format!("QUORATE_{}", flag.to_uppercase().replace('-', "_"));
    let value = std::env::var_os(&source).filter(|value| !value.is_empty())?;

    let is_url = value.to_str().is_some_and(|text| text.contains("://"));
    if flag == "port" && is_url {
        return None;
    }
    Some(FlagSetting { source, values: vec![hide_secret(value)] })
}

/// The words for the command line, if the flag accepts these values.
fn words(name: &str, flag: &Arg, values: &[OsString]) -> Result<Vec<OsString>, String> {
    if values.len() != 1 && !matches!(flag.get_action(), ArgAction::Append) {
        return Err(format!("`{name}` takes one value"));
    }

    if !flag.get_action().takes_values() {
        return match values[0].to_ascii_lowercase().to_str() {
            Some("true" | "yes" | "on" | "1") => Ok(vec![format!("--{name}").into()]),
            Some("false" | "no" | "off" | "0") => Ok(Vec::new()),
            _ => Err(format!("`{name}` must be true or false")),
        };
    }

    let mut words = Vec::new();
    for value in values {
        check_value(name, flag, value)?;
        words.push(assignment(format!("--{name}"), value));
    }
    Ok(words)
}

/// Has clap parse this value alone, so that the caller can add the value's source to the error.
fn check_value(name: &str, flag: &Arg, value: &OsStr) -> Result<(), String> {
    let alone = Arg::new("value").value_parser(flag.get_value_parser().clone());
    let check = Command::new("quorate").no_binary_name(true).arg(alone);
    let Err(error) = check.try_get_matches_from([OsStr::new("--"), value]) else { return Ok(()) };

    let text = error.to_string().replace("[value]", name);
    let first_paragraph = text.trim_start_matches("error: ").split("\n\n").next();
    Err(first_paragraph.unwrap_or_default().to_owned())
}

/// The settings of a file, by the names of their flags.
fn read(file: &Path, definition: &Command) -> Result<BTreeMap<String, FlagSetting>, String> {
    let bytes = read_secret("settings", file)?;
    let text = String::from_utf8(bytes).map_err(|_| format!("{} is not UTF-8", file.display()))?;
    let at = |offset: usize| {
        let line = 1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count();
        format!("{}, line {line}", file.display())
    };

    // The parser's own text quotes the line, which may hold a password by mistake.
    let table = DeTable::parse(&text).map_err(|error| {
        format!("{}: {}", at(error.span().unwrap_or_default().start), error.message())
    })?;
    let mut entries: Vec<_> = table.get_ref().iter().collect();
    entries.sort_by_key(|(key, _)| key.span().start);

    // A file without any setting may be a password such as `abc=123`, so no error quotes its keys.
    let mut names = entries.iter().map(|(key, _)| key.get_ref().replace('_', "-"));
    let may_quote = names.any(|name| is_known(definition, &name));

    let mut settings = BTreeMap::new();
    for (key, value) in entries {
        let name = key.get_ref().replace('_', "-");
        let source = at(key.span().start);
        if !is_known(definition, &name) {
            let advice = match &name[..] {
                "password" => "Put the password into a file, and name that with `password-file`",
                _ => "The keys are the flags that `quorate serve --help` lists",
            };
            let quoted = if may_quote { format!(" `{}`", key.get_ref()) } else { String::new() };
            return Err(format!("{source}: unknown key{quoted}. {advice}"));
        }

        let Some(values) = texts(value.get_ref()) else {
            return Err(format!("{source}: `{name}` needs a string, a number or a list of these"));
        };
        let values = values.into_iter().map(OsString::from).map(hide_secret).collect();
        let setting = FlagSetting { source: source.clone(), values };
        if settings.insert(name.clone(), setting).is_some() {
            return Err(format!("{source}: `{name}` is set twice"));
        }
    }
    Ok(settings)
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
