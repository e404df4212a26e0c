//! What monitoring agents read: `INFO`, `CONFIG GET`, `SLOWLOG` and `LATENCY`.

use std::collections::BTreeMap;

use crate::client::{Client, request};
use crate::cluster::{Cluster, eventually};
use crate::valkey::{self, Valkey};

/// The fields that the OpenTelemetry Collector, redis_exporter, Telegraf and Datadog's check read.
#[rustfmt::skip]
const READ_BY_AGENTS: &[&str] = &[
    "redis_version", "run_id", "tcp_port", "process_id", "uptime_in_seconds", "connected_clients", "maxclients",
    "blocked_clients", "used_memory", "used_memory_rss", "used_memory_peak", "maxmemory", "maxmemory_policy",
    "loading", "aof_enabled", "total_connections_received", "total_commands_processed", "instantaneous_ops_per_sec",
    "total_net_input_bytes", "total_net_output_bytes", "rejected_connections", "expired_keys", "evicted_keys",
    "keyspace_hits", "keyspace_misses", "pubsub_channels", "pubsub_patterns", "role", "connected_slaves",
    "master_repl_offset", "used_cpu_sys", "used_cpu_user", "used_cpu_sys_children", "used_cpu_user_children",
    "cluster_enabled", "db0", "cmdstat_set",
];

/// Each field of the reply, with its section and its value.
fn fields(client: &mut Client, request: &str) -> BTreeMap<String, (String, String)> {
    let reply = client.call(request);
    let mut section = "";
    let mut fields = BTreeMap::new();
    for line in reply.lines() {
        section = line.strip_prefix("# ").unwrap_or(section);
        if let Some((name, value)) = line.split_once(':') {
            fields.insert(name.to_owned(), (section.to_owned(), value.to_owned()));
        }
    }
    fields
}

fn field(client: &mut Client, name: &str) -> String {
    fields(client, "INFO all").remove(name).unwrap_or_else(|| panic!("INFO lacks {name}")).1
}

fn number(client: &mut Client, name: &str) -> u64 {
    field(client, name).parse().unwrap()
}

/// The value with `N` for each run of digits.
fn form(value: &str) -> String {
    let mut form: Vec<char> =
        value.chars().map(|it| if it.is_ascii_digit() { 'N' } else { it }).collect();
    form.dedup_by(|one, other| *one == 'N' && *other == 'N');
    form.into_iter().collect()
}

#[test]
fn info_has_what_agents_read_in_the_sections_and_forms_of_valkey() {
    if !valkey::is_installed() {
        return;
    }
    let cluster = Cluster::found("agents", &[1]);
    let valkey = Valkey::server(cluster.folder.path(), "");
    let [mut our_client, mut their_client] = [cluster.port(1), valkey.port].map(Client::new);

    for client in [&mut our_client, &mut their_client] {
        // Datadog's check divides by the keys of each listed database.
        assert_eq!(client.call("INFO keyspace"), "$12\r\n# Keyspace\r\n\r\n");
        client.insist("SET a 1 EX 1000");
        assert!(!client.call("INFO").contains("cmdstat_"));
        assert!(client.call("INFO default commandstats").contains("cmdstat_set"));
    }
    let [ours, theirs] = [&mut our_client, &mut their_client].map(|it| fields(it, "INFO ALL"));

    let missing = Vec::from_iter(READ_BY_AGENTS.iter().filter(|it| !ours.contains_key(**it)));
    assert!(missing.is_empty(), "{missing:?}");

    // Valkey has `redis_mode` only as `server_mode`.
    let is_own = |name: &str| {
        name.starts_with("raft_") || ["node", "quorate_version", "redis_mode"].contains(&name)
    };
    for (name, (section, value)) in ours.iter().filter(|(name, _)| !is_own(name)) {
        let (their_section, their_value) = theirs.get(name).unwrap_or_else(|| panic!("{name}"));
        assert_eq!(section, their_section, "{name}");

        let is_text = ["os", "run_id"].contains(&&**name) || name.ends_with("_human");
        // Valkey appends further parts to a database and to a command.
        assert!(is_text || form(their_value).starts_with(&form(value)), "{name}:{value}");
    }
}

#[test]
fn the_figures_of_info_follow_what_clients_do() {
    let mut cluster = Cluster::plan_founding("figures", &[1]);
    cluster.add_arguments(1, &["--max-clients", "2", "--max-memory", "1.5GiB"]);
    cluster.start_all();
    let [mut client, mut subscriber] = [(); 2].map(|()| Client::new(cluster.port(1)));

    subscriber.insist("SUBSCRIBE news");
    assert!(Client::new(cluster.port(1)).reply().contains("max number of clients"));
    client.insist(&format!("SET large {}", "x".repeat(100_000)));
    client.check(&[("GET large\nMGET large a b\nSELECT 3\nEXISTS large", "$100000")]);
    client.check(&[("MULTI\nGET a\nEXEC\nSELECT 0", "+OK")]);

    for (name, expected) in [
        ("tcp_port", cluster.port(1).to_string().as_str()),
        ("maxclients", "2"),
        ("connected_clients", "2"),
        ("rejected_connections", "1"),
        ("pubsub_channels", "1"),
        ("keyspace_hits", "2"),
        ("keyspace_misses", "4"),
        ("maxmemory_human", "1.50G"),
        ("expired_keys", "0"),
        ("db0", "keys=1,expires=0,avg_ttl=0"),
    ] {
        assert_eq!(field(&mut client, name), expected, "{name}");
    }
    assert!((100_000..101_000).contains(&number(&mut client, "total_net_input_bytes")));
    assert!((200_000..300_000).contains(&number(&mut client, "total_net_output_bytes")));
    let set = field(&mut client, "cmdstat_set");
    assert!(set.starts_with("calls=1,usec=") && !set.contains("usec=0,"), "{set}");

    client.insist("PEXPIRE large 1");
    eventually("the key expires", || (number(&mut client, "expired_keys") == 1).then_some(()));
    eventually("the memory is free", || {
        (field(&mut client, "used_memory_human") == "0B").then_some(())
    });
    assert!(number(&mut client, "used_memory_peak") > 100_000);
    for name in ["uptime_in_seconds", "instantaneous_ops_per_sec"] {
        eventually(name, || (number(&mut client, name) > 0).then_some(()));
    }
    eventually("the process has worked", || {
        (field(&mut client, "used_cpu_user").parse::<f64>().unwrap() > 0.0).then_some(())
    });
}

#[test]
fn the_mean_time_to_live_holds_for_few_keys_and_for_many() {
    const DAY: u64 = 86_400;
    let cluster = Cluster::found("lives", &[1]);
    let mut client = Client::new(cluster.port(1));
    client.insist("SET lasting 1");

    for count in [2, 2_000] {
        let set = |key: u64| {
            let seconds = [DAY, 3 * DAY][key as usize % 2];
            request(["SET", &key.to_string(), "1", "EX", &seconds.to_string()])
        };
        client.send((0..count).flat_map(set).collect::<Vec<u8>>());
        (0..count).for_each(|_| assert_eq!(client.reply(), "+OK\r\n"));

        let line = field(&mut client, "db0");
        let mean = line.strip_prefix(&format!("keys={},expires={count},avg_ttl=", count + 1));
        let days = mean.expect(&line).parse::<f64>().unwrap() / 1_000.0 / DAY as f64;
        assert!((1.7..2.3).contains(&days), "{line}");
    }
}

#[test]
fn config_get_slowlog_and_latency_answer_as_in_valkey() {
    if !valkey::is_installed() {
        return;
    }
    let cluster = Cluster::found("settings", &[1]);
    let settings =
        "appendfsync always\nslowlog-max-len 0\nslowlog-log-slower-than -1\nlatency-tracking no";
    let valkey = Valkey::server(cluster.folder.path(), settings);
    let [mut ours, mut theirs] = [cluster.port(1), valkey.port].map(Client::new);

    for hello in ["HELLO 2", "HELLO 3"] {
        ours.call(hello);
        theirs.call(hello);
        for request in [
            "CONFIG GET database?",
            "CONFIG GET [a-d]atabases",
            "CONFIG GET [^d]atabases",
            "CONFIG GET *memory-pol*",
            "CONFIG GET DATABASE*",
            "CONFIG GET Databases",
            "CONFIG GET databases database? d*tabases",
            "CONFIG GET appendfs* nosuch slowlog-max-len timeout",
            "CONFIG GET slowlog-log-slower-than latency-monitor-threshold latency-tracking",
            "CONFIG GET nosuch*",
            "CONFIG GET",
            "SLOWLOG GET",
            "SLOWLOG GET 128",
            "SLOWLOG LEN",
            "SLOWLOG RESET",
            "LATENCY LATEST",
            "LATENCY HISTOGRAM",
        ] {
            // Valkey promises no order.
            let [our_lines, their_lines] = [&mut ours, &mut theirs].map(|client| {
                let mut lines = Vec::from_iter(client.call(request).lines().map(str::to_owned));
                lines.sort();
                lines
            });
            assert_eq!(our_lines, their_lines, "{hello}, {request}");
        }
    }

    assert!(ours.call("CONFIG GET *memory").starts_with("%1\r\n$9\r\nmaxmemory\r\n"));
    let with_stars = |count| format!("CONFIG GET {}save", "*".repeat(count));
    assert!(ours.call(&with_stars(16_000)).starts_with("%1"));
    assert!(ours.call(&with_stars(17_000)).starts_with("-ERR the patterns are too long"));
}

#[test]
fn a_script_gets_the_info_of_its_own_node_and_its_writes_reach_the_others() {
    let cluster = Cluster::found("scripted", &[1, 2]);
    let script = "local node = redis.pcall('info', 'replication'):match('node:(%d+)') \
                  redis.call('set', KEYS[1], node) \
                  return redis.call('INFO'):match('redis_version:([%d.]+)')";

    // From its second run on, the node first tries a forecast.
    for (id, other) in [(1, 2), (2, 1), (1, 2)] {
        let reply = Client::new(cluster.port(id)).eval_patiently(script, "1 asked");
        assert_eq!(reply, "$5\r\n7.2.0\r\n");
        assert_eq!(Client::new(cluster.port(other)).insist("GET asked"), format!("$1\r\n{id}\r\n"));
    }
}
