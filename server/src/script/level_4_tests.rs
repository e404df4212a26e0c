//! Tests of what entries of level 4 do differently, beside what entries of level 3 still do.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate::StateMachine;

use super::job::{AttemptTerms, ScriptJob};
use super::lua::Interpreter;
use super::tests::{apply, attempt_on, batch, operations, plain, requests, snapshot_of};
use crate::resp::RespVersion;
use crate::store::entry::{self, LeaderStamp};
use crate::store::operation::StoreOperation;
use crate::store::replay::EXPIRED;
use crate::store::restore::RestoreStep;
use crate::store::{Data, Store};

const ABORT: &str = "-EXECABORT Transaction discarded because of: ";
/// Three values of 22 MiB, which together pass the limit of replies.
const LARGE_VALUES: &str = "SETRANGE a 23068671 x;SETRANGE b 23068671 x;SETRANGE c 23068671 x";

fn stamped(level: u32, time: u64, ticket: u64, batch: &[u8]) -> Vec<u8> {
    let stamp = LeaderStamp { time, wall: time + 1_000, max_memory: u64::MAX };
    [entry::group(level, ticket, None, &[batch]), stamp.to_bytes().into()].concat()
}

fn run(store: &mut Store, level: u32, time: u64, text: &str) -> String {
    apply(store, &stamped(level, time, 7, &plain(text)))
}

fn transaction(text: &str) -> Vec<u8> {
    batch(operations(&requests(text)), true)
}

fn store_with(text: &str) -> Store {
    let mut store = Store::default();
    run(&mut store, 4, 1, text);
    store
}

/// Applies the batch at the client's node and at another one, which must agree. Returns the client's node, and
/// its replies without the zeros of long values. The client has `room` for so many bytes.
fn at_two_nodes(level: u32, setup: &str, batch: &[u8], room: usize) -> (Store, String) {
    let mut own = store_with(setup);
    let mut other = store_with(setup);
    let clients = own.clone();
    let mut ticket = clients.waiting().enter(vec![Arc::new(move |length| length <= room)]);

    let entry = stamped(level, 2, ticket.number, batch);
    assert_eq!(apply(&mut own, &entry), apply(&mut other, &entry));
    let content = |store: &Store| (store.now().sizes(), store.now().bytes());
    assert_eq!(content(&own), content(&other));

    let replies = ticket.replies.try_recv().expect("the node hands the replies over").concat();
    let text = String::from_utf8(replies).expect("the values are text");
    (own, text.split("\r\n").map(last_bytes).collect::<Vec<_>>().join(" ").trim_end().to_owned())
}

fn last_bytes(line: &str) -> &str {
    if line.starts_with('\0') { &line[line.len() - 1..] } else { line }
}

#[test]
fn a_transaction_whose_replies_pass_the_limit_removes_no_value() {
    for commands in ["GETDEL a;GETDEL b;GETDEL c", "GETSET a 1;GETEX b PXAT 1;GET c;DEL c"] {
        let (store, reply) = at_two_nodes(4, LARGE_VALUES, &transaction(commands), usize::MAX);
        assert_eq!(reply, format!("{ABORT}the reply is too long: ask for less at a time"));
        assert_eq!(store.now().bytes(), store_with(LARGE_VALUES).now().bytes());
    }
}

#[test]
fn a_transaction_whose_replies_fit_returns_each_value() {
    let commands = transaction("GETDEL a;GETDEL b;STRLEN c");
    let (store, reply) = at_two_nodes(4, LARGE_VALUES, &commands, usize::MAX);
    assert_eq!(reply, "*3 $23068672 x $23068672 x :23068672");
    assert_eq!(store.now().len(), 1);
}

#[test]
fn in_a_pipeline_the_value_that_does_not_fit_stays() {
    let commands = plain("GETDEL a;GETDEL b;GETDEL c;SET d 1");
    let (mut store, reply) = at_two_nodes(4, LARGE_VALUES, &commands, usize::MAX);
    assert!(
        reply.ends_with(" x -ERR the reply is too long: ask for less at a time +OK"),
        "{reply}"
    );
    assert_eq!(run(&mut store, 4, 3, "EXISTS a b;EXISTS c d"), ":0 :2");
}

#[test]
fn a_write_whose_reply_is_not_built_says_that_it_was_applied() {
    let three = transaction("GETDEL a;GETDEL b;GETDEL c");
    for (level, commands, room) in [(3, three, usize::MAX), (4, plain("DEL a b;GETDEL c"), 9_000)] {
        let (store, reply) = at_two_nodes(level, LARGE_VALUES, &commands, room);
        assert!(reply.contains(" -UNKNOWN the command was applied"), "{reply}");
        assert_eq!(store.now().len(), 0);
    }
}

#[test]
fn a_transaction_that_passes_any_other_limit_changes_nothing() {
    let setup = "SETRANGE long 5000 x;SETRANGE half 3999 x;HSET hash field 1";
    for (commands, why) in [
        ("SETRANGE long 33554432 x".to_owned(), "a key and its value have 32 MiB"),
        ("LCS long long".to_owned(), "too long for LCS"),
        ("HRANDFIELD hash -2000000".to_owned(), "the reply is too long"),
        (["SETRANGE long 60000 x"; 9_000].join(";"), "visits or copies too much data"),
    ] {
        let commands = transaction(&format!("SET first 1;{commands};SET last 1"));
        let (mut store, reply) = at_two_nodes(4, setup, &commands, usize::MAX);
        assert!(reply.starts_with(ABORT) && reply.contains(why), "{reply}");
        assert_eq!(run(&mut store, 4, 3, "EXISTS first last;STRLEN long"), ":0 :5001");

        let (mut store, reply) = at_two_nodes(3, setup, &commands, usize::MAX);
        assert!(reply.starts_with('*') && reply.contains(why), "old entries keep their meaning");
        assert_eq!(run(&mut store, 3, 3, "EXISTS first last"), ":2");
    }
}

#[test]
fn as_in_redis_an_ordinary_error_leaves_the_rest_of_a_transaction() {
    let commands = transaction("SET a text;INCR a;HGET a field;SET b 1");
    let (store, reply) = at_two_nodes(4, "DBSIZE", &commands, usize::MAX);
    assert!(reply.starts_with("*4 +OK -ERR value is not an integer"), "{reply}");
    assert_eq!(store.now().len(), 2);
}

#[test]
fn a_thousand_appends_to_a_long_value_fit_into_one_transaction() {
    let appends = ["APPEND log 0123456789"; 1_000].join(";");
    let commands = transaction(&format!("{appends};SET marker 1"));

    for (level, applied) in [(4, 1_000), (3, 535)] {
        let (mut store, _) = at_two_nodes(level, "SETRANGE log 999999 x", &commands, usize::MAX);
        let length = 1_000_000 + 10 * applied;
        let found = run(&mut store, level, 3, "STRLEN log;GET marker;GETRANGE log -12 -1");
        assert_eq!(found, format!(":{length} $1 1 $12 890123456789"));
    }
}

#[test]
fn a_string_with_pages_is_a_string_to_every_command_and_to_a_snapshot() {
    let text = "0".repeat(70_000);
    let mut store = store_with(&format!("SET a {};APPEND a {}", &text[..60_000], &text[60_000..]));
    let commands = format!(
        "COPY a b;SETRANGE b 69999 12;GETRANGE a -2 -1;GETRANGE b -3 -1;INCR a;INCRBYFLOAT a 1\
         ;DELIFEQ b {text};SET a 5 IFEQ {text};INCR a;HSET h f {text};HSTRLEN h f"
    );
    assert_eq!(
        run(&mut store, 4, 2, &commands),
        ":1 :70001 $2 00 $3 012 -ERR value is not an integer or out of range \
         -ERR value is not a valid float :0 +OK :6 :1 :70000"
    );

    let saved = snapshot_of(&store);
    let mut restored = Store::default();
    restored.restore(&mut &saved[..]).expect("the snapshot opens");
    assert!(snapshot_of(&restored) == saved);
    assert_eq!(run(&mut restored, 4, 3, "GETRANGE b -3 -1"), "$3 012");
}

/// The replies of a transaction with scripts, and the number of keys after its entry.
fn with_scripts(setup: &str, text: &str) -> (String, usize) {
    let mut store = store_with(setup);
    let job = ScriptJob {
        requests: requests(text),
        database: 0,
        protocol: RespVersion::Resp2,
        transaction: Some(Vec::new()),
    };
    let terms = AttemptTerms { time: 2, level: 4, is_late: false };
    let mut lua = Interpreter::new().expect("the prelude runs");
    let attempt = job.attempt(&mut store.draft(), terms, Default::default(), &mut lua);

    if let Some(calls) = attempt.batch {
        assert_eq!(apply(&mut store, &stamped(4, 2, 7, &calls)), "+OK");
    }
    (String::from_utf8_lossy(&attempt.replies).into_owned(), store.now().len())
}

#[test]
fn a_transaction_with_scripts_that_passes_a_limit_changes_nothing() {
    for commands in [
        "GETDEL a;GETDEL b;EVAL|return 1|0;GETDEL c",
        "DEL a;EVAL|local t = {} t[1] = t return t|0;DEL b",
        "DEL a;EVAL|redis.pcall('setrange', 'b', 33554432, 'x')|0",
    ] {
        let (reply, keys) = with_scripts(LARGE_VALUES, commands);
        assert!(reply.starts_with(ABORT) && keys == 3, "{commands}: {keys} keys");
    }
}

#[test]
fn as_in_redis_a_wrong_script_leaves_the_rest_of_a_transaction() {
    for script in ["error('no')", "this is no Lua", "#!python\n"] {
        let (reply, keys) = with_scripts("DBSIZE", &format!("SET a 1;EVAL|{script}|0;SET b 1"));
        assert!(reply.starts_with("*3\r\n+OK\r\n-ERR") && keys == 2, "{reply}");
    }
}

/// Runs a late script at time 10. The key `a` ends before its entry, and a client sees that. Returns the verdict,
/// and how many of `a` and `b` exist afterwards.
fn late(level: u32, script: &str) -> [String; 2] {
    let mut store = store_with("SET a 1 PX 20;SET b 1 PX 900");
    let terms = AttemptTerms { time: 10, level, is_late: true };
    let (_, calls) = attempt_on(&mut Data::clone(&store.now()), terms, &format!("EVAL|{script}|0"));

    assert_eq!(run(&mut store, level, 40, "GET a"), "$-1");
    let verdict = apply(&mut store, &stamped(level, 50, 7, &calls));
    [verdict, run(&mut store, level, 50, "EXISTS a b")]
}

#[test]
fn a_late_script_neither_revives_a_key_nor_acts_on_its_value() {
    let renews = "for _, key in ipairs({'a', 'b'}) do redis.call('pexpire', key, 5000) end";
    for script in [
        renews,
        "for _, key in ipairs(redis.call('keys', '*')) do redis.call('set', key, 2) end",
        "if redis.call('get', 'a') then redis.call('set', 'copy', 1) end",
        "if redis.call('exists', 'a') == 1 then redis.call('del', 'b') end",
    ] {
        assert_eq!(late(4, script), [format!("-{EXPIRED}"), ":1".into()], "{script}");
    }
    assert_eq!(late(3, renews), ["+OK", ":2"], "old entries keep their meaning");
}

#[test]
fn a_late_script_still_lists_reads_and_deletes_and_renews_live_keys() {
    assert_eq!(late(4, "redis.call('del', unpack(redis.call('keys', '*')))"), ["+OK", ":0"]);
    assert_eq!(late(4, "return redis.call('mget', 'a', 'b')"), ["+OK", ":1"]);
    assert_eq!(late(4, "redis.call('time') redis.call('pexpire', 'b', 5000)"), ["+OK", ":1"]);
}

#[test]
fn a_key_that_has_expired_in_a_backup_leaves_a_live_key_and_is_not_counted() {
    for (level, expected) in [(4, ":1 *2 $4 live $3 new"), (3, "+OK *2 $-1 $3 new")] {
        let mut store = store_with("MSET a live b live");
        let saved = |key: &'static [u8], end| (key.into(), b"new"[..].into(), Some(end));
        let step = |step| batch(vec![StoreOperation::Restore { id: 9, step }], false);

        // The time of day is 1,100 when the keys arrive, and 1,200 at the end.
        let keys = RestoreStep::Keys(vec![saved(b"a", 1_150), saved(b"b", 1_500), saved(b"c", 9)]);
        apply(&mut store, &stamped(level, 100, 7, &step(RestoreStep::Begin { overwrite: true })));
        apply(&mut store, &stamped(level, 100, 7, &step(keys)));
        let finish = stamped(level, 200, 7, &step(RestoreStep::Finish { overwrite: true }));

        let replies = [apply(&mut store, &finish), run(&mut store, level, 200, "MGET a b")];
        assert_eq!(replies.join(" "), expected);
    }
}

/// How often each key is drawn under the seeds from 0 to 599.
fn draws(store: &mut Store, level: u32, time: u64) -> Vec<usize> {
    let mut counts = BTreeMap::new();
    for seed in 0..600_u64 {
        let seed = xxhash_rust::xxh3::xxh3_64(&seed.to_le_bytes());
        let draw = batch(vec![StoreOperation::RandomName(seed)], false);
        *counts.entry(apply(store, &stamped(level, time, 7, &draw))).or_default() += 1;
    }
    counts.into_values().collect()
}

#[test]
fn each_key_is_drawn_equally_often_also_among_many_that_have_ended() {
    let ended: Vec<_> = (0..300).map(|key| format!("SET ended{key} 1 PX 5")).collect();
    for setup in ["DBSIZE".to_owned(), ended.join(";")] {
        let mut store = store_with(&format!("{setup};MSET a 1 b 1 c 1"));
        let counts = draws(&mut store, 4, 9);
        assert!(counts.len() == 3 && counts.iter().all(|it| *it >= 160), "{counts:?}");

        let old = draws(&mut store, 3, 9);
        assert!(old.iter().any(|it| *it < 160), "old entries keep their meaning: {old:?}");
    }
    assert_eq!(run(&mut store_with("SET a 1 PX 5"), 4, 9, "RANDOMKEY"), "$-1");
}

#[test]
fn a_script_keeps_its_random_key_although_other_keys_change() {
    let mut store = store_with("MSET a 1 b 1 c 1");
    let terms = AttemptTerms { time: 2, level: 4, is_late: false };
    let script = "EVAL|return redis.call('randomkey')|0";
    let attempts = [(); 8].map(|()| attempt_on(&mut store.draft(), terms, script));

    run(&mut store, 4, 2, "MSET d 1 e 1 f 1 g 1");
    for (_, calls) in attempts {
        assert_eq!(apply(&mut store, &stamped(4, 2, 7, &calls)), "+OK");
    }
}

/// Later versions must apply these bytes in the same way.
#[test]
fn the_bytes_of_level_4_never_change() {
    let mut store = store_with("MSET a 1 b 1 c 1 d 1 e 1");
    let entry = stamped(4, 2, 7, &batch((0..6).map(StoreOperation::RandomName).collect(), true));
    assert_eq!(entry[..9], [5, 7, 0, 1, 0, 0, 0, 1, 6]);
    assert_eq!(apply(&mut store, &entry), "*6 $1 c $1 c $1 e $1 c $1 b $1 b");
}
