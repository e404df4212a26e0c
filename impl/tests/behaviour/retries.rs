//! Retries until a deadline, and long commands that are interrupted.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use quorate::{NodeId, ProposeError};

use crate::lab::{Lab, eventually, soon};
use crate::patience::PATIENCE;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_waits_for_a_leader_until_its_deadline() {
    let lab = Lab::start(1);
    let (node, network) = (lab.handle(NodeId(1)), lab.cluster.network());
    let session = node.open_session_until(Instant::now() + PATIENCE).await.expect("a leader comes");
    network.isolate(NodeId(1));
    eventually("the node loses its leader", async || node.view().leader.is_none().then_some(()))
        .await;

    let deadline = Instant::now() + Duration::from_millis(100);
    assert!(soon("the deadline comes", node.open_session_until(deadline)).await.is_err());
    assert!(Instant::now() >= deadline);
    let (command, deadline) = (session.number("once"), Instant::now() + Duration::from_millis(100));
    let error = soon("the deadline comes", command.send_until(node, deadline))
        .await
        .expect_err("no leader");
    assert!(Instant::now() >= deadline);
    assert!(
        matches!(error, ProposeError::NotLeader { .. } | ProposeError::OutcomeUnknown),
        "{error}"
    );

    network.heal();
    let applied =
        command.send_until(node, Instant::now() + PATIENCE).await.expect("a leader comes");
    assert_eq!(applied.response, b"1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_long_command_continues_where_it_stopped() {
    const PIECES: u64 = 128;
    let (lab, attempts) = (Lab::start(1), AtomicUsize::new(0));
    let node = lab.handle(lab.leader().await.0);
    let session =
        node.open_session_until(Instant::now() + PATIENCE).await.expect("there is a leader");
    let text: Vec<u8> = (0..PIECES << 16).map(|at| b'a' + (at % 23) as u8).collect();
    let command = session.number(text.clone());
    // Each attempt is dropped after eight entries, so the command never ends if it starts anew.
    let attempt = async || {
        attempts.fetch_add(1, Ordering::Relaxed);
        let (mut vitals, enough) = (node.vitals(), node.vitals().now().applied.0 + 8);
        let interrupted =
            async { while vitals.changed().await.is_some_and(|it| it.applied.0 < enough) {} };
        tokio::select! {
            biased;
            () = interrupted => None,
            outcome = command.send(node) => outcome.ok(),
        }
    };
    assert_eq!(eventually("the command is applied", attempt).await.response, b"1");
    assert!(attempts.load(Ordering::Relaxed) >= 4);
    eventually("the node has it", async || {
        (lab.machine(node.id()).commands() == [text.clone()]).then_some(())
    })
    .await;
}
