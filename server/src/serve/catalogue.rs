//! `COMMAND` and its subcommands, which describe the table of commands to clients.

use crate::commands::table::{COMMANDS, CommandAccess, CommandGroup, CommandSpec};
use crate::commands::{self, ErrorReply, ParsedCommand, SYNTAX};
use crate::resp::RespReplies;

/// The most commands that one request may ask about.
const MOST_NAMES: usize = 1_000;

/// `name` is `COMMAND` or one of its subcommands, and `words` follow that name.
pub(super) fn describe(
    name: &str,
    words: &[&[u8]],
    replies: &mut RespReplies,
) -> Result<(), ErrorReply> {
    match name {
        "COMMAND|COUNT" => replies.integer(main_commands().count() as i64),
        "COMMAND|LIST" if !words.is_empty() => return Err(SYNTAX.to_owned()),
        "COMMAND|LIST" => {
            replies.array(COMMANDS.len());
            COMMANDS.iter().for_each(|command| replies.bulk(command.name.to_lowercase()));
        }
        "COMMAND|HELP" => {
            let all = commands::named(b"COMMAND").into_iter().flat_map(CommandSpec::subcommands);
            lines(all.map(CommandSpec::usage), replies);
        }
        "COMMAND|DOCS" => docs(words, replies)?,
        "COMMAND|GETKEYS" => {
            let (keys, _) = keys_of(words)?;
            replies.array(keys.len());
            keys.iter().for_each(|key| replies.bulk(key));
        }
        "COMMAND|GETKEYSANDFLAGS" => {
            let (keys, access) = keys_of(words)?;
            replies.array(keys.len());
            for key in keys {
                replies.array(2);
                replies.bulk(key);
                lines([if access == CommandAccess::Read { "RO" } else { "RW" }], replies);
            }
        }
        _ => {
            let asked = look_up(words)?;
            replies.array(asked.len());
            asked.into_iter().for_each(|command| info(command, replies));
        }
    }
    Ok(())
}

fn main_commands() -> impl Iterator<Item = &'static CommandSpec> {
    COMMANDS.iter().filter(|command| !command.name.contains('|'))
}

/// The command with each of these names, or all commands if there is no name.
fn look_up(names: &[&[u8]]) -> Result<Vec<Option<&'static CommandSpec>>, ErrorReply> {
    if names.is_empty() {
        return Ok(main_commands().map(Some).collect());
    }
    if names.len() > MOST_NAMES {
        return Err(format!("ERR ask about at most {MOST_NAMES} commands"));
    }

    let named = |name| COMMANDS.iter().find(|it| it.name.as_bytes().eq_ignore_ascii_case(name));
    Ok(names.iter().copied().map(named).collect())
}

/// `COMMAND DOCS`.
fn docs(names: &[&[u8]], replies: &mut RespReplies) -> Result<(), ErrorReply> {
    let known: Vec<_> = look_up(names)?.into_iter().flatten().collect();
    replies.map(known.len());
    for command in known {
        replies.bulk(command.name.to_lowercase());
        replies.map(2);
        for text in ["summary", &command.usage(), "group", category(command)] {
            replies.bulk(text);
        }
    }
    Ok(())
}

/// The ten facts that Redis 7 has about a command.
fn info(command: Option<&'static CommandSpec>, replies: &mut RespReplies) {
    let Some(command) = command else { return replies.null() };
    replies.array(10);
    replies.bulk(command.name.to_lowercase());
    replies.integer(command.arity as i64);

    let (flag, access_category) = match command.access {
        CommandAccess::Read => (Some("readonly"), Some("@read")),
        CommandAccess::Write => (Some("write"), Some("@write")),
        CommandAccess::Other => (None, None),
    };
    let movable = if command.name.starts_with("EVAL") { Some("movablekeys") } else { None };
    lines(flag.into_iter().chain(movable), replies);
    command.keys.iter().for_each(|position| replies.integer(*position as i64));
    lines(access_category, replies);

    // The command has no tips, and no specifications of keys.
    replies.array(0);
    replies.array(0);

    replies.array(command.subcommands().count());
    command.subcommands().for_each(|inner| info(Some(inner), replies));
}

/// Redis's name of the command's group.
fn category(command: &CommandSpec) -> &'static str {
    match command.group {
        CommandGroup::Strings => "string",
        CommandGroup::Expiry | CommandGroup::Keys => "generic",
        CommandGroup::Hashes => "hash",
        CommandGroup::Scripts => "scripting",
        CommandGroup::Transactions => "transactions",
        CommandGroup::Messages => "pubsub",
        CommandGroup::Connection => "connection",
    }
}

fn keys_of<'a>(words: &[&'a [u8]]) -> Result<(Vec<&'a [u8]>, CommandAccess), ErrorReply> {
    commands::named(words[0]).ok_or("ERR Invalid command specified")?;
    let command = commands::find(words)
        .map_err(|_| "ERR Invalid number of arguments specified for command")?;

    let keys = match (commands::parse(command, &words[1..]), command.keys) {
        (ParsedCommand::Script(script), _) => {
            script.inputs.unwrap_or_default().0.into_iter().map(|key| &key[..]).collect()
        }
        (_, [0, ..]) => return Err("ERR The command has no key arguments".to_owned()),
        (_, [first, last, step]) => {
            let last = usize::try_from(last).unwrap_or(words.len() - 1);
            words[first.unsigned_abs()..=last]
                .iter()
                .step_by(step.unsigned_abs())
                .copied()
                .collect()
        }
    };
    Ok((keys, command.access))
}

fn lines(texts: impl IntoIterator<Item: AsRef<str>>, replies: &mut RespReplies) {
    let texts: Vec<_> = texts.into_iter().collect();
    replies.array(texts.len());
    texts.iter().for_each(|text| replies.simple(text.as_ref()));
}
