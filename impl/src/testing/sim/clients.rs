//! The clients of a simulated cluster. They write and read, and check every answer.

use std::sync::Arc;
use std::time::Duration;

use quorate_spec::{EntryId, Index, NodeId};
use tokio::time::{Instant, sleep, timeout};

use super::dice::Dice;
use super::machine::{beginning, on_tape};
use super::operations::members;
use super::world::SimWorld;
use crate::client::handle::Handle;
use crate::client::session::Session;
use crate::driver::clients::reads::ReadLevel;
use crate::machine::errors::ProposeError;
use crate::machine::sessions::pieces::PIECE;
use crate::machine::{Applied, Response};

/// How long a client waits for one answer.
const PATIENCE: Duration = Duration::from_millis(900);

/// Writes one command after the other until the faults are over. Clients with an even number use
/// sessions. Some commands are so long that they are logged in pieces.
pub(super) async fn write(world: Arc<SimWorld>, number: u64) {
    let mut dice = Dice::new(world.plan.seed, 300 + number);
    let ids: Vec<NodeId> = world.plan.ids().collect();
    let mut session = None;
    for count in 0.. {
        sleep(dice.millis(2, 70)).await;
        if world.is_quiet() {
            return;
        }
        let more = if dice.chance(5) { 4 * PIECE } else { 0 };
        let command = format!("{number}.{count}{}", ".".repeat(more));
        if number.is_multiple_of(2) {
            if session.is_none() {
                session = open(&world, dice.one_of(&ids)).await;
            }
            if let Some(open) = &session {
                let (name, command) = (on_tape(command.as_bytes()), command.as_bytes());
                if write_once(&world, open, &name, command, &mut dice, &ids).await.is_none() {
                    session = None;
                }
            }
        } else {
            write_at(&world, dice.one_of(&ids), command).await;
        }
    }
}

/// Proposes a command to a node, once.
pub(super) async fn write_at(world: &SimWorld, id: NodeId, command: String) {
    let command = command.into_bytes();
    match ask(world, id, async |node| node.propose(command.clone()).await).await {
        Some(Ok(Applied { entry, response })) => {
            check_answer(world, entry, &response);
            world.acked(entry, on_tape(&command));
        }
        Some(Err(error)) if error.nothing_happened() => {
            world.lock().refused.push(on_tape(&command))
        }
        Some(Err(_)) | None => {}
    }
}

/// The answer must be the command's place on the tapes, whichever node has given it.
fn check_answer(world: &SimWorld, entry: EntryId, response: &[u8]) {
    let place = |tape: &super::machine::Tape| {
        tape.with(|all| all.binary_search_by_key(&entry.index, |it| it.0.index).ok())
    };
    let place = world.lock().servers.values().find_map(|server| place(&server.tape));
    let is_right = place.is_none_or(|place| (place + 1).to_string().as_bytes() == response);
    world.require(is_right, || format!("the answer to {entry:?} belongs to another command"));
}

/// Lets three clients write in one session, each through nodes of its own choice.
pub(super) async fn share_sessions(world: Arc<SimWorld>) {
    let (ids, mut dice) = (world.plan.ids().collect::<Vec<_>>(), Dice::new(world.plan.seed, 5));
    for round in 0.. {
        sleep(dice.millis(50, 400)).await;
        if world.is_quiet() {
            return;
        }
        let Some(session) = open(&world, dice.one_of(&ids)).await else { continue };
        let client = async |number: u64, mut dice: Dice| {
            for count in 0..3 {
                let command = format!("shared.{round}.{number}.{count}").into_bytes();
                if write_once(&world, &session, &command, &command, &mut dice, &ids).await.is_some()
                {
                    world.count("writes in shared sessions");
                }
            }
        };
        let [a, b, c] = [0, 1, 2].map(|number| Dice::new(dice.next(), number));
        tokio::join!(biased; client(0, a), client(1, b), client(2, c));
    }
}

/// If the error claims that nothing happened, no machine may have applied the command.
fn check_refusal(world: &SimWorld, command: &[u8], error: &ProposeError) {
    let has = |tape: &super::machine::Tape| tape.with(|all| all.iter().any(|it| it.1 == command));
    let is_false =
        error.nothing_happened() && world.lock().servers.values().any(|server| has(&server.tape));
    world.require(!is_false, || format!("an applied command is refused: {error}"));
}

/// Asks a node. Returns `None` if the node does not run, if it dies before it answers, or if the
/// answer takes too long.
async fn ask<T>(
    world: &SimWorld,
    id: NodeId,
    question: impl AsyncFnOnce(Handle) -> T,
) -> Option<T> {
    let (handle, life) = world.handle(id)?;
    let answer = timeout(PATIENCE, question(handle)).await.ok()?;
    world.is_live(id, life).then_some(answer)
}

pub(super) async fn open(world: &SimWorld, id: NodeId) -> Option<Session> {
    ask(world, id, async |node| node.open_session().await).await?.ok()
}

/// Sends a command through one node after the other until its outcome is known, and returns the
/// answer. None if the session has expired or the faults are over. The tapes of the machines contain
/// the command under this name.
pub(super) async fn write_once(
    world: &SimWorld,
    session: &Session,
    name: &[u8],
    command: &[u8],
    dice: &mut Dice,
    ids: &[NodeId],
) -> Option<Response> {
    let numbered = session.number(command);
    for attempt in 0.. {
        let id = dice.one_of(ids);
        match ask(world, id, async |node| numbered.send(&node).await).await {
            Some(Ok(Applied { entry, response })) => {
                world.acked(entry, name.to_vec());
                world.count(if attempt > 0 { "writes repeated" } else { "writes in sessions" });
                return Some(response);
            }
            Some(Err(ProposeError::SessionExpired)) => return None,
            Some(Err(error)) => {
                check_refusal(world, name, &error);
                sleep(dice.millis(5, 60)).await;
            }
            None => sleep(dice.millis(5, 60)).await,
        }
        if world.is_quiet() {
            return None;
        }
    }
    None
}

/// Reads from one node until the faults are over. Each node has only one reader, because tokio
/// wakes several waiting readers in an order that is not repeatable.
pub(super) async fn read(world: Arc<SimWorld>, id: NodeId) {
    let mut dice = Dice::new(world.plan.seed, 400 + id.0);
    while !world.is_quiet() {
        sleep(dice.millis(1, 40)).await;
        let level = dice.one_of(&[
            ReadLevel::Lease,
            ReadLevel::Lease,
            ReadLevel::Lease,
            ReadLevel::ReadIndex,
            ReadLevel::Stale,
        ]);
        read_once(&world, id, level).await;
    }
}

/// Reads once. Unless `level` allows stale reads, the answer must contain every write that any
/// client knew of before the read began. Returns whether there was an answer.
pub(super) async fn read_once(world: &SimWorld, id: NodeId, level: ReadLevel) -> bool {
    let Some((handle, life)) = world.handle(id) else { return false };
    let known = world.last_acked();
    let by_lease = level == ReadLevel::Lease && handle.shared.reads.lease_left().0 > 0;
    let answer = timeout(PATIENCE, handle.read(level)).await;
    let Ok(Ok(index)) = answer else {
        world.count("reads without an answer");
        return false;
    };
    let entries = {
        let state = world.lock();
        let server = &state.servers[&id];
        if !server.live || server.life != life {
            return false;
        }
        server.tape.clone()
    };
    world.count(match level {
        ReadLevel::Stale => "stale reads",
        ReadLevel::Lease if by_lease => "reads by a lease",
        ReadLevel::Lease | ReadLevel::ReadIndex => "reads by a round",
    });
    if level == ReadLevel::Stale {
        return true;
    }
    let floor = known.as_ref().map_or(Index::ZERO, |ack| ack.entry.index);
    world.require(index >= floor, || {
        format!("a stale read: {id} serves {index}, and a client had heard of {floor}")
    });
    let shows = |ack: &super::world::Ack| {
        entries.with(|all| all.iter().any(|(_, command)| *command == ack.command))
    };
    world.require(known.as_ref().is_none_or(shows), || {
        format!("a stale read: the machine of {id} does not show what a client had heard of")
    });
    true
}

/// After the faults, the cluster must accept a command, and the machine of every member must reach the same
/// state.
pub(super) async fn settle(world: &SimWorld) {
    let end = b"the end".to_vec();
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(20) {
        sleep(Duration::from_millis(50)).await;
        let ids: Vec<NodeId> = world.plan.ids().collect();
        for id in ids {
            let applied = ask(world, id, async |node| node.propose(end.clone()).await).await;
            if let Some(Ok(Applied { entry, .. })) = applied
                && reached(world, entry).await
            {
                return;
            }
        }
    }
    world.require(false, || "the cluster does not come back when the faults are over".to_owned());
}

/// After the faults, every member must catch up although a client keeps writing. A snapshot takes too long to
/// bring a recent write, so only the log can.
pub(super) async fn outrun(world: &SimWorld) {
    let mut writes = Vec::new();
    for count in 0..4_000 {
        sleep(Duration::from_millis(10)).await;
        let members = members(world);
        let Some(leader) = world.leader() else { continue };
        write_at(world, leader, format!("steady.{count}")).await;
        writes.extend(world.last_acked().map(|ack| ack.entry.index));
        let Some(recent) = writes.iter().rev().nth(10) else { continue };
        let has_applied = |id: &NodeId| {
            world.handle(*id).is_some_and(|(node, _)| node.vitals().now().applied >= *recent)
        };
        if writes.first() < Some(recent) && members.iter().all(has_applied) {
            return;
        }
    }
    world.require(false, || "a member never catches up under steady writes".to_owned());
}

async fn reached(world: &SimWorld, entry: EntryId) -> bool {
    for _ in 0..100 {
        let members = members(world);
        let all = {
            let state = world.lock();
            let has = |tape: &super::machine::Tape| {
                tape.with(|all| all.last().is_some_and(|last| last.0 == entry))
            };
            members
                .iter()
                .map(|id| &state.servers[id])
                .all(|server| server.live && has(&server.tape))
        };
        if all {
            return true;
        }
        sleep(Duration::from_millis(20)).await;
    }
    false
}

/// Checks the final state: all machines are equal, every acknowledged command was applied exactly
/// once, no command was applied twice, and no refused command was applied.
pub(super) fn compare(world: &SimWorld) {
    let members = members(world);
    let (machines, acked, refused) = {
        let state = world.lock();
        let machines: Vec<_> =
            members.iter().map(|id| (*id, state.servers[id].tape.read())).collect();
        (machines, state.acked.clone(), state.refused.clone())
    };
    let Some((_, first)) = machines.first() else { return };
    for (id, entries) in &machines {
        world.require(entries == first, || format!("the machine of {id} is another one"));
        let mut commands: Vec<&Vec<u8>> = entries.iter().map(|(_, command)| command).collect();
        commands.retain(|command| command.as_slice() != b"the end");
        commands.sort_unstable();
        let twice = commands.windows(2).find(|pair| pair[0] == pair[1]).map(|it| beginning(it[0]));
        world.require(twice.is_none(), || format!("{id} has applied a command twice: {twice:?}"));
        let lost = acked.iter().find(|ack| commands.binary_search(&&ack.command).is_err());
        let lost = lost.map(|ack| (ack.entry, beginning(&ack.command)));
        world.require(lost.is_none(), || format!("{id} does not have a write: {lost:?}"));
        let applied = refused.iter().find(|refused| commands.binary_search(refused).is_ok());
        let applied = applied.map(|command| beginning(command));
        world.require(applied.is_none(), || {
            format!("{id} has applied a refused write: {applied:?}")
        });
    }
}
