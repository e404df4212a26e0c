//! A future that its caller no longer polls delays neither the node nor other callers.

use std::pin::Pin;
use std::sync::{Arc, Mutex, mpsc};
use std::task::{Context, Waker};

use quorate::{Limits, ReadLevel, SessionLimits, State, TypedMachine};
use serde::{Deserialize, Serialize};

use crate::patience::{PATIENCE, soon};
use crate::rig::{Outcome, alone, builder, replica, three_sums};

fn park<F: Future>(future: F) -> Pin<Box<F>> {
    let mut future = Box::pin(future);
    assert!(future.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    future
}

/// The command `true` reports that it has begun, and waits until the test ends it.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Gated(u64);

static GATE: Mutex<Option<(tokio::sync::oneshot::Sender<()>, mpsc::Receiver<()>)>> =
    Mutex::new(None);

impl State for Gated {
    type Command = bool;
    type Answer = u64;

    fn apply(&mut self, waits: bool) -> u64 {
        if let Some((begun, end)) = GATE.lock().expect("no test panics").take_if(|_| waits) {
            begun.send(()).expect("the test waits");
            end.recv_timeout(PATIENCE).expect("the test ends the command");
        }
        self.0 += 1;
        self.0
    }
}

#[tokio::test]
async fn a_parked_read_delays_no_write() -> Outcome {
    let (begun, has_begun) = tokio::sync::oneshot::channel();
    let (end, ended) = mpsc::channel();
    *GATE.lock()? = Some((begun, ended));
    let handle = alone(builder(1), &Arc::default(), TypedMachine::<Gated>::default()).await;
    let node = replica::<Gated>(&handle);
    let stale = node.with_read_level(ReadLevel::Stale).with_timeout(10 * PATIENCE);
    let mut read = None;
    let read_meanwhile = async {
        has_begun.await.expect("the command begins");
        read = Some(park(stale.read(|it| it.0)));
        end.send(()).expect("the command waits");
    };
    let (first, ()) = tokio::join!(node.write(true), read_meanwhile);
    assert_eq!(first?, 1);
    assert_eq!(node.write(false).await?, 2);
    assert_eq!(soon("the read ends", read.expect("it is parked")).await?, 2);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_parked_write_keeps_neither_a_session_from_opening_nor_its_window_from_moving() -> Outcome
{
    let sessions = SessionLimits { sessions: 1, open_commands: 2, ..SessionLimits::default() };
    let (_cluster, nodes) = three_sums(Limits { sessions, ..Limits::default() }).await;
    let node = &nodes[1];
    let opening = park(node.write("a".into()));
    node.write("a".into()).await?;
    let numbered = park(node.write("a".into()));
    for _ in 0..5 {
        node.write("a".into()).await?;
    }
    opening.await?;
    numbered.await?;
    assert_eq!(node.read(|sum| sum.0).await?, 8);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn parked_and_dropped_calls_leave_room_for_others() -> Outcome {
    let limits = Limits { waiting_reads: 1, proposal_bytes: 200_000, ..Limits::default() };
    let (_cluster, nodes) = three_sums(limits).await;
    let leader = &nodes[0];
    let long = || "a".repeat(190_000);
    let _read = park(leader.read(|_| ()));
    let _write = park(leader.write_in(leader.handle().view().term, long()));
    leader.write(long()).await?;
    // The first poll has sent the command.
    drop(park(leader.write("a".into())));
    leader.write(String::new()).await?;
    assert_eq!(leader.read(|sum| sum.0).await?, 380_001);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn more_parked_reads_than_the_limit_leave_room_for_others() -> Outcome {
    let (_cluster, nodes) = three_sums(Limits { waiting_reads: 4, ..Limits::default() }).await;
    let leader = &nodes[0];
    leader.write("a".into()).await?;

    let parked = Vec::from_iter((0..10).map(|_| park(leader.read(|sum| sum.0))));
    assert_eq!(leader.read(|sum| sum.0).await?, 1);
    for read in parked {
        assert_eq!(read.await?, 1);
    }
    Ok(())
}

/// The followers get the parked command, but their leader never hears of that.
#[tokio::test(start_paused = true)]
async fn a_parked_write_at_a_deposed_leader_is_applied_once_and_frees_its_number() -> Outcome {
    let sessions = SessionLimits { sessions: 1, open_commands: 1, ..SessionLimits::default() };
    let (cluster, nodes) = three_sums(Limits { sessions, ..Limits::default() }).await;
    let leader = &nodes[0];
    let id = leader.handle().id();
    leader.write("a".into()).await?;
    let applied = park(leader.write("a".into()));
    assert_eq!(leader.write("a".into()).await?, 3);
    assert_eq!(applied.await?, 2);

    nodes[1..].iter().for_each(|it| cluster.network().cut(it.handle().id(), id));
    let unknown = park(leader.write("a".into()));
    nodes[1].handle().watch().wait_for(|view| view.leader.is_some_and(|it| it != id)).await?;
    cluster.network().heal();
    assert_eq!(leader.write("a".into()).await?, 5);
    assert_eq!(unknown.await?, 4);
    Ok(())
}
