//! A handle exports the state after one entry, and a new cluster is founded from that file.

use std::assert_matches;
use std::fs;
use std::io::{self, Read, Write};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use quorate::{Command, ExportError, ReadLevel, Response, StateMachine, TcpNode};

use crate::first_state::{Place, add, notes, read, refuse_each_other};
use crate::rig::{Journal, builder, eventually, eventually_async, propose, soon};

/// An export of a SQLite database with this note.
async fn exported(note: &str) -> Place {
    let place = Place::new("old", 1);
    let (node, _) = place.open(1).await;
    propose(&node, note).await;
    node.handle().export(ReadLevel::Stale, place.path("export")).await.expect("there is room");
    place
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_export_under_load_founds_a_cluster_whose_later_members_get_all_of_it() {
    let (old, new) = (Place::new("old", 2), Place::new("new", 2));
    let nodes = [old.open(1).await, old.open(2).await];
    let entries = Mutex::new(Vec::new());
    let write = async {
        let handle = nodes[0].0.handle();
        let session =
            eventually_async("a session", async || handle.open_session().await.ok()).await;
        for number in 0..60 {
            let applied = session.propose(handle, number.to_string()).await.expect("it retries");
            entries.lock().expect("nothing panics").push(applied.entry);
        }
    };
    let export = async {
        eventually("some writes", || (entries.lock().ok()?.len() >= 20).then_some(())).await;
        let export = async || {
            nodes[1].0.handle().export(ReadLevel::ReadIndex, old.path("export")).await.ok()
        };
        eventually_async("the export is written", export).await
    };
    let ((), last) = tokio::join!(write, export);
    let count =
        entries.lock().expect("nothing panics").iter().filter(|it| it.index <= last.index).count();
    assert!(count >= 20);

    let mut founded = Vec::new();
    for id in 1..=3 {
        // The node that joins ignores the setting.
        let file = old.path(if id == 3 { "missing" } else { "export" });
        founded.push(new.open_with(id, builder(id).found_from_export(file)).await);
    }
    let base = founded[0].0.handle().status().await.expect("the node runs").base;
    assert!(base.index.0 > last.index.0 + 1_000_000_000_000);
    propose(&founded[0].0, "new").await;
    add(&founded[0].0, &founded[2].0).await;
    let expected: Vec<_> = (0..count).map(|it| it.to_string()).chain(["new".to_owned()]).collect();
    for node in &founded {
        assert_eq!(notes(node).await, expected);
    }
    // A restart needs no file, and restores nothing.
    fs::remove_file(old.path("export")).expect("it exists");
    founded.remove(0).0.shutdown().await;
    let again = new.open_with(1, builder(1).found_from_export(old.path("export"))).await;
    assert_eq!(notes(&again).await, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn founders_with_different_exports_refuse_each_other() {
    let (first, second, new) = (exported("a").await, exported("b").await, Place::new("new", 2));
    let one = new.open_with(1, builder(1).found_from_export(first.path("export"))).await;
    let two = new.open_with(2, builder(2).found_from_export(second.path("export"))).await;
    refuse_each_other(&one.0, &two.0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_export_founds_nothing_and_the_right_one_works_afterwards() {
    let (old, new) = (exported("note").await, Place::new("new", 1));
    let whole = fs::read(old.path("export")).expect("it exists");
    let flipped = |at: usize| [&whole[..at], &[whole[at] ^ 1], &whole[at + 1..]].concat();
    let cut = [0, 20, 40, whole.len() - 1].map(|length| whole[..length].to_vec());
    let longer = [&whole[..], &[0]].concat();
    let damaged =
        [7, 8, 16, 24, 40, whole.len() - 1].map(flipped).into_iter().chain(cut).chain([longer]);
    let founder = |file| (1, builder(1).found_from_export(file));
    for bytes in damaged {
        fs::write(new.path("export"), bytes).expect("there is room");
        let error =
            new.try_open(founder(new.path("export")), new.store(1)).await.expect_err("damage");
        assert!(error.to_string().starts_with("cannot found a cluster from"), "{error}");
    }
    let error = new.try_open(founder(old.path("export")), old.store(1)).await.expect_err("in use");
    assert!(error.to_string().contains("the export would replace its data"), "{error}");
    assert_eq!(notes(&new.open_with(1, founder(old.path("export")).1).await).await, ["note"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_export_keeps_the_level_and_works_right_after_a_restart_without_a_quorum() {
    let (old, new) = (Place::new("old", 2), Place::new("new", 1));
    let open = async |id| {
        old.try_open((id, builder(id).level(3)), Journal::default()).await.expect("it opens")
    };
    let one = open(1).await;
    let two = open(2).await;
    propose(&one, "line").await;
    eventually("the level rises", || (one.handle().level() == 3).then_some(())).await;
    read(&one).await;
    one.handle().snapshot().await.expect("there is room");
    let compacted = async || one.handle().status().await.ok().filter(|it| it.base.index.0 > 0);
    let base = eventually_async("the log is compacted", compacted).await.base;
    two.shutdown().await;
    let last = one.handle().export(ReadLevel::Stale, old.path("export")).await;
    assert_eq!(last.expect("a stale export needs no quorum"), base);

    let journal = Journal::default();
    let founder = |level| (1, builder(1).level(level).found_from_export(old.path("export")));
    let error = new.try_open(founder(2), journal.clone()).await.expect_err("the level is unknown");
    assert!(error.to_string().contains("upgrade this node"), "{error}");
    let node = new.try_open(founder(3), journal.clone()).await.expect("the level is known");
    assert_eq!((node.handle().level(), journal.lines().concat()), (3, b"line".to_vec()));
}

/// `impl/tests/samples/README.md` describes the sample.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_form_of_an_export_founds_a_cluster() {
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/samples/export-1.bin");
    let place = Place::new("new", 1);
    let node = place.open_with(1, builder(1).found_from_export(sample)).await;
    assert_eq!(notes(&node).await, ["milk", "bread"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_form_of_a_directory_that_began_with_a_state_opens() {
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/samples/sqlite-1.tar.gz");
    let place = Place::new("notes-b", 1);
    crate::durable::tar(&place.path(""), &["--no-same-owner", "-xzf", sample]);
    assert_eq!(notes(&place.open(1).await).await, ["milk", "bread", "tea"]);
}

type Writer = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// A machine whose snapshots do what the test has queued.
struct Scripted(Arc<Mutex<Vec<Writer>>>);

impl StateMachine for Scripted {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        vec![Vec::new(); commands.len()]
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        self.0.lock().expect("nothing panics").remove(0)
    }

    fn restore(&mut self, _: &mut dyn Read) -> io::Result<()> {
        Ok(())
    }

    fn is_blank(&self) -> bool {
        true
    }
}

async fn scripted(writers: Vec<Writer>) -> (Place, TcpNode) {
    let place = Place::new("shop", 1);
    let node = place.try_open((1, builder(1)), Scripted(Arc::new(Mutex::new(writers)))).await;
    (place, node.expect("the node opens"))
}

fn sound() -> Writer {
    Box::new(|out| out.write_all(b"state"))
}

fn files(place: &Place) -> usize {
    fs::read_dir(place.path("")).expect("the folder exists").count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_export_leaves_the_earlier_one_and_the_node_goes_on() {
    let fails: Writer =
        Box::new(|out| out.write_all(b"half").and(Err(io::Error::other("no room"))));
    let panics: Writer = Box::new(|_| panic!("planted"));
    let (place, node) = scripted(vec![sound(), fails, panics, sound(), sound(), sound()]).await;
    let export = async |name| node.handle().export(ReadLevel::Stale, place.path(name)).await;
    export("export").await.expect("there is room");
    let before = [fs::read(place.path("export")).ok(), fs::read(place.path("1/identity")).ok()];
    let cases = [
        ("export", "no room"),
        ("export", "has panicked"),
        ("1/identity", "is no earlier export"),
        ("no/folder", "No such file"),
    ];
    for (name, reason) in cases {
        let error = export(name).await.expect_err(reason).to_string();
        assert!(error.contains(reason), "{error}");
    }
    assert_eq!(
        before,
        [fs::read(place.path("export")).ok(), fs::read(place.path("1/identity")).ok()]
    );
    propose(&node, "later").await;
    export("export").await.expect("it replaces the earlier export");
    assert_ne!(fs::read(place.path("export")).ok(), before[0]);
    assert_eq!(files(&place), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_endless_export_delays_no_write_and_ends_with_its_caller_or_its_node() {
    let (begun, begins) = mpsc::channel();
    let endless = || {
        let begun = begun.clone();
        Box::new(move |out: &mut dyn Write| -> io::Result<()> {
            begun.send(()).expect("the test waits");
            loop {
                out.write_all(&[0; 4096])?;
                std::thread::sleep(Duration::from_millis(1));
            }
        }) as Writer
    };
    let (place, node) = scripted(vec![endless(), endless()]).await;
    let begin = || {
        let (handle, file) = (node.handle().clone(), place.path("export"));
        tokio::spawn(async move { handle.export(ReadLevel::Stale, file).await })
    };
    let first = begin();
    eventually("the export begins", || begins.try_recv().ok()).await;
    let second = begin();
    first.abort();
    eventually("the next export begins", || begins.try_recv().ok()).await;
    propose(&node, "meanwhile").await;
    soon("the node stops", node.shutdown()).await;
    let outcome = second.await.expect("the task ends");
    assert_matches!(outcome, Err(ExportError::Read(_)));
    assert_eq!(files(&place), 1, "only the directory is left");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_older_state_never_replaces_an_export_and_a_newer_one_does() {
    let place = Place::new("shop", 2);
    let open = async |id| {
        place.try_open((id, builder(id)), Journal::default()).await.expect("the node opens")
    };
    let file = place.path("export");
    let one = open(1).await;
    let two = open(2).await;
    let mut saved = Vec::new();
    for line in ["first", "second"] {
        propose(&one, line).await;
        read(&one).await;
        // The same state may be exported twice.
        for _ in 0..2 {
            one.handle().export(ReadLevel::Stale, &file).await.expect("the state is no older");
        }
        saved = fs::read(&file).expect("it exists");
        assert!(saved.windows(line.len()).any(|it| it == line.as_bytes()));
    }
    tokio::join!(one.shutdown(), two.shutdown());

    // The survivor knows of no commit. Its stale read may also wait or fail.
    let survivor = open(1).await;
    let export = survivor.handle().export(ReadLevel::Stale, &file);
    let outcome = tokio::time::timeout(Duration::from_millis(500), export).await;
    assert!(!matches!(outcome, Ok(Ok(_))), "{outcome:?}");

    let (_place, empty) = scripted(vec![sound(), sound()]).await;
    read(&empty).await;
    let error = empty.handle().export(ReadLevel::Stale, &file).await.expect_err("it is empty");
    assert!(error.to_string().contains("may be the only copy"), "{error}");
    assert_eq!(fs::read(&file).expect("it exists"), saved);

    fs::write(&file, &saved[..saved.len() - 1]).expect("there is room");
    empty.handle().export(ReadLevel::Stale, &file).await.expect("a damaged export is worthless");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_export_removes_dead_parts_and_neither_a_live_one_nor_another_file() {
    let (begun, begins) = mpsc::channel();
    let (release, released) = mpsc::channel::<()>();
    let slow: Writer = Box::new(move |out| {
        begun.send(()).expect("the test waits");
        released.recv().expect("the test goes on");
        out.write_all(b"slow")
    });
    let (_first, lagging) = scripted(vec![slow]).await;
    let (_second, ahead) = scripted(vec![sound()]).await;
    let backups = Place::new("backups", 0);
    let handle = lagging.handle().clone();
    let file = backups.path("export");
    let live = tokio::spawn(async move { handle.export(ReadLevel::Stale, file).await });
    eventually("the export begins", || begins.try_recv().ok()).await;

    let dead = ["export.00000000deadbeef.part", "export.aB3dEf6hIj9lMn2p.part"];
    let foreign = ["export.part", "export.mine.part", "export.2.00000000deadbeef.part"];
    for name in dead.iter().chain(&foreign) {
        fs::write(backups.path(name), "data").expect("there is room");
    }
    propose(&ahead, "line").await;
    ahead.handle().export(ReadLevel::Stale, backups.path("export")).await.expect("there is room");
    assert!(dead.iter().all(|name| !backups.path(name).exists()));
    assert_eq!(files(&backups), foreign.len() + 2, "the export and the live part");

    // The slow export comes from another cluster, and ends last.
    let newer = fs::read(backups.path("export")).expect("it exists");
    release.send(()).expect("the export waits");
    let error = live.await.expect("the task ends").expect_err("the file is another's by now");
    assert!(error.to_string().contains("may be the only copy"), "{error}");
    assert_eq!(fs::read(backups.path("export")).expect("it exists"), newer);
    assert_eq!(files(&backups), foreign.len() + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_that_has_begun_again_keeps_the_export_of_the_lost_one() {
    let old = exported("the only copy").await;
    let new = Place::new("old", 1);
    let file = old.path("export");
    let saved = fs::read(&file).expect("it exists");

    let (node, _) = new.open(1).await;
    for _ in 0..30 {
        propose(&node, "new").await;
    }
    let error = node.handle().export(ReadLevel::Stale, &file).await.expect_err("it is another's");
    let own = node.handle().founding().expect("the cluster has begun");
    assert!(
        error.to_string().contains(&format!("this node belongs to the founding {own}")),
        "{error}"
    );
    assert_eq!(fs::read(&file).expect("it exists"), saved);

    fs::rename(&file, old.path("kept")).expect("it exists");
    for _ in 0..2 {
        node.handle().export(ReadLevel::Stale, &file).await.expect("the file is its own");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_member_of_a_restored_cluster_replaces_its_source_but_no_later_export() {
    let old = Place::new("old", 1);
    let new = Place::new("new", 1);
    let (node, _) = old.open(1).await;
    for name in ["earlier", "source", "later"] {
        propose(&node, name).await;
        node.handle().export(ReadLevel::Stale, old.path(name)).await.expect("there is room");
    }

    let founder = new.open_with(1, builder(1).found_from_export(old.path("source"))).await;
    let joined = new.open(2).await;
    add(&founder.0, &joined.0).await;
    let export = async |name| joined.0.handle().export(ReadLevel::Stale, old.path(name)).await;
    export("earlier").await.expect("the cluster continues it");
    export("source").await.expect("the cluster continues it");
    let error = export("later").await.expect_err("only that file has the last note");
    assert!(error.to_string().contains("Keep the file"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_head_of_an_export_with_a_founding_id_never_changes() {
    let place = Place::new("shop", 1);
    let node = place.try_open((1, builder(1)), Journal::default()).await.expect("the node opens");
    propose(&node, "line").await;
    let file = place.path("export");
    let last = node.handle().export(ReadLevel::Stale, &file).await.expect("there is room");

    let id = node.handle().founding().expect("the cluster has begun");
    let level = 0;
    let numbers = [last.term.0, last.index.0, level, id.0.get()].map(u64::to_le_bytes);
    let head = [b"QEXPORT2", numbers.as_flattened()].concat();
    assert_eq!(fs::read(&file).expect("it exists")[..head.len()], head);
}
