//! Equal values may have different digests. Such a suspicion stops no node, and a real difference beside it does.

use std::collections::BTreeSet;

use quorate::{Handle, NodeId, Replica, ReplicaError, RunningNode, State};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::patience::eventually;
use crate::rig::{Hosts, Outcome};

/// Like `chrono::DateTime<Local>` on a machine that is so many hours ahead of UTC. It keeps only the hour.
#[derive(Clone, Copy)]
pub(crate) struct LocalHour<const ZONE: u64>(pub(crate) u64);

impl<const ZONE: u64> Serialize for LocalHour<ZONE> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_str(&format!("2027-01-08T{:02}:00:00+{ZONE:02}:00", self.0 + ZONE))
    }
}

impl<'de, const ZONE: u64> Deserialize<'de> for LocalHour<ZONE> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        let number = |at: usize| text.get(at..at + 2)?.parse::<u64>().ok();
        let hour = number(11).zip(number(20)).and_then(|(hour, zone)| hour.checked_sub(zone));
        hour.map(LocalHour).ok_or_else(|| serde::de::Error::custom("no time"))
    }
}

/// With `DELAY`, this program books another hour than it was given.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Meetings<const ZONE: u64, const DELAY: u64 = 0> {
    hours: Vec<LocalHour<ZONE>>,
    /// Makes the copy longer than one letter.
    agenda: String,
}

impl<const ZONE: u64, const DELAY: u64> State for Meetings<ZONE, DELAY> {
    type Command = u64;
    type Answer = ();

    fn apply(&mut self, hour: u64) {
        self.hours.push(LocalHour(hour + DELAY));
        self.agenda = "talk".repeat(50_000);
    }
}

/// Declares a version of a program whose commands are numbers. Each command works at level 0.
macro_rules! version {
    ($name:ident { $($fields:tt)* }, level $level:literal, drops $dropped:expr, $apply:expr) => {
        #[derive(Clone, Default, Serialize, Deserialize)]
        pub(crate) struct $name { $($fields)* }

        impl State for $name {
            type Command = u64;
            type Answer = ();
            const LEVEL: u32 = $level;
            const DROPPED_FIELDS: &[&str] = $dropped;

            fn level(_: &u64) -> u32 {
                0
            }

            fn apply(&mut self, number: u64) {
                let apply: fn(&mut Self, u8) = $apply;
                apply(self, number as u8);
            }
        }
    };
}
pub(crate) use version;

version!(Plain { data: Vec<u8>, note: Option<u8> }, level 0, drops &[], |it, byte| it.data.push(byte));
version!(
    WithBytes { #[serde(with = "serde_bytes")] data: Vec<u8>, note: Option<u8> },
    level 0, drops &[], |it, byte| it.data.push(byte)
);
version!(
    Skipping { data: Vec<u8>, #[serde(skip_serializing_if = "Option::is_none")] note: Option<u8> },
    level 0, drops &[], |it, byte| it.data.push(byte)
);
version!(
    WithField { data: Vec<u8>, note: Option<u8>, #[serde(default)] retries: u8 },
    level 0, drops &[], |it, byte| it.data.push(byte)
);
version!(
    Archiving { data: Vec<u8>, #[serde(default)] archive: Vec<u8> },
    level 0, drops &[], |it, byte| it.archive.extend(std::mem::replace(&mut it.data, vec![byte]))
);
version!(WithoutArchive { data: Vec<u8> }, level 1, drops &["archive"], |it, byte| it.data = vec![byte]);

/// Writes, and waits until these nodes have compared that write.
pub(crate) async fn compare_write<S: State<Command = u64>>(
    writer: &Replica<S>,
    nodes: &[&Handle],
) -> Outcome {
    writer.write(1).await?;
    writer.read(|_| ()).await?;
    // A node that the write has not reached may still be in an earlier round.
    let written = writer.handle().vitals().now().applied;
    writer.write(2).await?;

    let has_compared = |node: &&Handle| node.comparison().compared > written;
    eventually("the nodes compare", || nodes.iter().all(has_compared).then_some(())).await;
    Ok(())
}

/// The first round may raise a suspicion, and the third one begins after the findings about it.
pub(crate) async fn all_serve<S: State<Command = u64>>(
    writer: &Replica<S>,
    nodes: &[&Handle],
) -> Outcome {
    for _ in 0..3 {
        compare_write(writer, nodes).await?;
        for node in nodes {
            assert_eq!(node.comparison().differing, BTreeSet::new(), "at node {}", node.id());
        }
    }
    Ok(())
}

pub(crate) async fn await_differing(nodes: &[&Handle], ids: &[u64]) {
    let ids: BTreeSet<NodeId> = ids.iter().copied().map(NodeId).collect();
    let agree = || nodes.iter().all(|it| it.comparison().differing == ids).then_some(());
    eventually("all nodes have the verdict", agree).await;
}

async fn in_zones<const B: u64, const C: u64>() -> Outcome {
    let hosts = Hosts::new();
    let (_, a) = hosts.start::<Meetings<0>>(0);
    let (_, b) = hosts.start::<Meetings<B>>(1);
    let (_, c) = hosts.start::<Meetings<C>>(2);
    all_serve(&a, &[a.handle(), b.handle(), c.handle()]).await
}

#[tokio::test]
async fn three_time_zones_serve_like_one() -> Outcome {
    tokio::try_join!(in_zones::<0, 0>(), in_zones::<1, 9>()).map(drop)
}

#[tokio::test]
async fn a_wrong_value_is_found_among_three_time_zones() -> Outcome {
    let hosts = Hosts::new();
    let (_, a) = hosts.start::<Meetings<0>>(0);
    let (_, wrong) = hosts.start::<Meetings<1, 1>>(1);
    let (_, c) = hosts.start::<Meetings<9>>(2);
    a.write(3).await?;

    await_differing(&[a.handle(), wrong.handle(), c.handle()], &[1]).await;
    assert_eq!(wrong.read(|_| ()).await, Err(ReplicaError::StateDiffers));
    assert_eq!(c.read(|it| it.hours[0].0).await?, 3);
    Ok(())
}

/// Three nodes that have compared a write.
pub(crate) async fn compared_three<S: State<Command = u64>>(
    hosts: &Hosts,
) -> Result<[(RunningNode, Replica<S>); 3], Box<dyn std::error::Error>> {
    let nodes = [0, 1, 2].map(|id| hosts.start::<S>(id));
    compare_write(&nodes[0].1, &nodes.each_ref().map(|it| it.1.handle())).await?;
    Ok(nodes)
}

/// Upgrades one node after the other, and lets them compare after the first and the second one.
async fn deploy<New: State<Command = u64>>() -> Outcome {
    let hosts = Hosts::new();
    let [(first, _), (second, b), (_third, c)] = compared_three::<Plain>(&hosts).await?;

    first.shutdown().await;
    let (_, a) = hosts.start::<New>(0);
    all_serve(&a, &[a.handle(), b.handle(), c.handle()]).await?;

    second.shutdown().await;
    let (_, b) = hosts.start::<New>(1);
    all_serve(&b, &[a.handle(), b.handle(), c.handle()]).await
}

#[tokio::test]
async fn a_deploy_that_changes_an_encoding_or_adds_a_field_stops_no_node() -> Outcome {
    tokio::try_join!(
        deploy::<Plain>(),
        deploy::<WithBytes>(),
        deploy::<Skipping>(),
        deploy::<WithField>()
    )
    .map(drop)
}

/// Node 0 runs `New`, takes a snapshot, and is rolled back. It then restarts from a snapshot of its own.
async fn roll_back<New: State<Command = u64>>() -> Outcome {
    let hosts = Hosts::new();
    let [(mut node, _), (_, b), (_, c)] = compared_three::<Archiving>(&hosts).await?;

    for is_upgraded in [true, false] {
        node.shutdown().await;
        node = if is_upgraded { hosts.start::<New>(0).0 } else { hosts.start::<Archiving>(0).0 };
        all_serve(&b, &[node.handle(), b.handle(), c.handle()]).await?;

        let last = node.handle().snapshot().await?;
        let is_cut = || hosts.1[0].durable().log.base().index >= last;
        eventually("the log is compacted", || is_cut().then_some(())).await;
    }

    node.shutdown().await;
    let (_, a) = hosts.start::<Archiving>(0);
    all_serve(&a, &[a.handle(), b.handle(), c.handle()]).await
}

#[tokio::test]
async fn a_node_serves_after_a_rollback_from_a_version_that_drops_a_field() -> Outcome {
    tokio::try_join!(roll_back::<Archiving>(), roll_back::<WithoutArchive>()).map(drop)
}

/// All nodes stop, and start with `New`. No peer then has the value that the logged digests describe.
async fn deploy_at_once<Old: State<Command = u64>, New: State<Command = u64>>() -> Outcome {
    let hosts = Hosts::new();
    for (node, _) in compared_three::<Old>(&hosts).await? {
        node.kill().await;
    }

    let [a, b, c] = [0, 1, 2].map(|id| hosts.start::<New>(id).1);
    all_serve(&a, &[a.handle(), b.handle(), c.handle()]).await
}

#[tokio::test]
async fn another_encoding_at_all_nodes_contradicts_no_log() -> Outcome {
    tokio::try_join!(
        deploy_at_once::<Plain, WithBytes>(),
        deploy_at_once::<Plain, Skipping>(),
        deploy_at_once::<Plain, WithField>(),
        deploy_at_once::<Archiving, WithoutArchive>(),
        deploy_at_once::<Meetings<0>, Meetings<2>>(),
    )
    .map(drop)
}
