//! A late proposal waits for a large write, but only for a moment.

use std::time::Duration;

use quorate::{Handle, ProposeError};
use tokio::task::JoinSet;

use crate::led::{ONE, led, node};

const CROWD: usize = 8;

type Clients = JoinSet<Result<(), ProposeError>>;

fn propose(clients: &mut Clients, leader: &Handle, count: usize) {
    for _ in 0..count {
        let leader = leader.clone();
        clients.spawn(async move { leader.propose("a write").await.map(drop) });
    }
}

async fn all_succeed(clients: &mut Clients) {
    while let Some(outcome) = clients.join_next().await {
        assert_eq!(outcome.expect("no client panics"), Ok(()));
    }
}

/// The last index, once the other tasks have had their turns. The paused time does not move for those.
async fn logged(leader: &Handle) -> u64 {
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
    leader.status().await.expect("the node runs").last.index.0
}

#[tokio::test(start_paused = true)]
async fn a_straggler_behind_a_stalled_write_is_logged_before_a_heartbeat() {
    let cluster = led(3).await;
    let leader = node(&cluster, ONE);
    let mut clients = Clients::new();

    // Time passes while a state machine works, so the first write may be too slow on a busy machine.
    for _ in 0..1_000 {
        propose(&mut clients, leader, CROWD);
        all_succeed(&mut clients).await;

        cluster.network().isolate(ONE);
        propose(&mut clients, leader, CROWD);
        let before = logged(leader).await;
        propose(&mut clients, leader, 1);
        let has_waited = logged(leader).await == before;

        // The wait lasts for four syncs. On a busy machine, a sync can take 10 ms of the paused time.
        tokio::time::sleep(Duration::from_millis(50)).await;
        assert!(logged(leader).await > before, "the straggler still waits");

        cluster.network().heal();
        all_succeed(&mut clients).await;
        if has_waited {
            return;
        }
    }
    panic!("no straggler has waited");
}
