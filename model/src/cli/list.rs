//! The command `quorate-model list`.

use quorate_checker::links::pattern::PATTERNS;
use quorate_checker::one_server::OneServerCheck;
use quorate_checker::slices::{self, custom::ClusterSettings};
use quorate_checker::state_space::slice::Slice;
use quorate_model::ledger::results::{MODEL, SPECIFICATION};
use quorate_spec::property::Claim;
use quorate_testbed::rules::exempt::EXEMPT;
use quorate_testbed::rules::mutants::{ACTOR_BUGS, Mutation};

use super::cluster::file;
use super::text::sentences;
use super::{PROGRAM, Usage, one_server, slice_named};

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// Show only this slice, with its bounds and the flags that describe it
    name: Option<String>,
    /// Print the slice as a file for `check --file`. Without a name, print the default cluster
    #[arg(long, conflicts_with = "verbose")]
    toml: bool,
    /// Also print the bounds of each slice, the real bugs behind each mutant, and the bugs without
    /// a mutant
    #[arg(short, long)]
    verbose: bool,
}

pub(super) fn run(arguments: &Arguments) -> Result<u8, Usage> {
    match arguments.name.as_deref() {
        Some(name) if one_server::is_named(name) => {
            one_server::refuse(&[("--toml", arguments.toml)])?;
            for check in one_server::named(name)? {
                say_folded!("{}: {}\n{}\n", check.name, check.about, check.bounds());
            }
            say!("{PROGRAM} check {name}");
        }
        name if arguments.toml => {
            say!("{}", file::text(&slice_named(name.unwrap_or("--voters 3"))?))
        }
        Some(name) => {
            let slice = slice_named(name)?;
            say_folded!("{name}: {}\n{}\n", slice.about, slice.bounds());
            say!("{PROGRAM} check {}", ClusterSettings::of_slice(&slice).arguments());
        }
        None => print_all(arguments),
    }
    Ok(super::AS_DECLARED)
}

/// Prints all slices, patterns of cut links, claims and mutants, with a sentence for each.
fn print_all(arguments: &Arguments) {
    let if_verbose = |text: String| if arguments.verbose { text } else { String::new() };

    let first = slices::first();
    let deep = slices::larger();
    let mut others = slices::regular();
    let mut rest = slices::all();
    rest.retain(|slice| deep.iter().chain(&others).all(|it| it.name != slice.name));
    others.retain(|slice| first.iter().all(|it| it.name != slice.name));

    for (mut chosen, title) in [
        (
            first,
            "SLICES: small clusters. `quorate-model check` runs these, and `check NAME` runs one",
        ),
        (others, "MORE SLICES: `check --all` adds these"),
        (deep, "DEEP SLICES: `check --deep` adds these"),
        (rest, "OTHER SLICES: the ones above cover what these would check. They run only by name"),
    ] {
        chosen.sort_by_key(|slice| slice.name);
        let about = |it: &Slice| it.about.to_owned() + &if_verbose(format!("\n{}", it.bounds()));
        print(title, chosen.iter().map(|it| [it.name.to_owned(), about(it)]));
    }

    let about =
        |it: &OneServerCheck| it.about.to_owned() + &if_verbose(format!("\n{}", it.bounds()));
    print(
        "ONE SERVER against every kind of input: `check one-server` runs all but the `-more`",
        quorate_checker::one_server::all().iter().map(|it| [it.name.to_owned(), about(it)]),
    );

    let patterns = PATTERNS.iter();
    print(
        "CUT LINKS: `quorate-model check NAME` shows which protections keep a cluster working",
        patterns.map(|it| [format!("links/{}", it.name), it.about.to_owned()]),
    );

    print(
        "CLAIMS: properties that must always hold. `quorate-model claims NAME` explains one",
        Claim::ALL.map(|claim| [claim.name().to_owned(), claim.entry().sentence.to_owned()]),
    );

    let bugs =
        |it: &Mutation| if_verbose(format!("\nAs in {}. {} catches it.", it.bugs(), it.killer()));
    let about = |it: &Mutation| match ACTOR_BUGS.iter().find(|(_, mutation)| mutation == it) {
        Some((bug, _)) => format!("{} The actor model calls it {bug}.", it.about()),
        None => it.about().to_owned(),
    };
    print(
        "MUTANTS: the specification with one rule broken. `quorate-model mutants NAME` runs one",
        Mutation::ALL.iter().map(|it| [it.name().to_owned(), about(it) + &bugs(it)]),
    );

    if arguments.verbose {
        print(
            "BUGS WITHOUT A MUTANT: no single rule could be broken this way. \
             See docs/audit/known-bugs.md",
            EXEMPT.iter().map(|(bugs, why)| [bugs.join(" "), (*why).to_owned()]),
        );
    }

    say!("The hash of this model is {MODEL}.");
    say!("The hash of this specification is {SPECIFICATION}. Each recorded result names its own.");
}

fn print(title: &str, rows: impl IntoIterator<Item = [String; 2]>) {
    say!("{title}:\n{}\n", sentences(rows));
}
