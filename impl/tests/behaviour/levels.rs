//! Programs of two versions in one cluster, and the leader's stamp on commands.

use std::io::{self, Read, Write};
use std::time::Duration;

use quorate::memory::{MemoryDisk, Network};
use quorate::spec::Configuration;
use quorate::{Builder, Command, Handle, NodeId, ProposeError, Response, RunningNode};

use crate::patience::{eventually, eventually_async, soon};

/// Answers each command with its bytes.
struct Echo;

impl quorate::StateMachine for Echo {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        commands.iter().map(|command| command.bytes.to_vec()).collect()
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        |_| Ok(())
    }

    fn restore(&mut self, _: &mut dyn Read) -> io::Result<()> {
        Ok(())
    }
}

struct Three {
    network: Network,
    disks: [MemoryDisk; 3],
}

impl Three {
    fn new() -> Three {
        let disk = |_| MemoryDisk::new(Configuration::of([1, 2, 3].map(NodeId)));
        Three { network: Network::new(7), disks: [1, 2, 3].map(disk) }
    }

    fn start(&self, id: u64, with: impl FnOnce(Builder) -> Builder) -> RunningNode {
        let (disk, wire) = (&self.disks[id as usize - 1], self.network.attach(NodeId(id), 1024));
        with(Builder::new(NodeId(id))).start(disk.open(), wire, Echo).expect("the node starts")
    }
}

async fn reaches(node: &RunningNode, level: u32) {
    eventually("the level rises", || (node.handle().level() >= level).then_some(())).await;
    assert_eq!(node.handle().level(), level);
}

async fn echo(node: &Handle, command: &[u8]) -> Vec<u8> {
    eventually_async("a leader applies it", async || node.propose(command).await.ok())
        .await
        .response
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_level_rises_to_what_all_members_know_and_an_older_program_then_stops() {
    let three = Three::new();
    let [one, two, old] = [(1, 3), (2, 2), (3, 1)].map(|(id, it)| three.start(id, |b| b.level(it)));
    reaches(&old, 1).await;

    // A member that is down keeps the level where it is.
    old.shutdown().await;
    echo(one.handle(), b"the other two have a leader").await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    reaches(&one, 1).await;

    let upgraded = three.start(3, |builder| builder.level(3));
    for node in [&one, &two, &upgraded] {
        reaches(node, 2).await;
    }
    upgraded.shutdown().await;
    let old = three.start(3, |builder| builder.level(1));
    let reason = soon("the older program stops", old.handle().stopped()).await;
    assert!(reason.to_string().contains("upgrade this node"), "{reason}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_level_rises_once_a_dead_member_is_removed() {
    let three = Three::new();
    let nodes = [1, 2].map(|id| three.start(id, |builder| builder.level(1)));
    eventually_async("the leader removes node 3", async || {
        let leader = nodes.iter().find(|it| it.handle().view().leader == Some(it.handle().id()))?;
        leader.handle().change_members([1, 2].map(NodeId), []).await.ok()
    })
    .await;
    for node in &nodes {
        reaches(node, 1).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_of_every_length_get_the_stamp_of_the_leader() {
    let three = Three::new();
    let nodes = [1, 2, 3].map(|id| three.start(id, |it| it.stamp(move || Some([id as u8; 2]))));
    for node in nodes.iter().map(RunningNode::handle) {
        let session = eventually_async("a session opens", async || node.open_session().await.ok());
        let session = session.await;
        // The data of a session follows the command, and may end up in two pieces.
        for length in [0, 1, 65_511, 65_512, 65_535, 65_536, 131_060, 200_000] {
            let command = vec![9; length];
            let named = session.propose(node, command.clone()).await;
            for response in
                [named.expect("the session retries").response, echo(node, &command).await]
            {
                let (echoed, stamp) = response.split_at(length);
                assert!(echoed == command && matches!(stamp, [1, 1] | [2, 2] | [3, 3]), "{length}");
            }
        }
    }
    let stamp = eventually_async("one leader stays for a command", async || {
        let before = nodes[0].handle().view();
        let applied = nodes[0].handle().propose("").await.ok()?;
        (applied.entry.term == before.term).then_some((before.leader?, applied.response))
    });
    let (leader, stamp) = stamp.await;
    assert_eq!(stamp, [leader.0 as u8; 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_a_stamp_logs_no_command_and_names_the_true_cause() {
    let three = Three::new();
    let start = |id| three.start(id, |builder| builder.stamp(|| None::<[u8; 1]>));
    let one = start(1);
    assert_eq!(one.handle().propose("a").await, Err(ProposeError::NotLeader { leader: None }));

    let two = start(2);
    for node in [one.handle(), two.handle()] {
        eventually_async("the leader refuses", async || {
            let error = node.propose("a").await.expect_err("no node has a stamp");
            (error == ProposeError::Overloaded).then_some(())
        })
        .await;
    }
}
