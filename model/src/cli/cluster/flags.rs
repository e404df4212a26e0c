//! Makes a flag of each setting of a cluster.

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};
use quorate_checker::slices::custom::{Form, SETTINGS, SettingRow};

/// The settings that flags have given, with their values.
pub(super) struct SettingFlags(pub(super) Vec<(&'static str, String)>);

impl SettingFlags {
    /// The value of this setting, if a flag has given one.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(given, _)| *given == name).map(|(_, value)| value.as_str())
    }
}

/// The flag that turns a switch off. Clap keeps names for the life of the process.
fn negated(row: &SettingRow) -> &'static str {
    format!("no-{}", row.name).leak()
}

fn flags(row: &SettingRow) -> Vec<Arg> {
    let flag = |name| Arg::new(name).long(name).help(row.help).help_heading(row.heading);
    let value = |name| flag(row.name).value_name(name).allow_negative_numbers(true);

    match row.form {
        // The help shows the flag that changes the default. The other one overrides a file or a slice.
        Form::Switch { on } => {
            let what = row.help.trim_start_matches("Whether ");
            let yes = flag(row.name).hide(on).help(format!("Turn on: {what}"));
            let no = flag(negated(row)).hide(!on).help(format!("Turn off: {what}"));
            [yes, no.conflicts_with(row.name)].map(|it| it.action(ArgAction::SetTrue)).into()
        }
        Form::Value(name) => vec![value(name)],
        Form::List(name, _) => vec![value(name).action(ArgAction::Append)],
    }
}

/// The value of a setting, if one of its flags was given.
fn given_value(row: &SettingRow, matches: &ArgMatches) -> Option<String> {
    match row.form {
        Form::Switch { .. } if matches.get_flag(row.name) => Some("true".to_owned()),
        Form::Switch { .. } if matches.get_flag(negated(row)) => Some("false".to_owned()),
        Form::Switch { .. } => None,
        Form::Value(_) => matches.get_one::<String>(row.name).cloned(),
        Form::List(_, separator) => {
            let items: Vec<String> = matches.get_many(row.name)?.cloned().collect();
            Some(items.join(&separator.to_string()))
        }
    }
}

impl Args for SettingFlags {
    fn augment_args(command: Command) -> Command {
        command.args(SETTINGS.iter().flat_map(flags))
    }

    fn augment_args_for_update(command: Command) -> Command {
        SettingFlags::augment_args(command)
    }
}

impl FromArgMatches for SettingFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<SettingFlags, clap::Error> {
        let given = SETTINGS.iter().filter_map(|row| Some((row.name, given_value(row, matches)?)));
        Ok(SettingFlags(given.collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        SettingFlags::from_arg_matches(matches).map(|flags| *self = flags)
    }
}
