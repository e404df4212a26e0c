//! Replicas compare their states. One that differs stops serving, and no healthy one does.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use quorate::{
    Cluster, Command, Handle, Limits, NodeId, NotCompared, ProposeError, ReadError, ReadLevel,
    Replica, ReplicaError, Response, State, StateMachine, TypedMachine,
};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::patience::{eventually, eventually_async};
use crate::rig::{Outcome, builder, entries, leader, params, replica, site, three, warnings};

#[derive(Clone, Serialize, Deserialize)]
struct Jobs {
    open: HashMap<u32, u32>,
    tags: HashSet<String>,
    claimed: Vec<u32>,
    /// The node that holds this copy. Only a planted bug reads it.
    #[serde(skip)]
    node: Arc<AtomicU64>,
}

impl Default for Jobs {
    fn default() -> Jobs {
        let open = (0..60).map(|job| (job, 10 * job)).collect();
        let tags = (0..60).map(|tag| format!("tag {tag}")).collect();
        Jobs { open, tags, claimed: vec![100, 101], node: Arc::default() }
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Change {
    ClaimLowest,
    /// Claims the first jobs of the hash map.
    ClaimFirst,
    SwapValuesAt(u64),
    DoubleAt(u64),
    ReorderAt(u64),
}

impl State for Jobs {
    type Command = Change;
    type Answer = Vec<u32>;

    fn apply(&mut self, change: Change) -> Vec<u32> {
        let mut jobs: Vec<u32> = self.open.keys().copied().collect();
        match change {
            Change::ClaimFirst => self.claim(&jobs[..8]),
            Change::ClaimLowest => {
                jobs.sort_unstable();
                self.claim(&jobs[..1]);
            }
            Change::SwapValuesAt(node) if node == self.node.load(SeqCst) => {
                self.open.extend([(58, 590), (59, 580)])
            }
            Change::DoubleAt(node) if node == self.node.load(SeqCst) => self.claimed.push(101),
            Change::ReorderAt(node) if node == self.node.load(SeqCst) => self.claimed.reverse(),
            _ => {}
        }
        self.claimed.clone()
    }
}

impl Jobs {
    fn claim(&mut self, jobs: &[u32]) {
        self.open.retain(|job, _| !jobs.contains(job));
        self.claimed.extend(jobs);
    }
}

type JobCluster = Cluster<TypedMachine<Jobs>>;

async fn start_jobs() -> JobCluster {
    let machine = |_| TypedMachine::default();
    let limits = Limits { entries_kept_for_peers: 1, ..Limits::default() };
    let mut cluster =
        Cluster::new(3, params(Duration::from_secs(2)), 1, machine).with_limits(limits);
    cluster.start_all().expect("the parameters are valid");

    // The first state comes from the log, so it cannot know its node.
    for node in cluster.handles() {
        let name = |jobs: &Jobs| jobs.node.store(node.id().0, SeqCst);
        replica::<Jobs>(node).read(name).await.expect("the cluster is healthy");
    }
    cluster
}

fn jobs_at(cluster: &JobCluster, id: NodeId) -> Replica<Jobs> {
    replica(cluster.handle(id).expect("the node runs"))
}

fn other_than(id: NodeId) -> NodeId {
    NodeId(id.0 % 3 + 1)
}

/// Waits until all running nodes have compared all that one of them has applied. Returns those that differ.
async fn verdict(nodes: impl IntoIterator<Item = &Handle>) -> BTreeSet<NodeId> {
    let nodes: Vec<&Handle> = nodes.into_iter().collect();
    let applied = nodes.iter().map(|it| it.vitals().now().applied).max();
    eventually("the nodes compare", || {
        let statuses: Vec<_> = nodes.iter().map(|it| it.comparison()).collect();
        let is_new = Some(statuses[0].compared) > applied;
        let are_equal = statuses.iter().all(|it| *it == statuses[0]);
        (is_new && are_equal).then(|| statuses[0].differing.clone())
    })
    .await
}

async fn differing_nodes(cluster: &JobCluster, count: usize) -> BTreeSet<NodeId> {
    eventually("all nodes have the verdict", || {
        let verdicts: Vec<_> = cluster.handles().map(|it| it.comparison().differing).collect();
        verdicts.iter().all(|it| it.len() == count).then(|| verdicts[0].clone())
    })
    .await
}

async fn refuses(node: &Replica<Jobs>) {
    let stale = node.with_read_level(ReadLevel::Stale);
    assert_eq!(stale.read(|_| ()).await, Err(ReplicaError::StateDiffers));
    assert_eq!(node.read(|_| ()).await, Err(ReplicaError::StateDiffers));
    assert_eq!(node.wait_until(|_| true).await, Err(ReplicaError::StateDiffers));
    assert_eq!(node.write(Change::ClaimLowest).await, Err(ReplicaError::StateDiffers));
    assert_eq!(node.handle().vitals().health(), Ok(()));
}

fn shows(node: &Handle, metric: &str, value: u64) -> bool {
    let line = format!("quorate_{metric}{{node=\"{}\"}} {value}", node.id());
    node.metrics().lines().any(|it| it == line)
}

#[tokio::test(start_paused = true)]
async fn healthy_nodes_agree_across_restarts_and_snapshots_and_then_rest() -> Outcome {
    let mut cluster = start_jobs().await;
    for id in [1, 2, 3].map(NodeId) {
        jobs_at(&cluster, id).write(Change::ClaimLowest).await?;
        assert_eq!(verdict(cluster.handles()).await, BTreeSet::new());

        jobs_at(&cluster, id).handle().snapshot().await?;
        cluster.stop(id).await;
        cluster.start(id)?;
        assert_eq!(verdict(cluster.handles()).await, BTreeSet::new());
    }

    sleep(Duration::from_secs(30)).await;
    let node = leader(&cluster).await;
    let before = entries(&node);
    sleep(Duration::from_secs(60)).await;
    assert_eq!(entries(&node), before, "an idle cluster logs nothing");

    let compared = node.comparison().compared.0;
    assert!(shows(&node, "compared_index", compared) && shows(&node, "compares", 1));
    assert!(shows(&node, "state_differs", 0) && shows(&node, "differing_members", 0));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn swapped_values_a_doubled_element_and_a_reordered_vec_are_found() -> Outcome {
    let warnings = warnings();
    for plant in [Change::SwapValuesAt, Change::DoubleAt, Change::ReorderAt] {
        let cluster = start_jobs().await;
        let first = leader(&cluster).await.id();
        let odd = other_than(first);
        jobs_at(&cluster, first).write(plant(odd.0)).await?;

        assert_eq!(differing_nodes(&cluster, 1).await, [odd].into(), "{:?}", plant(odd.0));
        refuses(&jobs_at(&cluster, odd)).await;
        assert!(shows(jobs_at(&cluster, odd).handle(), "state_differs", 1));
        assert_eq!(jobs_at(&cluster, first).write(Change::ClaimLowest).await?, [100, 101, 0]);
    }
    assert!(warnings.has_line_with(&["ERROR", "this node's state differs", "a majority agrees"]));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_node_that_differs_stores_the_log_exports_its_copy_and_refuses_after_a_restart() -> Outcome
{
    let mut cluster = start_jobs().await;
    let first = leader(&cluster).await.id();
    let odd = other_than(first);
    jobs_at(&cluster, first).write(Change::DoubleAt(odd.0)).await?;
    differing_nodes(&cluster, 1).await;

    let has_snapshot = || (cluster.disk(odd).durable().log.base().index.0 > 0).then_some(());
    eventually("the node saves its copy", has_snapshot).await;
    cluster.kill(odd).await;
    cluster.start(odd)?;
    refuses(&jobs_at(&cluster, odd)).await;

    cluster.stop(other_than(odd)).await;
    assert_eq!(jobs_at(&cluster, first).write(Change::ClaimLowest).await?, [100, 101, 0]);

    let folder = tempfile::tempdir()?;
    let node = jobs_at(&cluster, odd);
    let file = folder.path().join("export");
    let refused = node.handle().export(ReadLevel::ReadIndex, &file).await.expect_err("it differs");
    assert!(refused.to_string().contains("state differs"), "{refused}");
    node.handle().export(ReadLevel::Stale, &file).await?;

    tokio::time::resume();
    let founder = builder(1).found_from_export(file);
    let (restored, node) = Replica::<Jobs>::open(founder, site(&folder.path().join("new"))).await?;
    assert_eq!(restored.read(|jobs| jobs.claimed[..3].to_vec()).await?, [100, 101, 101]);
    node.shutdown().await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_differs_gives_no_answer_of_its_own_and_hands_over() -> Outcome {
    let cluster = start_jobs().await;
    let odd = leader(&cluster).await.id();
    let healthy = jobs_at(&cluster, other_than(odd));
    healthy.write(Change::DoubleAt(odd.0)).await?;
    differing_nodes(&cluster, 1).await;

    for job in 0..3 {
        let claimed = healthy.write(Change::ClaimLowest).await?;
        assert_eq!(claimed, Vec::from_iter([100, 101].into_iter().chain(0..=job)));

        let leader = || healthy.handle().view().leader.filter(|id| *id != odd);
        let leader = eventually("a node that serves leads", leader).await;
        // The outcome depends on how soon the leadership comes back.
        jobs_at(&cluster, leader).handle().transfer(odd).await.ok();
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn one_copy_serves_if_apply_iterates_a_hash_map_whoever_leads() -> Outcome {
    let mut cluster = start_jobs().await;
    let first = leader(&cluster).await.id();
    let answer = jobs_at(&cluster, first).write(Change::ClaimFirst).await?;
    let others = differing_nodes(&cluster, 2).await;
    assert!(!others.contains(&first), "the client has seen the leader's answer");
    jobs_at(&cluster, first).handle().snapshot().await?;

    cluster.stop(first).await;
    let is_led = || cluster.handles().find_map(|it| it.view().leader.filter(|id| *id != first));
    eventually("another node leads", is_led).await;
    assert_eq!(verdict(cluster.handles()).await, others);
    sleep(Duration::from_secs(30)).await;
    for id in &others {
        refuses(&jobs_at(&cluster, *id)).await;
    }

    cluster.start(first)?;
    assert_eq!(jobs_at(&cluster, first).read(|jobs| jobs.claimed.clone()).await?, answer);
    assert_eq!(differing_nodes(&cluster, 2).await, others);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_node_that_differs_hands_out_no_snapshot() -> Outcome {
    let mut cluster = start_jobs().await;
    let first = leader(&cluster).await.id();
    let odd = other_than(first);
    let behind = other_than(other_than(first));
    jobs_at(&cluster, first).write(Change::DoubleAt(odd.0)).await?;
    differing_nodes(&cluster, 1).await;

    cluster.stop(behind).await;
    for _ in 0..5 {
        jobs_at(&cluster, first).write(Change::ClaimLowest).await?;
    }
    let node = cluster.handle(odd).ok_or("it runs")?.clone();
    let end = cluster.disk(behind).durable().log.last().index;
    eventually_async("the log is compacted", async || {
        (node.snapshot().await.ok()? > end && node.status().await.ok()?.base.index > end)
            .then_some(())
    })
    .await;

    cluster.stop(first).await;
    cluster.start(behind)?;
    eventually("it leads", || (node.view().leader == Some(odd)).then_some(())).await;
    sleep(Duration::from_secs(60)).await;
    assert!(cluster.disk(behind).durable().log.last().index <= end);

    cluster.start(first)?;
    let claimed = jobs_at(&cluster, behind).read(|jobs| jobs.claimed.clone()).await?;
    assert_eq!(claimed, [100, 101, 0, 1, 2, 3, 4]);
    Ok(())
}

/// Stores the last byte of each command. With `HAS_DIGEST`, it takes part in the comparison.
#[derive(Default)]
pub(crate) struct Bytes<const HAS_DIGEST: bool> {
    pub(crate) stored: BTreeMap<u64, u8>,
    pub(crate) adds: u8,
}

impl<const HAS_DIGEST: bool> StateMachine for Bytes<HAS_DIGEST> {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        for command in commands {
            self.stored.insert(self.stored.len() as u64, command.bytes[0] + self.adds);
        }
        vec![Response::new(); commands.len()]
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let bytes: Vec<u8> = self.stored.values().copied().collect();
        move |out| out.write_all(&bytes)
    }

    fn digest(&self) -> Option<impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static> {
        HAS_DIGEST.then(|| self.snapshot())
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        let mut bytes = Vec::new();
        state.read_to_end(&mut bytes)?;
        self.stored = (0..).zip(bytes).collect();
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_plain_machine_takes_part_if_it_offers_a_digest() -> Outcome {
    let machine = |id: NodeId| Bytes::<true> { adds: u8::from(id.0 == 3), ..Bytes::default() };
    let mut cluster = Cluster::new(3, params(Duration::from_secs(2)), 1, machine);
    cluster.start_all()?;
    assert_eq!(verdict(cluster.handles()).await, BTreeSet::new());

    leader(&cluster).await.propose([1]).await?;
    let odd = cluster.handle(NodeId(3)).ok_or("it runs")?;
    eventually("the node is found", || odd.state_differs().then_some(())).await;
    assert_eq!(odd.propose([1]).await, Err(ProposeError::StateDiffers));
    assert_eq!(odd.read(ReadLevel::Lease).await, Err(ReadError::StateDiffers));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_machine_without_a_digest_says_so_and_logs_nothing() -> Outcome {
    let cluster = three::<Bytes<false>>(Limits::default());
    let node = leader(&cluster).await;
    let last = node.propose([1]).await?.entry.index;
    sleep(Duration::from_secs(30)).await;

    assert_eq!((entries(&node), node.comparison().obstacle), (last.0, Some(NotCompared::NoDigest)));
    assert!(shows(&node, "compares", 0));
    Ok(())
}
