//! Runs the commands of README.md and `docs/` that are shown in a `console` block, and compares the output.
//!
//! A command starts with `$`, and its output follows. `…` stands for any text. Times may differ. A command
//! without output must succeed.
//! - After `<!-- waits for Ctrl-C -->`, a command is stopped when it says that it waits.
//! - After `<!-- broken by MUTANT -->`, the reader has broken a rule by hand. The mutant does the same.
//! - `sed` and `git` run in a copy of the rules. So does the checker, and it writes its files there.
//! - After `<!-- saved as NAME -->`, the next block is a file in that folder.
//! - The commands of `docs/operate` and the tutorial have tests of their own, in `server/tests` and `tests/system`.

#![allow(missing_docs)]

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use quorate_test_support::manual;

/// The last line of a command that waits for its end.
const WAITS: &str = "Press Ctrl-C to stop.";

/// The number of commands that run here. It reveals a page or a block that is no longer found.
const COMMANDS: usize = 33;

/// How a command begins, and the program that it runs.
const PROGRAMS: [(&str, &str); 4] = [
    ("cargo run --release -p quorate-model -- ", "quorate-model"),
    ("quorate-model ", "quorate-model"),
    ("cargo run -p quorate-actors -- ", "quorate-actors"),
    ("cargo run -p quorate-actors", "quorate-actors"),
];

/// A command with the output that the document shows.
#[derive(Debug, Default, PartialEq)]
struct Example {
    command: String,
    waits: bool,
    /// The mutant that does what the reader did by hand.
    mutant: Option<String>,
    output: Vec<String>,
}

fn examples(text: &str) -> Vec<Example> {
    let (mut examples, mut inside) = (Vec::new(), false);
    let (mut waits, mut mutant) = (false, None);
    for line in text.lines() {
        match line {
            "```console" => inside = true,
            "```" if inside => (inside, waits, mutant) = (false, false, None),
            "<!-- waits for Ctrl-C -->" => waits = true,
            _ if !inside => {
                let name =
                    line.strip_prefix("<!-- broken by ").and_then(|it| it.strip_suffix(" -->"));
                mutant = name.map(str::to_owned).or(mutant);
            }
            _ => match line.strip_prefix("$ ") {
                Some(command) => examples.push(Example {
                    command: command.to_owned(),
                    waits,
                    mutant: mutant.clone(),
                    output: Vec::new(),
                }),
                None => {
                    let example = examples.last_mut().expect("output follows a command");
                    example.output.push(line.to_owned());
                }
            },
        }
    }
    examples
}

/// What the command prints, if it runs the checker.
fn printed(example: &Example, folder: &Path) -> Option<String> {
    let (name, rest) = PROGRAMS
        .iter()
        .find_map(|(prefix, name)| Some((name, example.command.strip_prefix(prefix)?)))?;
    let program = match *name {
        "quorate-actors" => quorate_test_support::cargo::actors_program(),
        _ => PathBuf::from(env!("CARGO_BIN_EXE_quorate-model")),
    };
    let in_repository = |word: &str| match word.starts_with("model/tests/fixtures/") {
        true => root().join(word).display().to_string(),
        false => word.to_owned(),
    };
    let words = rest.split_whitespace().map(|word| in_repository(word.trim_matches('\'')));
    let words: Vec<String> = words.collect();
    let mut arguments: Vec<&str> = words.iter().map(String::as_str).collect();
    if let Some(mutant) = &example.mutant {
        // The mutant says itself which claim it breaks.
        if let Some(claim) = arguments.iter().position(|argument| *argument == "--claim") {
            arguments.drain(claim..claim + 2);
        }
        arguments.extend(["--mutant", mutant]);
    }
    if example.waits {
        return Some(until_it_waits(&program, &arguments, folder));
    }
    let mut program = Command::new(program);
    let output = program.args(&arguments).current_dir(folder).output().expect("the program starts");
    assert!(!example.output.is_empty() || output.status.success(), "{arguments:?}: {output:?}");
    Some(String::from_utf8(output.stdout).expect("UTF-8"))
}

/// Port 3000 may be in use, so the command gets any free one.
fn until_it_waits(program: &Path, arguments: &[&str], folder: &Path) -> String {
    let mut command = Command::new(program);
    command
        .current_dir(folder)
        .args(arguments)
        .args(["--address", "127.0.0.1:0"])
        .stdout(Stdio::piped());
    let mut program = command.spawn().expect("the program starts");
    let mut text = String::new();
    for line in BufReader::new(program.stdout.take().expect("a pipe")).lines() {
        let line = line.expect("UTF-8");
        let (before, port) = line.split_once("127.0.0.1:").unwrap_or((&line, ""));
        let after = port.trim_start_matches(|digit: char| digit.is_ascii_digit());
        let shown =
            if port.is_empty() { line.clone() } else { format!("{before}127.0.0.1:3000{after}") };
        text.push_str(&shown);
        text.push('\n');
        if line == WAITS {
            break;
        }
    }
    program.kill().expect("the program waits");
    program.wait().expect("the program ends");
    text
}

/// A git repository with the rules of the specification alone.
struct Rules(tempfile::TempDir);

impl Rules {
    fn copy() -> Self {
        let copy = Self(tempfile::tempdir().expect("a folder"));
        let (rules, source) = ("spec/src/rules.rs", root().join("spec/src/rules.rs"));
        std::fs::create_dir_all(copy.0.path().join("spec/src")).expect("a folder");
        std::fs::copy(source, copy.0.path().join(rules)).expect("a file");
        copy.run("git init --quiet && git add --all");
        copy
    }

    fn run(&self, command: &str) -> String {
        let output = Command::new("sh").args(["-c", command]).current_dir(self.0.path()).output();
        let output = output.expect("a shell starts");
        assert!(output.status.success(), "{command}: {output:?}");
        String::from_utf8(output.stdout).expect("UTF-8")
    }
}

/// The line without a time at its end, such as `0.5` in the column of seconds, or `0.5 s`.
fn without_time(line: &str) -> String {
    let line = line.trim_end();
    let bare = line.strip_suffix(" s").unwrap_or(line);
    match bare.rsplit_once(' ') {
        Some((rest, last)) if last.contains('.') && last.parse::<f64>().is_ok() => {
            format!("{} TIME", rest.trim_end())
        }
        _ => line.to_owned(),
    }
}

fn with_any_number_of_states(shown: &str) -> String {
    let is_in_number = |it: char| it.is_ascii_digit() || it == ',';
    let parts = shown.split(" states").map(|part| part.trim_end_matches(is_in_number));
    let any_states = Vec::from_iter(parts).join("… states");

    // Such a property also keeps the symbolic searches out of the check.
    let parts = any_states.split(" scenarios that").map(|part| part.trim_end_matches(is_in_number));
    Vec::from_iter(parts).join("… scenarios that")
}

/// Whether the text is as shown, where `…` stands for anything.
fn matches(shown: &str, text: &str) -> bool {
    let Some((first, rest)) = shown.split_once('…') else { return shown == text };
    let Some(text) = text.strip_prefix(first) else { return false };
    let starts = text.char_indices().map(|(at, _)| at).chain([text.len()]);
    starts.into_iter().any(|at| matches(rest, &text[at..]))
}

fn joined<'a>(lines: impl Iterator<Item = &'a str>) -> String {
    lines.map(without_time).collect::<Vec<_>>().join("\n").trim_end().to_owned()
}

/// The contents of the code blocks in this language.
fn blocks<'a>(text: &'a str, language: &str) -> Vec<&'a str> {
    let fenced = text.split("```").skip(1).step_by(2);
    fenced.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn pages_below(folder: &Path) -> Vec<PathBuf> {
    let mut pages = Vec::new();
    for entry in std::fs::read_dir(folder).expect("the folder exists") {
        let path = entry.expect("the entry can be read").path();
        if path.is_dir() {
            pages.extend(pages_below(&path));
        } else if path.extension().is_some_and(|extension| extension == "md") {
            pages.push(path);
        }
    }
    pages
}

fn is_run_by_server_tests(page: &Path) -> bool {
    let is_for_operators = page.parent().is_some_and(|folder| folder.ends_with("docs/operate"));
    is_for_operators || page.ends_with("docs/embed/tutorial.md")
}

fn documents() -> Vec<PathBuf> {
    let mut pages = pages_below(&manual::root().join("docs"));
    pages.retain(|page| !is_run_by_server_tests(page));
    pages.push(manual::root().join("README.md"));
    pages
}

#[test]
fn every_command_prints_what_its_document_shows() {
    let mut ran = 0;
    for path in documents() {
        let text = std::fs::read_to_string(&path).expect("the file is UTF-8");
        let rules = Rules::copy();
        for saved in text.split("<!-- saved as ").skip(1) {
            let (name, _) = saved.split_once(" -->").expect("the comment ends");
            std::fs::write(rules.0.path().join(name), blocks(saved, "toml")[0]).expect("a file");
        }
        for example in examples(&text) {
            let command = &example.command;
            let printed = printed(&example, rules.0.path()).unwrap_or_else(|| rules.run(command));
            ran += 1;
            if example.output.is_empty() {
                continue;
            }
            let mut shown = joined(example.output.iter().map(String::as_str));
            // A user's own property in the actor model changes the counts.
            if printed.contains("has turned the symmetry reduction off") {
                shown = with_any_number_of_states(&shown);
            }
            let same = matches(&shown, &joined(printed.lines()));
            let path = path.display();
            assert!(same, "{path} shows for {command}:\n{shown}\nIt is now:\n{printed}");
        }
    }
    if manual::of_last_release().is_some() {
        assert!(ran > 0, "the last release's pages are missing");
    } else {
        assert_eq!(ran, COMMANDS, "if you have added or removed a command, change COMMANDS");
    }
}

#[test]
fn each_main_claim_is_broken_by_its_command() {
    let page = std::fs::read_to_string(root().join("CLAIMS.md")).expect("the file exists");
    let (first, _) = page.split_once("### Any network").expect("it is a heading");
    let rows = Vec::from_iter(first.split("\n\n**").skip(1));
    let claims = ["ElectionSafety", "QuorumIntersection", "LeaseExclusive", "NonDisruption"];
    assert_eq!(rows.len(), claims.len());
    for (row, claim) in rows.into_iter().zip(claims) {
        assert!(row.contains(&format!("** ({claim}). ")), "{row}");
        let command = row.rsplit('`').nth(1).expect("the last item is a command");
        let arguments = command.strip_prefix("cargo run -p quorate-actors -- ").expect(command);
        let mut program = Command::new(quorate_test_support::cargo::actors_program());
        let output = program.args(arguments.split(' ')).output().expect("the program starts");
        let text = String::from_utf8(output.stdout).expect("UTF-8");
        assert!(text.contains(&format!("\nFailed: {claim} is violated in ")), "{command}: {text}");
        assert_eq!(output.status.code(), Some(1), "{command}");
    }
}

#[test]
fn the_documentation_examples_are_found_and_compared() {
    let text = "```console\n$ git log\nx\n$ quorate-model list -v\n```\n\n<!-- waits for Ctrl-C -->\n\
                <!-- broken by ANY -->\n```console\n$ quorate-model lab\nb\n```\n";
    let example = |command: &str, output: &[&str]| Example {
        command: command.to_owned(),
        output: output.iter().map(|line| (*line).to_owned()).collect(),
        ..Example::default()
    };
    let waits = Example {
        waits: true,
        mutant: Some("ANY".to_owned()),
        ..example("quorate-model lab", &["b"])
    };
    let expected = [example("git log", &["x"]), example("quorate-model list -v", &[]), waits];
    assert_eq!(examples(text), expected);
    assert!(matches("a…c", "abbc") && matches("…", "") && matches("a\n…\nd", "a\nb\nc\nd"));
    assert!(!matches("a…c", "abb") && !matches("a", "ab"));
    assert_eq!(without_time(" single  267      0.1"), without_time(" single  267     12.3"));
    assert_eq!(without_time("267 states in 0.1 s"), without_time("267 states in 2.0 s"));
    assert_ne!(without_time("267 states"), without_time("268 states"));
}

#[test]
fn every_program_of_the_page_on_checking_is_a_test() {
    let read = |path: &str| std::fs::read_to_string(root().join(path)).expect("the file exists");
    let tests = ["invariant", "rule", "stateright"]
        .map(|name| read(&format!("model/example/tests/{name}.rs")));
    let page = read("docs/check/your-rules.md");
    assert_eq!(blocks(&page, "rust").len(), tests.len());
    for (program, test) in blocks(&page, "rust").into_iter().zip(tests) {
        assert!(test.contains(program), "no test has this program:\n{program}");
    }
}
