//! A second version of a typed program adds a command and a field.

use std::time::Duration;

use quorate::{Handle, ReadLevel, Replica, ReplicaError, State, TypedMachine};
use serde::{Deserialize, Serialize};

use crate::patience::{eventually, eventually_async, soon};
use crate::rig::{Hosts, Outcome, builder, site};

#[derive(Clone, Default, Serialize, Deserialize)]
struct First {
    added: u64,
}

#[derive(Serialize, Deserialize)]
enum FirstCommand {
    Add,
}

impl State for First {
    type Command = FirstCommand;
    type Answer = u64;

    fn apply(&mut self, FirstCommand::Add: FirstCommand) -> u64 {
        self.added += 1;
        self.added
    }
}

/// With the level 0, its author has forgotten to raise the level.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Second<const LEVEL: u32> {
    added: u64,
    #[serde(default)]
    removed: u64,
}

#[derive(Serialize, Deserialize)]
enum SecondCommand {
    Remove,
    Add,
}

impl<const LEVEL: u32> State for Second<LEVEL> {
    type Command = SecondCommand;
    type Answer = u64;
    const LEVEL: u32 = LEVEL;

    fn apply(&mut self, command: SecondCommand) -> u64 {
        match command {
            SecondCommand::Add => self.added += 1,
            SecondCommand::Remove => self.removed += 1,
        }
        self.added - self.removed
    }

    fn level(command: &SecondCommand) -> u32 {
        match command {
            SecondCommand::Add => 0,
            SecondCommand::Remove => LEVEL,
        }
    }
}

#[tokio::test]
async fn a_new_command_is_refused_until_the_last_member_is_upgraded() -> Outcome {
    let hosts = Hosts::new();
    let upgraded = [0, 1].map(|id| hosts.start::<Second<1>>(id).1);
    let new = &upgraded[0];
    assert_eq!(new.write(SecondCommand::Add).await?, 1);
    for (node, disk) in upgraded.iter().zip(&hosts.1) {
        node.read(|_| ()).await?;
        let last = node.handle().snapshot().await?;
        eventually("the log is compacted", || {
            (disk.durable().log.base().index >= last).then_some(())
        })
        .await;
    }
    let (old_node, old) = hosts.start::<First>(2);
    assert_eq!(old.write(FirstCommand::Add).await?, 2);
    let refused = new.write(SecondCommand::Remove).await;
    assert_eq!(refused, Err(ReplicaError::LevelTooLow { needed: 1, cluster: 0 }));
    assert_eq!(old.read(|it| it.added).await?, 2);

    old.handle().snapshot().await?;
    old_node.shutdown().await;
    let (_, last) = hosts.start::<Second<1>>(2);
    let remove = async || new.write(SecondCommand::Remove).await.ok();
    assert_eq!(eventually_async("the level rises", remove).await, 1);
    assert_eq!(last.read(|it| (it.added, it.removed)).await?, (2, 1));
    Ok(())
}

#[tokio::test]
async fn a_node_stops_at_an_unknown_command_and_continues_there_after_its_upgrade() -> Outcome {
    let hosts = Hosts::new();
    let [(first, _), (second, _), (old_node, old)] = [0, 1, 2].map(|id| hosts.start::<First>(id));
    old.write(FirstCommand::Add).await?;
    first.shutdown().await;
    second.shutdown().await;

    let [new, _other] = [0, 1].map(|id| hosts.start::<Second<0>>(id).1);
    assert_eq!(new.write(SecondCommand::Remove).await?, 0);
    let reason = soon("the node stops", old.handle().stopped()).await.to_string();
    assert!(reason.contains("cannot decode entry") && reason.contains("`Remove`"), "{reason}");
    old_node.shutdown().await;
    assert_eq!(hosts.start::<Second<0>>(2).1.read(|it| it.removed).await?, 1);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_first_write_of_a_new_cluster_waits_for_its_level() {
    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Leveled;
    impl State for Leveled {
        type Command = ();
        type Answer = ();
        const LEVEL: u32 = 3;
        fn apply(&mut self, (): ()) {}
    }
    let nodes = Replica::<Leveled>::in_memory(3);
    assert_eq!((nodes[0].write(()).await, nodes[0].handle().level()), (Ok(()), 3));
}

#[tokio::test]
async fn an_export_restores_with_its_level_and_an_older_program_refuses_it() -> Outcome {
    let folder = tempfile::tempdir()?;
    let (export, at) = (folder.path().join("export"), |name| site(&folder.path().join(name)));
    let (first, node) = Replica::<Second<1>>::open(builder(1), at("first")).await?;
    first.with_timeout(Duration::MAX).write(SecondCommand::Add).await?;
    eventually("the level rises", || (first.handle().level() == 1).then_some(())).await;
    let exported = async || first.handle().export(ReadLevel::ReadIndex, &export).await.ok();
    eventually_async("the node exports", exported).await;
    node.shutdown().await;

    let restore = builder(1).found_from_export(export);
    let refused =
        Replica::<First>::open(restore.clone(), at("older")).await.expect_err("it is older");
    assert!(refused.to_string().contains("upgrade this node"), "{refused}");
    let (restored, node) = Replica::<Second<1>>::open(restore, at("restored")).await?;
    assert_eq!(restored.with_timeout(Duration::MAX).write(SecondCommand::Remove).await?, 0);
    node.shutdown().await;
    Ok(())
}

#[tokio::test]
async fn only_a_program_that_knows_the_level_of_the_cluster_becomes_a_member() -> Outcome {
    let folder = tempfile::tempdir()?;
    let at = |name| site(&folder.path().join(name));
    let joining = |name| quorate::Site { begin: quorate::Begin::Join, ..at(name) };
    let first = builder(1).open(at("1"), TypedMachine::<Second<1>>::default()).await?;
    eventually("the level rises", || (first.handle().level() == 1).then_some(())).await;
    let old = builder(2).open(joining("2"), TypedMachine::<First>::default()).await?;
    let new = builder(3).open(joining("3"), TypedMachine::<Second<1>>::default()).await?;
    let add = |node: &Handle| {
        first.handle().add_member(node.id(), node.address(node.id()).expect("it listens"))
    };
    let refused =
        soon("the change ends", add(old.handle())).await.expect_err("the program is too old");
    assert!(refused.to_string().contains("upgrade it first"), "{refused}");
    soon("the change ends", add(new.handle())).await?;
    Ok(())
}
