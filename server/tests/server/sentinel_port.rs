//! The master that Sentinel names, and the port for Sentinel. Some tests send the requests of a library that CI cannot install.

use std::net::Shutdown;
use std::path::Path;
use std::thread;
use std::time::Duration;

use crate::client::{Client, request};
use crate::cluster::{Cluster, QUORATE, eventually, free_port};
use crate::links::Links;

/// Three nodes of the cluster `shop`, and the ports at which clients ask their Sentinels.
pub(crate) struct Sentinels {
    pub(crate) cluster: Cluster,
    pub(crate) ports: [u16; 3],
    pub(crate) links: Links,
    pub(crate) password: &'static str,
}

/// The texts and numbers of a reply, without its lengths.
pub(crate) fn words(reply: &str) -> String {
    reply
        .lines()
        .filter(|line| !line.starts_with(['*', '$', '%', '>']))
        .collect::<Vec<_>>()
        .join(" ")
}

/// The two nodes beside this one.
pub(crate) fn others(id: u64) -> [u64; 2] {
    [id % 3 + 1, (id + 1) % 3 + 1]
}

impl Sentinels {
    /// An empty password is none.
    pub(crate) fn start(password: &'static str) -> Sentinels {
        Sentinels::start_with(Path::new(QUORATE), password)
    }

    pub(crate) fn start_with(program: &Path, password: &'static str) -> Sentinels {
        let mut cluster = Cluster::plan_founding("shop", &[1, 2, 3]);
        (1..=3).for_each(|id| cluster.use_program(id, program));
        Sentinels::at_own_ports(cluster, password)
    }

    /// For a test whose nodes must reach each other within this time, even on a busy machine.
    pub(crate) fn with_election_timeout(time: &str, password: &'static str) -> Sentinels {
        let mut cluster = Cluster::plan_founding("shop", &[1, 2, 3]);
        (1..=3).for_each(|id| cluster.add_arguments(id, &["--election-timeout", time]));
        Sentinels::at_own_ports(cluster, password)
    }

    fn at_own_ports(mut cluster: Cluster, password: &'static str) -> Sentinels {
        let ports = [(); 3].map(|()| free_port());
        for (id, port) in (1..).zip(ports) {
            cluster.add_arguments(id, &["--sentinel", &format!("127.0.0.1:{port}")]);
        }
        Sentinels::launch(cluster, ports, password)
    }

    /// Nodes without `--sentinel`, whose ports for data are the Sentinels.
    pub(crate) fn at_the_ports_for_data(password: &'static str) -> Sentinels {
        let cluster = Cluster::plan_founding("shop", &[1, 2, 3]);
        let ports = [1, 2, 3].map(|id| cluster.port(id));
        Sentinels::launch(cluster, ports, password)
    }

    fn launch(mut cluster: Cluster, ports: [u16; 3], password: &'static str) -> Sentinels {
        let links = Links::between(&mut cluster);
        if !password.is_empty() {
            let export = format!("export QUORATE_PASSWORD={password}");
            (1..=3).for_each(|id| cluster.set_shell(id, &export));
        }

        cluster.start_all();
        let sentinels = Sentinels { cluster, ports, links, password };
        sentinels.wait_until_whole();
        sentinels
    }

    pub(crate) fn wait_until_whole(&self) {
        for id in 1..=3 {
            eventually("the Sentinel sees both replicas", || {
                let replicas = self.ask(id, "SENTINEL REPLICAS shop")?;
                (replicas.matches("flags slave").count() == 2).then_some(())
            });
        }
    }

    /// Waits until these nodes all name the same one among them.
    pub(crate) fn master(&self, ids: &[u64]) -> u64 {
        let names = |id, master| {
            self.ask(id, "SENTINEL get-master-addr-by-name shop") == Some(self.place(master))
        };
        eventually("the Sentinels agree", || {
            ids.iter().copied().find(|master| ids.iter().all(|id| names(*id, *master)))
        })
    }

    /// Kills the node, and shows the others what they would see without the relays between them.
    pub(crate) fn kill_in_plain_view(&mut self, id: u64) {
        self.links.refuse(id, &[]);
        self.cluster.kill(id);
    }

    /// Lets a firewall convince this follower, and no other node, that the leader's process is gone.
    pub(crate) fn mislead(&self, follower: u64, leader: u64) {
        let losses = || self.cluster.log(follower).matches("the leader's process is gone").count();
        let before = losses();
        self.links.refuse(leader, &[follower]);
        eventually("the follower is misled", || (losses() > before).then_some(()));
    }

    /// The proxy before this node is down for 0.2 s, and all the node's links break.
    pub(crate) fn restart_proxy(&self, id: u64) {
        self.links.refuse(id, &others(id));
        self.links.reset(id);
        thread::sleep(Duration::from_millis(200));
        self.links.refuse(0, &[]);
    }

    pub(crate) fn place(&self, id: u64) -> String {
        format!("127.0.0.1 {}", self.cluster.port(id))
    }

    pub(crate) fn connect(&self, id: u64) -> Client {
        Client::new(self.ports[id as usize - 1])
    }

    pub(crate) fn ask(&self, id: u64, command: &str) -> Option<String> {
        let mut client = Client::try_new(self.ports[id as usize - 1]).ok()?;
        client.send([request(["AUTH", self.password]), request(command.split(' '))].concat());
        client.try_reply().and_then(|_| client.try_reply()).ok().map(|reply| words(&reply))
    }

    pub(crate) fn listen(&self, id: u64, command: &str) -> Client {
        let mut client = self.connect(id);
        assert!(client.call(command).ends_with(":1\r\n"));
        client
    }
}

fn next_with(listener: &mut Client, part: &str) -> String {
    eventually(part, || Some(words(&listener.reply())).filter(|it| it.contains(part)))
}

/// go-redis 9 closes its busy connections at each `+switch-master` and each other address, and sends again.
#[test]
fn transfers_and_the_restart_of_another_node_change_no_master() {
    the_master_stays(Sentinels::start(""));
}

#[test]
fn transfers_and_the_restart_of_another_node_change_no_master_at_the_port_for_data() {
    the_master_stays(Sentinels::at_the_ports_for_data(""));
}

fn the_master_stays(mut nodes: Sentinels) {
    let master = nodes.master(&[1, 2, 3]);
    let [witness, restarted] = others(master);
    let mut listener = nodes.listen(witness, "SUBSCRIBE +switch-master");
    for leader in [witness, restarted, master, witness, master, restarted] {
        nodes.cluster.operate(1, &["transfer", &leader.to_string()]);
        assert_eq!(nodes.master(&[1, 2, 3]), master);
        Client::new(nodes.cluster.port(master)).check(&[("ROLE", "*3\r\n$6\r\nmaster")]);
    }
    nodes.cluster.stop(restarted);
    nodes.cluster.start(restarted);
    nodes.wait_until_whole();
    assert_eq!(nodes.master(&[1, 2, 3]), master);
    assert_eq!(words(&listener.call("PING")), "pong ", "no event has come");
}

#[test]
fn a_master_that_stops_names_its_successor_and_applies_only_what_it_answers() {
    the_master_resigns(Sentinels::start(""));
}

#[test]
fn a_master_that_stops_names_its_successor_at_the_port_for_data() {
    the_master_resigns(Sentinels::at_the_ports_for_data(""));
}

fn the_master_resigns(mut nodes: Sentinels) {
    let master = nodes.master(&[1, 2, 3]);
    let mut listener = nodes.listen(master, "SUBSCRIBE +switch-master");
    let mut writers = [(); 4].map(|()| Client::new(nodes.cluster.port(master)));
    let sockets = writers.each_ref().map(|it| it.stream().try_clone().unwrap());
    let write = |client: &mut Client| {
        std::io::Write::write_all(&mut client.stream(), b"INCR n\r\n").ok()?;
        client.try_reply().ok()
    };
    let answered: usize = thread::scope(|scope| {
        let counts = writers.each_mut().map(|client| {
            client.insist("SET n 0 NX");
            scope.spawn(move || {
                std::iter::from_fn(|| write(client)).filter(|it| it.starts_with(':')).count()
            })
        });
        nodes.cluster.signal(master, "TERM");
        next_with(&mut listener, &format!("shop {}", nodes.place(master)));
        // As go-redis does. The node may have closed them already.
        sockets.iter().for_each(|socket| drop(socket.shutdown(Shutdown::Both)));
        counts.into_iter().map(|it| it.join().unwrap()).sum()
    });
    assert!(nodes.cluster.ends(master));
    let next = nodes.cluster.port(nodes.master(&others(master)));
    assert_eq!(words(&Client::new(next).insist("GET n")), answered.to_string());
}

/// Lettuce's `MasterReplica` listens to `*`, and then asks for the master and its replicas. Jedis takes the
/// address from the event.
#[test]
fn lettuce_and_jedis_hear_of_a_killed_master_which_returns_as_a_replica() {
    let mut nodes = Sentinels::start("");
    let old = nodes.master(&[1, 2, 3]);
    let [witness, _] = others(old);
    let mut lettuce = nodes.connect(witness);
    lettuce.check(&[("HELLO 3", "%6"), ("PSUBSCRIBE *", ">3")]);
    let mut jedis = nodes.listen(witness, "SUBSCRIBE +switch-master");
    Client::new(nodes.cluster.port(witness)).insist("PUBLISH +switch-master data");
    nodes.cluster.kill(old);
    let new = nodes.master(&others(old));
    let event = format!("+switch-master shop {} {}", nodes.place(old), nodes.place(new));
    assert_eq!(next_with(&mut lettuce, "+switch-master"), format!("pmessage {event}"));
    assert_eq!(words(&jedis.reply()), format!("message {event}"));
    for (command, id, flags) in [("MASTER", new, "master"), ("SLAVES", old, "s_down")] {
        let reply = nodes.ask(witness, &format!("SENTINEL {command} shop")).unwrap();
        let port = nodes.cluster.port(id);
        assert!(reply.contains(&format!("port {port} runid {id:040x} flags {flags}")), "{reply}");
    }
    nodes.cluster.start(old);
    next_with(&mut lettuce, "-sdown sentinel ");
    assert_eq!(nodes.master(&[1, 2, 3]), new);
}

#[test]
fn the_sentinels_agree_that_the_process_of_a_killed_master_is_gone() {
    let mut nodes = Sentinels::start("");
    let old = nodes.master(&[1, 2, 3]);
    let has_agreed = |nodes: &Sentinels, id| {
        nodes
            .cluster
            .log(id)
            .contains(&format!("a majority finds this node's process gone peer={old}"))
    };
    assert!(others(old).iter().all(|id| !has_agreed(&nodes, *id)));

    nodes.kill_in_plain_view(old);
    nodes.master(&others(old));
    eventually("both agree", || others(old).iter().all(|id| has_agreed(&nodes, *id)).then_some(()));
}

#[test]
fn a_master_whose_links_break_for_a_moment_stays_and_a_killed_one_goes() {
    let mut cluster = Cluster::plan_founding("shop", &[1, 2, 3]);
    // Even on a busy machine, the links return long before the master counts as cut off.
    (1..=3).for_each(|id| cluster.add_arguments(id, &["--election-timeout", "5s"]));
    let ports = [1, 2, 3].map(|id| cluster.port(id));
    let mut nodes = Sentinels::launch(cluster, ports, "");
    let master = nodes.master(&[1, 2, 3]);
    let [witness, _] = others(master);
    let agreement = format!("a majority finds this node's process gone peer={master}");

    for leader in [master, witness, master, witness] {
        nodes.cluster.operate(witness, &["transfer", &leader.to_string()]);
        nodes.restart_proxy(master);
        eventually("the links are back", || {
            let has_all_links =
                |id| nodes.cluster.status(id)["unreachable"] == serde_json::json!({});
            (1..=3).all(has_all_links).then_some(())
        });
        nodes.wait_until_whole();
        assert_eq!(nodes.master(&[1, 2, 3]), master);
    }
    assert!((1..=3).all(|id| !nodes.cluster.log(id).contains(&agreement)));

    nodes.kill_in_plain_view(master);
    eventually("the others agree", || nodes.cluster.log(witness).find(&agreement));
    nodes.master(&others(master));
}

#[test]
fn a_long_election_changes_no_master_and_disconnects_no_client() {
    let nodes = Sentinels::with_election_timeout("2s", "");
    let master = nodes.master(&[1, 2, 3]);
    let mut listener = nodes.listen(master, "SUBSCRIBE +switch-master");
    let mut writer = Client::new(nodes.cluster.port(master));
    let losses = |id| nodes.cluster.log(id).matches("this node has lost its leader").count();
    let before = [1, 2, 3].map(|id| (id, losses(id)));

    nodes.links.lose_raft_messages(true);
    for (id, earlier) in before {
        eventually("the node loses its leader", || (losses(id) > earlier).then_some(()));
    }
    // A node that is cut off would send its clients away after one timeout.
    thread::sleep(Duration::from_secs(4));
    for list in ["MASTER", "REPLICAS"] {
        let reply = nodes.ask(master, &format!("SENTINEL {list} shop")).unwrap();
        assert!(reply.contains("flags") && !reply.contains("s_down"), "{reply}");
    }

    writer.send(request(["INCR", "n"]));
    thread::sleep(Duration::from_millis(300));
    nodes.links.lose_raft_messages(false);
    assert_eq!(writer.reply(), ":1\r\n");
    assert_eq!(nodes.master(&[1, 2, 3]), master);
    assert_eq!(words(&listener.call("PING")), "pong ", "no event has come");
}

#[test]
fn a_master_counts_as_down_only_if_no_node_reaches_it() {
    let nodes = Sentinels::start("");
    let master = nodes.master(&[1, 2, 3]);
    let [misled, other] = others(master);
    nodes.cluster.operate(1, &["transfer", &master.to_string()]);
    let says = |list: &str, flags: &str| {
        let has_flags = |reply: &String| reply.contains(&format!("flags {flags}"));
        let request = format!("SENTINEL {list} shop");
        eventually(flags, || nodes.ask(misled, &request).filter(has_flags));
    };

    nodes.mislead(misled, master);
    says("SENTINELS", "s_down,sentinel");
    // By now, the misled node has missed the master for longer than its patience.
    says("REPLICAS", "s_down,slave");
    says("MASTER", "master");

    let mut listener = nodes.listen(misled, "SUBSCRIBE +sdown");
    nodes.links.refuse(master, &[misled, other]);
    next_with(&mut listener, &nodes.place(master));
}

#[test]
fn a_node_that_has_never_reached_the_master_names_it() {
    let mut nodes = Sentinels::with_election_timeout("3s", "");
    let master = nodes.master(&[1, 2, 3]);
    let [leader, restarted] = others(master);
    nodes.cluster.operate(leader, &["transfer", &leader.to_string()]);

    nodes.cluster.kill(restarted);
    nodes.links.block(&[(master, restarted), (restarted, master)]);
    nodes.cluster.start(restarted);

    assert_eq!(nodes.master(&[1, 2, 3]), master);
    eventually("the master counts as up", || {
        nodes.ask(restarted, "SENTINEL MASTER shop").filter(|it| it.contains("flags master"))
    });
}

#[test]
fn stack_exchange_redis_finds_a_sentinel_with_a_password_and_without_data() {
    let nodes = Sentinels::start("word");
    let mut client = nodes.connect(1);
    client.check(&[
        ("SENTINEL MASTERS", "-NOAUTH"),
        ("AUTH word\nCLIENT SETNAME host\nCLIENT SETINFO lib-name SE.Redis", "+OK\r\n+OK\r\n+OK"),
        ("SENTINEL MASTERS", "*1\r\n"),
        ("INFO replication", "$0\r\n"),
        ("PING", "+PONG"),
        ("ROLE", "*2\r\n$8\r\nsentinel\r\n*1\r\n$4\r\nshop"),
        ("SENTINEL get-master-addr-by-name other", "*-1"),
        ("SENTINEL MASTER other", "-ERR No such master"),
        ("SENTINEL MASTER", "-ERR wrong number"),
        ("SENTINEL", "-ERR wrong number"),
        ("SENTINEL FAILOVER shop", "-ERR unknown subcommand"),
        ("SENTINEL CKQUORUM shop", "+OK"),
        ("SENTINEL MYID", "$40"),
    ]);
    for command in ["CONFIG GET timeout", "CLUSTER NODES", "GET a", "SET a 1", "MULTI", "EVAL x 0"]
    {
        client.check(&[(command, "-ERR unknown command")]);
    }
    assert!(client.call("INFO server").contains("redis_mode:sentinel\r\n"));
    assert!(words(&client.call("HELLO 3")).contains("mode sentinel"));
    let listed = words(&client.call("SENTINEL SENTINELS shop"));
    assert_eq!(nodes.ports.map(|it| listed.contains(&format!("port {it} "))), [false, true, true]);
}

#[test]
fn a_master_that_is_cut_off_or_removed_sends_its_clients_to_the_others() {
    for is_removed in [false, true] {
        let nodes = Sentinels::start("");
        let old = nodes.master(&[1, 2, 3]);
        let mut listener = nodes.listen(old, "SUBSCRIBE +odown");
        let mut writer = Client::new(nodes.cluster.port(old));
        match is_removed {
            true => drop(
                nodes.cluster.operate(others(old)[0], &["members", "remove", &old.to_string()]),
            ),
            false => nodes.links.cut_off(old),
        }
        let new = nodes.master(&others(old));
        assert_eq!(listener.try_reply().unwrap_err().kind(), std::io::ErrorKind::UnexpectedEof);
        nodes.connect(old).check(&[("SENTINEL MASTERS", "-LOADING")]);
        assert!(writer.call("INFO replication").contains("role:slave"));
        assert!(writer.call("SET a 1").contains("nothing was changed"));
        assert_eq!(writer.try_reply().unwrap_err().kind(), std::io::ErrorKind::UnexpectedEof);
        if !is_removed {
            nodes.links.cut_off(0);
            assert_eq!(nodes.master(&[1, 2, 3]), new);
        }
    }
}

#[test]
fn a_node_without_such_a_port_stays_the_master_and_is_listed_with_its_port_for_data() {
    let (mut cluster, port) = (Cluster::found("shop", &[1]), free_port());
    let first = format!("port {} ", cluster.port(1));
    assert!(words(&Client::new(cluster.port(1)).call("SENTINEL MASTER shop")).contains(&first));

    let member = cluster.plan(2);
    cluster.add_arguments(2, &["--sentinel", &format!("127.0.0.1:{port}")]);
    cluster.start(2);
    cluster.operate(1, &["members", "add", "--learner", &member]);
    for list in ["MASTER", "SENTINELS"] {
        eventually("node 2 names node 1", || {
            words(&Client::new(port).call(&format!("SENTINEL {list} shop"))).find(&first)
        });
    }

    let second = format!("port {} ", cluster.port(2));
    eventually("a port for data lists only such ports", || {
        words(&Client::new(cluster.port(1)).call("SENTINEL SENTINELS shop")).find(&second)
    });
}

#[test]
fn the_sentinel_of_an_old_copy_is_not_usable() {
    let mut all = Sentinels::start("");
    all.cluster.operate(1, &["transfer", "1"]);
    crate::ghosts::keep_copy(&all.cluster, 3);
    all.cluster.operate(1, &["transfer", "3"]);
    all.cluster.stop(3);
    crate::ghosts::exchange(&all.cluster, 3);
    all.cluster.start(3);
    // The copy answers the questions of its peers by then.
    eventually("the status has the copy's own word", || {
        let status = all.cluster.quorate(1, &["status"]).ok()?;
        (status["3"]["node"]["old_copies"] == serde_json::json!([3])).then_some(())
    });
    for _ in 0..10 {
        thread::sleep(Duration::from_millis(100));
        eventually("two Sentinels count", || {
            all.ask(1, "SENTINEL CKQUORUM shop").filter(|it| it.contains("OK 2 usable"))
        });
    }
}
