//! A transaction or script that fails leaves no trace, whatever it has written before.

use super::job::AttemptTerms;
use super::tests::{
    COMMANDS, apply, attempt_on, batch, operations, plain, requests, snapshot_of, stamped_at,
};
use crate::store::effects::CONFLICT;
use crate::store::{Data, Store};

const TIME: u64 = 10;
/// `a` is a string with an end, `b` is a hash, and `c` has ended. `d` is absent.
const KEYS: &str = "SET a 1 PX 900;HSET b a 1 b 2;SET c 1 PX 1";

fn filled_store() -> Store {
    let mut store = Store::default();
    let keys = plain(&format!("{KEYS};SELECT 1;{KEYS}"));
    apply(&mut store, &stamped_at(4, 1, None, &[&keys]));
    apply(&mut store, &stamped_at(4, TIME, None, &[]));
    store
}

/// Each command for several pairs of keys, with its database.
fn examples() -> Vec<(u8, String)> {
    let mut examples = Vec::new();
    for command in COMMANDS {
        for (database, keys) in [(0, "ab"), (0, "ba"), (0, "ad"), (0, "dc"), (1, "bc"), (1, "ca")] {
            let first = command.replacen(" k", &format!(" {}", &keys[..1]), 1);
            examples.push((database, first.replace(" k", &format!(" {}", &keys[1..]))));
        }
    }
    examples
}

fn state_of(store: &Store) -> (Vec<u8>, u64, usize) {
    (snapshot_of(store), store.now().bytes(), store.now().len())
}

#[test]
fn a_transaction_that_passes_a_limit_is_undone() {
    let state_after = |database: u8, command: &str| {
        let mut store = filled_store();
        let requests = requests(&format!("SELECT {database};{command};SETRANGE e 40000000 x"));
        let entry = stamped_at(4, TIME, None, &[&batch(operations(&requests), true)]);
        let reply = apply(&mut store, &entry);
        assert!(reply.starts_with("-EXECABORT"), "{command}: {reply}");
        state_of(&store)
    };

    let untouched = state_after(0, "DBSIZE");
    for (database, command) in examples() {
        assert!(state_after(database, &command) == untouched, "{command} in {database}");
    }
}

#[test]
fn a_script_whose_last_call_differs_is_undone() {
    const SCRIPT: &str = "redis.call('select', KEYS[1]) redis.pcall(unpack(ARGV)) \
                          redis.call('select', 3) return redis.call('get', 'guard')";

    let state_after = |database: u8, command: &str| {
        let mut store = filled_store();
        let text = format!("EVAL|{SCRIPT}|1|{database}|{}", command.replace(' ', "|"));
        let terms = AttemptTerms { time: TIME, level: 4, is_late: false };
        // A script that is new would be stored, and that write names no key.
        let (_, first_run) =
            attempt_on(&mut Data::clone(&store.now()), terms, &format!("EVAL|{SCRIPT}|1|0|TIME"));
        apply(&mut store, &stamped_at(4, TIME, None, &[&first_run]));

        let (_, calls) = attempt_on(&mut Data::clone(&store.now()), terms, &text);
        let entry = stamped_at(4, TIME, None, &[&plain("SELECT 3;SET guard 1"), &calls]);
        assert_eq!(apply(&mut store, &entry), format!("+OK +OK -{CONFLICT}"), "{command}");
        state_of(&store)
    };

    let untouched = state_after(0, "DBSIZE");
    for (database, command) in examples() {
        assert!(state_after(database, &command) == untouched, "{command} in {database}");
    }
}
