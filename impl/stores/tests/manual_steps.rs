//! Follows the steps of `docs/embed` with a typed value, on real disks and TCP.

use std::collections::BTreeMap;
use std::error::Error;

use quorate::{
    Builder, EntryId, MemberChange, NodeId, ReadLevel, Replica, ReplicaError, Salvage, State,
    TcpNode, TypedMachine,
};
use serde::{Deserialize, Serialize};

use crate::first_state::Place;
use crate::patience::PATIENCE;
use crate::rig::{builder, eventually, eventually_async, propose};
use crate::text_store::TextStore;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

/// With `IS_WRONG`, `apply` stores another job than it was given.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Jobs<const IS_WRONG: bool = false> {
    open: BTreeMap<usize, String>,
    #[serde(skip)]
    entry: EntryId,
}

impl<const IS_WRONG: bool> State for Jobs<IS_WRONG> {
    type Command = String;
    /// A fencing token.
    type Answer = (u64, u64);

    fn apply_entry(&mut self, entry: EntryId) {
        self.entry = entry;
    }

    fn apply(&mut self, job: String) -> (u64, u64) {
        self.open.insert(self.open.len(), if IS_WRONG { job.to_uppercase() } else { job });
        (self.entry.term.0, self.entry.index.0)
    }
}

async fn open<S: State>(
    place: &Place,
    id: u64,
    builder: Builder,
) -> Outcome<(Replica<S>, TcpNode)> {
    let node = place.try_open((id, builder), TypedMachine::<S>::default()).await?;
    let replica = Replica::of(node.handle()).ok_or("the machine has another type")?;
    Ok((replica.with_timeout(PATIENCE), node))
}

async fn open_jobs(jobs: &Replica<Jobs>) -> Outcome<Vec<String>> {
    Ok(jobs.read(|jobs| jobs.open.values().cloned().collect()).await?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_steps_for_a_replica_that_differs_keep_both_sides_and_repair_the_cluster() -> Outcome {
    let place = Place::new("shop", 3);
    let (jobs, one) = open::<Jobs>(&place, 1, builder(1)).await?;
    let (_, two) = open::<Jobs>(&place, 2, builder(2)).await?;
    let (odd, three) = open::<Jobs<true>>(&place, 3, builder(3)).await?;
    jobs.write("wash".to_owned()).await?;
    eventually("node 3 differs", || odd.handle().state_differs().then_some(())).await;
    assert_eq!(odd.read(|_| ()).await, Err(ReplicaError::StateDiffers));

    for (node, level, job) in
        [(&one, ReadLevel::ReadIndex, "wash"), (&three, ReadLevel::Stale, "WASH")]
    {
        let side = Place::new("side", 1);
        let export = async || node.handle().export(level, side.path("export")).await.ok();
        eventually_async("the node exports", export).await;
        let (copy, _node) =
            open(&side, 1, builder(1).found_from_export(side.path("export"))).await?;
        assert_eq!(open_jobs(&copy).await?, [job]);
    }

    for node in [&one, &two] {
        node.handle().snapshot().await?;
    }
    let (new, four) = open::<Jobs>(&place, 4, builder(4)).await?;
    let address = four.network().listening().to_string();
    let replace = MemberChange::new().remove(NodeId(3)).add_voter(NodeId(4), address);
    eventually_async("node 4 replaces node 3", async || {
        // After an election, the outcome is unknown.
        let _ = one.handle().change(&replace).await;
        let members = one.handle().status().await.ok()?.configuration;
        (!members.is_member(NodeId(3))).then_some(())
    })
    .await;

    assert_eq!(open_jobs(&new).await?, ["wash"]);
    let agrees = || {
        let status = new.handle().comparison();
        (status.compared.0 > 0 && status.differing.is_empty()).then_some(())
    };
    eventually("all members agree", agrees).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fencing_token_grows_even_if_one_export_is_restored_twice() -> Outcome {
    let old = Place::new("old", 1);
    let (jobs, node) = open::<Jobs>(&old, 1, builder(1)).await?;
    jobs.write("wash".to_owned()).await?;
    node.handle().export(ReadLevel::ReadIndex, old.path("export")).await?;
    let mut token = jobs.write("lost".to_owned()).await?;
    node.shutdown().await;

    for name in ["first", "second"] {
        let new = Place::new(name, 1);
        let (jobs, node) = open(&new, 1, builder(1).found_from_export(old.path("export"))).await?;
        assert_eq!(open_jobs(&jobs).await?, ["wash"]);

        let next = jobs.write("fold".to_owned()).await?;
        assert!(next > token, "{next:?} after {token:?}");
        token = jobs.write("dry".to_owned()).await?;
        node.shutdown().await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_intact_export_is_read_and_only_into_memory() -> Outcome {
    let place = Place::new("shop", 1);
    let file = place.path("export");
    let node = TextStore::plain("data").open(&place, 1).await;
    propose(&node, "+").await;
    let last = node.handle().export(ReadLevel::ReadIndex, &file).await?;

    let machine = TextStore::plain("");
    assert_eq!(Salvage::read_export(&file, machine.clone()).await?, last);
    assert_eq!(machine.file().text, "data+");

    let store = TextStore::with("own");
    Salvage::read_export(&file, store.clone()).await.expect_err("it has a store");
    assert_eq!(store.file().committed, "own");

    let mut bytes = std::fs::read(&file)?;
    bytes[40] ^= 1;
    std::fs::write(&file, bytes)?;
    let refused = Salvage::read_export(&file, machine.clone()).await.expect_err("it is damaged");
    assert!(refused.to_string().contains("damaged"), "{refused}");
    assert_eq!(machine.file().text, "data+");
    Ok(())
}
