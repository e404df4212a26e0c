//! Tests to whom a leader hands over, and how often, in simulated time.

use std::sync::Arc;

use quorate_spec::{NodeId, Term};
use tokio::time::{Instant, sleep};

use super::clients::write_at;
use super::plan::{E, Plan};
use super::workload::BuiltInWorkload;
use super::world::SimWorld;

const BEST: NodeId = NodeId(3);
const SECOND: NodeId = NodeId(2);

fn play(preferred: fn(NodeId) -> Vec<NodeId>, scene: impl AsyncFnOnce(&Arc<SimWorld>)) {
    let plan = Plan { servers: 3, preferred, from_outside: true, ..Plan::random(0) };
    assert_eq!(super::run_scene(plan, BuiltInWorkload, scene).wrong, Vec::<String>::new());
}

/// Writes for this many election timeouts. Returns the leader and the term that node 1 knows then.
async fn after(world: &SimWorld, timeouts: u32) -> (Option<NodeId>, Term) {
    let end = Instant::now() + E * timeouts;
    while Instant::now() < end {
        write_at(world, NodeId(1), "write".to_owned()).await;
        sleep(E).await;
    }
    let view = world.handle(NodeId(1)).expect("no node crashes").0.view();
    (view.leader, view.term)
}

#[test]
fn the_best_member_leads_once_it_has_stayed_healthy() {
    play(
        |_| vec![BEST, SECOND],
        async |world| {
            after(world, 1).await;
            world.network.isolate(BEST);
            let second = after(world, 20).await;
            assert_eq!(second.0, Some(SECOND));
            for _ in 0..3 {
                world.network.heal();
                after(world, 7).await;
                world.network.isolate(BEST);
                assert_eq!(after(world, 3).await, second, "the best member keeps failing");
            }
            let hang = |until| {
                world.lock().servers.entry(BEST).and_modify(|it| it.stuck_until = until).key().0
            };
            hang(Instant::now() + E * 1000);
            world.network.heal();
            assert_eq!(after(world, 30).await, second, "its state machine is stuck");
            hang(Instant::now());
            let best = after(world, 30).await;
            assert_eq!(best.0, Some(BEST));
            assert_eq!(after(world, 20).await, best);
        },
    );
}

#[test]
fn each_return_to_the_preferred_member_takes_longer() {
    play(
        |_| vec![BEST],
        async |world| {
            let mut waits = Vec::new();
            after(world, 20).await;
            for _ in 0..3 {
                let best = world.handle(BEST).expect("no node crashes").0;
                assert_eq!(best.transfer(SECOND).await, Ok(()));
                let began = Instant::now();
                while after(world, 1).await.0 != Some(BEST) {
                    assert!(began.elapsed() < E * 200, "leadership does not return");
                }
                waits.push(began.elapsed());
            }
            assert!(waits[0] >= E * 10 && waits[2] >= waits[0] * 3, "{waits:?}");
        },
    );
}

#[test]
fn members_that_prefer_each_other_do_not_take_turns() {
    play(
        |id| vec![if id == BEST { SECOND } else { BEST }],
        async |world| {
            let settled = after(world, 20).await;
            assert_eq!(after(world, 40).await, settled);
        },
    );
}
