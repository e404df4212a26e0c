//! Each node has the role that a Sentinel has given it, but only for the machines that have asked for the replicas.

use crate::client::Client;
use crate::cluster::{Cluster, eventually, free_port};
use crate::sentinel_port::{Sentinels, others, words};

/// The roles in `ROLE`, `INFO` and `HELLO`.
pub(crate) fn roles(nodes: &Sentinels, machine: u8, id: u64) -> String {
    let mut client = Client::from_machine(machine, nodes.cluster.port(id));
    let after = |reply: String, mark: &str| {
        words(&reply).split_once(mark).unwrap().1.split(' ').next().unwrap().to_owned()
    };
    let questions = [("ROLE", ""), ("INFO replication", " role:"), ("HELLO 2", " role ")];
    questions.map(|(question, mark)| after(client.call(question), mark)).join(" ")
}

pub(crate) fn await_roles(nodes: &Sentinels, machine: u8, id: u64, expected: &str) {
    let what = format!("node {id} says {expected} to machine {machine}");
    eventually(&what, || (roles(nodes, machine, id) == expected).then_some(()));
}

/// Returns the master, the leader and the third node.
pub(crate) fn let_a_replica_lead(nodes: &Sentinels) -> [u64; 3] {
    let master = nodes.master(&[1, 2, 3]);
    let [leader, third] = others(master);
    nodes.cluster.operate(1, &["transfer", &leader.to_string()]);
    [master, leader, third]
}

/// Predis checks `ROLE`, and ioredis `INFO`.
#[test]
fn a_replica_says_so_although_it_leads_and_still_takes_writes() {
    let nodes = Sentinels::start("");
    let [master, leader, third] = let_a_replica_lead(&nodes);
    Client::from_machine(2, nodes.ports[0]).call("SENTINEL REPLICAS shop");
    await_roles(&nodes, 2, master, "master master master");
    for id in [leader, third] {
        await_roles(&nodes, 2, id, "slave slave replica");
        let mut client = Client::from_machine(2, nodes.cluster.port(id));
        assert_eq!(client.insist("SET a 1"), "+OK\r\n");
        let named = client.call("SENTINEL GET-MASTER-ADDR-BY-NAME shop");
        assert_eq!(words(&named), nodes.place(master), "both ports name one master");
    }
}

#[test]
fn a_machine_that_has_never_asked_finds_a_master_at_each_node() {
    let nodes = Sentinels::start("");
    let [master, leader, third] = let_a_replica_lead(&nodes);
    await_roles(&nodes, 1, leader, "slave slave replica");
    await_roles(&nodes, 2, master, "master master master");
    await_roles(&nodes, 2, leader, "master master master");
    await_roles(&nodes, 2, third, "slave master master");
}

#[test]
fn both_ports_name_one_master_and_the_roles_agree_also_after_a_restart() {
    let mut nodes = Sentinels::start("");
    let [master, leader, third] = let_a_replica_lead(&nodes);
    let mut client = Client::from_machine(2, nodes.cluster.port(leader));
    assert_eq!(words(&client.call("SENTINEL GET-MASTER-ADDR-BY-NAME shop")), nodes.place(master));
    await_roles(&nodes, 2, master, "master master master");
    await_roles(&nodes, 2, third, "slave master master");
    await_roles(&nodes, 1, third, "slave slave replica");
    nodes.cluster.stop(third);
    nodes.cluster.start(third);
    nodes.cluster.wait_until_ready(third);
    await_roles(&nodes, 2, third, "slave master master");
    await_roles(&nodes, 1, third, "slave slave replica");
}

/// These 1,700 addresses do not fit into one request between nodes.
#[test]
fn the_nodes_share_a_long_list_of_readers() {
    let nodes = Sentinels::start("");
    let master = nodes.master(&[1, 2, 3]);
    let port = nodes.ports[master as usize - 1];

    // Each answer waits for the other nodes, so a hundred machines ask at once.
    for network in 100..117 {
        let connect = |machine| Client::from_address([127, 100, network, machine], port);
        let mut readers = Vec::from_iter((100..200).map(connect));
        readers.iter_mut().for_each(|reader| reader.send("SENTINEL REPLICAS shop\r\n"));
        readers.iter_mut().for_each(|reader| assert!(reader.reply().starts_with("*2\r\n")));
    }

    Client::from_machine(2, port).call("SENTINEL REPLICAS shop");
    for id in others(master) {
        await_roles(&nodes, 2, id, "slave slave replica");
    }
}

#[test]
fn both_ports_give_out_the_host_that_was_typed() {
    let mut cluster = Cluster::plan_founding("shop", &[1, 2]);
    let ports = [free_port(), free_port()];
    let bound = std::net::TcpListener::bind("localhost:0").unwrap().local_addr().unwrap();
    for (id, port) in (1..).zip(ports) {
        cluster.set_argument(id, "--clients", &format!("localhost:{}", cluster.port(id)));
        cluster.add_arguments(id, &["--sentinel", &format!("localhost:{port}")]);
    }
    cluster.start_all();
    for port in [ports[0], cluster.port(1)] {
        for command in ["MASTER", "REPLICAS", "SENTINELS"] {
            let reply = eventually("the list has a node", || {
                let mut client =
                    Client::over(std::net::TcpStream::connect((bound.ip(), port)).ok()?).ok()?;
                Some(words(&client.call(&format!("SENTINEL {command} shop"))))
                    .filter(|it| it.contains(" ip "))
            });
            assert!(reply.contains(" ip localhost port "), "{reply}");
        }
    }
}
