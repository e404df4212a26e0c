//! The password at the operator's routes, and what a reload does to open connections.

use std::fs;
use std::io::{Read, Write};
use std::path::PathBuf;

use crate::access::certify_until;
use crate::client::{Client, request};
use crate::cluster::{Cluster, eventually, free_port, text};
use crate::warnings::closed_clients;

/// A node with a password file, and a port for Sentinel.
struct GuardedNode {
    cluster: Cluster,
    file: PathBuf,
    sentinel: u16,
}

impl GuardedNode {
    fn start(passwords: &str) -> GuardedNode {
        let mut node = GuardedNode::plan(passwords);
        node.cluster.start_all();
        node
    }

    fn plan(passwords: &str) -> GuardedNode {
        let mut cluster = Cluster::plan_founding("guarded", &[1]);
        let file = cluster.folder.path().join("password");
        let sentinel = free_port();
        fs::write(&file, passwords).unwrap();
        cluster.add_arguments(1, &["--password-file", text(&file)]);
        cluster.add_arguments(1, &["--sentinel", &format!("127.0.0.1:{sentinel}")]);
        GuardedNode { cluster, file, sentinel }
    }

    fn reload(&self, passwords: &str) -> String {
        fs::write(&self.file, passwords).unwrap();
        self.cluster.reload(1)
    }

    fn client(&self, password: &str) -> Client {
        let mut client = Client::new(self.cluster.port(1));
        client.check(&[(&format!("AUTH {password}"), "+OK")]);
        client
    }

    fn admits(&self, password: &str) -> bool {
        let mut client = Client::new(self.cluster.port(1));
        client.send(request(["AUTH", password]));
        let is_admitted = client.reply() == "+OK\r\n";

        let (status, _) = self.ask("GET /status", &format!("Bearer {password}"));
        assert_eq!(status, if is_admitted { "200" } else { "401" }, "{password}");
        is_admitted
    }

    /// The status of the answer, and the connection with the rest of it.
    fn ask(&self, route: &str, authorization: &str) -> (String, Client) {
        let mut operator = Client::new(self.cluster.admin_port(1));
        let header = match authorization {
            "" => String::new(),
            value => format!("Authorization: {value}\r\n"),
        };
        operator.send(format!("{route} HTTP/1.1\r\nHost: localhost\r\n{header}\r\n"));

        let mut head = [0; 12];
        operator.stream().read_exact(&mut head).unwrap();
        (String::from_utf8_lossy(&head[9..]).into_owned(), operator)
    }

    /// Runs an operator's command with only these variables. Returns its error.
    fn operate(&self, arguments: &[&str], variables: &[(&str, &str)]) -> Result<(), String> {
        let mut command = self.cluster.command(1, arguments);
        command.env_clear().envs(variables.iter().copied()).current_dir(&self.cluster.folder);
        let output = command.output().unwrap();
        output.status.success().then_some(()).ok_or(String::from_utf8(output.stderr).unwrap())
    }
}

fn is_closed(client: &mut Client) -> bool {
    let sent = client.stream().write_all(b"PING\r\n");
    sent.and_then(|()| client.try_reply()).is_err()
}

#[test]
fn every_route_for_operators_needs_the_password_and_those_for_monitoring_do_not() {
    let node = GuardedNode::start("s3cret");

    let mut routes = 0;
    for line in include_str!("../../../docs/reference/admin-routes.md").lines() {
        let Some(route) = line.strip_prefix("### `").map(|it| it.trim_end_matches('`')) else {
            continue;
        };
        let is_open = ["GET /health", "GET /ready", "GET /metrics"].contains(&route);
        for wrong in ["", "Bearer s3cre", "Bearer ", "s3cret"] {
            assert_eq!(node.ask(route, wrong).0, if is_open { "200" } else { "401" }, "{route}");
        }
        assert_ne!(node.ask(route, "Bearer s3cret").0, "401", "{route}");
        routes += 1;
    }
    assert!(routes >= 12);

    // The users `default`, none and `other`.
    let pairs = ["ZGVmYXVsdDpzM2NyZXQ=", "OnMzY3JldA==", "b3RoZXI6czNjcmV0"];
    let statuses = pairs.map(|pair| node.ask("GET /status", &format!("basic {pair}")).0);
    assert_eq!(statuses, ["200", "200", "401"]);
}

#[test]
fn a_command_takes_the_password_in_four_ways_and_does_nothing_without_it() {
    let node = GuardedNode::start("s3cret");
    let folder = node.cluster.folder.path();
    node.client("s3cret").check(&[("SET a 1", "+OK")]);

    fs::write(folder.join("q.toml"), "password-file = 'password'").unwrap();
    fs::write(folder.join("both"), "# Soon:\nnext\ns3cret\n").unwrap();
    for way in ["--password-file=password", "--config=q.toml", "--password-file=both"] {
        assert_eq!(node.operate(&["status", way], &[]), Ok(()));
    }
    assert_eq!(node.operate(&["snapshot"], &[("QUORATE_PASSWORD_FILE", "password")]), Ok(()));
    assert_eq!(node.operate(&["backup", "own"], &[("QUORATE_PASSWORD", "s3cret")]), Ok(()));
    node.client("s3cret").check(&[("SET a 2", "+OK")]);

    let commands = "backup stolen|restore own --overwrite|status|snapshot|transfer|may-stop|\
                    members remove 1|readmit 1 --yes";
    for command in commands.split('|').map(|it| Vec::from_iter(it.split(' '))) {
        for (variables, expected) in [
            (&[][..], "needs its password: give it with --password-file"),
            (&[("QUORATE_PASSWORD", "s3cre")], "the given one is wrong"),
            (&[("QUORATE_PASSWORD_FILE", "./absent")], "cannot read the password file"),
        ] {
            let error = node.operate(&command, variables).unwrap_err();
            assert!(error.contains(expected) && !error.contains("s3cre"), "{command:?}: {error}");
        }
    }
    assert!(!folder.join("stolen").exists());
    node.client("s3cret").check(&[("GET a", "$1\r\n2")]);

    let restore = ["restore", "own", "--overwrite", "--password-file=password"];
    assert_eq!(node.operate(&restore, &[]), Ok(()));
    node.client("s3cret").check(&[("GET a", "$1\r\n1")]);
}

#[test]
fn the_password_neither_replaces_a_certificate_nor_is_needed_beside_one() {
    let mut node = GuardedNode::plan("s3cret");
    let [own, key] = certify_until(&node.cluster, "node-1.guarded.quorate", 2100);
    let tls = ["--authority", &own, "--certificate", &own, "--key", &key];
    node.cluster.add_arguments(1, &tls);
    node.cluster.start(1);
    eventually("the node runs", || node.cluster.log(1).find("the node runs"));

    assert!(node.operate(&["status"], &[("QUORATE_PASSWORD", "s3cret")]).is_err());
    assert_eq!(node.operate(&[&["status"], &tls[..]].concat(), &[]), Ok(()));
}

#[test]
fn a_reload_closes_exactly_the_connections_of_a_removed_password() {
    let node = GuardedNode::start("old\nnew");
    let connections = |password: &str| {
        let mut all = [0, 1, 2].map(|_| node.client(password));
        all[1].check(&[("SUBSCRIBE news", "*3")]);
        all[2].check(&[("MULTI\r\nSET a 1", "+OK\r\n+QUEUED")]);

        let [mut greeted, mut seeker] = [node.cluster.port(1), node.sentinel].map(Client::new);
        greeted.check(&[(&format!("HELLO 3 AUTH default {password}"), "%")]);
        seeker.check(&[(&format!("AUTH {password}"), "+OK")]);
        Vec::from_iter(all.into_iter().chain([greeted, seeker]))
    };
    let mut removed = connections("old");
    let mut kept = connections("new");

    // Only a connection's last right password counts.
    let [mut renewed, mut reset, mut mistaken] = [0, 1, 2].map(|_| node.client("old"));
    renewed.check(&[("AUTH new", "+OK")]);
    reset.check(&[("RESET", "+RESET")]);
    mistaken.check(&[("AUTH wrong", "-WRONGPASS")]);
    kept.extend([renewed, reset, Client::new(node.cluster.port(1))]);
    removed.push(mistaken);

    node.reload("new\nold");
    assert!(!removed.iter_mut().any(is_closed));

    node.reload("# old\nnew");
    assert!(removed.iter_mut().all(is_closed) && !kept.iter_mut().any(is_closed));
    assert_eq!(closed_clients(&node.cluster, 1, "removed_password"), Some(6.0));
    node.client("new").check(&[("PUBLISH news a", ":1")]);
}

#[test]
fn a_reload_ends_only_the_backup_of_a_removed_password() {
    // More than the buffers of the system hold.
    const BYTES: usize = 48 << 20;
    let node = GuardedNode::start("old\nnew");
    let mut client = node.client("new");
    for key in 0..BYTES >> 22 {
        let set = format!("SETRANGE {key} {} x", (1 << 22) - 1);
        assert_eq!(client.insist(&set), format!(":{}\r\n", 1 << 22));
    }

    let [(old_status, old), (new_status, new)] =
        ["Bearer old", "Bearer new"].map(|it| node.ask("GET /backup", it));
    assert_eq!([old_status, new_status], ["200", "200"]);
    node.reload("new");
    eventually("the node closes it", || {
        node.cluster.log(1).find("closed an operator's connection")
    });

    let received = |operator: Client| {
        let mut bytes = Vec::new();
        // A closed connection may end with an error.
        let _ = operator.stream().take(BYTES as u64).read_to_end(&mut bytes);
        bytes.len()
    };
    assert_eq!(received(new), BYTES);
    assert!(received(old) < BYTES);
}

#[test]
fn an_unusable_file_keeps_the_old_passwords_and_their_connections() {
    let node = GuardedNode::start("old");
    let mut client = node.client("old");
    let assert_kept = |log: String| {
        assert!(log.contains("the old passwords stay") && !log.contains("reloaded"), "{log}");
        assert!(node.admits("old") && !node.admits("") && !node.admits("#new"));
    };

    for content in ["", " \n\n", "#new", "a\nb\nc"] {
        assert_kept(node.reload(content));
    }
    fs::remove_file(&node.file).unwrap();
    assert_kept(node.cluster.reload(1));
    assert!(!is_closed(&mut client));
}

#[test]
fn the_password_and_the_certificate_for_clients_reload_whatever_becomes_of_the_other() {
    let mut node = GuardedNode::plan("old");
    let [chain, key] = certify_until(&node.cluster, "localhost", 2100);
    node.cluster.add_arguments(1, &["--clients-certificate", &chain, "--clients-key", &key]);
    node.cluster.start_all();

    fs::remove_file(&key).unwrap();
    let log = node.reload("new");
    assert!(log.contains("cannot reload the certificate for clients"), "{log}");
    assert_eq!(
        ["Bearer old", "Bearer new"].map(|it| node.ask("GET /status", it).0),
        ["401", "200"]
    );

    certify_until(&node.cluster, "localhost", 2090);
    assert!(node.reload("").contains("the old passwords stay"));
    let expiry = node.cluster.metric(1, "quorate_clients_certificate_expiry");
    assert_eq!(expiry, Some(3_786_912_000.0));
}

#[test]
fn a_comment_is_no_password_and_a_password_may_contain_its_mark() {
    let node = GuardedNode::start("old");
    let mut client = node.client("old");

    let log = node.reload("# The shop\n#old\n; older\ns3#cret\n");
    assert!(log.contains("line 2: this line is a comment") && !log.contains("s3#cret"), "{log}");
    for word in ["# The shop", "#old", "old", "; older", "#", "s3"] {
        assert!(!node.admits(word), "{word}");
    }
    assert!(node.admits("s3#cret") && is_closed(&mut client));
}
