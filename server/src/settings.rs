//! Takes the flags that the command line lacks from `QUORATE_*` variables, and then from a TOML file. The
//! flags come from the definition of the command line.

use std::any::TypeId;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, Command};
use rustix::fs::{Access, access};
use toml::de::{DeTable, DeValue};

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
    let (mut command, mut given) = (&definition, &matches);
    while let Some((name, inner)) = given.subcommand() {
        (command, given) = (command.find_subcommand(name).unwrap_or(command), inner);
    }
    if command.has_subcommands() {
        return Ok(arguments);
    }
    let file = given.get_one::<PathBuf>("config").cloned();
    let file = file.or_else(|| variable("config").map(|setting| setting.values[0].clone().into()));
    let file = file.map(|file| at_home(file.as_os_str(), warnings));
    let mut saved = file.map_or(Ok(BTreeMap::new()), |file| read(file.as_ref(), &definition))?;
    if let Some(FlagSetting { source, .. }) =
        saved.get("port").filter(|_| command.get_name() == "serve")
    {
        warnings.push(format!(
            "{source}: `port` is only for `quorate dev`, and has no effect here. `clients` sets the address"
        ));
    }
    name_own_node(command, &mut saved);
    let mut added = Vec::new();
    for (name, flag) in flags(command) {
        if given.value_source(flag.get_id().as_str()) != Some(ValueSource::CommandLine)
            && let Some(setting) = variable(name).or_else(|| saved.remove(name))
        {
            added.extend(
                words(name, flag, &setting.values)
                    .map_err(|error| format!("{}: {error}", setting.source))?,
            );
        }
    }
    let end = arguments.iter().position(|word| word == "--").unwrap_or(arguments.len());
    arguments.splice(end..end, added);
    Ok(with_homes(command, arguments, warnings))
}

/// Replaces `~` in the paths. No shell does that in a file, in a systemd unit, or after `--data=`.
fn with_homes(
    command: &Command,
    mut arguments: Vec<OsString>,
    warnings: &mut Vec<String>,
) -> Vec<OsString> {
    let is_path = |flag: &Arg| flag.get_value_parser().type_id() == TypeId::of::<PathBuf>();
    for (name, _) in flags(command).filter(|(_, flag)| is_path(flag)) {
        let (alone, joined) = (format!("--{name}"), format!("--{name}="));
        for at in 1..arguments.len() {
            if arguments[at - 1] == *alone {
                arguments[at] = at_home(&arguments[at], warnings);
            } else if let Some(path) =
                arguments[at].to_str().and_then(|it| it.strip_prefix(&joined))
            {
                arguments[at] =
                    [joined.as_ref(), &*at_home(path.as_ref(), warnings)].into_iter().collect();
            }
        }
    }
    arguments
}

/// A path that exists with the name `~` stays, because an earlier version may have put data there.
fn at_home(path: &OsStr, warnings: &mut Vec<String>) -> OsString {
    let path = Path::new(path);
    let Some(rest) = path.strip_prefix("~").ok().filter(|_| !path.exists()) else {
        return path.into();
    };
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
    let nearest = directory.ancestors().find(|it| it.exists());
    nearest
        .is_none_or(|it| it.is_dir() && (it == directory || access(it, Access::WRITE_OK).is_ok()))
}

/// In a node's file, `admin` is the address of the node `id`. An operator's command needs both for TLS.
fn name_own_node(command: &Command, saved: &mut BTreeMap<String, FlagSetting>) {
    let flag = |wanted| flags(command).find(|(name, _)| *name == wanted).map(|(_, flag)| flag);
    let (Some(admin), None, Some(id)) = (flag("admin"), flag("id"), saved.get("id")) else {
        return;
    };
    let addresses = saved.get("admin").map_or_else(
        || admin.get_default_values().iter().map(OsString::from).collect(),
        |setting| setting.values.clone(),
    );
    if let ([id_value], [address]) = (&id.values[..], &addresses[..])
        && !address.as_encoded_bytes().contains(&b'=')
    {
        let id_value = variable("id").map_or(id_value.clone(), |it| it.values[0].clone());
        // A template may have a placeholder here, which the node's own command line overrides.
        if id_value.to_string_lossy().trim().parse::<u64>().is_err() {
            return;
        }
        let values =
            vec![[&id_value, &"=".into(), address].into_iter().map(OsString::as_os_str).collect()];
        saved.insert("admin".to_owned(), FlagSetting { source: id.source.clone(), values });
    }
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
    let is_unknown =
        |flag: String| !["config", "password"].contains(&&*flag) && !is_known(definition, &flag);
    let flag = |name: &str| Some(name.strip_prefix("QUORATE_")?.to_lowercase().replace('_', "-"));
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    names.filter(|name| flag(name).is_some_and(is_unknown)).collect()
}

/// An empty variable counts as unset. So does the URL that Kubernetes puts into `QUORATE_PORT`.
fn variable(flag: &str) -> Option<FlagSetting> {
    let source = format!("QUORATE_{}", flag.to_uppercase().replace('-', "_"));
    let value = std::env::var_os(&source).filter(|value| !value.is_empty())?;
    let is_url = value.to_str().is_some_and(|text| text.contains("://"));
    (flag != "port" || !is_url).then(|| FlagSetting { source, values: vec![value] })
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
    let alone = Arg::new("value").value_parser(flag.get_value_parser().clone());
    let check = Command::new("quorate").no_binary_name(true).arg(alone);
    let word = |value: &OsString| {
        check.clone().try_get_matches_from(["--".into(), value.clone()]).map_err(|error| {
            let text = error.to_string().replace("[value]", name);
            text.trim_start_matches("error: ").split("\n\n").next().unwrap_or_default().to_owned()
        })?;
        Ok([format!("--{name}=").as_ref(), value.as_os_str()].into_iter().collect())
    };
    values.iter().map(word).collect()
}

/// The settings of a file, by the names of their flags.
fn read(file: &Path, definition: &Command) -> Result<BTreeMap<String, FlagSetting>, String> {
    let text = std::fs::read_to_string(file)
        .map_err(|error| format!("cannot read {}: {error}", file.display()))?;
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
    let mut settings = BTreeMap::new();
    for (key, value) in entries {
        let (name, source) = (key.get_ref().replace('_', "-"), at(key.span().start));
        if !is_known(definition, &name) {
            let advice = match &name[..] {
                "password" => "Put the password into a file, and name that with `password-file`",
                _ => "The keys are the flags that `quorate serve --help` lists",
            };
            return Err(format!("{source}: unknown key `{}`. {advice}", key.get_ref()));
        }
        let values: Option<Vec<String>> = match value.get_ref() {
            DeValue::Array(all) => all.iter().map(|it| scalar(it.get_ref())).collect(),
            DeValue::Table(all) => all
                .iter()
                .map(|(key, it)| Some(format!("{}={}", key.get_ref(), scalar(it.get_ref())?)))
                .collect(),
            value => scalar(value).map(|text| vec![text]),
        };
        let values = values
            .ok_or(format!("{source}: `{name}` needs a string, a number or a list of these"))?;
        let setting = FlagSetting {
            source: source.clone(),
            values: values.into_iter().map(Into::into).collect(),
        };
        if settings.insert(name.clone(), setting).is_some() {
            return Err(format!("{source}: `{name}` is set twice"));
        }
    }
    Ok(settings)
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
