//! What an operator sees of a node: its vitals, metrics and pauses.

use quorate::{Limits, Vitals};
use quorate_spec::{Duration, Index, NodeId, RoleName};

use crate::lab::{Recorder, eventually, params, soon};
use crate::solo::{ME, Solo, append, heartbeat, id, record};

const PEER: NodeId = NodeId(2);

/// The value of a metric, by its name and one of its labels.
pub(crate) fn metric(text: &str, name: &str, label: &str) -> Option<f64> {
    let is_it = |line: &&str| line.split_once('{').is_some_and(|(is, _)| is == name);
    let line = text.lines().filter(is_it).find(|line| line.contains(label))?;
    line.rsplit(' ').next()?.parse().ok()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn vitals_show_the_role_and_the_log_positions() {
    let solo = Solo::start(1, Limits::default(), Recorder::default());
    let mut watch = solo.handle().vitals();
    assert_eq!((watch.now().role, watch.now().applied), (RoleName::Follower, Index(0)));
    solo.lead().await;
    solo.handle().propose("one").await.expect("the node leads");
    let seen = async {
        loop {
            let vitals = watch.changed().await.expect("the node runs");
            if vitals.applied == Index(2) && vitals.durable == Index(2) {
                break vitals;
            }
        }
    };
    let vitals = soon("the node has applied the command", seen).await;
    assert_eq!((vitals.role, vitals.leader), (RoleName::Leader, Some(ME)));
    assert_eq!((vitals.commit_lag(), vitals.apply_lag()), (0, 0));
    let status = solo.handle().status().await.expect("the node runs");
    assert_eq!((vitals.term, vitals.last), (status.term, status.last.index));
    let Solo { node, .. } = solo;
    node.shutdown().await;
    let last: Vitals = watch.now();
    assert_eq!(last.applied, Index(2));
    let rest = async { while watch.changed().await.is_some() {} };
    soon("the node reports no more changes", rest).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_show_entries_that_wait_for_the_disk() {
    let solo = Solo::start(1, Limits::default(), Recorder::default());
    solo.lead().await;
    solo.disk.stall();
    let handle = solo.handle().clone();
    let client = tokio::spawn(async move { handle.propose("on a stalled disk").await });
    solo.status("it waits", |status| status.waiting == 1).await;
    assert_eq!(solo.handle().vitals().now().commit_lag(), 1);
    let text = solo.handle().metrics();
    assert_eq!(metric(&text, "quorate_lag_entries", "commit"), Some(1.0), "{text}");
    assert_eq!(metric(&text, "quorate_proposal_bytes", ""), Some(17.0), "{text}");
    assert_eq!(metric(&text, "quorate_queued", "writes"), Some(1.0), "{text}");
    solo.disk.resume();
    soon("the proposal is answered", client)
        .await
        .expect("the task does not panic")
        .expect("the node leads");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropped_messages_are_counted_in_both_directions() {
    let solo =
        Solo::start(3, Limits { held_messages: 1, ..Limits::default() }, Recorder::default());
    solo.disk.stall();
    solo.say(PEER, 2, append(2, 1), vec![record(1, 1)]).await;
    solo.status("its contents do not fit", |status| status.dropped == 1).await;
    solo.say(PEER, 2, append(2, 1), vec![record(2, 1)]).await;
    solo.say(PEER, 2, heartbeat(id(2, 1)), Vec::new()).await;
    let status = solo.status("one answer too many", |status| status.dropped == 2).await;
    assert_eq!(status.held, 1, "the other reply waits for the disk");
    let text = solo.handle().metrics();
    assert_eq!(metric(&text, "quorate_dropped_messages_total", ""), Some(2.0), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_are_rendered_in_the_prometheus_text_format() {
    let limits = Limits { entries_per_snapshot: 2, ..Limits::default() };
    let solo = Solo::start(1, limits, Recorder::default());
    // A jump of a whole election timeout would be a pause, if it came while the node is at work.
    solo.clock.advance(Duration(params().election_timeout.0 / 2));
    solo.handle().status().await.expect("the node runs");
    solo.lead().await;
    for command in ["one", "two", "three"] {
        solo.handle().propose(command).await.expect("the node leads");
    }
    let text = eventually("a snapshot is counted", async || {
        let text = solo.handle().metrics();
        // The count and the size are not set in one step.
        let has_size = metric(&text, "quorate_snapshot_bytes", "")? > 0.0;
        (has_size && metric(&text, "quorate_snapshots_total", "")? >= 1.0).then_some(text)
    })
    .await;
    for (name, label, value) in [
        ("quorate_role", "role=\"leader\"", 1.0),
        ("quorate_role", "role=\"follower\"", 0.0),
        ("quorate_term", "node=\"1\"", 1.0),
        ("quorate_index", "kind=\"applied\"", 4.0),
        ("quorate_lag_entries", "kind=\"apply\"", 0.0),
        ("quorate_commit_seconds_count", "", 3.0),
        ("quorate_changes_of_role_total", "to=\"leader\"", 1.0),
        ("quorate_pauses_total", "", 0.0),
    ] {
        assert_eq!(metric(&text, name, label), Some(value), "{name} {label} in\n{text}");
    }
    assert!(metric(&text, "quorate_write_seconds_count", "") >= Some(4.0), "{text}");
    // The only voter has a lease without any answers.
    assert!(metric(&text, "quorate_lease_left_seconds", "") > Some(0.0), "{text}");
    assert!(text.ends_with("# EOF\n"));
}

/// A node that was stopped for many election timeouts handles one of them, not all at once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_pause_is_counted_and_triggers_one_election_timeout() {
    let mut solo = Solo::start(3, Limits::default(), Recorder::default());
    solo.handle().status().await.expect("the node runs");
    let timeout = params().election_timeout;
    solo.clock.advance(Duration(timeout.0 * 50));
    let status = solo.status("the pause is noticed", |status| status.pauses > 0).await;
    assert_eq!(status.pauses, 1);
    // The node asks each of its peers once for a pre-vote.
    let asked: Vec<NodeId> =
        [solo.next_sent().await, solo.next_sent().await].map(|sent| sent.packet.envelope.to).into();
    assert_eq!(asked, [NodeId(2), NodeId(3)]);
    for _ in 0..20 {
        solo.handle().status().await.expect("the node runs");
    }
    assert!(solo.sent.try_recv().is_err(), "the node sends no more requests");
    let text = solo.handle().metrics();
    assert_eq!(metric(&text, "quorate_pauses_total", ""), Some(1.0), "{text}");
    assert!(metric(&text, "quorate_longest_pause_seconds", "") > Some(1.0), "{text}");
}

/// A delay of less than an election timeout is no pause, because no peer has taken the node for
/// dead.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_short_delay_is_not_counted_as_a_pause() {
    let solo = Solo::start(3, Limits::default(), Recorder::default());
    let timeout = params().election_timeout;
    for _ in 0..5 {
        solo.clock.advance(Duration(timeout.0 / 2));
        // The node reads its clock after an answer. Without a second one, it could see two delays as one.
        solo.handle().status().await.expect("the node runs");
        assert_eq!(solo.handle().status().await.expect("the node runs").pauses, 0);
    }
}
