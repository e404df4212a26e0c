//! Compares a program with what its releases offered. The tests of each program have a file
//! `interface.txt` with one fact on each line.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

/// Lines of an `interface.txt`.
pub type Facts = BTreeSet<String>;

/// The JSON fields whose first word programs compare with fixed words.
const WORDS: [&str; 4] = ["verdict", "limit", "search", "role"];

/// Fails if a line of the file is no longer true. `offered` gets the program and the *questions*: the left
/// sides of the lines `QUESTION -> ANSWER`, which are written by hand.
///
/// `QUORATE_RECORD=PROGRAM` tests that program instead of `built`, and adds its further facts to the file.
/// `QUORATE_RECORD=1` adds those of `built`.
pub fn hold(file: &Path, built: &str, offered: impl FnOnce(&Path, &[&str]) -> Facts) {
    let record = std::env::var_os("QUORATE_RECORD");
    let program = record.clone().filter(|it| it != "1").map_or_else(|| built.into(), PathBuf::from);
    let text = fs::read_to_string(file).expect("the file exists");
    let questions = text.lines().filter_map(|line| Some(line.split_once(" -> ")?.0));
    let offered = offered(&program, &questions.collect::<Vec<_>>());
    let recorded: Facts = text.lines().map(str::to_owned).collect();
    assert!(!recorded.is_empty(), "{} is empty", file.display());

    // A JSON field without a type may have any type.
    let is_typed = |line: &str| offered.iter().any(|it| it.starts_with(&format!("{line} ")));
    let gone =
        recorded.difference(&offered).filter(|it| !(it.starts_with("json ") && is_typed(it)));
    let (gone, new): (Vec<_>, Vec<_>) = (gone.collect(), offered.difference(&recorded).collect());
    assert!(gone.is_empty(), "not recorded: {new:#?}\nno longer true: {gone:#?}");
    if record.is_some() {
        let added: String = new.iter().map(|fact| format!("{fact}\n")).collect();
        fs::write(file, text + &added).expect("the file is writable");
    }
}

/// The arguments and flags that the help of a command and of its subcommands lists, with their defaults
/// and possible values. `command` begins with the name of the program.
pub fn flags(program: &Path, command: &str, facts: &mut Facts) {
    let mut help = Command::new(program);
    help.args(command.split(' ').skip(1)).arg("-h").env("COLUMNS", "999");
    let help = String::from_utf8(help.output().expect("the program runs").stdout);
    for (section, entry) in entries(&help.expect("it prints text")) {
        let (head, _) = entry.split_once("  ").unwrap_or((&entry, ""));
        let mut words = head.split([' ', ',']).filter(|word| !word.is_empty());
        let name = match section {
            "Commands:" if head == "help" => continue,
            "Commands:" => {
                flags(program, &format!("{command} {head}"), facts);
                continue;
            }
            "Arguments:" => head,
            _ if head.starts_with('-') => words.rfind(|it| it.starts_with('-')).unwrap_or(head),
            _ => continue,
        };
        let value = if head.contains(" <") { " VALUE" } else { "" };
        facts.insert(format!("flag {command} {name}{value}"));
        let short = words.filter(|word| word.starts_with('-'));
        facts.extend(short.map(|short| format!("flag {command} {short} is {name}")));
        let entry = entry.split_whitespace().collect::<Vec<_>>().join(" ");
        let note = |start: &str| Some(entry.split_once(start)?.1.split_once(']')?.0);
        facts.extend(note("[default: ").map(|it| format!("default {command} {name} {it}")));
        let values = note("[possible values: ").into_iter().flat_map(|all| all.split(", "));
        facts.extend(values.map(|it| format!("value {command} {name} {it}")));
    }
}

/// The heading and the text of each entry of a help. Two spaces replace each line break.
fn entries(help: &str) -> Vec<(&str, String)> {
    let (mut section, mut entries) = ("", Vec::<(&str, String)>::new());
    for line in help.lines().filter(|line| !line.trim().is_empty()) {
        let text = line.trim_start();
        match (line.len() - text.len(), entries.last_mut()) {
            (0, _) => section = line,
            (2 | 6, _) => entries.push((section, text.to_owned())),
            (_, Some((_, entry))) => *entry += &format!("  {text}"),
            (_, None) => {}
        }
    }
    entries
}

/// The path and the type of each value. `ID` stands for a node's number, and `null` has no type.
pub fn fields(path: &str, value: &Value, facts: &mut Facts) {
    typed_fields(path, "", value, facts);
}

fn typed_fields(path: &str, arrays: &str, value: &Value, facts: &mut Facts) {
    let kind = match value {
        Value::Object(object) => {
            for (name, value) in object {
                let name = if name.parse::<u64>().is_ok() { "ID" } else { name };
                fields(&format!("{path}.{name}"), value, facts);
                let word = value.as_str().filter(|_| WORDS.contains(&name));
                let word = word.and_then(|text| text.split(' ').next());
                facts.extend(word.map(|word| format!("{path}.{name} is {word}")));
            }
            "object"
        }
        Value::Array(items) => {
            let arrays = format!("{arrays}array of ");
            items.iter().for_each(|item| typed_fields(path, &arrays, item, facts));
            "array"
        }
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Null => return facts.extend([path.to_owned()]),
    };
    facts.insert(format!("{path} {arrays}{kind}"));
}
