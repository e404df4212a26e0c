//! Compares typed writes and reads, and writes in a session, with the plain calls of a `Handle`. The two sides take
//! turns, so that a change in the machine's load hits both alike.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate::{Handle, ReadLevel, Replica, Session, State, TypedMachine};
use quorate_bench::cluster::{Cluster, RING};
use quorate_bench::load::{self, LoadClient};
use quorate_bench::median;
use serde::{Deserialize, Serialize};

use crate::{Failure, leased};

/// The tasks, and the bytes of each command.
const WRITERS: [(usize, usize); 4] = [(1, 256), (64, 256), (1_000, 256), (16, 32 << 10)];
const READERS: [usize; 2] = [1, 64];

/// How often each side is measured, and for what part of a measurement's length.
const TURNS: usize = 5;
const PART: u32 = 4;

/// Keeps the last commands, like the untyped machine.
#[derive(Clone, Default, Serialize, Deserialize)]
struct TypedRing(VecDeque<String>);

impl State for TypedRing {
    type Command = String;
    type Answer = ();

    fn apply(&mut self, text: String) {
        self.0.truncate(RING - 1);
        self.0.push_front(text);
    }
}

/// What a task repeats. Each read asks a quorum.
#[derive(Clone)]
enum Call {
    PlainWrite(Handle, Arc<str>),
    SessionWrite(Handle, Arc<Session>, Arc<str>),
    TypedWrite(Replica<TypedRing>, Arc<str>),
    PlainRead(Handle),
    TypedRead(Replica<TypedRing>),
}

impl Call {
    fn name(&self) -> &'static str {
        match self {
            Call::PlainWrite(..) => "plain write",
            Call::SessionWrite(..) => "write in a session",
            Call::TypedWrite(..) => "typed write",
            Call::PlainRead(_) => "plain read",
            Call::TypedRead(_) => "typed read",
        }
    }

    fn bytes(&self) -> usize {
        match self {
            Call::PlainWrite(_, text)
            | Call::SessionWrite(.., text)
            | Call::TypedWrite(_, text) => text.len(),
            Call::PlainRead(_) | Call::TypedRead(_) => 0,
        }
    }
}

impl LoadClient for Call {
    async fn perform(&self) -> Result<(), Failure> {
        match self {
            Call::PlainWrite(leader, text) => drop(leader.propose(text.as_bytes()).await?),
            Call::SessionWrite(leader, session, text) => {
                drop(session.propose(leader, text.as_bytes()).await?);
            }
            Call::TypedWrite(replica, text) => replica.write(text.to_string()).await?,
            Call::PlainRead(leader) => drop(leader.read(ReadLevel::ReadIndex).await?),
            Call::TypedRead(replica) => drop(replica.read(|ring| ring.0.len()).await?),
        }
        Ok(())
    }
}

/// One line of the results. The rates and their ratio are medians of the turns.
#[derive(Serialize)]
pub(crate) struct TypedCost {
    call: &'static str,
    tasks: usize,
    bytes: usize,
    per_second: f64,
    plain_per_second: f64,
    ratio: f64,
}

/// The worst ratio comes first.
pub(crate) async fn cost(folder: &Path, span: Duration) -> Result<Vec<TypedCost>, Failure> {
    let untyped = Cluster::open(&folder.join("untyped"), leased).await?;
    let typed =
        Cluster::open_with::<TypedMachine<TypedRing>>(&folder.join("typed"), leased).await?;
    let span = span / PART;

    let leader = untyped.handle(untyped.leader().await?)?;
    let session = Arc::new(leader.open_session().await?);
    let typed_leader = typed.handle(typed.leader().await?)?;
    let replica = Replica::of(&typed_leader).ok_or("the machine has another type")?;

    let mut lines = Vec::new();
    for (tasks, bytes) in WRITERS {
        let text = Arc::from("7".repeat(bytes));
        let plain = Call::PlainWrite(leader.clone(), Arc::clone(&text));
        let in_session =
            Call::SessionWrite(leader.clone(), Arc::clone(&session), Arc::clone(&text));

        for call in [in_session, Call::TypedWrite(replica.clone(), text)] {
            lines.push(compare(&call, &plain, tasks, span).await?);
        }
    }
    for tasks in READERS {
        let call = Call::TypedRead(replica.with_read_level(ReadLevel::ReadIndex));
        lines.push(compare(&call, &Call::PlainRead(leader.clone()), tasks, span).await?);
    }

    untyped.close().await;
    typed.close().await;
    lines.sort_by(|one, other| one.ratio.total_cmp(&other.ratio));
    Ok(lines)
}

async fn compare(
    call: &Call,
    plain: &Call,
    tasks: usize,
    span: Duration,
) -> Result<TypedCost, Failure> {
    eprintln!("{} with {tasks} tasks", call.name());
    let mut turns = Vec::new();
    for _ in 0..TURNS {
        let own = load::measure(call.clone(), tasks, span, || 0).await?;
        let other = load::measure(plain.clone(), tasks, span, || 0).await?;
        turns.push((own.rate, other.rate));
    }

    Ok(TypedCost {
        call: call.name(),
        tasks,
        bytes: call.bytes(),
        per_second: median(turns.iter().map(|(own, _)| *own).collect()),
        plain_per_second: median(turns.iter().map(|(_, other)| *other).collect()),
        ratio: median(turns.iter().map(|(own, other)| own / other).collect()),
    })
}

pub(crate) fn print(lines: &[TypedCost]) {
    println!("typed calls and sessions beside plain calls (medians of {TURNS} turns):");
    println!("call                 tasks   bytes   a second      plain  ratio");
    for it in lines {
        println!(
            "{:<18} {:>7} {:>7} {:>10.0} {:>10.0} {:>6.2}",
            it.call, it.tasks, it.bytes, it.per_second, it.plain_per_second, it.ratio
        );
    }
}
