//! Simulates whole clusters from a seed. The nodes run the production code: driver, outbox, apply
//! queue, snapshots, reads and forwarding. Disk, clock and network are simulated, in one thread and
//! in tokio's paused time.
//!
//! ```text
//!   seed ─▶ Plan ─▶ SimWorld ◀── every step, message, report and answer of every node
//!                     │
//!                     ├─▶ SimDisk     the real log on simulated files: latency, torn writes,
//!                     │               lost power, failed sync, stall, full
//!                     ├─▶ SimNetwork  delay, loss, cut and slow links, in one direction
//!                     ├─▶ SimClock    an origin and a rate of its own
//!                     └─▶ a crash at any boundary between two of these
//! ```
//!
//! * After every step, the claims of `quorate_spec::property` are checked on the states of all
//!   nodes.
//! * Every message is compared with its sender's disk when it leaves.
//! * Clients check that no read misses a write that was acknowledged before.
//! * The nodes compare their states, and must accuse none. After random faults, they must compare the last write.
//! * At the end, all members must have caught up, and their state machines must be equal.
//! * In the runs of `operations.rs`, nodes found the cluster and learn each other's addresses, members
//!   change and move, and removed nodes must say so.
//! * In the runs of `at_rest.rs`, files rot and vanish, and disks are small.
//! * In the runs of `majorities.rs`, a majority must commit while the other nodes stay down.
//! * In the runs of `delays.rs`, connections break, answers come very late, and a deposed leader gets a snapshot.
//! * In the runs of `settings.rs`, nodes with leases restart with other timeouts, and crash during their starts.
//!
//! The seed decides everything, so a failing run can be repeated. The failing test prints the
//! command. Only `cargo test -p quorate-unit-tests` builds these tests, because they need optimisation.
//!
//! A crash can hit in the middle of a step. After it, nothing that the node does reaches its disk,
//! the network or a client, and its task ends at its next poll.
//!
//! The simulation has no preemption: one thread cannot run a task between two effects of another.
//! What other threads see there is checked by `tests/behaviour/promises.rs` and by loom. Suspended processes
//! are not simulated either.

#[cfg(all(test, feature = "optimised"))]
mod at_rest;
mod boundary;
mod claims;
mod clients;
mod clock;
mod comparison;
mod connections;
#[cfg(all(test, feature = "optimised"))]
mod delays;
mod dice;
#[cfg(all(test, feature = "optimised"))]
mod directory;
mod disk;
mod faults;
mod files;
mod journal;
pub(crate) mod kit;
#[cfg(all(test, feature = "optimised"))]
mod log;
mod machine;
#[cfg(all(test, feature = "optimised"))]
mod majorities;
mod narration;
mod network;
mod nodes;
#[cfg(all(test, feature = "optimised"))]
mod old_copies;
mod operations;
mod plan;
#[cfg(all(test, feature = "optimised"))]
mod preferred;
mod scenes;
mod server;
#[cfg(all(test, feature = "optimised"))]
mod settings;
#[cfg(all(test, feature = "optimised"))]
mod snapshots;
#[cfg(all(test, feature = "optimised"))]
mod stores;
#[cfg(all(test, feature = "optimised"))]
mod tests;
mod workload;
mod world;

use std::sync::Arc;

use tokio::runtime::Builder;

use self::journal::Journal;
use self::plan::{FaultScenario, Plan};
use self::workload::Workload;
use self::world::SimWorld;

/// Runs a plan and returns its journal.
fn run(plan: Plan, workload: impl Workload) -> Journal {
    run_scene(plan, workload.clone(), async |world| happen(world, &workload).await)
}

/// Starts the nodes, and runs until the scene has ended or a check fails.
fn run_scene(
    plan: Plan,
    workload: impl Workload,
    scene: impl AsyncFnOnce(&Arc<SimWorld>),
) -> Journal {
    let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime without I/O needs nothing").block_on(async {
        let world = Arc::new(SimWorld::new(plan));
        for id in world.plan.ids() {
            tokio::spawn(nodes::keep_running(Arc::clone(&world), id, workload.clone()));
        }
        tokio::spawn(nodes::deliver(Arc::clone(&world)));
        tokio::select! {
            biased;
            () = world.alarm() => {}
            () = scene(&world) => {}
        }
        let mut state = world.lock();
        if state.journal.counts.of(comparison::ACCUSED) > 0 {
            state.wrong("the comparison of the replicas has accused a node".to_owned());
        }
        // The handles keep references to the world, which would leak.
        state.servers.values_mut().for_each(|server| server.handle = None);
        std::mem::take(&mut state.journal)
    })
}

/// Runs the plan's faults and clients, ends all faults, then compares the machines.
async fn happen(world: &Arc<SimWorld>, workload: &impl Workload) {
    match world.plan.faults {
        FaultScenario::None => scenes::script(world).await,
        FaultScenario::CutOff => scenes::cut_off(world).await,
        FaultScenario::All | FaultScenario::Operations => {
            if world.plan.faults == FaultScenario::Operations {
                tokio::spawn(operations::connect(Arc::clone(world)));
                tokio::spawn(operations::operate(Arc::clone(world)));
            }
            tokio::spawn(faults::strike(Arc::clone(world)));
            workload.start_clients(world);
            tokio::time::sleep(world.plan.chaos).await;
        }
    }
    faults::end(world);
    if !world.plan.transfer_time.is_zero() {
        clients::outrun(world).await;
    }
    clients::settle(world).await;
    clients::compare(world);
    comparison::finish(world).await;
    operations::check_removals(world).await;
}
