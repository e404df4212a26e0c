//! Memory stays bounded, whatever a frame claims and however large a snapshot is. This test is a
//! program of its own, because it counts every allocation of the process.

use std::collections::{BTreeMap, HashMap};
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use peak_alloc::PeakAlloc;
use quorate::tcp::codec::{MAX_HEAD, VERSION, decode};
use quorate::tcp::{Addresses, ClusterId, Security};
use quorate::{Begin, Builder, Command, Limits, Response, Site, State, StateMachine, TypedMachine};
use quorate_spec::{Body, Entries, EntryId, Envelope, Index, Message, NodeId, Term};
use quorate_test_support::patience::eventually_async;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

#[global_allocator]
static PEAK: PeakAlloc = PeakAlloc;

/// The most memory that one byte of a head may take. An empty configuration takes 5 bytes in the
/// head and 128 in memory, and a list allocates as soon as its length is known.
const FACTOR: usize = 160;
/// Memory for errors and for the test itself.
const SLACK: usize = 16 << 10;

fn framed(head: &[u8], commands: &[u8]) -> Vec<u8> {
    let length = u32::try_from(head.len()).expect("the length fits into the type").to_le_bytes();
    frame(&[&length, head, commands].concat())
}

fn frame(body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(body.len()).expect("the length fits into the type");
    let mut bytes = vec![b'Q', b'f', VERSION, 1];
    bytes.extend(length.to_le_bytes());
    bytes.extend(crc32c::crc32c_append(crc32c::crc32c(&bytes), body).to_le_bytes());
    bytes.extend_from_slice(body);
    bytes
}

/// The peak of memory while these bytes are decoded.
fn takes(bytes: &[u8]) -> usize {
    let before = PEAK.current_usage();
    PEAK.reset_peak_usage();
    let decoded = decode(bytes, 64 << 20);
    let peak = PEAK.peak_usage();
    drop(decoded);
    peak.saturating_sub(before)
}

fn envelope() -> Vec<u8> {
    let prev = EntryId { term: Term(1), index: Index(1) };
    let body = Body::AppendEntries { prev, entries: Entries::default(), leader_commit: Index(1) };
    let envelope =
        Envelope { from: NodeId(1), to: NodeId(2), message: Message::new(Term(1), body) };
    postcard::to_vec(&envelope).expect("the value can be encoded")
}

fn decoding_a_frame_takes_memory_in_proportion_to_its_length() {
    let honest = envelope();
    let huge = postcard::to_vec(&(u64::MAX >> 8)).expect("the value can be encoded");
    // Replaces each byte by a number. It may then be the number of runs, of configurations or of
    // records.
    for count in [huge, vec![100], vec![0xE8, 7]] {
        for (at, filler) in (0..=honest.len()).flat_map(|at| [0, 1_000, 100_000].map(|n| (at, n))) {
            let rest = honest.get(at + 1..).unwrap_or_default();
            let bytes = framed(&[&honest[..at], &count, rest, &vec![1; filler]].concat(), &[]);
            let takes = takes(&bytes);
            assert!(takes <= FACTOR * bytes.len() + SLACK, "{takes} bytes for {}", bytes.len());
        }
    }
    // A head that is too long is refused unread.
    let bytes = framed(&vec![1; MAX_HEAD + 1], &[]);
    assert!(takes(&bytes) <= SLACK);
    // Commands take as much memory as they have bytes.
    let names =
        [honest, postcard::to_vec(&(1_u64, 1_u64, 2_u64)).expect("the value can be encoded")];
    let shape = postcard::to_vec(&(2_u32, 8_000_000_u32)).expect("the value can be encoded");
    let bytes = framed(&[names.concat(), shape].concat(), &vec![7; 8_000_000]);
    let takes = takes(&bytes);
    assert!((8_000_000..8_000_000 + SLACK).contains(&takes), "{takes} bytes");
}

/// The length of the snapshot in bytes.
const STATE: u64 = 48 << 20;

/// A state machine whose state takes no memory. It counts the bytes that it has restored.
#[derive(Clone, Default)]
struct Large(Arc<AtomicU64>);

impl StateMachine for Large {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        vec![Vec::new(); commands.len()]
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        // No two chunks are equal.
        |out: &mut dyn Write| {
            (0..STATE >> 16).try_for_each(|it| out.write_all(&it.to_le_bytes().repeat(1 << 13)))
        }
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        self.0.store(io::copy(state, &mut io::sink())?, Ordering::SeqCst);
        Ok(())
    }
}

async fn a_snapshot_is_written_sent_and_restored_in_a_few_mib() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let (peers, machine) = (Addresses::new([] as [(NodeId, String); 0]), Large::default());
    let open = async |id: NodeId, begin| {
        let site = Site {
            cluster: ClusterId::new("memory").expect("the name is valid"),
            directory: folder.path().join(id.to_string()),
            listen: "127.0.0.1:0".to_owned(),
            peers: peers.clone(),
            security: Security::Open,
            begin,
        };
        let builder =
            Builder::new(id).limits(Limits { entries_per_snapshot: 20, ..Limits::default() });
        let node = builder.open(site, machine.clone()).await.expect("the directory is new");
        peers.set(id, node.network().listening().to_string());
        node
    };
    let (one, two) =
        (open(NodeId(1), Begin::found([NodeId(1)])).await, open(NodeId(2), Begin::Join).await);
    let (leader, before) = (one.handle(), PEAK.current_usage());
    PEAK.reset_peak_usage();
    for _ in 0..20 {
        eventually_async("a write is applied", async || leader.propose("a write").await.ok()).await;
    }
    let is_compacted = async || leader.status().await.ok().filter(|it| it.base.index > Index::ZERO);
    eventually_async("the log is compacted", is_compacted).await;
    eventually_async("node 2 is a learner", async || {
        leader.change_members([NodeId(1)], [NodeId(2)]).await.ok()
    })
    .await;
    let is_restored = async || (machine.0.load(Ordering::SeqCst) == STATE).then_some(());
    eventually_async("node 2 restores the snapshot", is_restored).await;
    let takes = PEAK.peak_usage() - before;
    println!("{} KiB for both nodes", takes >> 10);
    assert!(takes <= 12 << 20, "{takes} bytes");
    one.shutdown().await;
    two.shutdown().await;
}

/// A typed value whose command fills one table with so many entries.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Tables {
    texts: BTreeMap<u32, String>,
    list: Vec<Account>,
    map: HashMap<Uuid, Account>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Account {
    balance: u32,
    credit_limit: u32,
    is_open: bool,
}

/// The next version of [`Tables`], whose accounts have a further field.
#[derive(Clone, Default, Serialize, Deserialize)]
struct GrownTables {
    texts: BTreeMap<u32, String>,
    list: Vec<GrownAccount>,
    map: HashMap<Uuid, GrownAccount>,
}

/// Takes as much memory as an [`Account`].
#[derive(Clone, Serialize, Deserialize)]
struct GrownAccount {
    balance: u32,
    credit_limit: u32,
    is_open: bool,
    #[serde(default)]
    is_frozen: bool,
}

impl State for GrownTables {
    type Command = ();
    type Answer = ();

    fn apply(&mut self, (): ()) {}
}

impl State for Tables {
    type Command = (String, u32);
    type Answer = ();

    fn apply(&mut self, (table, count): (String, u32)) {
        let account = |balance| Account { balance, credit_limit: 1_000, is_open: true };
        match &*table {
            "texts" => self.texts = (0..count).map(|key| (key, "a".repeat(1_000))).collect(),
            "list" => self.list = (0..count).map(account).collect(),
            _ => {
                self.map = (0..count).map(|it| (Uuid::from_u128(it.into()), account(it))).collect()
            }
        }
    }
}

/// These collections are so small that serde allocates each at once.
fn a_small_typed_value_needs_three_copies_and_two_snapshots() {
    for (table, count) in [("texts", 2_000), ("list", 40_000), ("map", 20_000)] {
        let mut bytes = b"QTC1".to_vec();
        ciborium::into_writer(&(table, count), &mut bytes).expect("a vector accepts all bytes");
        let mut snapshot = Vec::with_capacity(4 << 20);
        let mut machine = TypedMachine::<Tables>::default();
        let before = PEAK.current_usage();
        machine.apply(&[Command { id: EntryId::ZERO, bytes: &bytes }]);
        let value = PEAK.current_usage() - before;
        PEAK.reset_peak_usage();
        machine.snapshot()(&mut snapshot).expect("the value can be stored");
        let writing = PEAK.peak_usage() - before;
        PEAK.reset_peak_usage();
        machine.restore(&mut &snapshot[..]).expect("the snapshot is whole");
        let restoring = PEAK.peak_usage() - before;
        let kib = [value, snapshot.len(), writing, restoring].map(|bytes| bytes >> 10);
        println!(
            "{table}: KiB of the value, its snapshot, and the peaks of writing and restoring: {kib:?}"
        );
        assert!(writing.max(restoring) <= 3 * value + 2 * snapshot.len(), "{table}: {kib:?}");

        // The first machine stands for the value that the restore replaces.
        let mut grown = TypedMachine::<GrownTables>::default();
        PEAK.reset_peak_usage();
        grown.restore(&mut &snapshot[..]).expect("the new field has a default");
        let upgrading = PEAK.peak_usage() - before;
        snapshot.clear();
        grown.snapshot()(&mut snapshot).expect("the value can be stored");
        assert!(upgrading <= 3 * value + 2 * snapshot.len(), "{table}: {} KiB", upgrading >> 10);
    }
}

/// A typed value whose command replaces it.
#[derive(Clone, Serialize, Deserialize)]
struct Shape<T>(Option<T>);

impl<T> Default for Shape<T> {
    fn default() -> Shape<T> {
        Shape(None)
    }
}

impl<T: Clone + Send + Sync + Serialize + DeserializeOwned + 'static> State for Shape<T> {
    type Command = T;
    type Answer = ();

    fn apply(&mut self, value: T) {
        // A clone has no spare capacity, which would raise the bound.
        self.0 = Some(value.clone());
    }
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "version")]
enum Tagged<T> {
    First { content: T },
}

#[derive(Clone, Serialize, Deserialize)]
struct Flattened<T> {
    #[serde(flatten)]
    content: T,
}

/// Each collection is just so long that it grows once more while it is decoded.
fn each_shape_needs_the_memory_that_the_manual_says() {
    // The struct, three names and three values.
    const ACCOUNT_ITEMS: usize = 7;

    // serde reserves at most 1 MiB in advance. With large slots, few elements exceed that.
    let map: HashMap<u64, Option<[u64; 30]>> = (0..7_169).map(|key| (key, None)).collect();
    assert_bound("hash map of slots", map, 0);
    assert_bound("list of slots", vec![None::<[u64; 31]>; 4_097], 0);

    let count = 32_769;
    assert_bound("tagged bytes", Tagged::First { content: vec![0_u8; count] }, count);

    let count = 1_025;
    let content = vec![Account::default(); count];
    assert_bound("tagged structs", Tagged::First { content }, count * ACCOUNT_ITEMS);

    let content: HashMap<_, _> =
        (0..count).map(|it| (it.to_string(), Account::default())).collect();
    assert_bound("flattened structs", Flattened { content }, count * (1 + ACCOUNT_ITEMS));
}

/// The rule of `docs/embed/typed.md`. serde buffers the items under `tag`, `untagged` and `flatten`.
fn assert_bound<T: Serialize>(name: &str, content: T, buffered_items: usize)
where
    Shape<T>: State,
{
    let mut bytes = b"QTC1".to_vec();
    ciborium::into_writer(&content, &mut bytes).expect("a vector accepts all bytes");
    let mut snapshot = Vec::with_capacity(4 << 20);
    let mut machine = TypedMachine::<Shape<T>>::default();

    let before = PEAK.current_usage();
    machine.apply(&[Command { id: EntryId::ZERO, bytes: &bytes }]);
    let value = PEAK.current_usage() - before;

    PEAK.reset_peak_usage();
    machine.snapshot()(&mut snapshot).expect("the value can be stored");
    let writing = PEAK.peak_usage() - before;

    PEAK.reset_peak_usage();
    machine.restore(&mut &snapshot[..]).expect("the snapshot is whole");
    let restoring = PEAK.peak_usage() - before;

    let bound = 5 * value + 2 * snapshot.len() + 128 * buffered_items;
    let kib = [value, snapshot.len(), writing, restoring].map(|bytes| bytes >> 10);
    println!("{name}: {kib:?}, and the bound is {}", bound >> 10);
    assert!(writing.max(restoring) <= bound, "{name}: {kib:?}");
}

// There is only one test, because the count covers the whole process.
#[tokio::test]
async fn memory_is_bounded() {
    decoding_a_frame_takes_memory_in_proportion_to_its_length();
    a_small_typed_value_needs_three_copies_and_two_snapshots();
    each_shape_needs_the_memory_that_the_manual_says();
    a_snapshot_is_written_sent_and_restored_in_a_few_mib().await;
}
