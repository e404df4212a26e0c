//! Parses the values that name a file or a folder.

use std::any::TypeId;
use std::path::{Path, PathBuf};

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{Arg, Command};

use crate::secrets::BadValue;

/// Judges a `--data` as it was typed.
pub(crate) type DataCheck = fn(&Path) -> Result<(), BadValue>;

/// Gives every path of this command, and of all below it, to [`resolve`].
pub(crate) fn resolve_all(command: Command, check_data: DataCheck) -> Command {
    let with_parser = |flag: Arg| {
        if !is_path(&flag) {
            return flag;
        }

        let is_data = flag.get_id() == "data";
        flag.value_parser(PathBufValueParser::new().try_map(move |path: PathBuf| {
            if is_data {
                check_data(&path)?;
            }
            resolve(path)
        }))
    };
    command.mut_args(with_parser).mut_subcommands(|inner| resolve_all(inner, check_data))
}

pub(super) fn is_path(flag: &Arg) -> bool {
    flag.get_value_parser().type_id() == TypeId::of::<PathBuf>()
}

/// Replaces `~`, which no shell does in a file, in a systemd unit, or after `--data=`. Refuses a new name that is
/// hardly meant as one, because a command would create it and print it.
pub(super) fn resolve(path: PathBuf) -> Result<PathBuf, BadValue> {
    let path = match path.strip_prefix("~") {
        Ok(rest) => {
            let homeless = BadValue("this user has no home directory: write the path without `~`");
            std::env::home_dir().ok_or(homeless)?.join(rest)
        }
        Err(_) => path,
    };
    if path.exists() {
        return Ok(path);
    }

    let text = path.to_string_lossy();
    if looks_like_secret(&text) {
        return Err(BadValue("it looks like a key or a URL. Give a file's path, not its content"));
    }
    if text.trim() != text || text.starts_with(['"', '\'']) || text.contains(char::is_control) {
        return Err(BadValue("the path has quotes, spaces or a line end around it: remove them"));
    }
    Ok(path)
}

/// PEM text, a URL, or `USER:PASSWORD@HOST:PORT`.
pub(crate) fn looks_like_secret(text: &str) -> bool {
    let has_port =
        |host: &str| host.rsplit_once(':').is_some_and(|(_, it)| it.parse::<u16>().is_ok());
    let has_login =
        text.rsplit_once('@').is_some_and(|(user, host)| user.contains(':') && has_port(host));

    let marks = ["-----BEGIN", "KEY-----", "CERTIFICATE-----", "://"];
    has_login || marks.iter().any(|mark| text.contains(mark))
}
