//! Tests of what entries of level 3 do differently, beside what entries of level 2 still do.

use std::sync::Arc;

use quorate::StateMachine;

use super::job::AttemptTerms;
use super::tests::{apply, attempt_on, plain, reserve_for, snapshot_of, stamped_at};
use crate::store::effects::DEFERRED;
use crate::store::inbox::Inbox;
use crate::store::replay::EXPIRED;
use crate::store::subscribers::TopicKind;
use crate::store::{Data, Store};

const LOCK: &str = "EVAL|return redis.call('set', 'lock', 'a', 'nx', 'px', 1000)|0";

fn terms(level: u32, time: u64) -> AttemptTerms {
    AttemptTerms { time, level, is_late: false }
}

fn run(store: &mut Store, level: u32, time: u64, text: &str) -> String {
    apply(store, &stamped_at(level, time, None, &[&plain(text)]))
}

/// Runs scripts, and applies their calls in an entry with this time. Returns their replies and the verdict.
fn script(store: &mut Store, terms: AttemptTerms, entry: u64, text: &str) -> [String; 2] {
    let (replies, calls) = attempt_on(&mut Data::clone(&store.now()), terms, text);
    [replies, apply(store, &stamped_at(terms.level, entry, None, &[&calls]))]
}

fn started() -> Store {
    let mut store = Store::default();
    run(&mut store, 3, 1, "DBSIZE");
    store
}

#[test]
fn a_time_to_live_starts_when_the_script_takes_effect() {
    for write in [
        "redis.call('set', 'k', 1, 'px', 1000)",
        "redis.call('psetex', 'k', 1000, 1)",
        "redis.call('hset', 'k', 1, 1) redis.call('pexpire', 'k', 1000)",
        "redis.call('set', 'k', 1) redis.call('getex', 'k', 'ex', 1)",
        "redis.call('set', 'j', 1, 'px', 1000) redis.call('rename', 'j', 'k')",
    ] {
        let (mut store, text) =
            (started(), format!("EVAL|{write} return redis.call('pttl', 'k')|0"));
        assert_eq!(script(&mut store, terms(3, 100), 1_900, &text), [":1000", "+OK"], "{write}");
        assert_eq!(run(&mut store, 3, 1_900, "PTTL k"), ":1000", "{write}");
    }
}

#[test]
fn at_level_2_a_time_to_live_starts_with_the_script() {
    let mut store = started();
    assert_eq!(script(&mut store, terms(2, 2_000), 2_400, LOCK), ["+OK", "+OK"]);
    assert_eq!(run(&mut store, 2, 2_400, "PTTL lock"), ":600");
}

#[test]
fn a_script_that_computes_an_end_runs_again_if_its_entry_is_late() {
    for write in ["'set', 'k', 1, 'pxat', 2000", "'set', 'until', redis.call('time')[1] + 1"] {
        let (mut store, text) = (started(), format!("EVAL|redis.call({write})|0"));
        assert_eq!(script(&mut store, terms(3, 100), 1_900, &text)[1], format!("-{EXPIRED}"));
        assert_eq!(script(&mut store, terms(3, 1_900), 1_950, &text)[1], "+OK");
    }
}

#[test]
fn scripts_of_one_entry_read_the_ends_that_those_before_them_have_set() {
    let (mut store, slide) = (
        started(),
        "EVAL|local left = redis.call('pttl', 'k') redis.call('set', 'k', left, 'px', 500) return left|0",
    );
    let mut data = Data::clone(&store.now());
    let [first, second] = [100, 110].map(|time| attempt_on(&mut data, terms(3, time), slide));
    assert_eq!([first.0, second.0], [":-2", ":490"]);
    assert_eq!(apply(&mut store, &stamped_at(3, 300, None, &[&first.1, &second.1])), "+OK +OK");
    assert_eq!(run(&mut store, 3, 300, "PTTL k"), ":500");
}

#[test]
fn only_a_late_script_sees_keys_that_have_ended_since_its_start() {
    let reset = "EVAL|return redis.call('del', unpack(redis.call('keys', '*')))|0";
    let (mut store, late) = (started(), AttemptTerms { is_late: true, ..terms(3, 10) });
    run(&mut store, 3, 1, "SET a 1 PX 20;SET b 1 PX 900");
    let (_, strict) = attempt_on(&mut Data::clone(&store.now()), terms(3, 10), reset);
    let (replies, calls) = attempt_on(&mut Data::clone(&store.now()), late, reset);
    let entry = stamped_at(3, 50, None, &[&strict, &calls, &plain("DBSIZE")]);
    assert_eq!([replies, apply(&mut store, &entry)], [":2".into(), format!("-{EXPIRED} +OK :0")]);
}

/// Later versions must apply these bytes in the same way.
#[test]
fn the_bytes_of_level_3_never_change() {
    let mut store = started();
    let late = AttemptTerms { is_late: true, ..terms(3, 5) };
    let (_, calls) = attempt_on(&mut Data::clone(&store.now()), late, LOCK);
    let sweep = crate::store::operation::StoreOperation::SweepOlder { most: 1, millis: 2 };
    let entry = stamped_at(3, 9, None, &[&calls]);
    assert_eq!(
        (&entry[..7], crate::store::entry::encode(&sweep)),
        (&[4, 7, 0, 1, 2, 5, 2][..], vec![42, 1, 2])
    );
    assert_eq!(apply(&mut store, &entry), "+OK");
    assert!(snapshot_of(&store).starts_with(b"qrt-kv 4"));
}

#[test]
fn a_loaded_script_outlasts_other_scripts_and_a_snapshot() {
    let mut store = started();
    let [loaded, _] = script(&mut store, terms(3, 1), 1, "SCRIPT|LOAD|return 'kept'");
    let exists = format!("SCRIPT EXISTS {}", &loaded[4..]);
    let others: Vec<String> = (0..=1_000).map(|number| format!("EVAL|return {number}|0")).collect();
    let mut rest = &others[..];
    while !rest.is_empty() {
        let [replies, _] = script(&mut store, terms(3, 1), 1, &rest.join(";"));
        rest = &rest[replies.split(' ').count()..];
    }
    let (saved, mut restored) = (snapshot_of(&store), Store::default());
    restored.restore(&mut &saved[..]).expect("the snapshot opens");
    assert_eq!(run(&mut restored, 3, 2, &exists), "*1 :1");
    assert!(saved.starts_with(b"qrt-kv 5") && saved.ends_with(b"\x0dreturn 'kept'\0\0\0\0"));
    assert_eq!(run(&mut restored, 3, 3, &format!("SCRIPT FLUSH;{exists}")), "+OK *1 :0");
}

#[test]
fn a_script_that_lists_keys_reserves_only_its_own_database() {
    let mut store = started();
    apply(&mut store, &stamped_at(3, 2, None, &[&reserve_for(1, "KEYS *;DEL a")]));
    assert_eq!(run(&mut store, 3, 3, "SELECT 1;SET a 1"), "+OK +OK");
    for write in ["SET b 1", "SELECT 1;MOVE a 0", "SELECT 1;FLUSHALL"] {
        assert_eq!(run(&mut store, 3, 4, write), format!("-{DEFERRED}"), "{write}");
    }
}

/// A store with one subscriber of all channels.
fn subscribed(events: &str) -> (Store, Arc<Inbox>) {
    let mut store = Store::new(events.parse().expect("these are classes of events"), 1 << 20);
    let inbox = Inbox::new(1, Arc::new(|_| true));
    run(&mut store, 3, 1, "DBSIZE");
    assert!(store.subscribers().add(TopicKind::Pattern, &[b"*"[..].into()], &inbox));
    (store, inbox)
}

fn payloads(inbox: &Inbox) -> Option<String> {
    inbox.state().ok()?;
    let mut taken = crate::resp::RespReplies::default();
    inbox.take(&mut taken);
    let text = String::from_utf8_lossy(&taken.bytes);
    let payloads: Vec<_> = text.split("*4\r\n").filter_map(|it| it.lines().last()).collect();
    Some(payloads.join(" "))
}

#[test]
fn nodes_with_different_subscribers_agree_on_a_script_that_publishes() {
    let ((mut with, inbox), mut without) = (subscribed(""), started());
    let text = "EVAL|return redis.call('set', 'k', redis.call('publish', 'news', 'hello'))|0";
    let (_, calls) = attempt_on(&mut with.draft(), terms(3, 100), text);
    assert_eq!(payloads(&inbox).as_deref(), Some(""), "only the entry publishes");
    for store in [&mut with, &mut without] {
        assert_eq!(apply(store, &stamped_at(3, 100, None, &[&calls])), "+OK");
        assert_eq!(run(store, 3, 100, "GET k"), "$1 1");
    }
    assert_eq!(payloads(&inbox).as_deref(), Some("hello"));
    assert_eq!(snapshot_of(&with), snapshot_of(&without));
}

#[test]
fn a_key_expires_once_also_if_a_script_has_set_it_too_late() {
    let (mut store, inbox) = subscribed("Kx");
    run(&mut store, 3, 100, "SET k 1 PX 10");
    run(&mut store, 3, 200, "SET k 2");
    assert_eq!(payloads(&inbox).as_deref(), Some("expired"));
    let text = "EVAL|redis.call('set', 'j', 1, 'pxat', redis.call('time')[1] * 1000 + 2000)|0";
    let late = AttemptTerms { is_late: true, ..terms(3, 300) };
    assert_eq!(script(&mut store, late, 5_000, text)[1], "+OK");
    run(&mut store, 3, 9_000, "DEL j");
    assert_eq!(payloads(&inbox).as_deref(), Some("expired"));
    let moves = "redis.call('rename', 'j', 'i') redis.call('move', 'i', 1)|0";
    let late = AttemptTerms { is_late: true, ..terms(3, 9_000) };
    assert_eq!(script(&mut store, late, 15_000, &text.replace("|0", moves))[1], "+OK");
    assert_eq!(payloads(&inbox).as_deref(), Some("expired"));
}

#[test]
fn a_node_that_skips_entries_closes_its_subscribers() {
    let (mut store, inbox) = subscribed("");
    store.restore(&mut &snapshot_of(&started())[..]).expect("the snapshot is whole");
    assert_eq!(payloads(&inbox), None);
}

#[test]
fn unread_messages_have_a_limit_that_closes_only_the_subscriber_that_is_behind() {
    let (mut store, stalled) = subscribed("");
    let quick = Inbox::new(2, Arc::new(|_| true));
    assert!(store.subscribers().add(TopicKind::Pattern, &[b"n*"[..].into()], &quick));
    let text = "x".repeat(10_000);
    for sent in 0..200 {
        run(&mut store, 3, 2, &format!("PUBLISH news {text}"));
        assert!(store.subscribers().used_bytes() <= 1 << 20);
        assert_eq!(payloads(&quick).as_ref(), Some(&text));
        assert!(sent >= 100 || stalled.state().is_ok());
    }
    assert_eq!((payloads(&stalled), store.subscribers().used_bytes()), (None, 0));
}

#[test]
fn keepttl_keeps_the_end_however_late_a_script_takes_effect() {
    let left_after = |option: &str| {
        let mut store = started();
        run(&mut store, 3, 100, "SET k 1 PX 10000");
        let text = format!(
            "EVAL|local left = redis.call('pttl', 'k') redis.call('set', 'k', 2, {option})|0"
        );
        for start in (100..1_100).step_by(10) {
            assert_eq!(script(&mut store, terms(3, start), start + 5, &text)[1], "+OK");
        }
        run(&mut store, 3, 1_100, "PTTL k")
    };
    assert_eq!(left_after("'keepttl'"), ":9000");
    assert_eq!(left_after("'px', left"), ":9500", "a time to live counts from its entry");
}
