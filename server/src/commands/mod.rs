//! Knows the commands of Redis that this server has, and translates them into operations of the store.

mod hashes;
pub(crate) mod info;
mod keys;
mod strings;
pub(crate) mod table;

use std::hash::{BuildHasher, RandomState};

use serde_bytes::Bytes;

use self::table::{ABSENT, COMMANDS, CommandGroup, CommandSpec};
use crate::resp::request::{self, integer};
use crate::store::DATABASES;
use crate::store::operation::{StoreOperation, Text};

/// What is wrong with a command, as a reply for the client.
pub(crate) type ErrorReply = String;
type Parsed<'a> = Result<StoreOperation<'a>, ErrorReply>;

/// The version of Redis whose commands this server understands. Clients choose their commands by it.
pub(crate) const REDIS_VERSION: &str = "7.2.0";
pub(crate) const SYNTAX: &str = "ERR syntax error";
const NOT_A_NUMBER: &str = "ERR value is not an integer or out of range";
/// The most bytes of a script.
const LONGEST_SCRIPT: usize = 1 << 20;

/// What a command asks for.
pub(crate) enum ParsedCommand<'a> {
    Store(StoreOperation<'a>),
    Script(ScriptCommand<'a>),
    /// The command concerns the connection or the server, not the data.
    Connection,
    Wrong(ErrorReply),
}

/// A command that needs the interpreter.
pub(crate) struct ScriptCommand<'a> {
    /// The source, or its digest.
    pub(crate) script: Text<'a>,
    pub(crate) is_digest: bool,
    /// `KEYS` and `ARGV`. `SCRIPT LOAD` has none, and only compiles the script.
    pub(crate) inputs: Option<(Vec<Text<'a>>, Vec<Text<'a>>)>,
    pub(crate) may_write: bool,
}

/// The request's command, if the server has it and the number of words is right. Redis checks this much
/// before it queues a command in a transaction.
pub(crate) fn find(words: &[&[u8]]) -> Result<&'static CommandSpec, ErrorReply> {
    let mut command = named(words[0]).ok_or_else(|| unknown(words))?;

    if let Some(second) = words.get(1)
        && command.subcommands().next().is_some()
    {
        command = subcommand(command, second)?;
    }

    let count = words.len().cast_signed();
    let fits = if command.arity < 0 { count >= -command.arity } else { count == command.arity };
    if fits { Ok(command) } else { Err(wrong_arguments(command.name)) }
}

fn subcommand(
    parent: &'static CommandSpec,
    word: &[u8],
) -> Result<&'static CommandSpec, ErrorReply> {
    let second_word = |command: &'static CommandSpec| &command.name[parent.name.len() + 1..];
    if let Some(command) = parent.subcommands().find(|&it| is(second_word(it), word)) {
        return Ok(command);
    }

    if is("HELP", word) {
        let all: Vec<&str> = parent.subcommands().map(second_word).collect();
        let all = all.join(", ");
        return Err(format!("ERR this server has no help, and these subcommands: {all}"));
    }
    Err(format!("ERR unknown subcommand '{}'. Try {} HELP.", shown(word), parent.name))
}

/// The command with this first word.
pub(crate) fn named(word: &[u8]) -> Option<&'static CommandSpec> {
    COMMANDS.iter().find(|command| is(command.name, word)).filter(|it| !it.name.contains('|'))
}

fn unknown(words: &[&[u8]]) -> ErrorReply {
    let arguments: String =
        words[1..].iter().take(8).map(|word| format!("'{}' ", shown(word))).collect();
    let name = shown(words[0]);
    let why = why_absent(words[0]).unwrap_or_default();
    format!("ERR unknown command '{name}', with args beginning with: {arguments}{why}")
}

/// Explains why the server lacks a command of Redis, if it leaves out its whole group.
pub(crate) fn why_absent(word: &[u8]) -> Option<String> {
    let (what, _) = ABSENT.iter().find(|(_, names)| names.split(' ').any(|it| is(it, word)))?;
    Some(format!("(Quorate is a store for coordination: it has no {what})"))
}

/// What the command asks for. `command` comes from [`find`].
pub(crate) fn parse<'a>(command: &CommandSpec, arguments: &[&'a [u8]]) -> ParsedCommand<'a> {
    let texts = || arguments.iter().map(|argument| Bytes::new(argument)).collect();

    let parsed = match (command.group, command.name) {
        (CommandGroup::Strings, name) => strings::parse(name, texts()).map(ParsedCommand::Store),
        (CommandGroup::Expiry, name) => {
            strings::parse_expiry(name, texts()).map(ParsedCommand::Store)
        }
        (CommandGroup::Keys, name) => keys::parse(name, texts()).map(ParsedCommand::Store),
        (CommandGroup::Hashes, name) => hashes::parse(name, texts()).map(ParsedCommand::Store),
        (CommandGroup::Scripts, name) => parse_script(name, texts()),
        (CommandGroup::Messages, "PUBLISH") => {
            let channel = Bytes::new(arguments[0]);
            let payload = Bytes::new(arguments[1]);
            Ok(ParsedCommand::Store(StoreOperation::Publish { channel, payload }))
        }
        (CommandGroup::Transactions | CommandGroup::Messages | CommandGroup::Connection, _) => {
            Ok(ParsedCommand::Connection)
        }
    };
    parsed.unwrap_or_else(ParsedCommand::Wrong)
}

/// A request whose command the server has.
pub(crate) struct KnownRequest<'a> {
    pub(crate) command: &'static CommandSpec,
    /// All words, from the command's name on.
    pub(crate) words: Vec<&'a [u8]>,
    pub(crate) parsed: ParsedCommand<'a>,
    /// The number of its bytes.
    pub(crate) length: usize,
}

impl KnownRequest<'_> {
    pub(crate) fn begins_transaction(&self) -> bool {
        matches!(self.command.name, "WATCH" | "MULTI")
    }
}

/// The requests up to the first one that [`find`] refuses.
pub(crate) fn known(mut requests: &[u8]) -> impl Iterator<Item = KnownRequest<'_>> {
    std::iter::from_fn(move || {
        let (words, length) = request::arguments(requests)?;
        let command = find(&words).ok()?;
        requests = &requests[length..];

        let parsed = parse(command, &words[1..]);
        Some(KnownRequest { command, words, parsed, length })
    })
}

fn parse_script<'a>(name: &str, texts: Vec<Text<'a>>) -> Result<ParsedCommand<'a>, ErrorReply> {
    let (script, inputs) = match (name, &texts[..]) {
        ("SCRIPT|EXISTS", [_, digests @ ..]) => {
            return Ok(ParsedCommand::Store(StoreOperation::HasScripts(digests.to_vec())));
        }
        ("SCRIPT|FLUSH", [_, options @ ..]) if is_flush_mode(options) => {
            return Ok(ParsedCommand::Store(StoreOperation::FlushScripts));
        }
        ("SCRIPT|FLUSH", _) => return Err("ERR SCRIPT FLUSH only support SYNC|ASYNC option".into()),
        ("SCRIPT|LOAD", [_, script]) => (*script, None),
        (_, [script, count, rest @ ..]) => {
            let Ok(count) = usize::try_from(number(count)?) else {
                return Err("ERR Number of keys can't be negative".into());
            };
            let too_many = "ERR Number of keys can't be greater than number of args";
            let (keys, arguments) = rest.split_at_checked(count).ok_or(too_many)?;
            (*script, Some((keys.to_vec(), arguments.to_vec())))
        }
        _ => return Err(wrong_arguments(name)),
    };

    if script.len() > LONGEST_SCRIPT {
        return Err(format!("ERR the script is too long: the limit is {LONGEST_SCRIPT} bytes"));
    }

    let is_digest = name.starts_with("EVALSHA");
    let may_write = !name.ends_with("_RO");
    Ok(ParsedCommand::Script(ScriptCommand { script, is_digest, inputs, may_write }))
}

/// Whether these are valid options of a command that flushes. They make no difference here.
fn is_flush_mode(options: &[Text<'_>]) -> bool {
    options.len() <= 1 && options.iter().all(|mode| keyword(mode, &["SYNC", "ASYNC"]).is_some())
}

fn pairs<'a>(name: &str, texts: &[Text<'a>]) -> Result<Vec<(Text<'a>, Text<'a>)>, ErrorReply> {
    match texts.as_chunks() {
        (pairs, []) => Ok(pairs.iter().map(|[name, value]| (*name, *value)).collect()),
        _ => Err(wrong_arguments(name)),
    }
}

fn database(text: Text<'_>) -> Result<u8, ErrorReply> {
    match u8::try_from(number(text)?) {
        Ok(database) if usize::from(database) < DATABASES => Ok(database),
        _ => Err("ERR DB index is out of range".to_owned()),
    }
}

/// A random number. It is part of the operation, so every node makes the same choice.
pub(crate) fn seed() -> u64 {
    RandomState::new().hash_one(0)
}

fn is(name: &str, word: &[u8]) -> bool {
    name.as_bytes().eq_ignore_ascii_case(word)
}

fn number(text: Text<'_>) -> Result<i64, ErrorReply> {
    integer(text).ok_or_else(|| NOT_A_NUMBER.to_owned())
}

/// Which of the names the word is, in any case.
pub(crate) fn keyword(word: &[u8], names: &[&'static str]) -> Option<&'static str> {
    names.iter().copied().find(|name| is(name, word))
}

/// The beginning of a client's word, for an error.
pub(crate) fn shown(word: &[u8]) -> String {
    String::from_utf8_lossy(&word[..word.len().min(128)]).into_owned()
}

/// The reply of Redis to too few or too many arguments.
pub(crate) fn wrong_arguments(name: &str) -> ErrorReply {
    format!("ERR wrong number of arguments for '{}' command", name.to_lowercase())
}
