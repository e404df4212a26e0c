//! How many pieces of a long command share a commit. The time is paused, and a round lasts until the test polls
//! the proposal again. So each test chooses how slow the link is.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;

use quorate::clock::span;
use quorate::{Cluster, Handle, Limits, ProposeError, ReadLevel};
use quorate_spec::{NodeId, Params};
use tokio::time::sleep;

use crate::lab::Recorder;

const PIECE: usize = 64 << 10;
/// The paused time passes like the real one while a node's thread works. A round this long outlasts that work.
const ROUND: Duration = Duration::from_secs(20);
const ELECTION_TIMEOUT: Duration = ROUND.saturating_mul(100);

struct Nodes {
    _cluster: Cluster<Recorder>,
    leader: Handle,
    follower: Handle,
    followers_machine: Recorder,
}

impl Nodes {
    /// Asserts that the follower has applied one whole command of so many pieces, after the start's command.
    async fn assert_applied_once(&self, pieces: usize) {
        self.follower.read(ReadLevel::ReadIndex).await.expect("the cluster serves");
        let is_equal = self.followers_machine.commands()[1..] == [command_of(pieces)];
        assert!(is_equal, "the follower has other commands");
    }
}

fn params() -> Params {
    Params::new(span(ELECTION_TIMEOUT), span(ELECTION_TIMEOUT / 4))
}

async fn start(limits: Limits) -> Nodes {
    start_with(params(), limits).await
}

async fn start_with(params: Params, limits: Limits) -> Nodes {
    let machines: [Recorder; 3] = Default::default();
    let machine = move |id: NodeId| machines[id.0 as usize - 1].clone();
    let cluster = Cluster::new(3, params, 5, machine.clone());
    let limits = Limits { forward_patience: ELECTION_TIMEOUT, ..limits };
    let mut cluster = cluster.with_limits(limits).without_comparison();
    cluster.start_all().expect("the parameters are valid");

    let node = |id| cluster.handle(id).expect("the node runs").clone();
    while node(NodeId(1)).propose("first").await.is_err() {
        sleep(ROUND).await;
    }
    let leader = node(node(NodeId(1)).view().leader.expect("a leader has committed"));
    let follower = node(NodeId(leader.id().0 % 3 + 1));
    Nodes { _cluster: cluster, leader, followers_machine: machine(follower.id()), follower }
}

/// A command that is logged in so many pieces.
fn command_of(pieces: usize) -> Vec<u8> {
    (0..pieces * PIECE - 100).map(|at| b'a' + (at % 23) as u8).collect()
}

async fn poll_once<F: Future>(mut future: Pin<&mut F>) -> Poll<F::Output> {
    poll_fn(|context| Poll::Ready(future.as_mut().poll(context))).await
}

/// The pieces of each round of a command with 24 pieces. `length` gives a round's time from its pieces.
async fn rounds(node: &Handle, leader: &Handle, length: impl Fn(u32) -> Duration) -> Vec<u64> {
    let mut proposal = pin!(node.propose(command_of(24)));
    let mut rounds = Vec::new();
    loop {
        let before = leader.view().commit_index.0;
        if let Poll::Ready(outcome) = poll_once(proposal.as_mut()).await {
            outcome.expect("the cluster serves");
            return rounds;
        }

        sleep(ROUND).await;
        let pieces = leader.view().commit_index.0 - before;
        rounds.push(pieces);
        sleep(length(pieces as u32) - ROUND).await;
    }
}

#[tokio::test(start_paused = true)]
async fn pieces_share_a_commit_where_a_round_trip_or_a_sync_is_the_cost() {
    let Nodes { leader, .. } = &start(Limits::default()).await;
    assert_eq!(rounds(leader, leader, |_| ROUND).await, [1, 3, 8, 8, 3, 1]);
}

#[tokio::test(start_paused = true)]
async fn on_a_narrow_link_others_wait_for_three_pieces_at_most() {
    let Nodes { leader, .. } = &start(Limits::default()).await;
    let rounds = rounds(leader, leader, |pieces| ROUND * pieces).await;
    assert_eq!(rounds, [1, 3, 3, 3, 3, 3, 3, 3, 1, 1]);
}

#[tokio::test(start_paused = true)]
async fn no_round_of_several_pieces_takes_over_a_quarter_of_the_election_timeout() {
    let Nodes { leader, .. } = &start(Limits::default()).await;
    for (one_piece, most) in [(ELECTION_TIMEOUT / 10, 2), (ELECTION_TIMEOUT / 7, 1)] {
        let rounds = rounds(leader, leader, |pieces| one_piece * pieces).await;
        assert_eq!(rounds.into_iter().max(), Some(most));
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_forwards_one_piece_at_a_time() {
    let Nodes { leader, follower, .. } = &start(Limits::default()).await;
    assert_eq!(rounds(follower, leader, |_| ROUND).await, [1; 24]);
}

#[tokio::test(start_paused = true)]
async fn after_a_full_queue_a_command_continues_with_single_pieces() {
    let Nodes { leader, .. } = &start(Limits { queued_proposals: 2, ..Limits::default() }).await;
    assert_eq!(rounds(leader, leader, |_| ROUND).await, [&[1, 2][..], &[1; 21]].concat());
}

/// The protocol refuses the first four pieces of a round, and takes the fifth.
#[tokio::test(start_paused = true)]
async fn after_a_gap_in_a_round_a_command_begins_again_with_single_pieces() {
    let params = Params { max_uncommitted: 3, ..params() };
    let limits = Limits { proposals_per_write: 4, ..Limits::default() };
    let nodes @ Nodes { leader, .. } = &start_with(params, limits).await;

    let mut proposal = pin!(leader.propose(command_of(10)));
    let before = leader.view().commit_index.0;
    let applied = loop {
        match poll_once(proposal.as_mut()).await {
            Poll::Ready(outcome) => break outcome.expect("the second beginning succeeds"),
            Poll::Pending => sleep(ROUND).await,
        }
    };

    assert!(applied.entry.index.0 - before > 10, "the first beginning has lost its pieces");
    nodes.assert_applied_once(10).await;
}

#[tokio::test(start_paused = true)]
async fn a_session_continues_after_a_round_whose_attempt_was_dropped() {
    let nodes @ Nodes { leader, .. } = &start(Limits::default()).await;
    let session = leader.open_session().await.expect("the cluster serves");
    let before = leader.view().commit_index.0;
    let command = session.number(command_of(24));

    let mut dropped = Box::pin(command.send(leader));
    for _ in 0..3 {
        assert!(poll_once(dropped.as_mut()).await.is_pending());
        sleep(ROUND).await;
    }
    drop(dropped);
    assert_eq!(leader.view().commit_index.0 - before, 1 + 3 + 8);

    let applied = command.send(leader).await.expect("the cluster serves");
    assert_eq!(applied.entry.index.0 - before, 24, "one entry for each piece");
    nodes.assert_applied_once(24).await;
}

#[tokio::test(start_paused = true)]
async fn a_command_may_need_all_the_room_of_its_node() {
    let proposal_bytes = command_of(24).len();
    let Nodes { leader, .. } = &start(Limits { proposal_bytes, ..Limits::default() }).await;
    assert_eq!(rounds(leader, leader, |_| ROUND).await, [1, 3, 8, 8, 3, 1]);

    let refused = leader.propose(vec![b'x'; proposal_bytes + 1]).await;
    assert!(matches!(refused, Err(ProposeError::TooLarge { .. })), "{refused:?}");
}

#[tokio::test(start_paused = true)]
async fn a_session_continues_at_the_new_leader_after_a_transfer() {
    let nodes @ Nodes { leader, follower, .. } = &start(Limits::default()).await;
    let session = leader.open_session().await.expect("the cluster serves");
    let before = leader.view().commit_index.0;
    let mut proposal = pin!(session.propose(leader, command_of(24)));
    for _ in 0..2 {
        assert!(poll_once(proposal.as_mut()).await.is_pending());
        sleep(ROUND).await;
    }

    // The next round begins while the node still leads.
    let mut transfer = pin!(leader.transfer(follower.id()));
    assert!(poll_once(transfer.as_mut()).await.is_pending());
    let (applied, transferred) = tokio::join!(proposal, transfer);

    transferred.expect("the follower is up to date");
    let entries = applied.expect("the new leader serves").entry.index.0 - before;
    assert_eq!(entries, 25, "one entry for each piece, and one for the new term");
    nodes.assert_applied_once(24).await;
}
