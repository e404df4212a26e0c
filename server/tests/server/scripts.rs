//! Scripts on real nodes: their limits, their atomicity, and their cache.

use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use crate::client::{Client, request};
use crate::cluster::{Cluster, eventually, has};

/// Repeats a script until the cluster has run it.
fn insist(client: &mut Client, script: &str) -> String {
    client.eval_patiently(script, "0")
}

#[test]
fn a_script_that_passes_a_limit_gets_an_error_and_changes_nothing() {
    let mut cluster = Cluster::plan_founding("runaway", &[1]);
    cluster.set_shell(1, "ulimit -d 524288");
    cluster.start_all();
    let mut client = Client::new(cluster.port(1));
    for (script, why) in [
        ("while true do pcall(function() while true do end end) end", "processor time"),
        ("return string.find(('a'):rep(200), ('.-'):rep(20) .. 'b')", "processor time"),
        ("return string.find(('a'):rep(5e5), ('a?'):rep(5e5))", "stack"),
        ("local s = 'x' for _ = 1, 30 do s = s .. s end", "64 MiB of memory"),
        (
            "pcall(function() local s = 'x' while true do s = s .. s end end) return 1",
            "64 MiB of memory",
        ),
        (
            "pcall(coroutine.wrap(function() local s = 'x' while true do s = s .. s end end)) return 1",
            "64 MiB of memory",
        ),
        ("local function f() return 1 + f() end return f()", "stack overflow"),
        ("local t = {} t[1] = t return t", "100 levels"),
        ("local t, s = {}, ('x'):rep(2^20) for i = 1, 99 do t[i] = s end return t", "its reply"),
        ("for i = 1, 99 do pcall(redis.call, 'setrange', i, 3e7, 'x') end", "64 MiB of data"),
        ("local s = ('x'):rep(2^20) for i = 1, 99 do redis.call('set', 'k', s) end", "32 MiB"),
    ] {
        let reply = insist(&mut client, &format!("redis.call('set', 'trace', 1) {script}"));
        assert!(
            reply.starts_with("-ERR the script was stopped") && reply.contains(why),
            "{script}: {reply}"
        );
        assert_eq!(insist(&mut client, "return redis.call('dbsize')"), ":0\r\n", "{script}");
    }
    cluster.kill(1);
    cluster.start_all();
    assert_eq!(Client::new(cluster.port(1)).insist("DBSIZE"), ":0\r\n");
}

/// Only a stored script gets a forecast, which here ends the worker.
#[test]
fn a_stored_script_that_never_ends_gets_its_error_and_changes_nothing() {
    let cluster = Cluster::found("forecast", &[1]);
    let mut client = Client::new(cluster.port(1));
    let script = "local n = redis.call('incr', KEYS[1]) while ARGV[1] == 'loop' do end return n";
    assert_eq!(client.eval_patiently(script, "1 n end"), ":1\r\n");
    let reply = client.eval_patiently(script, "1 n loop");
    assert!(reply.contains("more than 1 s of processor time"), "{reply}");
    assert_eq!(client.eval_patiently(script, "1 n end"), ":2\r\n");
}

/// Plain writes to the same key would win every race against a slow script, unless it reserved the key.
#[test]
fn scripts_at_all_nodes_and_plain_writes_lose_no_increment_and_all_finish() {
    let cluster = Cluster::found("contention", &[1, 2, 3]);
    let script = "local n = redis.call('get', 'n') or 0 for _ = 1, 2e5 do end redis.call('set', 'n', n + 1) return n + 1";
    let (is_over, ports) = (AtomicBool::new(false), [1, 2, 3].map(|id| cluster.port(id)));
    let replies: Vec<String> = std::thread::scope(|scope| {
        let plain = scope.spawn(|| {
            let mut client = Client::new(ports[0]);
            std::iter::from_fn(|| (!is_over.load(Relaxed)).then(|| client.call("INCR n")))
                .collect::<Vec<_>>()
        });
        let run = |port| {
            let mut client = Client::new(port);
            (0..15).map(|_| insist(&mut client, script)).collect::<Vec<_>>()
        };
        let scripted: Vec<_> =
            ports.repeat(2).into_iter().map(|port| scope.spawn(move || run(port))).collect();
        let scripted: Vec<_> = scripted.into_iter().map(|it| it.join()).collect();
        is_over.store(true, Relaxed);
        scripted
            .into_iter()
            .chain([plain.join()])
            .flat_map(|it| it.expect("no client panics"))
            .collect()
    });
    let number = |reply: &String| reply.strip_prefix(':')?.trim_end().parse::<usize>().ok();
    let mut sums: Vec<usize> = replies.iter().filter_map(number).collect();
    let open = replies.iter().filter(|reply| reply.starts_with("-UNKNOWN")).count();
    sums.sort_unstable();
    assert!(sums.is_sorted_by(|one, next| one < next), "two increments have the same sum");
    assert!(sums.len() + open >= 90 && sums[sums.len() - 1] <= sums.len() + open, "{replies:?}");
    let reservations = |id| cluster.metric(id, "quorate_script_reservations_total");
    assert!((1..=3).filter_map(reservations).sum::<f64>() > 0.0, "the test has no contention");
}

#[test]
fn every_node_knows_a_script_also_after_a_failover_and_from_a_snapshot() {
    let mut cluster = Cluster::found("digests", &[1, 2, 3]);
    let leader = cluster.leader(1);
    let (other, loaded) =
        (leader % 3 + 1, Client::new(cluster.port(leader)).insist("SCRIPT LOAD return(ARGV[1])"));
    let call = format!("EVALSHA {} 0 x", loaded.lines().nth(1).expect("it is a digest"));
    assert_eq!(Client::new(cluster.port(other)).insist(&call), "$1\r\nx\r\n");
    cluster.operate(other, &["snapshot"]);
    [leader, other].into_iter().for_each(|id| cluster.kill(id));
    cluster.start(other);
    cluster.wait_until_ready(other);
    let mut client = Client::new(cluster.port(other));
    assert_eq!(client.insist(&call), "$1\r\nx\r\n");
    assert_eq!(Client::new(cluster.port(other % 3 + 1)).insist("SCRIPT FLUSH"), "+OK\r\n");
    assert_eq!(client.insist(&call), "-NOSCRIPT No matching script. Please use EVAL.\r\n");
}

#[test]
fn a_full_cluster_refuses_only_the_scripts_that_let_the_data_grow() {
    let mut cluster = Cluster::plan_founding("fullscripts", &[1]);
    cluster.add_arguments(1, &["--max-memory", "1000"]);
    cluster.start_all();
    let mut client = Client::new(cluster.port(1));
    let scripts = [
        "redis.call('set', 'a', 1)",
        "redis.call('del', 'a') redis.call('hset', 'h', 1, ('x'):rep(999))",
        "return redis.call('del', 'a')",
    ];
    client.send(scripts.map(|script| request(["EVAL", script, "0"])).concat());
    assert_eq!(scripts.map(|_| client.reply()[..4].to_owned()), ["$-1\r", "-OOM", ":1\r\n"]);
    client.check(&[("SETRANGE a 999 x", "-OOM"), ("DBSIZE", ":0")]);
}

#[test]
fn a_loaded_script_stays_however_many_others_run() {
    let cluster = Cluster::found("loaded", &[1]);
    let mut client = Client::new(cluster.port(1));
    let loaded = client.insist("SCRIPT LOAD return(7)");
    client.send(
        (0..1_001)
            .flat_map(|it| request(["EVAL", &format!("return {it}"), "0"]))
            .collect::<Vec<_>>(),
    );
    (0..1_001).for_each(|it| assert_eq!(client.reply(), format!(":{it}\r\n")));
    let digest = loaded.lines().nth(1).expect("it is a digest");
    assert_eq!(client.insist(&format!("EVALSHA {digest} 0")), ":7\r\n");
}

#[test]
fn a_pipeline_that_mixes_commands_and_scripts_shares_its_entries() {
    let cluster = Cluster::found("mixed", &[1]);
    let mut client = Client::new(cluster.port(1));
    let loaded = client.insist("SCRIPT LOAD return(redis.call('incr',KEYS[1]))");
    let digest = loaded.lines().nth(1).expect("it is a digest");
    let entries = || cluster.status(1)["last"].as_u64().expect("it is a number");
    let (before, pair) =
        (entries(), |key| format!("SET {key} {key} NX\r\nEVALSHA {digest} 1 {key}\r\n"));
    client.send((0..500).map(pair).collect::<String>());
    for key in 0..500 {
        assert_eq!(client.reply() + &client.reply(), format!("+OK\r\n:{}\r\n", key + 1));
    }
    // A job ends after 20 ms, so a slow machine needs more entries.
    assert!(entries() - before < 500, "{} entries", entries() - before);
}

#[test]
fn transactions_in_a_pipeline_share_their_entries_and_keep_their_replies() {
    let cluster = Cluster::found("transactions", &[1]);
    let mut client = Client::new(cluster.port(1));
    client.insist("SET text a");
    let entries = || cluster.status(1)["last"].as_u64().expect("it is a number");
    let (before, transaction) = (entries(), "MULTI\r\nINCR n\r\nINCR text\r\nEXEC\r\nINCR n\r\n");
    client.send(transaction.repeat(500));
    for n in (1..1_000).step_by(2) {
        let wrong = "-ERR value is not an integer or out of range";
        let expected = format!("+OK +QUEUED +QUEUED *2 :{n} {wrong} :{} ", n + 1);
        assert_eq!(
            (0..5).map(|_| client.reply()).collect::<String>().replace("\r\n", " "),
            expected
        );
    }
    assert!(entries() - before < 500, "{} entries", entries() - before);

    // A long reply, a wrong command and a condition each take a transaction out of the shared job.
    client.call("SETRANGE long 2000000 a");
    for (number, (before, odd, end)) in (1..).zip([
        ("PING", "GET long", "*2\r\n:1\r\n$2000001"),
        ("PING", "GET", "-EXECABORT"),
        ("WATCH n\r\nINCR n", "GET n", "*-1"),
    ]) {
        let first = format!("{before}\r\nMULTI\r\nINCR once\r\n{odd}\r\nEXEC\r\n");
        client.send(first.clone() + &"MULTI\r\nINCR later\r\nEXEC\r\n".repeat(5));
        assert!(first.lines().fold(String::new(), |_, _| client.reply()).starts_with(end), "{odd}");
        let last = (0..15).fold(String::new(), |_, _| client.reply());
        assert_eq!(last, format!("*1\r\n:{}\r\n", 5 * number));
    }
    assert_eq!(client.call("GET once"), "$1\r\n1\r\n");
}

#[test]
fn a_watch_right_before_its_transaction_shares_the_entries_of_a_pipeline() {
    let cluster = Cluster::found("watches", &[1]);
    let mut client = Client::new(cluster.port(1));
    client.insist("SETRANGE long 2000000 a");
    let entries = || cluster.status(1)["last"].as_u64().expect("it is a number");
    let watched = |key: &str| format!("WATCH {key}\r\nMULTI\r\nINCR {key}\r\nEXEC\r\n");

    let before = entries();
    client.send(watched("n").repeat(500));
    for n in 1..=500 {
        let replies: String = (0..4).map(|_| client.reply()).collect();
        assert_eq!(replies, format!("+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n:{n}\r\n"));
    }
    assert!(entries() - before < 250, "{} entries", entries() - before);

    // A long reply makes a transaction run by itself. Each other one has a condition that fails.
    let cases = [
        ("WATCH n\r\nMULTI\r\nINCR n\r\nGET long\r\nEXEC\r\n", "*2\r\n:501\r\n$2000001"),
        ("WATCH n\r\nINCR n\r\nMULTI\r\nINCR n\r\nEXEC\r\n", "*-1"),
        ("WATCH n\r\nINCR n\r\nWATCH m\r\nMULTI\r\nINCR n\r\nEXEC\r\n", "*-1"),
    ];
    for (number, (odd, end)) in (1..).zip(cases) {
        client.send(odd.to_owned() + &watched("later").repeat(5));
        assert!(odd.lines().fold(String::new(), |_, _| client.reply()).starts_with(end), "{odd}");
        let last = (0..20).fold(String::new(), |_, _| client.reply());
        assert_eq!(last, format!("*1\r\n:{}\r\n", 5 * number));
    }
    assert_eq!(client.call("GET n"), "$3\r\n503\r\n");
}

#[test]
fn an_error_of_a_script_keeps_its_text_and_the_writes_whatever_it_says() {
    let cluster = Cluster::found("words", &[1]);
    let mut client = Client::new(cluster.port(1));
    for (count, (failure, text)) in (1..).zip([
        ("error('not enough memory for the order')", "not enough memory for the order"),
        ("error('not enough memory', 0)", "ERR not enough memory"),
        ("assert(false, 'a stack overflow of orders')", "a stack overflow of orders"),
        ("pcall(function() error('not enough memory') end) error('later')", "later"),
    ]) {
        let reply = insist(&mut client, &format!("redis.call('incr', 'n') {failure}"));
        assert!(reply.contains(text) && !reply.contains("was stopped"), "{failure}: {reply}");
        assert_eq!(client.insist("GET n"), format!("$1\r\n{count}\r\n"), "{failure}");
    }
}

#[test]
fn a_cursor_survives_its_way_through_a_number_of_lua() {
    let cluster = Cluster::found("cursors", &[1]);
    let script = "for i = 1, 300 do redis.call('set', i, 1) redis.call('hset', 'h', i, 1) end
        local function count(...)
            local words, cursor, found = {...}, 0, 0
            repeat
                words[select('#', ...) + 1] = tostring(tonumber(cursor))
                local page = redis.call(unpack(words))
                cursor, found = page[1], found + #page[2]
            until cursor == '0'
            return found
        end
        return {count('scan'), count('hscan', 'h')}";
    assert_eq!(insist(&mut Client::new(cluster.port(1)), script), "*2\r\n:301\r\n:600\r\n");
}

/// Passes connections on to this address, and returns its own. After the cut, it closes them.
fn proxy(target: String, is_cut: Arc<AtomicBool>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("it listens").to_string();
    std::thread::spawn(move || {
        for near in listener.incoming().flatten().map(Arc::new) {
            let Ok(far) = TcpStream::connect(&target).map(Arc::new) else { continue };
            for (from, to) in [(Arc::clone(&near), Arc::clone(&far)), (far, near)] {
                let is_cut = Arc::clone(&is_cut);
                std::thread::spawn(move || {
                    let mut bytes = [0; 4_096];
                    while let Ok(count @ 1..) = std::io::Read::read(&mut &*from, &mut bytes)
                        && !is_cut.load(Relaxed)
                        && std::io::Write::write_all(&mut &*to, &bytes[..count]).is_ok()
                    {
                    }
                    to.shutdown(Shutdown::Both).ok();
                });
            }
        }
    });
    address
}

#[test]
fn a_node_that_is_not_heard_does_not_blame_its_scripts() {
    let (mut cluster, is_cut) = (Cluster::plan_founding("unheard", &[1, 2, 3]), Arc::default());
    let route = |member: &str| match member.split_once('=') {
        Some((id, address)) if id != "3" => {
            format!("{id}={}", proxy(address.to_owned(), Arc::clone(&is_cut)))
        }
        _ => member.to_owned(),
    };
    let members: Vec<String> = cluster.members().split(',').map(route).collect();
    cluster.set_argument(3, "--members", &members.join(","));
    cluster.start_all();
    cluster.operate(1, &["transfer", "1"]);
    // The first run stores the script, so the second one only reads.
    let (mut client, script) = (Client::new(cluster.port(3)), "return redis.call('get', 'a')");
    assert_eq!(insist(&mut client, script), "$-1\r\n");
    is_cut.store(true, Relaxed);
    let reply = client.eval(script, "0");
    assert!(reply.contains("reaches no majority"), "{reply}");
}

#[test]
fn scripts_run_where_the_system_refuses_the_limits_of_their_process() {
    if !has("strace", "strace") {
        return;
    }
    let mut cluster = Cluster::plan_founding("unlimited", &[1]);
    // This call of `prlimit64` sets the limit of a worker's data. Every other thread makes fewer calls.
    let inject = "-e trace=prlimit64 -e inject=prlimit64:error=EINVAL:when=10";
    cluster.set_shell(1, &format!("set -- strace -D -f -qq -o /dev/null {inject} \"$@\""));
    cluster.start_all();
    assert_eq!(insist(&mut Client::new(cluster.port(1)), "return 1"), ":1\r\n");
    eventually("the log names the limit", || cluster.log(1).contains("Data: ").then_some(()));
}

#[test]
fn the_lock_of_the_manual_gives_each_holder_a_higher_token() {
    let page = include_str!("../../../docs/reference/scripts.md");
    let script =
        page.split("```").find_map(|it| it.strip_prefix("lua\n")).expect("the page has it");
    let cluster = Cluster::found("fencing", &[1]);
    let mut client = Client::new(cluster.port(1));
    let take = |client: &mut Client| client.eval(script, "2 printer printer:token 600000");
    assert_eq!([take(&mut client), take(&mut client)], [":1\r\n", "$-1\r\n"]);
    client.check(&[("SET printer 1 IFEQ 1 PX 1", "+OK")]);
    eventually("the lock ends", || (take(&mut client) == ":2\r\n").then_some(()));
    client.check(&[
        ("SET printer 1 IFEQ 1 PX 30000", "$-1"),
        ("DELIFEQ printer 1", ":0"),
        ("DELIFEQ printer 2", ":1"),
    ]);
    assert_eq!(take(&mut client), ":3\r\n");
}

#[test]
fn the_update_of_the_manual_runs_once_although_it_is_sent_again() {
    let page = include_str!("../../../docs/operate/clients.md");
    let script =
        page.split("```").find_map(|it| it.strip_prefix("lua\n")).expect("the page has it");
    let cluster = Cluster::found("resending", &[1]);
    let mut client = Client::new(cluster.port(1));

    client.check(&[("SET count 1 IFEQ 0", "$-1"), ("SET count 0 NX", "+OK")]);
    for (request, reply) in [
        ("request:a 0 1", ":1\r\n"),
        ("request:b 0 1", ":0\r\n"),
        ("request:b 1 2", ":1\r\n"),
        // The first request arrives again, after another client's update.
        ("request:a 0 1", ":1\r\n"),
    ] {
        assert_eq!(
            client.eval_patiently(script, &format!("2 count {request}")),
            reply,
            "{request}"
        );
    }
    assert_eq!(client.insist("GET count"), "$1\r\n2\r\n");
}
