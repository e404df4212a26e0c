//! The testing kit finds the planted bugs of its example, repeats its runs, and passes a correct
//! state machine.
#![allow(missing_docs)]

#[allow(dead_code, reason = "a test needs no `main`")]
#[path = "../../impl/examples/simulate.rs"]
mod simulate;

use std::io::{self, Read, Write};
use std::sync::{Arc, Mutex};

use quorate::testing::{Faults, Simulation};
use quorate::{Command, Response, StateMachine};
use simulate::{Bug, simulation};

/// A register: each command replaces its text and answers the text before.
#[derive(Clone, Default)]
struct Register(Arc<Mutex<Vec<u8>>>);

impl StateMachine for Register {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        let mut text = self.0.lock().expect("no other thread panics");
        commands
            .iter()
            .map(|command| std::mem::replace(&mut *text, command.bytes.to_vec()))
            .collect()
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let text = self.0.lock().expect("no other thread panics").clone();
        move |out| out.write_all(&text)
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        let mut text = Vec::new();
        state.read_to_end(&mut text)?;
        *self.0.lock().expect("no other thread panics") = text;
        Ok(())
    }
}

#[test]
fn a_correct_state_machine_passes_under_all_faults() {
    simulation(None).check(0..6);
    simulation(None).nodes(5).faults(Faults::NONE).check(0..2);
}

#[test]
fn planted_bugs_are_caught_and_repeat_from_their_seed() {
    for bug in [Bug::ReadsClock, Bug::ForgetsNumber] {
        let found = (0..10).find_map(|seed| simulation(Some(bug)).run(seed).err());
        let found = found.unwrap_or_else(|| panic!("10 runs miss {bug:?}"));
        println!("{found}");
        if bug == Bug::ForgetsNumber {
            assert!(found.to_string().contains("has restored the snapshot"), "{found}");
        }
        let again = simulation(Some(bug)).run(found.seed).expect_err("the seed repeats the run");
        // What a client reads from a machine that looks at the real clock cannot repeat.
        let repeatable = |line: &String| match (bug, line.split_once('(')) {
            (Bug::ReadsClock, Some((before, _))) if before.ends_with("reads ") => before.to_owned(),
            _ => line.clone(),
        };
        let [again, found] =
            [again, found].map(|it| Vec::from_iter(it.lines.iter().map(repeatable)));
        assert_eq!(again, found);
    }
}

/// A machine without a state, and with this mistake.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wrong {
    /// `restore` reads eight bytes, but the snapshots are empty.
    ReadsTooMuch,
    /// Each answer is the command's place in its batch.
    LooksAtBatch,
}

impl StateMachine for Wrong {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        let place = |at: usize| if *self == Wrong::LooksAtBatch { at } else { 0 };
        (0..commands.len()).map(|at| place(at).to_string().into_bytes()).collect()
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        |_: &mut dyn Write| Ok(())
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        let length = if *self == Wrong::ReadsTooMuch { 8 } else { 0 };
        state.read_exact(&mut vec![0; length])
    }
}

#[test]
fn a_failed_restore_and_a_look_at_the_batch_are_caught() {
    for (wrong, said) in
        [(Wrong::ReadsTooMuch, "cannot restore the snapshot"), (Wrong::LooksAtBatch, ", but node ")]
    {
        let failing = Simulation::new(
            move || wrong,
            |mut client| async move {
                let command = "a command of a usual length, which is more than a few bytes";
                while client.write(command).await.is_some() {}
            },
        );
        let found = (0..10).find_map(|seed| failing.run(seed).err()).expect("a run fails");
        assert!(found.to_string().contains(said), "{found}");
    }
}

#[test]
fn a_client_that_panics_fails_the_run() {
    let failing = Simulation::new(Register::default, |mut client| async move {
        client.write("blue").await;
        assert_eq!(client.number(), 99, "no client has this number");
    });
    let violation = failing.run(1).expect_err("the clients' assertions fail");
    let said = violation.what.iter().any(|what| what.contains("no client has this number"));
    assert!(said, "{violation}");
}

#[test]
fn my_machine_survives_faults() {
    Simulation::new(Register::default, |mut client| async move {
        while client.write("blue").await.is_some() {
            let text =
                |register: &Register| register.0.lock().expect("no other thread panics").clone();
            client.read(text).await;
        }
    })
    .check(0..20);
}

/// The machine and the test above stand in the guide, so readers get code that runs.
#[test]
fn the_guide_shows_the_test_above() {
    let bare = |text: &str| text.split_whitespace().collect::<String>();
    let here = bare(include_str!("testing_kit.rs"));
    let machine = include_str!("../../docs/embed/state-machine.md");
    let tests = include_str!("../../docs/embed/tests.md");
    let code = |page: &str, from: &str, until: &str| {
        let (_, rest) = page.split_once(from).expect("the guide has this code");
        let (code, _) = rest.split_once(until).expect("the code ends");
        bare(code)
    };
    assert!(here.contains(&code(machine, "/// A register", "#[tokio::main]")));
    assert!(here.contains(&code(tests, "use quorate::testing::Simulation;\n\n", "```")));
}
