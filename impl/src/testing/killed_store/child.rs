//! The process that works on a user's store until it is killed. It is the user's own test, started again.

use std::env;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{self, Child, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use super::{UserStore, checkpoint, commit};
use crate::machine::StateMachine;

/// The variables that make a test a child process.
const CHECK: &str = "QUORATE_STORE_CHECK";
const FOLDER: &str = "QUORATE_STORE_FOLDER";
const SHARED: &str = "QUORATE_STORE_SHARED";

pub(super) const SNAPSHOT_FILE: &str = "snapshot";

/// Ends the line with which the child reports an order as done. The test may print other things.
const DONE: &str = "quorate: the order is done";

/// Only turns a hang into a failure.
const PATIENCE: Duration = Duration::from_secs(120);

/// What the child does with the store.
#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
pub(super) enum StoreOrder {
    /// Applies the commands from the first number until before the second.
    Apply(u64, u64),
    /// Commits with the checkpoint for this many commands.
    Commit(u64),
    Restore,
    /// Counts as done in the middle of the snapshot, and never gets the rest.
    RestoreHalf,
    /// Drops the machine.
    Close,
}

/// A running child. Dropping this value kills it.
pub(super) struct StoreProcess {
    child: Child,
    done: mpsc::Receiver<()>,
}

impl StoreProcess {
    /// Starts the current test again. Its check with this number follows the orders.
    pub(super) fn start(
        check: u64,
        (folder, shared): (&Path, &Path),
        orders: &[StoreOrder],
    ) -> StoreProcess {
        let mut command =
            process::Command::new(env::current_exe().expect("the program has a path"));
        // The test harness names each thread after its test.
        match thread::current().name().expect("the test's own thread calls `check_durable`") {
            "main" => command.args(env::args_os().skip(1)),
            test => command.args([test, "--exact", "--include-ignored", "--nocapture"]),
        };
        command.env(CHECK, check.to_string()).env(FOLDER, folder).env(SHARED, shared);
        let started = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = started.expect("the test can be started again");
        let orders = postcard::to_vec(orders).expect("all lengths are known");
        let length = (orders.len() as u64).to_le_bytes();
        // If the child has ended already, `kill_after` says so.
        let _ = child.stdin.as_mut().map(|input| input.write_all(&[&length[..], &orders].concat()));
        let output = BufReader::new(child.stdout.take().expect("the output is piped"));
        let (report, done) = mpsc::channel();
        thread::spawn(move || {
            let lines = output.split(b'\n').map_while(Result::ok);
            lines.filter(|line| line.ends_with(DONE.as_bytes())).try_for_each(|_| report.send(()))
        });
        StoreProcess { child, done }
    }

    pub(super) fn kill_after(self, orders: usize) {
        for _ in 0..orders {
            assert!(
                self.done.recv_timeout(PATIENCE).is_ok(),
                "the child process has ended or hangs. Its errors are on the standard error. Call \
                 `check_durable` on the thread of a test, which does nothing before that it cannot do twice"
            );
        }
    }
}

impl Drop for StoreProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// In the child of this check, follows the orders and never returns. Otherwise returns whether this process
/// is the child of another check.
pub(super) fn serve<M: StateMachine>(check: u64, user: &UserStore<'_, M>) -> bool {
    let Ok(wanted) = env::var(CHECK) else { return false };
    if wanted != check.to_string() {
        return true;
    }
    let path = |name| PathBuf::from(env::var_os(name).expect("the parent names the folders"));
    let snapshot = std::fs::read(path(SHARED).join(SNAPSHOT_FILE)).expect("the parent wrote it");
    let mut machine = (user.open)(&path(FOLDER));
    for order in orders().expect("the parent sends the orders") {
        match order {
            StoreOrder::Apply(from, until) => drop(user.apply(&mut machine, from, until)),
            StoreOrder::Commit(commands) => commit(&mut machine, &checkpoint(commands)),
            StoreOrder::Restore => machine.restore(&mut &snapshot[..]).expect("the store restores"),
            StoreOrder::RestoreHalf => {
                let mut half = snapshot[..snapshot.len() / 2].chain(NeverRead);
                machine.restore(&mut half).expect("the store restores");
            }
            StoreOrder::Close => {
                drop(machine);
                report();
                wait_for_the_kill();
            }
        }
        report();
    }
    wait_for_the_kill()
}

fn orders() -> io::Result<Vec<StoreOrder>> {
    let mut length = [0; 8];
    io::stdin().read_exact(&mut length)?;
    let mut bytes = Vec::new();
    io::stdin().take(u64::from_le_bytes(length)).read_to_end(&mut bytes)?;
    postcard::from_bytes(&bytes).map_err(io::Error::other)
}

fn report() {
    // Unlike `println!`, this is never captured. It fails only if the parent has ended.
    let _ = writeln!(io::stdout(), "{DONE}");
}

/// If the parent ends first, its end of the pipe closes.
fn wait_for_the_kill() -> ! {
    let _ = io::copy(&mut io::stdin(), &mut io::sink());
    process::exit(1)
}

/// The second half of a snapshot.
struct NeverRead;

impl Read for NeverRead {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        report();
        wait_for_the_kill()
    }
}
