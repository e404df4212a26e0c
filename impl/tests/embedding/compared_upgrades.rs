//! The comparison of the replicas beside other versions of a program, other transports, and real directories.

use std::collections::BTreeSet;

use quorate::memory::{MemoryDisk, Network};
use quorate::spec::Configuration;
use quorate::transport::Wire;
use quorate::{
    Begin, Builder, Index, Limits, NodeId, NotCompared, Replica, ReplicaError, Site, State,
    TypedMachine,
};
use serde::{Deserialize, Serialize};

use crate::comparison::Bytes;
use crate::patience::{eventually, eventually_async, soon};
use crate::rig::{Hosts, Outcome, Sum, builder, site, warnings};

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
            upgraded.read(|_| ()).await?;
            assert_eq!(upgraded.handle().comparison().obstacle, Some(NotCompared::LevelTooLow));
        }
        assert_eq!(replica.handle().comparison().differing, BTreeSet::new());

        last_old_entry = replica.handle().vitals().now().last;
        node.shutdown().await;
        new.push(hosts.start(id).1);
        if let Some((_, replica)) = old.first() {
            new[id as usize].read(|_| ()).await?;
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
async fn a_newer_program_is_not_compared_with_the_older_ones() -> Outcome {
    let hosts = Hosts::new();
    let old = [0, 1].map(|id| hosts.start::<First>(id).1);
    let (_, new) = hosts.start::<Second<true>>(2);
    new.write(1).await?;

    let has_compared = || (old[0].handle().comparison().compared.0 > 0).then_some(());
    eventually_async("the old nodes compare", async || {
        if new.handle().view().leader == Some(NodeId(2)) {
            new.handle().transfer(None).await.ok();
        }
        has_compared()
    })
    .await;
    assert_eq!(new.read(|it| it.additions).await?, 1);
    assert_eq!(new.handle().comparison().obstacle, Some(NotCompared::LevelTooLow));
    Ok(())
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

#[tokio::test]
async fn a_copy_that_differs_is_saved_before_a_snapshot_replaces_it() -> Outcome {
    let folder = tempfile::tempdir()?;
    let at = |name| site(&folder.path().join(name));
    let limits = Limits { entries_kept_for_peers: 1, ..Limits::default() };
    let first = builder(1).limits(limits).open(at("1"), Bytes::<true>::default()).await?;
    let leader = first.handle();

    let joining = |listen| Site { begin: Begin::Join, listen, ..at("2") };
    let flawed = || Bytes::<true> { adds: 1, ..Bytes::default() };
    let learner = builder(2).open(joining("127.0.0.1:0".to_owned()), flawed()).await?;
    let address = learner.handle().address(NodeId(2)).ok_or("it listens")?;
    let change = quorate::MemberChange::new().add_learner(NodeId(2), &address);
    soon("the node joins", leader.change(&change)).await?;
    leader.propose([10]).await?;
    eventually("the node is found", || learner.handle().state_differs().then_some(())).await;
    soon("a snapshot is taken", learner.handle().snapshot()).await?;
    learner.shutdown().await;

    leader.propose([20]).await?;
    let last = leader.propose([30]).await?.entry.index;
    eventually_async("the log is compacted", async || {
        leader.snapshot().await.ok()?;
        (leader.status().await.ok()?.base.index >= last).then_some(())
    })
    .await;
    let learner = builder(2).open(joining(address), flawed()).await?;
    assert!(learner.handle().state_differs());
    eventually("the node serves again", || (!learner.handle().state_differs()).then_some(())).await;

    let names = std::fs::read_dir(folder.path().join("2"))?.flatten().map(|it| it.path());
    let saved: Vec<_> =
        names.filter(|it| it.extension().is_some_and(|it| it == "export")).collect();
    let export = std::fs::read(&saved[0])?;
    // The state stands between the export's head and its hash.
    assert_eq!(export[32..export.len() - 32], [11]);
    Ok(())
}
