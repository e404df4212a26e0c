//! The comparison of the replicas beside other versions of a program, and other transports.

use quorate::memory::{MemoryDisk, Network};
use quorate::spec::Configuration;
use quorate::transport::Wire;
use quorate::{Builder, Index, NodeId, NotCompared, Replica, ReplicaError, State, TypedMachine};
use serde::{Deserialize, Serialize};

use crate::patience::eventually;
use crate::rig::{Hosts, Outcome, Sum, builder, warnings};
use crate::suspicions::all_serve;

#[derive(Clone, Default, Serialize, Deserialize)]
struct First {
    sum: u64,
}

impl State for First {
    type Command = u64;
    type Answer = ();

    fn apply(&mut self, number: u64) {
        self.sum += number;
    }
}

/// With `COUNTS`, the new field counts an old command.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Second<const COUNTS: bool> {
    sum: u64,
    #[serde(default)]
    additions: u64,
}

impl<const COUNTS: bool> State for Second<COUNTS> {
    type Command = u64;
    type Answer = ();
    const LEVEL: u32 = 1;

    fn apply(&mut self, number: u64) {
        self.sum += number;
        self.additions += u64::from(COUNTS);
    }

    fn level(_: &u64) -> u32 {
        0
    }
}

/// Two nodes that count may be found to differ before the upgrade is over.
async fn catch_up<const COUNTS: bool>(node: &Replica<Second<COUNTS>>) -> Result<(), ReplicaError> {
    match node.read(|_| ()).await {
        Err(ReplicaError::StateDiffers) if COUNTS => Ok(()),
        read => read,
    }
}

/// Each old node takes a snapshot right before its upgrade. Returns the counts that the nodes serve in the end.
async fn upgrade<const COUNTS: bool>(
    differing: usize,
) -> Result<Vec<u64>, Box<dyn std::error::Error>> {
    let hosts = Hosts::new();
    let mut old = Vec::from([2, 1, 0].map(|id| hosts.start::<First>(id)));
    old[0].1.write(1).await?;
    let mut new: Vec<Replica<Second<COUNTS>>> = Vec::new();
    let mut last_old_entry = Index::ZERO;

    while let Some((node, replica)) = old.pop() {
        replica.write(1).await?;
        replica.read(|_| ()).await?;
        let last = replica.handle().snapshot().await?;
        let id = replica.handle().id().0;
        let is_cut = || hosts.1[id as usize].durable().log.base().index >= last;
        eventually("the log is compacted", || is_cut().then_some(())).await;
        for upgraded in &new {
            catch_up(upgraded).await?;
        }
        let differing = replica.handle().comparison().differing;
        assert!(differing.iter().all(|it| COUNTS && it.0 < id), "{differing:?}");

        last_old_entry = replica.handle().vitals().now().last;
        node.shutdown().await;
        new.push(hosts.start(id).1);
        if let Some((_, replica)) = old.first() {
            catch_up(&new[id as usize]).await?;
            replica.read(|_| ()).await?;
        }
    }

    let has_risen = || new.iter().all(|it| it.handle().level() == 1).then_some(());
    eventually("the level rises", has_risen).await;
    let has_verdict = |it: &Replica<_>| {
        let status = it.handle().comparison();
        status.compared > last_old_entry && status.differing.len() == differing
    };
    eventually("the new nodes compare", || new.iter().all(has_verdict).then_some(())).await;

    let mut served = Vec::new();
    for node in &new {
        match node.read(|it| it.additions).await {
            Err(ReplicaError::StateDiffers) => {}
            count => served.push(count?),
        }
    }
    Ok(served)
}

#[tokio::test]
async fn only_one_count_is_served_if_a_new_field_counts_an_old_command() -> Outcome {
    assert_eq!(upgrade::<true>(2).await?.len(), 1);
    Ok(())
}

#[tokio::test]
async fn a_correct_upgrade_accuses_no_node() -> Outcome {
    assert_eq!(upgrade::<false>(0).await?, [0, 0, 0]);
    Ok(())
}

#[tokio::test]
async fn a_field_that_only_the_newer_program_has_accuses_no_node() -> Outcome {
    let hosts = Hosts::new();
    let [a, b] = [0, 1].map(|id| hosts.start::<First>(id).1);
    let (_, new) = hosts.start::<Second<true>>(2);
    all_serve(&new, &[a.handle(), b.handle(), new.handle()]).await
}

#[tokio::test]
async fn a_node_says_why_it_does_not_compare() -> Outcome {
    let warnings = warnings();
    let start = |builder: Builder, has_letters: bool| {
        let wire = Network::new(1).attach(NodeId(1), 8);
        let wire = Wire { letters: wire.letters.filter(|_| has_letters), ..wire };
        let disk = MemoryDisk::new(Configuration::of([NodeId(1)]));
        builder.start(disk.open(), wire, TypedMachine::<Sum>::default())
    };

    let off = start(builder(1).without_comparison(), true)?;
    assert_eq!(off.handle().comparison().obstacle, Some(NotCompared::TurnedOff));
    off.kill().await;

    let node = start(builder(1), false)?;
    assert_eq!(node.handle().comparison().obstacle, Some(NotCompared::NoLetters));
    let has_warned = || warnings.has_line_with(&["does not compare", "no letters"]).then_some(());
    eventually("the node warns", has_warned).await;
    Ok(())
}
