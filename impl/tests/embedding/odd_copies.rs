//! A state that differs may be the only right one. Neither a snapshot nor an export replaces it unsaved.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate::{
    Begin, Builder, Cluster, Handle, Index, Limits, MemberChange, NodeId, ReadLevel, Site, TcpNode,
};

use crate::comparison::Bytes;
use crate::patience::{eventually, eventually_async, soon};
use crate::rig::{Outcome, builder, leader, params, site, warnings};

type Failure = Box<dyn std::error::Error>;

fn short_log() -> Limits {
    Limits { entries_kept_for_peers: 1, ..Limits::default() }
}

/// A leader, and the place of a learner that adds so much to each byte.
struct Pair {
    leader: TcpNode,
    learner: PathBuf,
    address: String,
    adds: u8,
}

impl Pair {
    async fn join(folder: &Path, adds: u8) -> Result<(Pair, TcpNode), Failure> {
        let first = builder(1).limits(short_log());
        let leader = first.open(site(&folder.join("1")), Bytes::<true>::default()).await?;
        let address = "127.0.0.1:0".to_owned();
        let mut pair = Pair { leader, learner: folder.join("2"), address, adds };

        let learner = pair.open_learner().await?;
        pair.address = learner.handle().address(NodeId(2)).ok_or("it listens")?;
        let change = MemberChange::new().add_learner(NodeId(2), &pair.address);
        soon("the node joins", pair.leader.handle().change(&change)).await?;
        Ok((pair, learner))
    }

    /// Returns once both nodes have stored and compared the byte 10.
    async fn start(folder: &Path, adds: u8) -> Result<(Pair, TcpNode), Failure> {
        let (pair, learner) = Pair::join(folder, adds).await?;
        let written = pair.leader.handle().propose([10]).await?.entry.index;
        let has_compared = || (learner.handle().comparison().compared > written).then_some(());
        eventually("the nodes compare", has_compared).await;
        assert_eq!(learner.handle().state_differs(), adds > 0);
        Ok((pair, learner))
    }

    async fn open_learner(&self) -> Result<TcpNode, Failure> {
        self.open_with(builder(2)).await
    }

    async fn open_with(&self, builder: Builder) -> Result<TcpNode, Failure> {
        let site = Site { begin: Begin::Join, listen: self.address.clone(), ..site(&self.learner) };
        Ok(builder.open(site, Bytes::<true> { adds: self.adds, ..Bytes::default() }).await?)
    }

    /// Stops the learner after a snapshot, and lets it fall behind the leader's log.
    async fn leave_behind(&self, learner: TcpNode) -> Result<Index, Failure> {
        soon("a snapshot is taken", learner.handle().snapshot()).await?;
        learner.shutdown().await;
        outrun(self.leader.handle()).await
    }

    /// The state in each export of the learner.
    fn saved_states(&self) -> Result<Vec<Vec<u8>>, Failure> {
        let mut states = Vec::new();
        for file in std::fs::read_dir(&self.learner)?.flatten().map(|it| it.path()) {
            if file.is_file() && file.extension().is_some_and(|it| it == "export") {
                states.push(state_in(&file)?);
            }
        }
        Ok(states)
    }
}

/// The state stands between the export's head and its hash.
fn state_in(export: &Path) -> Result<Vec<u8>, Failure> {
    let bytes = std::fs::read(export)?;
    let head = if bytes.starts_with(b"QEXPORT1") { 32 } else { 40 };
    Ok(bytes[head..bytes.len() - 32].to_vec())
}

/// Writes, and compacts the log. Returns the last write's entry.
async fn outrun(leader: &Handle) -> Result<Index, Failure> {
    leader.propose([20]).await?;
    let last = leader.propose([30]).await?.entry.index;
    eventually_async("the log is compacted", async || {
        leader.snapshot().await.ok()?;
        (leader.status().await.ok()?.base.index >= last).then_some(())
    })
    .await;
    Ok(last)
}

async fn catches_up_to(node: &Handle, last: Index) {
    eventually("the node catches up", || (node.vitals().now().applied >= last).then_some(())).await;
}

async fn serves_from(node: &Handle, last: Index) {
    catches_up_to(node, last).await;
    eventually("the node serves", || (!node.state_differs()).then_some(())).await;
}

async fn saved_before_a_snapshot(adds: u8) -> Result<Vec<Vec<u8>>, Failure> {
    let folder = tempfile::tempdir()?;
    let (pair, learner) = Pair::start(folder.path(), adds).await?;
    let last = pair.leave_behind(learner).await?;

    let learner = pair.open_learner().await?;
    serves_from(learner.handle(), last).await;
    pair.saved_states()
}

#[tokio::test]
async fn only_a_copy_that_differs_is_saved_before_a_snapshot_replaces_it() -> Outcome {
    let saved = tokio::try_join!(saved_before_a_snapshot(0), saved_before_a_snapshot(1))?;
    assert_eq!(saved, (vec![], vec![vec![11]]));
    Ok(())
}

#[tokio::test]
async fn a_node_keeps_its_copy_through_failed_exports_and_a_restart() -> Outcome {
    let warnings = warnings();
    let folder = tempfile::tempdir()?;
    let (pair, learner) = Pair::start(folder.path(), 1).await?;
    let last = pair.leave_behind(learner).await?;

    let obstacles: Vec<_> =
        (1..last.0).map(|since| pair.learner.join(format!("differing-{since}.export"))).collect();
    obstacles.iter().try_for_each(std::fs::create_dir)?;

    let learner = pair.open_learner().await?;
    let words = ["refuses the leader's snapshot", pair.learner.to_str().ok_or("it is text")?];
    eventually("the export fails", || warnings.has_line_with(&words).then_some(())).await;
    assert!(learner.handle().status().await?.base.index < last);
    learner.shutdown().await;

    obstacles.iter().try_for_each(std::fs::remove_dir)?;
    let learner = pair.open_learner().await?;
    serves_from(learner.handle(), last).await;
    assert_eq!(pair.saved_states()?, [[11]]);
    Ok(())
}

#[tokio::test]
async fn a_node_that_has_lost_its_verdict_keeps_its_log_until_an_operator_gives_it_up() -> Outcome {
    tokio::try_join!(keeps_its_log(false), keeps_its_log(true)).map(drop)
}

async fn keeps_its_log(has_earlier_snapshot: bool) -> Outcome {
    let warnings = warnings();
    let folder = tempfile::tempdir()?;
    let (pair, learner) = Pair::join(folder.path(), 1).await?;
    if has_earlier_snapshot {
        catches_up_to(learner.handle(), Index(1)).await;
        soon("a snapshot is taken", learner.handle().snapshot()).await?;
    }
    learner.shutdown().await;

    // As if each kill came before the snapshot with the verdict.
    let without_snapshots = Limits { entries_per_snapshot: u64::MAX, ..Limits::default() };
    let learner = pair.open_with(builder(2).limits(without_snapshots)).await?;
    let written = pair.leader.handle().propose([10]).await?.entry.index;
    eventually("the node is found", || learner.handle().state_differs().then_some(())).await;
    learner.shutdown().await;

    let last = outrun(pair.leader.handle()).await?;
    let learner = pair.open_learner().await?;
    let words = ["would replace the log", pair.learner.to_str().ok_or("it is text")?];
    eventually("the node refuses", || warnings.has_line_with(&words).then_some(())).await;
    assert!(learner.handle().status().await?.base.index < written);
    assert!(pair.saved_states()?.is_empty());

    for since in written.0..last.0 {
        std::fs::write(pair.learner.join(format!("differing-{since}.export")), "")?;
    }
    serves_from(learner.handle(), last).await;
    Ok(())
}

#[tokio::test]
async fn no_export_of_one_side_replaces_the_other_sides() -> Outcome {
    let folder = tempfile::tempdir()?;
    let (pair, learner) = Pair::start(folder.path(), 1).await?;
    let sides = [(pair.leader.handle(), "nightly", 10), (learner.handle(), "differing", 11)];
    let export =
        async |node: &Handle, name| node.export(ReadLevel::Stale, folder.path().join(name)).await;

    for (node, name, _) in sides {
        export(node, name).await?;
    }
    for ((node, ..), (_, name, byte)) in [(sides[0], sides[1]), (sides[1], sides[0])] {
        let refusal =
            export(node, name).await.expect_err("the file has the other side").to_string();
        assert!(refusal.contains("Choose another name"), "{refusal}");
        assert_eq!(state_in(&folder.path().join(name))?, [byte]);
    }
    export(pair.leader.handle(), "nightly").await?;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_node_without_a_directory_keeps_its_copy_until_its_program_exports_it() -> Outcome {
    let machine = |id: NodeId| Bytes::<true> { adds: u8::from(id.0 == 3), ..Bytes::default() };
    let mut cluster =
        Cluster::new(3, params(Duration::from_secs(2)), 1, machine).with_limits(short_log());
    cluster.start_all()?;
    leader(&cluster).await.propose([10]).await?;

    let odd = cluster.handle(NodeId(3)).ok_or("it runs")?.clone();
    eventually("the node is found", || odd.state_differs().then_some(())).await;
    odd.snapshot().await?;
    cluster.stop(NodeId(3)).await;

    let other = || cluster.handles().find_map(|it| it.view().leader.filter(|id| id.0 != 3));
    eventually("another node leads", other).await;
    let last = outrun(&leader(&cluster).await).await?;
    cluster.start(NodeId(3))?;
    tokio::time::sleep(Duration::from_secs(60)).await;

    let folder = tempfile::tempdir()?;
    let odd = cluster.handle(NodeId(3)).ok_or("it runs")?;
    odd.export(ReadLevel::Stale, folder.path().join("export")).await?;
    assert_eq!(state_in(&folder.path().join("export"))?, [11]);
    serves_from(odd, last).await;
    Ok(())
}
