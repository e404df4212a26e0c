//! Checks a durable machine's own store against its contract, in real processes that are killed.

mod child;

use std::cell::Cell;
use std::fmt::Debug;
use std::fs;
use std::io::Write;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use quorate_spec::{EntryId, Index, Term};

use self::child::{StoreOrder, StoreProcess};
use crate::machine::durable::DurableState;
use crate::machine::{Command, Response, StateMachine};
use crate::runtime::host::{NodeHost, Process};

/// How many commands the check uses, and after how many of them it takes its snapshot.
const COMMANDS: u64 = 100;
const SNAPSHOT: u64 = 40;

thread_local! {
    /// How many checks this test has begun. A child process runs the whole test again, up to its check.
    static CHECKS: Cell<u64> = const { Cell::new(0) };
}

/// Checks that your store keeps the contract of [`DurableState`]. Call it from a `#[test]`: it starts that
/// test again in child processes, and kills them before, during and after commits and restores.
///
/// * `open` opens your machine on its files in this folder, which is empty at first.
/// * `command` returns the command with this number, from 0 to 99. Each must change what `read` returns.
///   If your store writes its buffers out when they are full, make 90 commands large enough to fill them.
/// * `read` returns your data, the way your program reads it after [`Handle::read`](crate::Handle::read).
///
/// A killed process loses nothing that the system has cached. So this check cannot tell whether `commit`
/// syncs. [`Simulation::durable`](super::Simulation::durable) can, for a store that runs on its file.
///
/// # Panics
/// If the store breaks the contract. The message says what happened before, and what to change.
pub fn check_durable<M: StateMachine, T: PartialEq + Debug>(
    open: impl Fn(&Path) -> M,
    command: impl Fn(u64) -> Vec<u8>,
    read: impl Fn(&M) -> T,
) {
    let (check, user) =
        (CHECKS.replace(CHECKS.get() + 1), UserStore { open: &open, command: &command });
    if child::serve(check, &user) {
        return;
    }
    let check = StoreCheck::new(check, user, &read);
    check.commits();
    check.kills_at_any_moment();
    check.restores();
}

/// The user's store and commands.
struct UserStore<'a, M> {
    open: &'a dyn Fn(&Path) -> M,
    command: &'a dyn Fn(u64) -> Vec<u8>,
}

impl<M: StateMachine> UserStore<'_, M> {
    /// Applies the commands with these numbers as one batch.
    fn apply(&self, machine: &mut M, from: u64, until: u64) -> Vec<Response> {
        let all: Vec<Vec<u8>> = (from..until).map(self.command).collect();
        let id = |number: u64| EntryId { term: Term(1), index: Index(number + 1) };
        let commands: Vec<_> =
            (from..).zip(&all).map(|(number, bytes)| Command { id: id(number), bytes }).collect();
        if commands.is_empty() { Vec::new() } else { machine.apply(&commands) }
    }
}

fn store(machine: &mut impl StateMachine) -> &mut dyn DurableState {
    machine.durable_state().expect("the machine returns its store from `durable_state`")
}

fn commit(machine: &mut impl StateMachine, checkpoint: &[u8]) {
    store(machine).commit(checkpoint).expect("the store commits");
}

/// The checkpoint after this many commands. Like a real one, it is no text, and its length varies.
fn checkpoint(commands: u64) -> Vec<u8> {
    [commands as u8, 0, 0xff].repeat(1 + (commands as usize % 7) * 1000)
}

/// A folder that is removed with this value.
struct ScratchFolder(PathBuf);

impl ScratchFolder {
    fn new() -> ScratchFolder {
        let path = std::env::temp_dir().join(format!("quorate-store-{:016x}", Process.unique()));
        fs::create_dir(&path).expect("a temporary folder can be created");
        ScratchFolder(path)
    }
}

impl Drop for ScratchFolder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Compares killed stores with one that was never killed.
struct StoreCheck<'a, M, T> {
    number: u64,
    user: UserStore<'a, M>,
    read: &'a dyn Fn(&M) -> T,
    /// What `read` returns after each number of commands.
    states: Vec<T>,
    responses: Vec<Response>,
    snapshot: Vec<u8>,
    /// Holds the snapshot for the child processes.
    shared: ScratchFolder,
}

/// The checkpoint of the store that writes the snapshot.
const FOREIGN: &[u8] = b"the checkpoint of another node";

impl<'a, M: StateMachine, T: PartialEq + Debug> StoreCheck<'a, M, T> {
    /// Runs the store that is never killed.
    fn new(number: u64, user: UserStore<'a, M>, read: &'a dyn Fn(&M) -> T) -> Self {
        let folder = ScratchFolder::new();
        let mut machine = (user.open)(&folder.0);
        let found = store(&mut machine).checkpoint().expect("the store can be read");
        assert!(
            found.is_none(),
            "a new store has a checkpoint: keep all its files in the given folder"
        );
        let (mut states, mut responses, mut captured) = (vec![read(&machine)], Vec::new(), None);
        for count in 1..=COMMANDS {
            responses.extend(user.apply(&mut machine, count - 1, count));
            let state = read(&machine);
            assert!(
                !states.contains(&state),
                "`read` shows nothing new after command {}. Each command must change the data, and a read \
                 must see it before the commit",
                count - 1
            );
            states.push(state);
            if count % 20 == 0 {
                commit(&mut machine, FOREIGN);
            }
            if count == SNAPSHOT {
                captured =
                    Some(Box::new(machine.snapshot()) as Box<dyn FnOnce(&mut dyn Write) -> _>);
            }
        }
        let (mut snapshot, shared) = (Vec::new(), ScratchFolder::new());
        captured.map_or(Ok(()), |write| write(&mut snapshot)).expect("the snapshot is written");
        fs::write(shared.0.join(child::SNAPSHOT_FILE), &snapshot).expect("the disk has room");
        StoreCheck { number, user, read, states, responses, snapshot, shared }
    }

    /// Lets a process work on a new store, kills it once it has done `done` of the orders, and opens the store.
    fn killed(&self, orders: &[StoreOrder], done: usize) -> (M, ScratchFolder) {
        let folder = ScratchFolder::new();
        StoreProcess::start(self.number, (&folder.0, &self.shared.0), orders).kill_after(done);
        ((self.user.open)(&folder.0), folder)
    }

    fn commits(&self) {
        use StoreOrder::{Apply, Close, Commit};
        let later = [Apply(0, 10), Commit(10), Apply(10, 50), Apply(50, COMMANDS), Close];
        let cases: [(&str, &[StoreOrder], u64); 4] = [
            ("was killed after 100 commands, with a commit after 10", &later[..4], 10),
            ("was killed before its first commit", &[Apply(0, COMMANDS)], 0),
            ("was killed right after a commit", &later[..2], 10),
            ("closed its store after 100 commands, with a commit after 10", &later, 10),
        ];
        for (what, orders, committed) in cases {
            let (machine, _folder) = self.killed(orders, orders.len());
            self.continues(what, machine, committed..=committed);
        }
    }

    /// The process works on while the kill is under way, so the kill may land inside a commit.
    fn kills_at_any_moment(&self) {
        let pair = |from| [StoreOrder::Apply(from, from + 2), StoreOrder::Commit(from + 2)];
        let orders: Vec<_> = (0..COMMANDS).step_by(2).flat_map(pair).collect();
        for done in 1..=16 {
            let (machine, _folder) = self.killed(&orders, done);
            self.continues("was killed while it worked", machine, done as u64 / 2 * 2..=COMMANDS);
        }
    }

    fn restores(&self) {
        use StoreOrder::{Apply, Commit, Restore, RestoreHalf};
        for (what, last) in [("after a restore", Restore), ("during a restore", RestoreHalf)] {
            let (mut machine, _folder) = self.killed(&[Apply(0, 10), Commit(10), last], 3);
            let found = store(&mut machine).checkpoint().expect("the store can be read");
            assert!(
                found.is_none_or(|found| found == checkpoint(10)),
                "A process was killed {what}, and its store has a checkpoint that it never committed. Leave \
                 the checkpoint out of snapshots"
            );
            machine
                .restore(&mut &self.snapshot[..])
                .expect("an interrupted restore can be repeated");
            commit(&mut machine, &checkpoint(SNAPSHOT));
            let what = format!("was killed {what}, and the next one repeated the restore");
            self.continues(&what, machine, SNAPSHOT..=SNAPSHOT);
        }
        // The store has more than the snapshot, which shows a `restore` that deletes nothing.
        let whole = [Apply(0, 60), Commit(60), Apply(60, 70), Restore, Commit(SNAPSHOT)];
        let (machine, _folder) = self.killed(&whole, whole.len());
        let what = "restored a snapshot of 40 commands over 70, committed, and was killed";
        self.continues(what, machine, SNAPSHOT..=SNAPSHOT);
    }

    /// Does what a node does at its start, and checks the data before and after.
    fn continues(&self, what: &str, mut machine: M, allowed: RangeInclusive<u64>) {
        let found = store(&mut machine).checkpoint().expect("the store can be read");
        let is_restored = allowed == (SNAPSHOT..=SNAPSHOT);
        let is_found = |count: &u64| found == (*count > 0).then(|| checkpoint(*count));
        let Some(count) = allowed.into_iter().find(is_found) else {
            panic!(
                "A process {what}. Its store does not return the checkpoint of the last commit. `commit` \
                 must store those very bytes before it returns"
            );
        };
        self.holds(what, &machine, count, is_restored);
        if is_restored && store(&mut machine).has_canonical_snapshots() {
            let mut snapshot = Vec::new();
            machine.snapshot()(&mut snapshot).expect("the snapshot is written");
            assert!(
                snapshot == self.snapshot,
                "Two stores with the same data write different snapshots, so founders would refuse each \
                 other. Write the data in the order of its keys, or return false from `has_canonical_snapshots`"
            );
        }
        let responses = self.user.apply(&mut machine, count, COMMANDS);
        assert!(
            responses == self.responses[count as usize..]
                && (self.read)(&machine) == self.states[COMMANDS as usize],
            "A process {what}. The later commands then had other results than in a store that was never \
             killed. Keep all that `apply` depends on in the store, and in its snapshots"
        );
    }

    fn holds(&self, what: &str, machine: &M, count: u64, is_restored: bool) {
        let (found, expected) = ((self.read)(machine), &self.states[count as usize]);
        let held = match self.states.iter().position(|state| *state == found) {
            Some(held) if held as u64 == count => return,
            Some(held) => format!("the data of {held}"),
            None => format!("{found:?} instead of {expected:?}"),
        };
        let advice = match is_restored {
            true => {
                "`snapshot` must capture all data at its call, and `restore` must replace all data"
            }
            false => {
                "Data and checkpoint must become visible in one atomic step: keep the writes of `apply` in a \
                 transaction that only `commit` ends"
            }
        };
        panic!(
            "A process {what}. Its checkpoint covers {count} commands, but its store holds {held}. {advice}"
        );
    }
}
