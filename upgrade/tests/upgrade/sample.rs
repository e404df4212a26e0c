//! Writes the sample of a directory format, and describes a directory in full. The commit that
//! releases a format runs this code once: see `../samples/README.md`.

use std::error::Error;
use std::fmt::Write as _;
use std::io::{self, BufRead, Read, Write};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::disk::{DiskOptions, DiskStorage};
use quorate::storage::{Content, Storage, Stretch};
use quorate::tcp::{Addresses, ClusterId, Security};
use quorate::{Begin, Builder, Command, Limits, Response, Site, StateMachine, TcpNode};
use quorate_spec::{Configuration, NodeId};

pub(crate) type Outcome<T = ()> = Result<T, Box<dyn Error>>;

pub(crate) const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// The start of the state machine's part of a snapshot.
const MARKER: &[u8] = b"LINES\n";

/// A state machine that stores all commands, and answers with their number.
#[derive(Clone, Default)]
pub(crate) struct Lines(pub(crate) Arc<Mutex<Vec<String>>>);

impl StateMachine for Lines {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        let mut lines = self.0.lock().expect("nothing has panicked");
        let add = |command: &Command<'_>| {
            lines.push(String::from_utf8_lossy(command.bytes).into_owned());
            lines.len().to_string().into_bytes()
        };
        commands.iter().map(add).collect()
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let lines = self.0.lock().expect("nothing has panicked").clone();
        move |out: &mut dyn Write| {
            out.write_all(MARKER)?;
            lines.iter().try_for_each(|line| writeln!(out, "{line}"))
        }
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        let lines = io::BufReader::new(state).lines().skip(1).collect::<io::Result<_>>()?;
        *self.0.lock().expect("nothing has panicked") = lines;
        Ok(())
    }
}

/// The commands of a sample. The snapshot is due during the first long one, or soon after it.
pub(crate) fn commands() -> Vec<String> {
    let short = |range: std::ops::Range<u32>| range.map(|number| format!("command {number}"));
    let long = |length: usize| ["0123456789".repeat(length / 10)];
    let first = ["in a session".to_owned()].into_iter();
    first
        .chain(short(0..38))
        .chain(long(1_200_000))
        .chain(short(38..48))
        .chain(long(70_000))
        .collect()
}

pub(crate) fn cluster() -> ClusterId {
    ClusterId::new("sample").expect("the name is valid")
}

/// Opens the nodes in the folders `1`, `2` and `3`.
pub(crate) async fn open(folder: &Path, begin: Begin) -> Outcome<Vec<(TcpNode, Lines)>> {
    let (peers, mut nodes) = (Addresses::new(NODES.map(|id| (id, "127.0.0.1:1"))), Vec::new());
    for id in NODES {
        let site = Site {
            cluster: cluster(),
            directory: folder.join(id.to_string()),
            listen: "127.0.0.1:0".to_owned(),
            peers: peers.clone(),
            security: Security::Open,
            begin: begin.clone(),
        };
        let (limits, lines) =
            (Limits { entries_per_snapshot: 48, ..Limits::default() }, Lines::default());
        let node = Builder::new(id).limits(limits).open(site, lines.clone()).await?;
        peers.set(id, node.network().listening().to_string());
        nodes.push((node, lines));
    }
    Ok(nodes)
}

/// Writes three directories, and `expected.txt` beside them. Each log has every kind of entry, and
/// repeats a command that only the snapshot's sessions recognise.
pub(crate) async fn write(folder: &Path) -> Outcome {
    let nodes = open(folder, Begin::found(NODES)).await?;
    let handle = |id: NodeId| nodes[id.0 as usize - 1].0.handle();
    let elected = handle(NODES[0]).watch().wait_for(|view| view.leader.is_some()).await?.leader;
    let first = elected.ok_or("there is a leader")?;
    let (session, commands) = (handle(first).open_session().await?, commands());
    let repeated = session.number(commands[0].clone());
    repeated.send(handle(first)).await?;
    for command in &commands[1..] {
        handle(first).propose(command.clone()).await?;
    }
    let (second, third) = (NodeId(first.0 % 3 + 1), NodeId((first.0 + 1) % 3 + 1));
    handle(first).transfer(second).await?;
    let leader = handle(second);
    leader.open_session().await?.close(leader).await?;
    repeated.send(leader).await?;
    leader.change_members([first, second], [third]).await?;
    leader.change_members(NODES, []).await?;
    // The followers store the last entries, and all nodes compact their logs.
    tokio::time::sleep(Duration::from_secs(2)).await;
    for (node, _) in nodes {
        node.shutdown().await;
    }
    Ok(std::fs::write(folder.join("expected.txt"), describe(folder).await?)?)
}

/// Everything that the three directories contain, as text.
pub(crate) async fn describe(folder: &Path) -> Outcome<String> {
    let mut text = String::new();
    for id in NODES {
        text += &describe_node(&folder.join(id.to_string()), id).await?;
    }
    Ok(text)
}

/// Everything that one directory contains, as text.
pub(crate) async fn describe_node(directory: &Path, id: NodeId) -> Outcome<String> {
    let options = DiskOptions::new(cluster().number(), id, Configuration::default());
    let storage = DiskStorage::open(directory, options)?;
    let (durable, mut text) = (storage.recovered(), String::new());
    let (hard_state, log) = (durable.hard_state, durable.log);
    writeln!(text, "== node {id}, directory {:016x}", storage.identity().incarnation)?;
    text += &std::fs::read_to_string(directory.join("register"))?;
    let vote = hard_state.voted_for.map_or(0, |id| id.0);
    writeln!(text, "term {}, vote {vote}", hard_state.current_term.0)?;

    let base = log.base();
    let state = storage.state(base).ok_or("there is no snapshot")?.bytes.to_vec()?;
    let machine = state.windows(MARKER.len()).position(|it| it == MARKER).ok_or("no marker")?;
    writeln!(
        text,
        "snapshot {} of term {}, {}",
        base.index.0,
        base.term.0,
        members(&log.snapshot().configuration)
    )?;
    writeln!(text, "sessions {} {}", state[..8].escape_ascii(), bytes(&state[8..machine]))?;
    writeln!(text, "machine {}", bytes(&state[machine..]))?;

    for first in log.ids_after(base.index) {
        let record = storage.fetch(Stretch { first, entries: 1, bytes: 0 }).await?.remove(0);
        let content = match record.content {
            Content::NoOp => "no-op".to_owned(),
            Content::Configuration => {
                members(log.configuration_at(first.index).ok_or("no members")?)
            }
            Content::Command(command) => bytes(&command),
        };
        writeln!(text, "entry {} of term {}, {content}", record.id.index.0, record.id.term.0)?;
    }
    storage.close().await;
    Ok(text)
}

fn members(configuration: &Configuration) -> String {
    let ids =
        |ids: &quorate_spec::small::Set<NodeId>| ids.iter().map(|id| id.0).collect::<Vec<_>>();
    let Configuration { voters, outgoing, learners, target } = configuration;
    let target = target.as_ref().map(|target| (ids(&target.voters), ids(&target.learners)));
    let [voters, outgoing, learners] = [voters, outgoing, learners].map(ids);
    format!("voters {voters:?} outgoing {outgoing:?} learners {learners:?} target {target:?}")
}

fn bytes(bytes: &[u8]) -> String {
    match bytes.len() {
        ..=200 => bytes.iter().map(|byte| format!("{byte:02x}")).collect(),
        length => format!("{length} bytes with xxh3 {:016x}", xxhash_rust::xxh3::xxh3_64(bytes)),
    }
}
