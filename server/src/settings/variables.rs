//! Reads the `QUORATE_*` variables, and tells a misspelt one from other programs' variables.

use clap::Command;

use super::{FlagSetting, all_flags, flags, meant};

const PREFIX: &str = "QUORATE_";
/// What Redis and its images call the password.
const PASSWORD_SYNONYMS: [&str; 3] = ["PASS", "REQUIREPASS", "REDIS_PASSWORD"];

/// An empty variable counts as unset.
pub(super) fn variable(flag: &str) -> Option<FlagSetting> {
    let source = name_of(flag);
    let value = std::env::var_os(&source).filter(|value| !value.is_empty())?;

    let is_ours = !is_from_kubernetes(&source, &value.to_string_lossy());
    is_ours.then(|| FlagSetting { source, values: vec![value] })
}

/// The names of the `QUORATE_*` variables that set nothing, apart from the ones that Kubernetes sets.
pub(crate) fn unknown_variables(definition: &Command) -> Vec<String> {
    let known: Vec<String> = settings(definition).into_iter().map(name_of).collect();

    let all =
        std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value)));
    let unknown = all.filter(|(name, value)| {
        let is_ours = !value.is_empty() && !is_from_kubernetes(name, &value.to_string_lossy());
        name.starts_with(PREFIX) && is_ours && !known.contains(name)
    });
    unknown.map(|(name, _)| name).collect()
}

/// A default would take the place of a misspelt setting of this command: another directory, another cluster, or no
/// password. Any other unknown variable may belong to the operator's own scripts.
pub(super) fn refuse_misspellings(
    definition: &Command,
    command: &Command,
    lacks_password: bool,
) -> Result<(), String> {
    let mut used: Vec<&str> = flags(command).map(|(name, _)| name).chain(["config"]).collect();
    if used.contains(&"password-file") {
        used.push("password");
    }

    for name in unknown_variables(definition) {
        let setting = &name[PREFIX.len()..];
        let password =
            (lacks_password && PASSWORD_SYNONYMS.contains(&setting)).then_some("password");
        if let Some(flag) = meant(setting, &used).or(password) {
            let right = name_of(flag);
            return Err(format!("{name} sets nothing. Rename it to {right}, or unset it"));
        }
    }
    Ok(())
}

fn settings(definition: &Command) -> Vec<&str> {
    [all_flags(definition), vec!["config", "password"]].concat()
}

fn name_of(flag: &str) -> String {
    format!("{PREFIX}{}", flag.to_uppercase().replace('-', "_"))
}

/// Kubernetes describes each service in variables. For the service `quorate`, these are `QUORATE_SERVICE_HOST`,
/// `QUORATE_SERVICE_PORT…`, `QUORATE_PORT_6379_TCP…`, and `QUORATE_PORT` with a URL.
fn is_from_kubernetes(name: &str, value: &str) -> bool {
    let has_number = |(_, rest): (&str, &str)| rest.starts_with(|it: char| it.is_ascii_digit());
    name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || name.rsplit_once("_PORT_").is_some_and(has_number)
        || name.ends_with("_PORT") && value.contains("://")
}
