//! Runs a model in loom, counts its executions, and checks the expected result.

use std::process::{self, Command};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{env, panic, thread};

use loom::model::Builder;

/// How often loom may interrupt a thread that could continue. None means without limit.
pub(crate) type Preemptions = Option<usize>;

/// Names the planted fault that a child process looks for.
const PLANTED: &str = "LOOM_PLANTED";

/// Tries every execution. The model must hold in all of them, and there must be at least `least`.
pub(crate) fn holds(
    name: &str,
    preemptions: Preemptions,
    least: usize,
    model: impl Fn() + Sync + Send + 'static,
) {
    // A child of `finds` must set its panic hook before its first model: loom then hides its own panics from it.
    if env::var_os(PLANTED).is_some() {
        return;
    }

    let count = run(preemptions, model);
    println!("{name}: {count} executions");
    assert!(count >= least, "{name}: only {count} executions, but {least} are expected");
}

/// Tries executions until one fails. Its message must contain `what`.
///
/// A child process repeats the test up to this call, and ends at the failure. If the model unwound, the
/// destructors of its other threads would call loom after the model's end, and so abort all tests.
pub(crate) fn finds(
    name: &str,
    what: &str,
    preemptions: Preemptions,
    model: impl Fn() + Sync + Send + 'static,
) {
    match env::var(PLANTED) {
        Ok(planted) if planted == name => exit_with_verdict(preemptions, model),
        Ok(_) => return,
        Err(_) => {}
    }

    let output = Command::new(env::current_exe().expect("the test has a path"))
        .args(["--exact", "--nocapture", thread::current().name().expect("the test has a name")])
        .env(PLANTED, name)
        .output()
        .expect("the child starts");
    let verdict = String::from_utf8_lossy(&output.stderr);

    println!("{name}: {verdict}");
    let found = verdict.strip_prefix("found: ").unwrap_or_else(|| panic!("{name}: {verdict}"));
    assert!(found.contains(what), "{name}: found {found:?} instead of {what:?}");
}

fn exit_with_verdict(preemptions: Preemptions, model: impl Fn() + Sync + Send + 'static) -> ! {
    panic::set_hook(Box::new(|panic| {
        eprintln!("found: {}", panic.payload_as_str().unwrap_or("a panic without words"));
        process::exit(0);
    }));

    let count = run(preemptions, model);
    eprintln!("no fault found in {count} executions");
    process::exit(0)
}

/// Returns the number of executions. Panics if one fails.
fn run(preemptions: Preemptions, model: impl Fn() + Sync + Send + 'static) -> usize {
    let count = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&count);
    let mut builder = Builder::new();
    builder.preemption_bound = preemptions;

    builder.check(move || {
        counted.fetch_add(1, Ordering::Relaxed);
        model();
    });
    count.load(Ordering::Relaxed)
}

#[test]
#[should_panic(expected = "only 1 executions, but 2 are expected")]
fn a_model_with_threads_unknown_to_loom_fails() {
    holds("unknown to loom", None, 2, || {
        let number = Arc::new(AtomicUsize::new(0));
        let other = Arc::clone(&number);
        let thread = thread::spawn(move || other.store(1, Ordering::Relaxed));
        thread.join().expect("the thread does not panic");
        assert_eq!(number.load(Ordering::Relaxed), 1);
    });
}

#[test]
#[should_panic(expected = "no fault found in")]
fn a_planted_fault_that_is_not_found_fails_the_test() {
    finds("no fault", "anything", None, || {});
}
