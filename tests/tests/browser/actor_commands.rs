//! Each `explore` command of the actor model in the manual or in `--help` opens a page that works.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use pulldown_cmark::{Event, Parser, Tag, TagEnd};
use quorate_tests::Page;

use super::actor_explorer::{ACTORS, ActorExplorer, PHANTOM, click, command, shows, take};

/// The page whose short commands, such as `-- explore`, are the actor model's.
const OWN_PAGE: &str = "model/actors/README.md";

/// What stands for each placeholder of the manual and of `--help`.
const SAMPLES: [(&str, &str); 4] = [
    ("FILE", "model/actors/suite/fixtures/double-vote.json"),
    ("SCENARIO", "elect"),
    ("BUG", "LongLease"),
    ("PROPERTY", "RivalInLeadersTerm"),
];

/// A program, and its arguments without `explore`.
type Commands = BTreeSet<(&'static str, String)>;

/// The arguments, if this code is a command with `explore`.
fn arguments(code: &str) -> Option<String> {
    let code = code.rsplit_once("-- ").map_or(code, |(_, rest)| rest);
    let mut words = code.split_whitespace().skip_while(|it| ["$", ACTORS, PHANTOM].contains(it));
    let sample = |word| SAMPLES.iter().find(|it| it.0 == word).map_or(word, |it| it.1);
    (words.next()? == "explore").then(|| Vec::from_iter(words.map(sample)).join(" "))
}

fn add_commands_of_page(text: &str, is_own_page: bool, commands: &mut Commands) {
    let mut is_in_block = false;
    let mut earlier_program = ACTORS;
    for event in Parser::new(text) {
        if let Event::Start(Tag::CodeBlock(_)) | Event::End(TagEnd::CodeBlock) = event {
            is_in_block = !is_in_block;
        }
        let code = match event {
            Event::Code(code) => code,
            Event::Text(code) if is_in_block => code,
            _ => continue,
        };

        for line in code.lines() {
            // "…" repeats the beginning of the command before it.
            let program = match line {
                _ if line.contains(PHANTOM) => PHANTOM,
                _ if line.starts_with('…') => earlier_program,
                _ => ACTORS,
            };
            earlier_program = program;
            if line.contains(program) || is_own_page && !line.contains("quorate-model") {
                commands.extend(arguments(line).map(|it| (program, it)));
            }
        }
    }
}

fn commands_of_manual() -> Commands {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut paths = Vec::from(["README.md", "CLAIMS.md", "docs", OWN_PAGE].map(|it| root.join(it)));
    let mut commands = Commands::new();

    while let Some(path) = paths.pop() {
        if let Ok(folder) = fs::read_dir(&path) {
            paths.extend(folder.map(|it| it.expect("the folder is readable").path()));
        } else if path.extension().is_some_and(|it| it == "md") {
            let text = fs::read_to_string(&path).expect("the page is readable");
            add_commands_of_page(&text, path.ends_with(OWN_PAGE), &mut commands);
        }
    }
    commands
}

/// The usage line without any optional word, and with each of its placeholders alone.
fn commands_of_help(program: &'static str) -> Commands {
    let help = command(program).arg("--help").output().expect("the program starts").stdout;
    let help = String::from_utf8(help).expect("the help is UTF-8");
    let (_, usage) = help.split_once(&format!("{program} explore ")).expect(&help);
    let usage = usage.lines().next().expect(&help);

    let samples = SAMPLES.iter().filter(|(name, _)| usage.contains(&format!("[{name}]")));
    samples.map(|(_, sample)| *sample).chain([""]).map(|it| (program, it.to_owned())).collect()
}

async fn number_of_step(page: &Page) -> usize {
    let position = page.text("#position").await;
    position.split(' ').nth(1).and_then(|it| it.parse().ok()).expect(&position)
}

#[tokio::test]
async fn each_explore_command_opens_a_page_that_takes_a_step() {
    let Some(page) = Page::open().await else { return };
    let mut commands = commands_of_manual();
    for known in [(ACTORS, ""), (ACTORS, "CountsOldVotes"), (PHANTOM, "LongLease")] {
        assert!(commands.contains(&(known.0, known.1.into())), "{known:?}: {commands:?}");
    }
    commands.extend([ACTORS, PHANTOM].into_iter().flat_map(commands_of_help));
    // This search passes, so the page has a bug and no run.
    commands.insert((ACTORS, "wipe LongLease".into()));

    for (name, arguments) in commands {
        println!("{name} explore {arguments}");
        let program = ActorExplorer::start(name, &arguments);
        page.visit(&program.link()).await;
        assert_eq!(page.complaints().await, Vec::<String>::new(), "{name} explore {arguments}");
        page.says_nothing().await;
        assert!(page.has_in_view("#story").await, "{name} explore {arguments}");

        if number_of_step(&page).await > 0 {
            click(&page, "#taken", "Start").await;
        }
        take(&page, "").await;
        page.says_nothing().await;
        assert_eq!(number_of_step(&page).await, 1, "{name} explore {arguments}");
        assert_eq!(page.complaints().await, Vec::<String>::new(), "{name} explore {arguments}");

        // The page's searches would fail when the program ends.
        page.go("about:blank").await;
    }
    page.close().await;
}

#[tokio::test]
async fn a_user_elects_a_leader_by_hand() {
    let Some(page) = Page::open().await else { return };
    let program = ActorExplorer::start(ACTORS, "elect");
    page.visit(&program.link()).await;
    shows(&page, "n0 Follower t0").await;

    take(&page, "n0 times out").await;
    for _pre_vote_and_vote in 0..2 {
        for action in ["n0 sends to n1", "n1 receives", "n0 receives"] {
            take(&page, action).await;
        }
    }
    assert!(page.text("#outcome").await.contains("leads t1"));
    shows(&page, "n0 Leader t1").await;
    page.close().await;
}
