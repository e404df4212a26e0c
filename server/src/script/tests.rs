//! Tests of scripts with the interpreter in this process, and of all commands in simulated clusters.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use quorate::testing::{Client, Simulation};
use quorate::{Command, EntryId, Index, StateMachine, Term};

use super::job::{AttemptTerms, OwnedWatch, ScriptJob, unchanged};
use super::lua::Interpreter;
use crate::commands::{self, ParsedCommand};
use crate::resp::{RespReplies, RespVersion};
use crate::store::effects::{CONFLICT, DEFERRED, places_of};
use crate::store::entry::{self, ClientBatch, CommandBatch, LeaderStamp};
use crate::store::operation::StoreOperation;
use crate::store::{Data, Store, kept_replies};

/// Commands with `;` between them. The words of a script are separated by `|`, and other words by spaces.
pub(super) fn requests(text: &str) -> Vec<u8> {
    let mut requests = RespReplies::default();
    for command in text.split(';') {
        let words: Vec<_> = command.split(if command.contains('|') { '|' } else { ' ' }).collect();
        requests.array(words.len());
        words.iter().for_each(|word| requests.bulk(word));
    }
    requests.bytes
}

pub(super) fn operations(requests: &[u8]) -> Vec<StoreOperation<'_>> {
    let parsed = commands::known(requests).map(|request| request.parsed);
    parsed
        .filter_map(|it| if let ParsedCommand::Store(it) = it { Some(it) } else { None })
        .collect()
}

pub(super) fn batch(operations: Vec<StoreOperation<'_>>, is_transaction: bool) -> Vec<u8> {
    let protocol = RespVersion::Resp2;
    entry::encode(&ClientBatch::Commands(CommandBatch {
        database: 0,
        protocol,
        is_transaction,
        operations,
    }))
}

pub(super) fn plain(text: &str) -> Vec<u8> {
    batch(operations(&requests(text)), false)
}

fn stamped(time: u64, holder: Option<u64>, batches: &[&[u8]]) -> Vec<u8> {
    stamped_at(2, time, holder, batches)
}

pub(super) fn stamped_at(level: u32, time: u64, holder: Option<u64>, batches: &[&[u8]]) -> Vec<u8> {
    let stamp = LeaderStamp { time, wall: time + 1_000, max_memory: 3_000 };
    [entry::group(level, 7, holder, batches), stamp.to_bytes().into()].concat()
}

fn shown(replies: &[u8]) -> String {
    String::from_utf8_lossy(replies).replace("\r\n", " ").trim_end().to_owned()
}

pub(super) fn apply(store: &mut Store, bytes: &[u8]) -> String {
    let id = EntryId { term: Term(1), index: Index(1) };
    shown(&kept_replies(&store.apply(&[Command { id, bytes }])[0]).concat())
}

/// The replies of a job on the data, and its batch.
fn attempt(data: &Data, time: u64, text: &str) -> (String, Vec<u8>) {
    attempt_on(&mut data.clone(), AttemptTerms { time, level: 2, is_late: false }, text)
}

pub(super) fn attempt_on(data: &mut Data, terms: AttemptTerms, text: &str) -> (String, Vec<u8>) {
    let job = ScriptJob {
        requests: requests(text),
        database: 0,
        protocol: RespVersion::Resp2,
        transaction: None,
    };
    let attempt = job.attempt(
        data,
        terms,
        Default::default(),
        &mut Interpreter::new().expect("the prelude runs"),
    );
    (shown(&attempt.replies), attempt.batch.unwrap_or_default())
}

pub(super) fn snapshot_of(store: &Store) -> Vec<u8> {
    let mut written = Vec::new();
    store.snapshot()(&mut written).expect("a vector accepts all bytes");
    written
}

const DOUBLE: &str = "EVAL|return redis.call('set', 'n', 2 * redis.call('get', 'n'))|0";

#[test]
fn the_effects_of_a_script_count_only_if_its_reads_still_hold() {
    let mut store = Store::default();
    apply(&mut store, &stamped(1, None, &[&plain("SET n 3")]));
    let (reply, doubled) = attempt(&store.now(), 1, DOUBLE);
    assert_eq!(reply, "+OK");
    let entry = stamped(2, None, &[&plain("SET other 1"), &doubled, &doubled, &plain("GET n")]);
    assert_eq!(apply(&mut store, &entry), format!("+OK +OK -{CONFLICT} $1 6"));
}

#[test]
fn a_script_keeps_its_own_time_however_late_its_entry_is() {
    let mut store = Store::default();
    apply(&mut store, &stamped(100, None, &[&plain("SET k 1 PX 1000")]));
    let script = "EVAL|redis.call('set', 'k', 2, 'px', redis.call('pttl', 'k')) redis.call('set', 'brief', 1, 'px', 1) \
                  return {redis.call('time')[2], redis.call('get', 'brief'), redis.call('pexpiretime', 'k')}|0";
    let (reply, calls) = attempt(&store.now(), 200, script);
    assert_eq!(reply, "*3 $6 200000 $1 1 :2100");
    let entry = stamped(500, None, &[&calls, &plain("PTTL k;GET k;EXISTS brief")]);
    assert_eq!(apply(&mut store, &entry), "+OK :600 $1 2 :0");
    // A key that has ended meanwhile is a conflict.
    let (_, calls) = attempt(&store.now(), 1_099, "EVAL|return redis.call('incr', 'k')|0");
    assert_eq!(apply(&mut store, &stamped(1_101, None, &[&calls])), format!("-{CONFLICT}"));
}

fn reserve(holder: u64, keys: &str) -> Vec<u8> {
    reserve_for(holder, &format!("DEL {keys}"))
}

/// Reserves what these commands need in database 0.
pub(super) fn reserve_for(holder: u64, text: &str) -> Vec<u8> {
    let places = places_of(operations(&requests(text)).iter().map(|it| (0, it)));
    batch(vec![StoreOperation::Reserve { holder, places }], false)
}

#[test]
fn a_reservation_defers_other_writes_to_its_keys_until_it_is_used_or_old() {
    let (mut store, deferred) = (Store::default(), format!("-{DEFERRED}"));
    let others = [
        reserve(1, "n"),
        reserve(2, "m n"),
        plain("INCR n"),
        plain("FLUSHALL"),
        plain("GET n;INCR m"),
    ];
    let entry = stamped(1, None, &others.each_ref().map(Vec::as_slice));
    assert_eq!(apply(&mut store, &entry), format!("+OK {deferred} {deferred} {deferred} $-1 :1"));
    assert_eq!(
        apply(&mut store, &stamped(2, Some(1), &[&plain("INCR n"), &reserve(3, "n")])),
        ":1 +OK"
    );
    assert_eq!(apply(&mut store, &stamped(2_002, None, &[&plain("INCR n")])), deferred);
    assert_eq!(apply(&mut store, &stamped(2_003, None, &[&plain("INCR n")])), ":2");
}

#[test]
fn a_script_reaches_neither_the_system_nor_the_next_script() {
    for name in [
        "os", "io", "debug", "package", "require", "dofile", "loadfile", "load", "print",
        "newproxy", "getfenv",
    ] {
        let (reply, _) = attempt(&Data::default(), 1, &format!("EVAL|return {name}|0"));
        assert!(reply.contains(&format!("nonexistent global variable '{name}'")), "{reply}");
    }
    let (reply, _) = attempt(
        &Data::default(),
        1,
        "EVAL|return {loadstring(string.dump(function() end)) == nil}|0",
    );
    assert_eq!(reply, "*1 :1");
    let job = ScriptJob {
        requests: requests(
            "EVAL|rawset(_G, 'x', 1) rawset(redis, 'call', 1)|0;EVAL|return {type(redis.call), rawget(_G, 'x')}|0",
        ),
        database: 0,
        protocol: RespVersion::Resp2,
        transaction: Some(Vec::new()),
    };
    let terms = AttemptTerms { time: 1, level: 2, is_late: false };
    let attempt = job.attempt(
        &mut Data::default(),
        terms,
        Default::default(),
        &mut Interpreter::new().expect("the prelude runs"),
    );
    assert_eq!(shown(&attempt.replies), "*2 $-1 *1 $8 function");
}

#[test]
fn the_work_of_a_transaction_has_a_limit_at_every_node() {
    let (mut store, name) = (Store::default(), "a".repeat(60_000));
    let limitless = |batch: &[u8]| {
        let stamp = LeaderStamp { time: 1, wall: 1, max_memory: u64::MAX };
        [entry::group(2, 7, None, &[batch]), stamp.to_bytes().into()].concat()
    };
    apply(&mut store, &limitless(&plain(&format!("SET {name} 1"))));
    let requests =
        requests(&format!("{}KEYS *{}b", "SETRANGE big 30000000 x;".repeat(17), &name[..30_000]));
    let replies = apply(&mut store, &limitless(&batch(operations(&requests), true)));
    assert!(
        replies.contains(":30000001 -ERR the command, transaction or script visits"),
        "{replies}"
    );
}

/// `k` stands for a random key.
#[rustfmt::skip]
pub(super) const COMMANDS: [&str; 26] = [
    "SET k 1", "SET k 2 PX 40", "SET k 3 PXAT 1500", "INCR k", "APPEND k 7", "SETRANGE k 700 x", "INCRBYFLOAT k 0.1",
    "GETEX k PX 9", "GETDEL k", "MSETNX k 1 k 2", "HSET k k 1 k 2", "HDEL k k", "HINCRBY k k 1", "HGETALL k",
    "HRANDFIELD k -2", "RENAME k k", "COPY k k DB 1 REPLACE", "MOVE k 2", "PEXPIRE k 20", "DEL k", "SELECT 1",
    "SCAN 0 COUNT 2", "RANDOMKEY", "FLUSHDB", "PEXPIRETIME k", "SCRIPT FLUSH",
];
/// They depend on all that differs between two runs of an interpreter.
const SCRIPTS: [&str; 4] = [
    "EVAL|return redis.call('set', KEYS[1], math.random(1000000) .. tostring({}))|1|k",
    "EVAL|for t in pairs({[{}] = 1, [{}] = 2, [{}] = 3}) do redis.pcall('hset', KEYS[1], 'last', tostring(t)) end|1|k",
    "EVAL|redis.pcall('incr', KEYS[1]) return redis.call('set', KEYS[2], redis.call('time')[2], 'px', 30)|2|k|k",
    "EVAL|redis.call('select', 1) redis.call('del', 'x', unpack(redis.call('keys', '[ab]'))) error('late')|0",
];

fn draw(client: &mut Client<Store>, patterns: &[&str]) -> String {
    let pattern = patterns[client.random(patterns.len() as u64) as usize];
    let separator = if pattern.contains('|') { "|" } else { " " };
    let word =
        |word| if word == "k" { ["a", "b", "c", "d"][client.random(4) as usize] } else { word };
    pattern.split(separator).map(word).collect::<Vec<_>>().join(separator)
}

/// The simulation compares all answers and snapshots with a new machine that gets the same entries.
#[test]
fn replicas_and_restored_snapshots_agree_under_random_commands_and_scripts() {
    let counts: Arc<[AtomicU64; 3]> = Arc::default();
    let shared = Arc::clone(&counts);
    let simulation = Simulation::new(Store::default, move |mut client: Client<Store>| {
        let counts = Arc::clone(&shared);
        async move {
            let mut watched = Vec::new();
            while let Some(before) = client.read(snapshot_of).await {
                let mut restored = Store::default();
                restored.restore(&mut &before[..]).expect("the snapshot opens");
                assert!(snapshot_of(&restored) == before, "a restored snapshot is another one");
                let (data, time) = (restored.now(), restored.time() + 1 + client.random(20));
                let level = 2 + client.random(3) as u32;
                let is_late = client.random(4) == 0;
                let terms = AttemptTerms { time: time - client.random(2), level, is_late };
                let (_, calls) =
                    attempt_on(&mut Data::clone(&data), terms, &draw(&mut client, &SCRIPTS));
                let text: Vec<_> = (0..4).map(|_| draw(&mut client, &COMMANDS)).collect();
                let requests = requests(&text.join(";"));
                let (mut operations, is_transaction) =
                    (operations(&requests), client.random(2) == 0);
                operations.splice(..0, is_transaction.then(|| unchanged(&watched)));
                let (commands, own) = (batch(operations, is_transaction), client.number());
                let reservation =
                    if client.random(9) == 0 { reserve(own, "a") } else { plain("DBSIZE") };
                let entry = stamped_at(level, time, Some(own), &[&calls, &commands, &reservation]);
                let Some(response) = client.write(&entry).await else { return };
                let verdict = shown(&kept_replies(&response)[0]);
                let kinds = ["+OK", CONFLICT, DEFERRED];
                kinds.iter().zip(&*counts).for_each(|(kind, count)| {
                    _ = count.fetch_add(verdict.contains(kind).into(), Relaxed)
                });
                let (key, since) = (draw(&mut client, &["k"]).into_bytes(), data.generation());
                watched = vec![OwnedWatch { database: 0, existed: data.has(0, &key), key, since }];
            }
        }
    });
    simulation.lasting(Duration::from_secs(5)).check(0..4);
    let counts = counts.each_ref().map(|count| count.load(Relaxed));
    assert!(
        counts.iter().all(|count| *count > 0),
        "accepted, in conflict and deferred: {counts:?}"
    );
}

/// The simulation restores a snapshot only now and then. This test does so after each entry.
#[test]
fn a_store_that_restarts_after_each_entry_ends_like_any_other() {
    let (mut steady, mut restarted, mut watched) = (Store::default(), Store::default(), Vec::new());
    for turn in 1..600_u64 {
        let dice =
            |salt: u64| xxhash_rust::xxh3::xxh3_64_with_seed(&turn.to_le_bytes(), salt) as usize;
        let key = |salt: usize| ["a", "b", "c"][dice(salt as u64) % 3];
        let words = COMMANDS[dice(99) % COMMANDS.len()].split(' ').enumerate();
        let text: Vec<_> =
            words.map(|(at, word)| if word == "k" { key(at) } else { word }).collect();
        let (requests, data) = (requests(&text.join(" ")), steady.now());
        let guarded = batch(vec![unchanged(&watched), StoreOperation::Size], true);
        let batches = [&batch(operations(&requests), false)[..], &guarded];
        let entry = stamped_at(2 + (turn / 200) as u32, 7 * turn, None, &batches);
        assert_eq!(apply(&mut restarted, &entry), apply(&mut steady, &entry), "{text:?}");
        let snapshot = snapshot_of(&restarted);
        restarted = Store::default();
        restarted.restore(&mut &snapshot[..]).expect("the snapshot opens");
        assert!(
            snapshot == snapshot_of(&steady) && restarted.now().bytes() == steady.now().bytes()
        );
        if turn % 8 == 0 {
            let key = key(7).as_bytes().to_vec();
            watched = vec![OwnedWatch {
                database: 0,
                existed: data.has(0, &key),
                key,
                since: data.generation(),
            }];
        }
    }
}

/// `QUORATE_RECORD=1` wrote the files once. Later versions must read them, and write the same bytes.
#[test]
fn the_bytes_of_level_2_never_change() -> std::io::Result<()> {
    let mut text = COMMANDS.join(";").replace("HRANDFIELD k -2;", "").replace("RANDOMKEY;", "");
    text += ";HSET h b 1 a 2;HSETNX h c 3;HINCRBYFLOAT h a 1;HGET h a;HMGET h a;HEXISTS h a;HSTRLEN h a;HLEN h;HSCAN h 0\
             ;SET s text;TYPE s;STRLEN s;GETRANGE s 1 2;LCS s s IDX;KEYS s*;TIME;PEXPIREAT h 9000;SCRIPT EXISTS x;SELECT 0;SET z 1";
    let mut store = Store::default();
    let first = stamped(5, None, &[&plain(&text), &plain("SET n 4"), &reserve(3, "r")]);
    let mut replies = apply(&mut store, &first);
    let watched = [OwnedWatch { database: 1, key: b"s".into(), since: 1, existed: false }];
    let second = stamped(
        6,
        Some(9),
        &[&attempt(&store.now(), 6, DOUBLE).1, &batch(vec![unchanged(&watched)], true)],
    );
    replies += &apply(&mut store, &second);
    let mut backup = Vec::new();
    store.now().write_backup(&mut backup)?;
    let folder =
        std::path::Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/level-2"));
    let files = [
        ("entries", [first, second].concat()),
        ("replies", replies.into()),
        ("snapshot", snapshot_of(&store)),
        ("backup", backup),
    ];
    for (name, bytes) in files {
        if std::env::var_os("QUORATE_RECORD").is_some() && !folder.join(name).exists() {
            std::fs::create_dir_all(folder)
                .and_then(|()| std::fs::write(folder.join(name), &bytes))?;
        }
        assert_eq!(
            std::fs::read(folder.join(name))?.escape_ascii().to_string(),
            bytes.escape_ascii().to_string()
        );
    }
    Ok(())
}
