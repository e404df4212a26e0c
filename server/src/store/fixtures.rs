//! Compares the store with what released servers wrote: see `server/tests/fixtures`.

use std::fmt::Write as _;
use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc;

use quorate::tcp::ClusterId;
use quorate::{Command, NodeId, Response, Salvage, StateMachine};

use super::Store;
use super::operation::{Batch, StoreOperation};
use crate::admin::report::NodeReport;
use crate::serve::options::SESSIONS;

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/9e12f47").join(name)
}

fn bytes(name: &str) -> Vec<u8> {
    fs::read(fixture(name)).expect("the fixture exists")
}

/// Shows each command and its response.
struct Recorder(Store, mpsc::Sender<(Vec<u8>, Response)>);

impl StateMachine for Recorder {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        let responses = self.0.apply(commands);
        for (command, response) in commands.iter().zip(&responses) {
            self.1.send((command.bytes.to_vec(), response.clone())).expect("the test waits");
        }
        responses
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        self.0.snapshot()
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        self.0.restore(state)
    }
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if from.is_file() {
        return fs::copy(from, to).map(drop);
    }
    fs::create_dir_all(to)?;
    fs::read_dir(from)?.flatten().try_for_each(|it| copy(&it.path(), &to.join(it.file_name())))
}

/// The store after the released log, and each command with its response.
async fn replayed() -> (Store, Vec<(Vec<u8>, Response)>) {
    let folder = tempfile::tempdir().expect("the temporary folder is writable");
    copy(&fixture("directory/node"), folder.path()).expect("the folder is writable");
    // Git keeps no empty folder.
    fs::create_dir_all(folder.path().join("states")).expect("the folder is writable");
    let cluster = ClusterId::new("fixture").expect("the name is valid");
    let directory = folder.path().to_owned();
    let salvage = Salvage { directory, cluster, id: NodeId(1), sessions: SESSIONS };
    let (store, (sender, applied)) = (Store::default(), mpsc::channel());
    salvage.read(Recorder(store.clone(), sender)).await.expect("the directory opens");
    (store, applied.try_iter().collect())
}

fn snapshot_of(store: &Store) -> Vec<u8> {
    let mut written = Vec::new();
    store.snapshot()(&mut written).expect("a vector accepts all bytes");
    written
}

#[tokio::test]
async fn released_entries_mean_and_do_what_they_did() {
    let (store, applied) = replayed().await;
    let (mut text, mut replies) = (String::new(), Vec::new());
    for (command, response) in &applied {
        let batch: Batch<'_> = postcard::from_bytes(command).expect("the entry is readable");
        assert_eq!(postcard::to_vec(&batch).as_ref(), Ok(command), "it is written as before");
        writeln!(text, "{:?}", batch.protocol).expect("memory takes all bytes");
        for operation in &batch.operations {
            writeln!(text, "  {operation:?}").expect("memory takes all bytes");
        }
        let own = |it: &_| {
            matches!(it, StoreOperation::SetNode { .. } | StoreOperation::RemoveExpired(_))
        };
        if !batch.operations.iter().any(own) {
            replies.extend_from_slice(response);
        }
    }
    assert_eq!(text, String::from_utf8_lossy(&bytes("entries.txt")));
    assert_eq!(replies.escape_ascii().to_string(), bytes("replies").escape_ascii().to_string());
    assert_eq!(snapshot_of(&store), bytes("snapshot"));
}

#[test]
fn a_released_snapshot_and_backup_open_whole_and_are_written_as_before() {
    let mut store = Store::default();
    store.restore(&mut &bytes("snapshot")[..]).expect("the snapshot opens");
    assert_eq!(snapshot_of(&store), bytes("snapshot"));
    let expected: [(&[u8], &[u8], Option<u64>); 6] = [
        (b"\0\xff\r\n", b"", None),
        (b"a", b"4", Some(4_798_257_610_482)),
        (b"c", b"2", None),
        (b"d", b"-3", None),
        (b"ends", b"y", Some(4_102_444_800_000)),
        (b"last", b"1", None),
    ];
    let (data, saved) = (store.now(), super::tests::strings_in(&bytes("backup")));
    assert_eq!(saved, expected.map(|(key, value, end)| (key.to_vec(), value.to_vec(), end)));
    assert_eq!(*data.nodes, [(1, "127.0.0.1:8701".to_owned())].into());
    let mut written = Vec::new();
    data.write_backup(&mut written).expect("a vector accepts all bytes");
    assert_eq!(written, bytes("backup"));
}

#[test]
fn a_report_is_read_with_fewer_fields_and_with_more() {
    let released = String::from_utf8(bytes("status.json")).expect("it is text");
    let later = released.replacen('{', r#"{"later":[1],"#, 1);
    for text in [&released, &later, r#"{"id":1,"keys":6}"#] {
        let report: NodeReport = serde_json::from_str(text).expect("the node is not unreachable");
        assert_eq!((report.id, report.keys), (1, 6));
    }
}
