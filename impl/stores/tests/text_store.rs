//! A state machine whose snapshots vary or fail as a test wants.

use std::fs;
use std::io::{self, Read, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate::{Command, DurableState, Response, StateMachine, TcpNode};
use xxhash_rust::xxh3::xxh3_64;

use crate::first_state::{Place, read};
use crate::rig::{builder, propose};

/// What a snapshot has in front of the data.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub(crate) enum Header {
    #[default]
    Time,
    Fixed(u64),
    /// Nothing, while there is no data.
    Lazy,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Failure {
    Snapshot,
    SnapshotPanics,
    SnapshotBeforeCommit,
    CommitHangs,
    HalfRestore,
    /// These two wait for the commit of a restored state.
    BeforeCommit,
    AfterCommit,
}

#[derive(Default)]
pub(crate) struct TextFile {
    pub(crate) text: String,
    pub(crate) committed: String,
    checkpoint: Option<Vec<u8>>,
    pub(crate) header: Header,
    pub(crate) failure: Option<Failure>,
    pub(crate) is_canonical: bool,
    pub(crate) lacks_digest: bool,
    /// The machine has no store. `committed` is then what the program puts into it at a start.
    pub(crate) is_plain: bool,
    pub(crate) is_blank: bool,
}

/// A store that appends each command to a text. Clones share the text.
#[derive(Clone, Default)]
pub(crate) struct TextStore(Arc<Mutex<TextFile>>);

impl TextStore {
    pub(crate) fn with(text: &str) -> TextStore {
        let store = TextStore::default();
        store.file().committed = text.to_owned();
        store
    }

    /// A machine in memory.
    pub(crate) fn plain(text: &str) -> TextStore {
        let machine = TextStore::with(text);
        machine.file().is_plain = true;
        machine
    }

    /// The machine, as a new process has it.
    pub(crate) fn reopened(&self) -> TextStore {
        let committed = self.file().committed.clone();
        self.file().text = committed;
        self.clone()
    }

    pub(crate) fn file(&self) -> MutexGuard<'_, TextFile> {
        self.0.lock().expect("no thread panics with the lock")
    }

    fn passes(&self, failure: Failure) -> io::Result<()> {
        if self.file().failure == Some(failure) { Err(io::Error::other("planned")) } else { Ok(()) }
    }

    pub(crate) async fn open(&self, place: &Place, id: u64) -> TcpNode {
        place.try_open((id, builder(id)), self.reopened()).await.expect("the node opens")
    }
}

impl StateMachine for TextStore {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        self.file().text.extend(commands.iter().map(|it| String::from_utf8_lossy(it.bytes)));
        vec![Vec::new(); commands.len()]
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        static TIME: AtomicU64 = AtomicU64::new(0);
        self.passes(Failure::SnapshotPanics).expect("this store has snapshots");
        let is_committed = self.file().checkpoint.is_some();
        let failure = if is_committed { Failure::Snapshot } else { Failure::SnapshotBeforeCommit };
        let passed = self.passes(Failure::Snapshot).and(self.passes(failure));

        let file = self.file();
        let bytes = match file.header {
            Header::Time => format!("{:08}{}", TIME.fetch_add(1, Ordering::Relaxed), file.text),
            Header::Lazy if file.text.is_empty() => String::new(),
            Header::Lazy => format!("{:08}{}", 0, file.text),
            Header::Fixed(number) => format!("{number:08}{}", file.text),
        };
        move |out| passed.and_then(|()| out.write_all(bytes.as_bytes()))
    }

    fn digest(&self) -> Option<impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static> {
        let file = self.file();
        let text = file.text.clone();
        (!file.lacks_digest).then_some(move |out: &mut dyn Write| out.write_all(text.as_bytes()))
    }

    fn is_blank(&self) -> bool {
        self.file().is_blank
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        self.file().committed = "half".to_owned();
        self.passes(Failure::HalfRestore)?;
        self.file().text = io::read_to_string(state)?.chars().skip(8).collect();
        Ok(())
    }

    fn durable_state(&mut self) -> Option<&mut dyn DurableState> {
        if self.file().is_plain { None } else { Some(self) }
    }
}

impl DurableState for TextStore {
    fn checkpoint(&mut self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.file().checkpoint.clone())
    }

    fn commit(&mut self, checkpoint: &[u8]) -> io::Result<()> {
        while self.passes(Failure::CommitHangs).is_err() {
            std::thread::sleep(Duration::from_millis(5));
        }
        let is_restored = self.file().committed == "half";
        let passes = |failure| if is_restored { self.passes(failure) } else { Ok(()) };

        passes(Failure::BeforeCommit)?;
        let mut file = self.file();
        (file.committed, file.checkpoint) = (file.text.clone(), Some(checkpoint.to_vec()));
        drop(file);
        passes(Failure::AfterCommit)
    }

    fn has_canonical_snapshots(&self) -> bool {
        self.file().is_canonical
    }
}

/// Leaves this stopped founder as release 17 did, once it had agreed to the first state of the founder `other`.
pub(crate) fn borrow_state(place: &Place, id: u64, other: u64) {
    let register =
        |id: u64| fs::read_to_string(place.path(id).join("register")).expect("it exists");
    let [own, chosen] = [id, other].map(|id| {
        let state = register(id).lines().find_map(|it| Some(it.strip_prefix("state ")?.to_owned()));
        u64::from_str_radix(&state.expect("the founder has a state"), 16).expect("it is a number")
    });
    let write = |name: &str, text: String| {
        let sealed = format!("{text}checksum {:016x}\n", xxh3_64(text.as_bytes()));
        fs::write(place.path(id).join(name), sealed).expect("there is room");
    };

    let head: String = register(id).split_inclusive('\n').take(2).collect();
    write("register", format!("{head}state {chosen:016x}\nchoosing 1 1 15\nborrowed state\n"));

    let files = fs::read_dir(place.path(id).join("states")).expect("it exists").flatten();
    let chunk = files.filter_map(|it| it.file_name().into_string().ok()).find(|it| it.len() > 64);
    let snapshot = xxh3_64(chunk.unwrap_or_default().as_bytes());
    write("origin", format!("quorate origin 1\nown {own:x} {snapshot:x}\n"));
}

pub(crate) async fn open_all(place: &Place, stores: &[TextStore]) -> Vec<TcpNode> {
    let mut nodes = Vec::new();
    for (id, store) in (1..).zip(stores) {
        nodes.push(store.open(place, id).await);
    }
    nodes
}

/// Starts the nodes, appends `+`, compares all stores with this text, and stops the nodes.
pub(crate) async fn agree_on(text: &str, place: &Place, stores: &[TextStore]) {
    let nodes = open_all(place, stores).await;
    propose(&nodes[0], "+").await;
    for (node, store) in nodes.iter().zip(stores) {
        read(node).await;
        assert_eq!(store.file().text, text, "node {}", node.handle().id());
    }
    for node in nodes {
        node.shutdown().await;
    }
}

/// The data that this founder has saved.
pub(crate) async fn saved(place: &Place, id: u64) -> Option<String> {
    let file = Some(place.path(id).join("replaced.export")).filter(|file| file.exists())?;
    let other = Place::new("other", 1);
    let store = TextStore::default();
    let node = other.try_open((1, builder(1).found_from_export(file)), store.clone()).await;
    node.expect("the export is whole").shutdown().await;
    Some(store.file().text.clone())
}
