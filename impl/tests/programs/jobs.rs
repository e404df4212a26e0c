//! The queue of jobs from `docs/embed/typed.md`, which takes its orders from the standard input.
//! `.ci/typed-upgrade` builds this file with the last release too, so it uses only that release's names.
//!
//! Arguments: the node's id, its directory, and the addresses of the nodes 1, 2 and 3.

use std::collections::BTreeMap;
use std::error::Error;

use quorate::tcp::{Addresses, ClusterId, Security};
use quorate::{Begin, Builder, NodeId, Replica, Site, State};
use serde::{Deserialize, Serialize};

#[derive(Clone, Default, Serialize, Deserialize)]
struct Jobs {
    last_id: u64,
    open: BTreeMap<u64, String>,
}

#[derive(Serialize, Deserialize)]
enum Change {
    Add(String),
    Finish(u64),
}

impl State for Jobs {
    type Command = Change;
    type Answer = Result<u64, String>;

    fn apply(&mut self, change: Change) -> Result<u64, String> {
        match change {
            Change::Add(job) => {
                self.last_id += 1;
                self.open.insert(self.last_id, job);
                Ok(self.last_id)
            }
            Change::Finish(id) => {
                self.open.remove(&id).map(|_| id).ok_or(format!("job {id} is not open"))
            }
        }
    }
}

/// Returns the answer, which is one line of JSON.
async fn obey(jobs: &Replica<Jobs>, order: &str) -> Result<String, Box<dyn Error>> {
    let node = jobs.handle();
    let answer = match order.split_once(' ').unwrap_or((order, "")) {
        ("add", job) => jobs.write(Change::Add(job.to_owned())).await??.to_string(),
        ("finish", id) => jobs.write(Change::Finish(id.parse()?)).await??.to_string(),
        ("open", _) => jobs.read(|jobs| serde_json::to_string(&jobs.open)).await??,
        ("leader", _) => node.wait_for_leader().await?.to_string(),
        ("transfer", id) => node.transfer(NodeId(id.parse()?)).await.is_ok().to_string(),
        ("snapshot", _) => node.snapshot().await?.to_string(),
        ("metrics", _) => serde_json::to_string(&node.metrics())?,
        _ => return Err(format!("{order} is no order").into()),
    };
    Ok(answer)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [id, directory, addresses @ ..] = &arguments[..] else {
        return Err("give the id, the directory and three addresses".into());
    };

    let id = NodeId(id.parse()?);
    let peers: BTreeMap<NodeId, String> = (1..).map(NodeId).zip(addresses.to_vec()).collect();
    let site = Site {
        cluster: ClusterId::new("jobs-4f1c09")?,
        directory: directory.into(),
        listen: peers.get(&id).ok_or("this node has no address")?.clone(),
        begin: Begin::found(peers.keys().copied()),
        peers: Addresses::new(peers),
        security: Security::Open,
    };
    let (jobs, node) = Replica::<Jobs>::open(Builder::new(id), site).await?;

    // The node's tasks run on other threads, so this one may block.
    for order in std::io::stdin().lines() {
        println!("{}", obey(&jobs, &order?).await?);
    }
    let _ = jobs.handle().transfer(None).await;
    node.shutdown().await;
    Ok(())
}
