//! Tests of the state machine, on entries that the tests write themselves.

use proptest::prelude::*;
use quorate::{EntryId, Index, Term};
use quorate_test_seed::chosen_seed_or;
use serde_bytes::Bytes;

use super::effects::OUT_OF_MEMORY;
use super::entry::{LeaderStamp, TimedBatch};
use super::operation::{
    Batch, EndCondition, Expiry, SetCondition, SetReply, StoreOperation as Op, TimeUnit,
};
use super::restore::RestoreStep;
use super::*;
use crate::resp::{REPLY_TOO_LONG, RespVersion};

fn text(text: &str) -> &Bytes {
    Bytes::new(text.as_bytes())
}

fn set<'a>(key: &'a str, value: &'a str, expiry: Expiry) -> Op<'a> {
    let (condition, reply) = (SetCondition::Always, SetReply::Done);
    Op::Set { key: text(key), value: text(value), condition, expiry, reply }
}

fn restore(step: RestoreStep<'_>) -> Op<'_> {
    Op::Restore { id: 9, step }
}

/// An entry of a leader whose time of day is 1,000 ms ahead of the cluster's clock.
fn entry(time: u64, max_memory: u64, is_transaction: bool, operations: Vec<Op<'_>>) -> Vec<u8> {
    let batch = TimedBatch { ticket: 7, protocol: RespVersion::Resp2, is_transaction, operations };
    [batch.to_bytes(), LeaderStamp { time, wall: time + 1_000, max_memory }.to_bytes().into()]
        .concat()
}

fn apply(store: &mut Store, entries: &[Vec<u8>]) -> Vec<String> {
    let id = EntryId { term: Term(1), index: Index(1) };
    let commands: Vec<_> = entries.iter().map(|bytes| Command { id, bytes }).collect();
    let responses = store.apply(&commands).into_iter();
    responses.map(|it| String::from_utf8_lossy(&it).replace("\r\n", " ")).collect()
}

fn at(store: &mut Store, time: u64, operations: Vec<Op<'_>>) -> String {
    apply(store, &[entry(time, u64::MAX, false, operations)]).remove(0)
}

fn snapshot_of(store: &Store) -> Vec<u8> {
    let mut written = Vec::new();
    store.snapshot()(&mut written).expect("a vector accepts all bytes");
    written
}

/// The strings of database 0 in a backup.
pub(super) fn strings_in(backup: &[u8]) -> Vec<backup::SavedKey<Vec<u8>>> {
    let mut keys = Vec::new();
    let collect = |item| {
        if let backup::BackupItem::Key(key) = item {
            keys.push(key);
        }
        Ok(())
    };
    assert_eq!(backup::read(backup, collect).ok(), Some(keys.len() as u64));
    keys
}

fn saved(data: &Data) -> Vec<backup::SavedKey<Vec<u8>>> {
    let mut written = Vec::new();
    data.write_backup(&mut written).expect("a vector accepts all bytes");
    strings_in(&written)
}

#[test]
fn the_bytes_of_level_1_never_change() {
    use EndCondition::{Absent, Earlier, Later, Present};
    let key = text("k");
    let operations = vec![
        set("k", "1", Expiry::After(5)),
        Op::Remaining { key, unit: TimeUnit::Milliseconds },
        Op::Increment { key, amount: -3 },
        Op::ExpireAfter { key, millis: 4, conditions: vec![Absent, Present, Later, Earlier] },
        Op::Sweep(6),
        restore(RestoreStep::Finish { overwrite: false }),
        restore(RestoreStep::Abandon),
        restore(RestoreStep::Begin { overwrite: true }),
        restore(RestoreStep::Keys(vec![(text("r"), text("v"), None)])),
    ];
    let written = entry(24, 1 << 16, true, operations);
    let expected: [&[u8]; 11] = [
        b"\x02\x07\0\x01\x09",
        b"\x05\x01k\x011\0\x03\x05\0",
        b"\x0d\x01k\x01",
        b"\x0e\x01k\x05",
        b"\x0f\x01k\x08\x04\0\x01\x02\x03",
        b"\x10\x06",
        b"\x11\x09\x02\0",
        b"\x11\x09\x03",
        b"\x11\x09\0\x01",
        b"\x11\x09\x01\x01\x01r\x01v\0",
        b"\x01\x18\0\0\0\0\0\0\0\0\x04\0\0\0\0\0\0\0\0\x01\0\0\0\0\0",
    ];
    assert_eq!(written, expected.concat());
    assert!(StoreEntry::from_bytes(&[&written[..], &[0]].concat()).is_none(), "a byte too many");

    let mut store = Store::default();
    apply(&mut store, &[written]);
    let expected: [&[u8]; 5] = [
        b"qrt-kv 2\x01\0\0\0\0",
        b"\x01\0\0\0\0\0\0\0\x01\0\0\0\x02\0\0\0\x1d\0\0\0\0\0\0\0k-2",
        b"\x18\0\0\0\0\0\0\0\0\x04\0\0\0\0\0\0",
        b"\x01\x09\0\0\0\0\0\0\0\x18\0\0\0\0\0\0\0",
        b"\x01\0\0\0\0\0\0\0\x01\0\0\0\x01\0\0\0\xff\xff\xff\xff\xff\xff\xff\xffrv",
    ];
    assert_eq!(snapshot_of(&store), expected.concat());
    assert_eq!(store.now().bytes(), (112 + 3) + (112 + 1) + (112 + 2));
    assert!(store.restore(&mut &[&expected.concat()[..], &[0]].concat()[..]).is_err());
}

#[test]
fn a_key_that_has_ended_is_absent_before_it_is_swept_and_time_never_goes_back() {
    let (mut store, key) = (Store::default(), text("a"));
    at(&mut store, 100, vec![set("a", "5", Expiry::After(1_400)), set("b", "", Expiry::At(2_500))]);
    let looks = || vec![Op::Get(key), Op::Remaining { key, unit: TimeUnit::Seconds }, Op::Size];
    assert_eq!(at(&mut store, 100, looks()), "$1 5 :1 :2 ");
    assert_eq!(saved(&store.now()).iter().map(|it| it.2).collect::<Vec<_>>(), [Some(2_500); 2]);
    assert_eq!(at(&mut store, 1_501, looks()), "$-1 :-2 :0 ");
    assert_eq!(at(&mut store, 200, looks()), "$-1 :-2 :0 ");
    let writes = vec![Op::Expire { key, at: None }, Op::Increment { key, amount: 1 }, Op::Sweep(9)];
    assert_eq!(at(&mut store, 200, writes), ":0 :1 +OK ");
    assert_eq!(
        (at(&mut store, 9_000, looks()), store.now().keys(0).stored()),
        ("$1 1 :-1 :1 ".into(), 1)
    );
}

#[test]
fn an_entry_of_level_0_with_a_huge_reply_applies_its_writes() {
    let (mut store, big) = (Store::default(), "x".repeat(1 << 20));
    let old = |operations| postcard::to_vec(&Batch { protocol: RespVersion::Resp2, operations });
    let deadly = vec![Op::Add { key: text("n"), amount: 1 }, Op::GetAll(vec![text("big"); 1_500])];
    let entries = [vec![set("big", &big, Expiry::Never)], deadly, vec![Op::Get(text("n"))]];
    let replies = apply(&mut store, &entries.map(|it| old(it).expect("it is plain data")));
    assert!(replies == ["+OK ", &format!(":1 -{REPLY_TOO_LONG} "), "$1 1 "]);
}

/// Otherwise a short entry could keep every node copying for hours.
#[test]
fn a_new_end_does_not_copy_a_long_value() {
    let mut store = Store::default();
    let big = "x".repeat(1 << 16);
    let key = text("big");
    at(&mut store, 1, vec![set("big", &big, Expiry::Never)]);
    let before = store.now();
    let changes =
        vec![Op::ExpireAfter { key, millis: 9, conditions: vec![] }, Op::Expire { key, at: None }];
    assert_eq!(at(&mut store, 1, changes), ":1 :1 ");
    let place = |data: &Data| data.keys(0).get(key)?.value().whole().map(<[u8]>::as_ptr);
    assert_eq!(
        place(&store.now()).expect("the value has no pages"),
        place(&before).expect("nor had it")
    );
}

#[test]
fn over_the_limit_only_writes_that_grow_are_refused_and_a_transaction_as_a_whole() {
    let (mut store, oom) = (Store::default(), format!("-{OUT_OF_MEMORY} "));
    let [a, b] = ["a", "b"].map(|key| set(key, "1", Expiry::Never));
    let count = Op::Increment { key: text("a"), amount: 1 };
    let entries = [
        entry(1, 200, true, vec![a.clone(), b.clone()]),
        entry(1, 200, false, vec![a.clone(), b.clone()]),
        entry(1, 1, false, vec![a, count, Op::Delete(vec![text("a")]), b]),
    ];
    assert_eq!(
        apply(&mut store, &entries),
        [oom.clone(), format!("+OK {oom}"), format!("+OK :2 :1 {oom}")]
    );
}

#[test]
fn a_restore_shows_all_its_keys_at_once_and_expires_if_it_stalls() {
    let (mut store, begin) = (Store::default(), restore(RestoreStep::Begin { overwrite: true }));
    let keys = restore(RestoreStep::Keys(vec![
        (text("a"), text("2"), None),
        (text("b"), text("2"), None),
    ]));
    let finish = restore(RestoreStep::Finish { overwrite: true });
    let look = Op::GetAll(["a", "b", "c"].map(text).into());
    at(
        &mut store,
        1,
        vec![
            set("a", "1", Expiry::Never),
            set("c", "1", Expiry::Never),
            begin.clone(),
            keys.clone(),
        ],
    );
    assert!(at(&mut store, 999_999, vec![finish.clone()]).starts_with("-ERR"));
    assert_eq!(
        at(&mut store, 999_999, vec![begin, keys, look.clone()]),
        "+OK +OK *3 $1 1 $-1 $1 1 "
    );
    assert_eq!(at(&mut store, 999_999, vec![finish, look]), "+OK *3 $1 2 $1 2 $1 1 ");
}

fn operation() -> impl Strategy<Value = Op<'static>> {
    let key = || prop::sample::select(&["a", "b", "c", "d"][..]);
    let expiry = prop_oneof![
        Just(Expiry::Never),
        Just(Expiry::Keep),
        (1..30_u64).prop_map(Expiry::After),
        (1_000..1_100_u64).prop_map(Expiry::At),
    ];
    prop_oneof![
        3 => (key(), expiry).prop_map(|(key, expiry)| set(key, "1", expiry)),
        1 => key().prop_map(|key| Op::Increment { key: text(key), amount: 1 }),
        1 => (key(), -5..30_i64).prop_map(|(key, millis)| Op::ExpireAfter { key: text(key), millis, conditions: vec![] }),
        1 => key().prop_map(|key| Op::Delete(vec![text(key)])),
        1 => key().prop_map(|key| restore(RestoreStep::Keys(vec![(text(key), text("7"), Some(1_050))]))),
        2 => prop::sample::select(vec![
            Op::Size,
            Op::Sweep(1),
            restore(RestoreStep::Begin { overwrite: true }),
            restore(RestoreStep::Finish { overwrite: true }),
        ]),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: proptest::test_runner::RngSeed::Fixed(chosen_seed_or(1)),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn prop_a_node_that_restores_a_snapshot_after_each_entry_ends_like_any_other(
        log in prop::collection::vec((1..20_u64, any::<bool>(), prop::collection::vec(operation(), 0..4)), 1..30)
    ) {
        let write = |(place, (time, is_transaction, operations))| entry(3 * place + time, 700, is_transaction, operations);
        let entries: Vec<_> = (0_u64..).zip(log).map(write).collect();
        let (mut steady, mut restarted) = (Store::default(), Store::default());
        for (entry, expected) in entries.iter().zip(apply(&mut steady, &entries)) {
            prop_assert_eq!(apply(&mut restarted, std::slice::from_ref(entry)), [expected]);
            let (snapshot, data) = (snapshot_of(&restarted), restarted.now());
            prop_assert_eq!(data.len(), saved(&data).len());
            restarted = Store::default();
            restarted.restore(&mut &snapshot[..])?;
            prop_assert_eq!(restarted.now().bytes(), data.bytes());
        }
        prop_assert_eq!(snapshot_of(&restarted), snapshot_of(&steady));
    }

    #[test]
    fn prop_the_reader_of_backups_accepts_only_what_was_written(place in 0..146_usize, byte: u8, cut in 0..3_usize) {
        let mut bytes = include_bytes!("../../tests/fixtures/9e12f47/snapshot")[8..].to_vec();
        bytes[place] = byte;
        backup::check_any_bytes(&bytes[..bytes.len() - cut]);
    }
}
