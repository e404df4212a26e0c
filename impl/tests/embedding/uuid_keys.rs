//! A state with `Uuid` keys is saved and recovered.

use std::collections::{BTreeMap, HashMap, HashSet};

use quorate::tcp::Addresses;
use quorate::{
    Begin, NodeId, ReadLevel, Replica, Salvage, SessionLimits, Site, State, StateMachine,
    TypedMachine, Unhealthy,
};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::patience::{PATIENCE, soon};
use crate::rig::{Hosts, Outcome, builder, replica, site};

#[derive(Clone, Default, PartialEq, Debug, Serialize, Deserialize)]
struct Users {
    names: HashMap<Uuid, String>,
    active: HashSet<Uuid>,
    order: Vec<Uuid>,
    unstorable: Option<()>,
}

#[derive(Serialize, Deserialize)]
enum Change {
    Add(Uuid),
    Import(HashMap<Uuid, String>),
    Spoil(bool),
}

impl State for Users {
    type Command = Change;
    type Answer = BTreeMap<Uuid, usize>;

    fn apply(&mut self, change: Change) -> Self::Answer {
        match change {
            Change::Add(id) => {
                self.names.insert(id, id.to_string());
                self.active.insert(id);
                self.order.push(id);
            }
            Change::Import(names) => self.names.extend(names),
            Change::Spoil(is_spoiled) => self.unstorable = is_spoiled.then_some(()),
        }
        [(Uuid::nil(), self.names.len())].into()
    }
}

fn add(number: u128) -> Change {
    Change::Add(Uuid::from_u128(number))
}

#[tokio::test]
async fn the_state_restarts_from_its_snapshot_and_from_its_export() -> Outcome {
    let folder = tempfile::tempdir()?;
    let export = folder.path().join("export");
    let at = |name| site(&folder.path().join(name));
    let (users, node) = Replica::<Users>::open(builder(1), at("first")).await?;
    let users = users.with_timeout(PATIENCE);
    users.write(add(1)).await?;
    users.handle().snapshot().await?;
    users.handle().export(ReadLevel::Stale, &export).await?;
    let expected = users.read(Users::clone).await?;
    node.shutdown().await;
    for (builder, name) in [(builder(1), "first"), (builder(1).found_from_export(export), "new")] {
        let (users, node) = Replica::<Users>::open(builder, at(name)).await?;
        assert_eq!(users.with_timeout(PATIENCE).read(Users::clone).await?, expected);
        node.shutdown().await;
    }
    Ok(())
}

#[tokio::test]
async fn founders_that_have_salvaged_the_same_hash_map_accept_each_other() -> Outcome {
    let folder = tempfile::tempdir()?;
    let old = site(&folder.path().join("old"));
    let (users, node) = Replica::<Users>::open(builder(1), old.clone()).await?;
    for number in 0..20 {
        users.with_timeout(PATIENCE).write(add(number)).await?;
    }
    node.shutdown().await;
    let sessions = SessionLimits::default();
    let salvage =
        Salvage { directory: old.directory, cluster: old.cluster, id: NodeId(1), sessions };
    let peers = Addresses::new([] as [(NodeId, String); 0]);
    let mut founders = Vec::new();
    for id in [1, 2] {
        peers.set(NodeId(id), "127.0.0.1:0".to_owned());
    }
    for id in [1, 2] {
        let machine = TypedMachine::<Users>::default();
        salvage.clone().read(machine.clone()).await?;
        let begin = Begin::found([1, 2].map(NodeId));
        let site =
            Site { begin, peers: peers.clone(), ..site(&folder.path().join(id.to_string())) };
        let node = builder(id).found_from_machine().open(site, machine).await?;
        peers.set(NodeId(id), node.network().listening().to_string());
        founders.push(node);
    }
    assert_eq!(replica::<Users>(founders[1].handle()).write(add(20)).await?[&Uuid::nil()], 21);
    for node in founders {
        node.shutdown().await;
    }
    Ok(())
}

#[tokio::test]
async fn a_silent_member_delays_no_command_and_no_snapshot_with_such_keys() -> Outcome {
    let hosts = Hosts::new();
    let [users, _other] = [0, 1].map(|id| hosts.start::<Users>(id).1);
    let import = Change::Import([(Uuid::max(), "imported".to_owned())].into());
    assert_eq!(users.write(import).await?[&Uuid::nil()], 1);
    users.read(|_| ()).await?;
    users.handle().snapshot().await?;

    let (_node, last) = hosts.start::<Users>(2);
    assert_eq!(last.read(|users| users.names.len()).await?, 1);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_node_is_unhealthy_while_its_state_cannot_be_stored() -> Outcome {
    let users = Replica::<Users>::in_memory(1).remove(0);
    users.write(Change::Spoil(true)).await?;
    let why = soon("it fails", users.handle().snapshot()).await.expect_err("it is spoiled");
    assert!(why.to_string().contains("Option<()>"), "{why}");
    assert_eq!(users.handle().vitals().health(), Err(Unhealthy::NoSnapshot));
    users.write(Change::Spoil(false)).await?;
    users.handle().snapshot().await?;
    assert_eq!(users.handle().vitals().health(), Ok(()));
    Ok(())
}

#[test]
fn a_state_without_such_keys_has_the_compact_form() -> Outcome {
    let mut snapshot = Vec::new();
    TypedMachine::<Users>::default().snapshot()(&mut snapshot)?;
    assert!(snapshot.starts_with(b"QTYPED 1"));
    Ok(())
}
