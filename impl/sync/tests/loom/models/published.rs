//! What readers see while the owner of a node publishes views, sends messages and acknowledges
//! commits.

use std::sync::Arc;

use crate::{KeepsPromises, Promises, Published, SharedNumber};
use loom::sync::atomic::{AtomicU64, Ordering};
use loom::thread;
use quorate_spec::{Index, Instant, ReadView, Term};

use crate::explore::{finds, holds};

/// A view with commit index `commit`. Its lease still holds at the instant `commit`, and ends right
/// after it.
fn view(commit: u64) -> ReadView {
    leased(commit, Some(commit + 1))
}

fn leased(commit: u64, until: Option<u64>) -> ReadView {
    let (commit_index, lease_until) = (Index(commit), until.map(Instant));
    ReadView { term: Term(1), leader: None, commit_index, lease_until }
}

/// A number whose writes order nothing else.
struct RelaxedPut(AtomicU64);

impl From<u64> for RelaxedPut {
    fn from(number: u64) -> RelaxedPut {
        RelaxedPut(AtomicU64::new(number))
    }
}

impl SharedNumber for RelaxedPut {
    fn put(&self, number: u64) {
        self.0.store(number, Ordering::Relaxed);
    }

    fn get(&self) -> u64 {
        self.0.get()
    }
}

/// A number whose reads order nothing else.
struct RelaxedGet(AtomicU64);

impl From<u64> for RelaxedGet {
    fn from(number: u64) -> RelaxedGet {
        RelaxedGet(AtomicU64::new(number))
    }
}

impl SharedNumber for RelaxedGet {
    fn put(&self, number: u64) {
        self.0.put(number);
    }

    fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

struct LeaseFirst;

impl Promises for LeaseFirst {
    const WRITES_INDEX_BEFORE_LEASE: bool = false;
}

struct IndexReadFirst;

impl Promises for IndexReadFirst {
    const READS_LEASE_BEFORE_INDEX: bool = false;
}

/// The owner publishes two more views while two readers look. A reader that finds a lease must get
/// an index that is at least as new.
fn a_lease_and_its_index<
    N: SharedNumber + Send + Sync + 'static,
    C: Promises + Send + Sync + 'static,
>() {
    let published = Arc::new(Published::<N, C>::new(view(3), Index(0)));
    let reader = Arc::clone(&published);
    let reader = thread::spawn(move || reads(&reader));
    published.publish(view(5));
    published.publish(view(7));
    reader.join().expect("the reader does not panic");
}

fn reads<N: SharedNumber, C: Promises>(published: &Published<N, C>) {
    for now in [5, 7] {
        if let Ok(Index(index)) = published.lease_read(Instant(now)) {
            assert!(index >= now, "a lease that holds at {now} is read with index {index}");
        }
    }
}

#[test]
fn a_reader_never_sees_a_lease_with_an_older_commit_index() {
    holds("published", None, 1_000, a_lease_and_its_index::<AtomicU64, KeepsPromises>);
}

#[test]
fn relaxed_ordering_of_the_lease_is_caught() {
    let what = "is read with index";
    finds("relaxed put", what, None, a_lease_and_its_index::<RelaxedPut, KeepsPromises>);
    finds("relaxed get", what, None, a_lease_and_its_index::<RelaxedGet, KeepsPromises>);
}

#[test]
fn publishing_a_lease_before_its_commit_index_is_caught() {
    let what = "is read with index";
    finds("lease written first", what, None, a_lease_and_its_index::<AtomicU64, LeaseFirst>);
    finds("index read first", what, None, a_lease_and_its_index::<AtomicU64, IndexReadFirst>);
}

/// The order in which the owner publishes a commit and speaks about it.
#[derive(Clone, Copy)]
enum Owner {
    PublishesFirst,
    SpeaksFirst,
}

impl Owner {
    /// Publishes a view and sends `word` to a client or a peer. A message orders everything before
    /// it, as a channel or a socket does.
    fn act(self, published: &Published, view: ReadView, said: &AtomicU64, word: u64) {
        if matches!(self, Owner::SpeaksFirst) {
            said.store(word, Ordering::Release);
        }
        published.publish(view);
        said.store(word, Ordering::Release);
    }
}

/// A client that has heard of a commit starts a lease read at this node. The read must see that
/// commit.
fn an_acknowledged_commit(owner: Owner) {
    let published = Arc::new(Published::<_, KeepsPromises>::new(leased(3, Some(10)), Index(0)));
    let said = Arc::new(AtomicU64::new(3));
    let (reader, heard) = (Arc::clone(&published), Arc::clone(&said));
    let client = thread::spawn(move || {
        let acknowledged = heard.load(Ordering::Acquire);
        let read = reader.lease_read(Instant(9)).expect("the lease holds");
        assert!(
            read.0 >= acknowledged,
            "{acknowledged} was acknowledged, but the client reads {read}"
        );
    });
    owner.act(&published, leased(4, Some(10)), &said, 4);
    owner.act(&published, leased(5, Some(10)), &said, 5);
    client.join().expect("the client does not panic");
}

#[test]
fn an_acknowledged_commit_is_visible_to_every_reader() {
    holds("publish, then ack", None, 500, || an_acknowledged_commit(Owner::PublishesFirst));
}

#[test]
fn acknowledging_a_commit_before_publishing_it_is_caught() {
    let what = "was acknowledged, but";
    finds("ack before publish", what, None, || an_acknowledged_commit(Owner::SpeaksFirst));
}

/// A leader gives up its lease and then tells another server to campaign. Once that server has
/// committed, a reader that knows of the commit must find no lease here.
fn a_lease_that_is_given_up(owner: Owner) {
    const CAMPAIGN: u64 = 1;
    let published = Arc::new(Published::<_, KeepsPromises>::new(leased(3, Some(10)), Index(0)));
    let said = Arc::new(AtomicU64::new(0));
    let (reader, heard) = (Arc::clone(&published), Arc::clone(&said));
    let other = thread::spawn(move || {
        let told = heard.load(Ordering::Acquire) == CAMPAIGN;
        let read = reader.lease_read(Instant(9));
        assert!(!told || read.is_err(), "another node leads, but the lease still served {read:?}");
    });
    owner.act(&published, leased(3, None), &said, CAMPAIGN);
    other.join().expect("the other node's client does not panic");
}

#[test]
fn a_lease_is_revoked_before_the_message_that_ends_it_is_sent() {
    holds("publish, then send", None, 50, || a_lease_that_is_given_up(Owner::PublishesFirst));
}

#[test]
fn sending_a_message_before_revoking_the_lease_is_caught() {
    let what = "another node leads, but";
    finds("send before publish", what, None, || a_lease_that_is_given_up(Owner::SpeaksFirst));
}

/// The state machine's thread applies an entry and then reports it. A reader that sees the report
/// must find the entry applied.
fn what_is_applied<N: SharedNumber + Send + Sync + 'static>() {
    let published = Arc::new(Published::<N, KeepsPromises>::new(leased(5, Some(10)), Index(3)));
    // The data that the state machine shares with readers. Accesses to it order nothing else.
    let machine = Arc::new(AtomicU64::new(3));
    let (reader, shared) = (Arc::clone(&published), Arc::clone(&machine));
    let reader = thread::spawn(move || {
        let (applied, found) = (reader.last_applied(), shared.load(Ordering::Relaxed));
        assert!(found >= applied.0, "{applied} is applied, but the state machine shows {found}");
    });
    for index in [4, 5] {
        machine.store(index, Ordering::Relaxed);
        published.applied(Index(index));
    }
    reader.join().expect("the reader does not panic");
    assert_eq!(published.last_applied(), Index(5));
}

#[test]
fn an_applied_index_never_runs_ahead_of_the_state_machine() {
    holds("applied", None, 100, what_is_applied::<AtomicU64>);
}

#[test]
fn relaxed_ordering_of_the_applied_index_is_caught() {
    finds("relaxed applied", "but the state machine shows", None, what_is_applied::<RelaxedPut>);
    finds("relaxed look at it", "but the state machine shows", None, what_is_applied::<RelaxedGet>);
}

#[test]
fn the_time_left_of_a_lease_comes_from_one_view() {
    holds("lease left", None, 2, || {
        let published = Arc::new(<Published>::new(leased(3, Some(10)), Index(0)));
        let shared = Arc::clone(&published);
        let reader = thread::spawn(move || shared.lease_left(Instant(4)));
        published.publish(leased(3, None));

        let left = reader.join().expect("the reader does not panic");
        assert!(matches!(left.0, 0 | 6), "{left} is left of neither lease");
    });
}
