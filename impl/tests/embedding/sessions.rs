//! A full session makes its callers wait, and logs nothing for that.

use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate::testing::NoState;
use quorate::{Limits, ProposeError, SessionLimits};
use tokio::task::JoinSet;

use crate::patience::{PATIENCE, soon};
use crate::rig::{Outcome, alone, builder, entries, leader, three};

#[tokio::test]
async fn a_thousand_tasks_in_one_session_log_one_entry_for_each_write() -> Outcome {
    let node = alone(builder(1), &Arc::default(), NoState).await;
    let session = Arc::new(node.open_session().await?);
    let (before, mut writers) = (entries(&node), JoinSet::new());
    for _ in 0..1_000 {
        let (node, session) = (node.clone(), Arc::clone(&session));
        writers.spawn(async move {
            for _ in 0..5 {
                session.propose(&node, "pay").await.expect("the node leads");
            }
        });
    }
    soon("all tasks write", writers.join_all()).await;
    assert_eq!(entries(&node) - before, 5_000);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_wait_for_room_ends_with_the_oldest_command_the_deadline_or_the_node() -> Outcome {
    let sessions = SessionLimits { open_commands: 1, ..SessionLimits::default() };
    let mut cluster = three::<NoState>(Limits { sessions, ..Limits::default() });
    let node = leader(&cluster).await;
    // The paused clock is now far ahead of the real one, from which deadlines come.
    tokio::time::sleep(PATIENCE + Duration::from_secs(60)).await;
    let session = node.open_session_until(Instant::now() + PATIENCE).await?;
    let (oldest, before) = (session.number("oldest"), entries(&node));
    let late = session.propose_until(&node, "late", Instant::now() + Duration::from_secs(1)).await;
    assert_eq!(late, Err(ProposeError::TooManyOpen));
    assert_eq!(session.number("once").send(&node).await, Err(ProposeError::TooManyOpen));
    assert_eq!(entries(&node), before);
    tokio::join!(biased; soon("it has room", session.propose(&node, "next")), async { drop(oldest) }).0?;

    let _oldest = session.number("oldest");
    let (waited, ()) =
        tokio::join!(biased; soon("it ends", session.propose(&node, "last")), cluster.stop_all());
    assert_eq!(waited, Err(ProposeError::Stopped));
    Ok(())
}
