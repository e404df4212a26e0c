//! Reads `cases.txt`, and turns its lines into requests.

use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

use crate::client::request;
use crate::inputs::CaseInput;

const CASES: &str = include_str!("cases.txt");
/// A prime. Its multiples visit all numbers below a size, and are far apart.
const STRIDE: u64 = 7_919;

/// A line of `cases.txt`.
pub(crate) struct CommandCase {
    pub(crate) input: CaseInput,
    /// Whether a turn has the commands only once, and no pipeline of them.
    pub(crate) is_once: bool,
    pub(crate) before: &'static str,
    pub(crate) timed: &'static str,
    pub(crate) after: &'static str,
}

/// Requests that a client sends at once.
#[derive(Default)]
pub(crate) struct CasePipeline {
    pub(crate) bytes: Vec<u8>,
    pub(crate) replies: usize,
}

pub(crate) fn all() -> Vec<CommandCase> {
    let mut cases = Vec::new();
    let mut input = None;

    for line in CASES.lines() {
        if let Some(name) = line.strip_prefix("input ") {
            input = CaseInput::ALL.into_iter().find(|it| it.name() == name);
        } else if !line.is_empty() && !line.starts_with('#') && !line.starts_with("not ") {
            cases.push(CommandCase::new(input.expect("a case follows a known input"), line));
        }
    }
    cases
}

/// The commands without a row, each with the reason.
pub(crate) fn exceptions() -> impl Iterator<Item = (&'static str, &'static str)> {
    CASES.lines().filter_map(|line| line.strip_prefix("not ")?.split_once(": "))
}

impl CommandCase {
    fn new(input: CaseInput, line: &'static str) -> CommandCase {
        let once = line.strip_prefix("once ");
        let parts: Vec<&str> = once.unwrap_or(line).split('|').map(str::trim).collect();
        let [before, timed, after] = match parts[..] {
            [timed] => ["", timed, ""],
            [before, timed] => [before, timed, ""],
            [before, timed, after] => [before, timed, after],
            _ => panic!("a case has at most three parts: {line}"),
        };
        CommandCase { input, is_once: once.is_some(), before, timed, after }
    }

    /// Whether the case times this command, or has this input.
    pub(crate) fn has_name(&self, name: &str) -> bool {
        let words = format!("{} ", name.to_uppercase());
        name == self.input.name()
            || self.timed.split("; ").any(|command| format!("{command} ").starts_with(&words))
    }

    /// The requests for one part of this case, once for each of these numbers.
    pub(crate) fn pipeline(&self, part: &str, size: u64, repeats: &[u64]) -> CasePipeline {
        let part = part.replace("{digest}", &self.digest(size));
        let part = with_size(&part, size);

        let mut pipeline = CasePipeline::default();
        for repeat in repeats {
            let commands = part.replace("{any}", &(repeat * STRIDE % size).to_string());
            for command in commands.split_terminator("; ") {
                let words: Vec<&str> = command.split(' ').collect();
                // Each channel gets a confirmation of its own.
                let is_subscription = words[0].ends_with("SUBSCRIBE");
                pipeline.replies += if is_subscription { words.len() - 1 } else { 1 };
                pipeline.bytes.extend(request(words));
            }
        }
        pipeline
    }

    /// The name of the script that the case loads. Empty if it loads none.
    fn digest(&self, size: u64) -> String {
        let Some((_, source)) = self.before.split_once("SCRIPT LOAD ") else {
            return String::new();
        };
        let digest = digest(&SHA1_FOR_LEGACY_USE_ONLY, with_size(source, size).as_bytes());
        digest.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
    }
}

/// Replaces all that depends on the size of the input.
fn with_size(commands: &str, size: u64) -> String {
    let mut expanded = String::new();
    let mut rest = commands;
    while let Some((head, list)) = rest.split_once(" [ ")
        && let Some((words, tail)) = list.split_once(" ]")
    {
        expanded += head;
        for number in 0..size {
            expanded.push(' ');
            expanded += &words.replace("{each}", &number.to_string());
        }
        rest = tail;
    }
    expanded += rest;

    expanded.replace("{size}", &size.to_string()).replace("{text}", &"x".repeat(size as usize))
}
