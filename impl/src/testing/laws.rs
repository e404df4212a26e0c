//! Properties of the decoders for untrusted bytes, except packets: greetings, letters, log entries
//! and the sessions in a snapshot. A fuzzer and `quickcheck` test the same properties. This module
//! is of no use to other crates.
//!
//! Each function decodes the bytes and returns whether they are valid. It panics if the property is
//! violated. Every decoder refuses invalid bytes, which violates nothing.

use quorate_spec::{EntryId, Index, Term};

#[cfg(fuzzing)]
pub use super::typed_laws::typed_value;
use crate::machine::level::ClusterLevel;
use crate::machine::sessions::envelope::{self, LoggedRequest};
use crate::machine::sessions::table::SessionTable;
use crate::machine::sessions::{CommandName, SessionId, Sessions};
use crate::runtime::limits::SessionLimits;
use crate::tcp::Identity;
use crate::tcp::greeting::{Greeting, LENGTH};
use crate::testing::NoState;
use crate::transport::forward::letter::Letter;

/// Encoding a decoded greeting and decoding it again returns the same greeting. Judging it never
/// panics, whatever its unused bytes contain.
///
/// # Panics
/// The property is violated.
pub fn greeting(bytes: &[u8]) -> bool {
    let mut whole = [0; LENGTH];
    let given = bytes.len().min(LENGTH);
    whole[..given].copy_from_slice(&bytes[..given]);
    // Also decodes the unchanged bytes.
    let _ = Greeting::decode(&whole);
    whole[..8].copy_from_slice(b"QUORATE\n");
    let checksum = crc32c::crc32c(&whole[..LENGTH - 4]);
    whole[LENGTH - 4..].copy_from_slice(&checksum.to_le_bytes());
    let Ok(greeting) = Greeting::decode(&whole) else { return false };
    assert_eq!(Greeting::decode(&greeting.encode()).as_ref(), Ok(&greeting));
    let me = Identity { id: greeting.to, ..greeting.sender.clone() };
    let same = greeting.judge(&me).is_ok();
    assert!(!same || greeting.sender.id != me.id, "a node accepted a greeting from itself");
    true
}

/// Encoding a decoded letter and decoding it again returns the same letter.
///
/// # Panics
/// The property is violated.
pub fn letter(bytes: &[u8]) -> bool {
    let Some(letter) = Letter::from_bytes(bytes) else { return false };
    assert_eq!(Letter::from_bytes(&letter.to_bytes()), Some(letter));
    true
}

/// Encoding a decoded log entry returns the same bytes. A letter may have brought the entry. The
/// session layer accepts any entry of a known kind and continues.
///
/// # Panics
/// The property is violated.
pub fn entry(bytes: &[u8]) -> bool {
    let request = envelope::read(bytes);
    let is_read = request.is_some();
    if let Some(request) = request {
        let written = match request {
            LoggedRequest::Plain(command) => envelope::plain(command.to_vec()),
            LoggedRequest::Named(name, command) => envelope::named(name, command),
            LoggedRequest::Open => envelope::open(),
            LoggedRequest::Close(session) => envelope::close(session),
            LoggedRequest::Piece(piece) => envelope::piece(piece),
            LoggedRequest::Rise(level) => envelope::rise(level),
            LoggedRequest::FirstState(state) => envelope::first_state(state),
            LoggedRequest::Comparison(entry) => envelope::comparison(entry),
            LoggedRequest::Founding(id) => envelope::founding(id),
        };
        assert_eq!(&written[..], bytes);
    }
    assert!(envelope::command_length(bytes) <= bytes.len());
    let every = ClusterLevel::from_number(u64::MAX);
    let mut machine = Sessions::new(NoState, SessionLimits::default()).knowing(every);
    let opened = envelope::open();
    let id = |index| EntryId { term: Term(1), index: Index(index) };
    let batch = [(id(1), &opened[..]), (id(2), bytes), (id(3), bytes)];
    let applied = machine.apply(&batch).map(|outcomes| outcomes.len()).ok();
    // A leader logs no entry of an unknown kind.
    assert_eq!(applied, envelope::is_known(bytes).then_some(batch.len()));
    is_read
}

/// Writing decoded sessions and reading them again returns the same sessions, and they still work.
///
/// # Panics
/// The property is violated.
pub fn sessions(bytes: &[u8]) -> bool {
    let limits = SessionLimits { sessions: 3, open_commands: 2, answer_bytes: 2 };
    let fresh = written(&SessionTable::new(limits));
    let mut is_read = false;
    // Tries the bytes as they are, and also after a valid beginning.
    for bytes in [bytes.to_vec(), [&fresh[..fresh.len() - 8], bytes].concat()] {
        let Ok(mut table) = SessionTable::read(limits, &mut &bytes[..]) else { continue };
        is_read = true;
        let again = SessionTable::read(limits, &mut &written(&table)[..]);
        assert!(again.is_ok_and(|again| again == table), "it is read as it would be written");
        let next = table.next_index();
        for at in 0..8 {
            let at = Index(next.0.saturating_add(at));
            table.open(at);
            let name = CommandName { session: SessionId(at.0), serial: 0, open_from: 0 };
            let _ = table.admit(Index(at.0.saturating_add(1)), name);
        }
    }
    is_read
}

fn written(table: &SessionTable) -> Vec<u8> {
    let mut bytes = Vec::new();
    // Writing to memory cannot fail.
    let _ = table.write(&mut bytes);
    bytes
}

#[cfg(test)]
mod tests {
    use quickcheck::{Arbitrary, Gen, QuickCheck};
    use quorate_test_seed::chosen_seed_or;

    use super::*;

    /// Random bytes with many small numbers of eight bytes. They are valid more often than noise.
    #[derive(Clone, Debug)]
    struct Bytes(Vec<u8>);

    impl Arbitrary for Bytes {
        fn arbitrary(g: &mut Gen) -> Bytes {
            let mut bytes = Vec::new();
            for _ in 0..u8::arbitrary(g) % 12 {
                match u8::arbitrary(g) % 4 {
                    0 => bytes.push(u8::arbitrary(g) % 16),
                    1 => bytes.extend(Vec::<u8>::arbitrary(g)),
                    _ => bytes.extend((u64::from(u8::arbitrary(g)) % 5).to_le_bytes()),
                }
            }
            // An entry ends with the byte for its kind. A letter begins with one.
            if bool::arbitrary(g) {
                bytes.push(u8::arbitrary(g) % 8);
            }
            Bytes(bytes)
        }

        fn shrink(&self) -> Box<dyn Iterator<Item = Bytes>> {
            Box::new(self.0.shrink().map(Bytes))
        }
    }

    #[test]
    fn prop_hostile_bytes_break_no_property_of_a_decoder() {
        fn law(bytes: Bytes) -> bool {
            for law in [greeting, letter, entry, sessions] {
                law(&bytes.0);
            }
            true
        }
        let rng = Gen::from_size_and_seed(100, chosen_seed_or(1));
        QuickCheck::new().rng(rng).tests(5_000).quickcheck(law as fn(Bytes) -> bool);
    }

    #[test]
    fn valid_bytes_reach_the_property_of_each_decoder() {
        let sender = crate::tcp::Identity {
            cluster: crate::tcp::ClusterId::new("a").expect("the name of the cluster is valid"),
            id: quorate_spec::NodeId(1),
            incarnation: crate::tcp::Incarnation(7),
            directory: None,
            founders: None,
        };
        let purpose = crate::tcp::greeting::Purpose::Messages;
        assert!(greeting(&Greeting::new(&sender, quorate_spec::NodeId(2), purpose).encode()));
        assert!(letter(&Letter::Forward { ticket: 7, entry: [1].into() }.to_bytes()));
        for bytes in [&b"go\x00"[..], b"\x02", b"12345678\x03"] {
            assert!(entry(bytes), "{bytes:?}");
        }
        // Empty sessions, each with an id and the index of its last use.
        let table = |sessions: &[(u64, u64)]| {
            let numbers = sessions.iter().flat_map(|(id, used)| [*id, *used, 0, 0]);
            let numbers = std::iter::once(sessions.len() as u64).chain(numbers);
            numbers.flat_map(u64::to_le_bytes).collect::<Vec<_>>()
        };
        assert!(sessions(&table(&[(1, 5)])));
        assert!(
            !sessions(&table(&[(1, 5), (2, 5)])),
            "two sessions were last used by the same entry"
        );
        assert!(!sessions(&table(&[(1, 5), (1, 6)])), "a session is there twice");
    }
}
