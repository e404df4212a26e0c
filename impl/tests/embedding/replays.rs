//! A node whose replay contradicts the digest that it has logged does not serve, and each verdict has a way out.

use std::collections::BTreeMap;
use std::num::ParseIntError;

use quorate::{NodeId, Replica, ReplicaError, RunningNode, State};
use serde::{Deserialize, Serialize};

use crate::patience::{eventually, eventually_async};
use crate::rig::{Hosts, Outcome, warnings};
use crate::suspicions::{Meetings, all_serve, await_differing, compare_write, compared_three};

/// Like a `Slab`, it reuses the key that was freed last. With `FORGETS`, a snapshot loses the order of the free keys.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Seats<const FORGETS: bool> {
    taken: BTreeMap<u64, u64>,
    free: Vec<u64>,
    #[serde(skip)]
    knows_order: bool,
}

/// A smaller command frees that key. A larger one is a guest, who takes a key.
const GUEST: u64 = 100;

impl<const FORGETS: bool> State for Seats<FORGETS> {
    type Command = u64;
    type Answer = ();

    fn apply(&mut self, number: u64) {
        if number >= GUEST {
            if FORGETS && !self.knows_order {
                self.free.sort_unstable();
            }
            let key = self.free.pop().unwrap_or(self.taken.len() as u64 + 10);
            self.taken.insert(key, number);
        } else if self.taken.remove(&number).is_some() {
            self.free.push(number);
            self.knows_order = true;
        }
    }
}

/// All nodes take a snapshot, seat Ann, and are killed. Ann has got key 11.
async fn restart_seats<const FORGETS: bool>(
    hosts: &Hosts,
) -> Result<[(RunningNode, Replica<Seats<FORGETS>>); 3], Box<dyn std::error::Error>> {
    let nodes = [0, 1, 2].map(|id| hosts.start::<Seats<FORGETS>>(id));
    let writer = &nodes[0].1;
    for command in [GUEST, GUEST, GUEST, GUEST, 13, 11] {
        writer.write(command).await?;
    }
    for ((_, node), disk) in nodes.iter().zip(&hosts.1) {
        let last = node.handle().snapshot().await?;
        eventually("the log is cut", || (disk.durable().log.base().index >= last).then_some(()))
            .await;
    }

    writer.write(ANN).await?;
    compare_write(writer, &nodes.each_ref().map(|it| it.1.handle())).await?;
    assert_eq!(writer.read(|it| it.taken[&11]).await?, ANN);
    for (node, _) in nodes {
        node.kill().await;
    }
    Ok([0, 1, 2].map(|id| hosts.start(id)))
}

const ANN: u64 = 101;

#[tokio::test]
async fn a_replay_that_reaches_the_logged_state_serves() -> Outcome {
    let [(_, a), (_, b), (_, c)] = restart_seats::<false>(&Hosts::new()).await?;
    assert_eq!(a.read(|it| it.taken[&11]).await?, ANN);
    assert!(!a.handle().accept_replay().await?);
    all_serve(&a, &[a.handle(), b.handle(), c.handle()]).await
}

#[tokio::test]
async fn replays_that_agree_on_another_state_serve_only_once_an_operator_accepts_them() -> Outcome {
    let warnings = warnings();
    let hosts = Hosts::new();
    let [(first, a), (_, b), (_, c)] = restart_seats::<true>(&hosts).await?;
    for node in [&a, &b, &c] {
        assert_eq!(node.read(|_| ()).await, Err(ReplicaError::StateDiffers));
    }
    assert!(warnings.has_line_with(&["ERROR", "has replayed its log", "accept the new state"]));
    await_differing(&[a.handle(), b.handle(), c.handle()], &[0, 1, 2]).await;

    // A snapshot replaces the logged digest, and keeps the verdict.
    let last = a.handle().snapshot().await?;
    eventually("the log is cut", || (hosts.1[0].durable().log.base().index >= last).then_some(()))
        .await;
    first.kill().await;
    let (_, a) = hosts.start::<Seats<true>>(0);
    assert_eq!(a.read(|_| ()).await, Err(ReplicaError::StateDiffers));
    assert_eq!(a.handle().comparison().contradicted.len(), 3);

    eventually_async("the operator accepts", async || b.handle().accept_replay().await.ok()).await;
    await_differing(&[a.handle(), b.handle(), c.handle()], &[]).await;
    assert_eq!(a.read(|it| it.taken[&13]).await?, ANN);
    Ok(())
}

#[derive(Clone, Serialize, Deserialize)]
struct Account<const FEE: u64, const LEVEL: u32> {
    balance: u64,
}

impl<const FEE: u64, const LEVEL: u32> Default for Account<FEE, LEVEL> {
    fn default() -> Self {
        Account { balance: 1000 }
    }
}

impl<const FEE: u64, const LEVEL: u32> State for Account<FEE, LEVEL> {
    type Command = u64;
    type Answer = ();
    const LEVEL: u32 = LEVEL;

    fn level(_: &u64) -> u32 {
        0
    }

    fn apply(&mut self, _: u64) {
        self.balance -= FEE;
    }
}

async fn upgrade_all<const FEE: u64>(
    hosts: &Hosts,
) -> Result<[(RunningNode, Replica<Account<FEE, 1>>); 3], Box<dyn std::error::Error>> {
    for (node, _) in compared_three::<Account<5, 0>>(hosts).await? {
        node.shutdown().await;
    }
    Ok([0, 1, 2].map(|id| hosts.start(id)))
}

#[tokio::test]
async fn an_upgrade_of_all_nodes_with_the_old_fee_serves_and_raises_the_level() -> Outcome {
    let [(_, a), _b, _c] = upgrade_all::<5>(&Hosts::new()).await?;
    assert_eq!(a.read(|it| it.balance).await?, 990);
    eventually("the level rises", || (a.handle().level() == 1).then_some(())).await;
    Ok(())
}

#[tokio::test]
async fn an_upgrade_of_all_nodes_with_another_fee_does_not_serve_and_can_be_rolled_back() -> Outcome
{
    let hosts = Hosts::new();
    let nodes = upgrade_all::<25>(&hosts).await?;
    assert_eq!(nodes[0].1.read(|it| it.balance).await, Err(ReplicaError::StateDiffers));
    await_differing(&nodes.each_ref().map(|it| it.1.handle()), &[0, 1, 2]).await;

    for (node, _) in nodes {
        node.shutdown().await;
    }
    let nodes = [0, 1, 2].map(|id| hosts.start::<Account<5, 0>>(id).1);
    let balance =
        eventually_async("a node serves", async || nodes[0].read(|it| it.balance).await.ok());
    assert_eq!(balance.await, 990);
    Ok(())
}

#[tokio::test]
async fn two_wrong_upgrades_do_not_outvote_the_old_node_and_a_rollback_repairs_them() -> Outcome {
    let hosts = Hosts::new();
    let [(first, _), (second, _), (_, old)] = compared_three::<Account<5, 0>>(&hosts).await?;

    let mut upgraded = Vec::new();
    for (id, node) in [(0, first), (1, second)] {
        node.shutdown().await;
        let (node, replica) = hosts.start::<Account<25, 1>>(id);
        assert_eq!(replica.read(|_| ()).await, Err(ReplicaError::StateDiffers));
        upgraded.push(node);
    }
    await_differing(&[old.handle()], &[0, 1]).await;
    for _ in 0..3 {
        compare_write(&old, &[old.handle(), upgraded[0].handle(), upgraded[1].handle()]).await?;
    }
    assert_eq!(old.read(|it| it.balance).await?, 960);

    let mut restored = Vec::new();
    for (id, node) in (0..).zip(upgraded) {
        node.shutdown().await;
        restored.push(hosts.start::<Account<5, 0>>(id).1);
    }
    await_differing(&[old.handle(), restored[0].handle(), restored[1].handle()], &[]).await;
    assert_eq!(restored[1].read(|it| it.balance).await?, 960);
    Ok(())
}

/// Is stored as a text with at least so many digits.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
struct Total<const DIGITS: usize>(u64);

impl<const DIGITS: usize> From<Total<DIGITS>> for String {
    fn from(Total(total): Total<DIGITS>) -> String {
        format!("{total:0DIGITS$}")
    }
}

impl<const DIGITS: usize> TryFrom<String> for Total<DIGITS> {
    type Error = ParseIntError;

    fn try_from(text: String) -> Result<Self, ParseIntError> {
        text.parse().map(Total)
    }
}

impl<const DIGITS: usize> State for Total<DIGITS> {
    type Command = u64;
    type Answer = ();

    fn apply(&mut self, number: u64) {
        self.0 += number;
    }
}

#[tokio::test]
async fn a_replay_with_new_texts_serves_once_a_peer_confirms_it_while_the_third_is_down() -> Outcome
{
    let hosts = Hosts::new();
    let [(first, _), (second, _), _third] = compared_three::<Total<1>>(&hosts).await?;
    second.shutdown().await;
    first.shutdown().await;

    let (_, upgraded) = hosts.start::<Total<4>>(0);
    await_differing(&[upgraded.handle()], &[0]).await;
    let total = eventually_async("it serves", async || upgraded.read(|it| it.0).await.ok());
    assert_eq!(total.await, 3);
    Ok(())
}

#[tokio::test]
async fn the_last_of_three_different_copies_serves_once_the_others_are_removed() -> Outcome {
    let hosts = Hosts::new();
    let (a, writer) = hosts.start::<Meetings<0, 0>>(0);
    let nodes = [a, hosts.start::<Meetings<0, 1>>(1).0, hosts.start::<Meetings<0, 2>>(2).0];
    writer.write(1).await?;

    let differing = || Some(writer.handle().comparison().differing).filter(|it| it.len() == 2);
    let last: NodeId =
        *eventually("a copy is named", differing).await.first().ok_or("two differ")?;
    let handle = nodes[last.0 as usize].handle();
    eventually("it has the verdict", || handle.state_differs().then_some(())).await;

    eventually_async("the other members are removed", async || {
        for node in &nodes {
            // Only the leader can make the change.
            let _ = node.handle().change_members([last], []).await;
        }
        (handle.status().await.ok()?.configuration.members().count() == 1).then_some(())
    })
    .await;
    eventually_async("it serves", async || handle.read(quorate::ReadLevel::ReadIndex).await.ok())
        .await;
    Ok(())
}
