//! Tests which addresses a node tries, and what it believes of its peers.

use quorate_spec::watermark::Watermark;
use quorate_spec::{
    Configuration, Durable, Duration, EntryId, Index, Instant, Moment, Node, NodeId, Params,
    Protocol, Sound, Term,
};

use super::addresses::Addresses;
use super::admission::evidence::{Kept, LogOutline};
use super::admission::{AdmissionEvent, Ruling};
use super::files::SavedTexts;
use super::founding::FoundingPlan;
use super::history::{PeerHistory, PeerMark};
use super::introduction::{self, Announcement, Introduction, Location, MOST_NODES, SavedBook};
use super::promise::{PromiseAction, PromiseEvent};
use super::settings::{Settings, Timing};
use super::testimony::{Evidence, NodeRun, Testimony};
use super::{AddressBook, DirectoryId, Register};
use crate::runtime::limits::SessionLimits;

const ME: NodeId = NodeId(1);
const PEER: NodeId = NodeId(2);
const OTHER: NodeId = NodeId(3);

fn book(listed: &[(NodeId, &str)]) -> (AddressBook, Addresses) {
    let list = Addresses::new(listed.iter().copied());
    let book = AddressBook::open(ME, Register::default(), &list);
    book.set_members([ME, PEER, OTHER].into());
    (book, list)
}

pub(crate) fn empty_node(id: NodeId) -> Node {
    let protocol = Protocol { rules: Sound, params: Params::new(Duration(10), Duration(1)) };
    protocol.start(id, Durable::genesis(Configuration::of([])), Moment { now: Instant(0), draw: 0 })
}

fn learn(book: &AddressBook, peer: NodeId, said: Introduction) {
    match book.admit(AdmissionEvent::Introduced {
        peer,
        said: &said,
        is_named: book.is_named(peer),
    }) {
        Ruling::Record(change) => {
            book.register().step(change).expect("the register is in memory");
            learn(book, peer, said);
        }
        ruling => book.learn(peer, said, ruling),
    }
}

fn at(moves: u64, address: &str) -> Location {
    let announced = Some(Announcement { moves, address: address.to_owned() });
    Location { directory: 7, added_at: None, announced }
}

fn tell(book: &AddressBook, from: NodeId, of: NodeId, location: Location) {
    learn(book, from, Introduction { nodes: [(of, location)].into(), ..Introduction::default() });
}

#[test]
fn a_move_beats_the_list_and_an_older_report() {
    let (book, _list) = book(&[(PEER, "old:1")]);
    tell(&book, OTHER, PEER, at(0, "first:1"));
    assert_eq!(book.addresses(PEER), ["old:1", "first:1"]);
    tell(&book, OTHER, PEER, at(2, "new:1"));
    tell(&book, OTHER, PEER, at(1, "stale:1"));
    assert_eq!(book.addresses(PEER), ["new:1", "old:1"]);
}

#[test]
fn a_listed_address_that_has_worked_is_not_bypassed_until_the_node_moves() {
    let (book, _list) = book(&[(PEER, "proxy:1")]);
    book.attempted(PEER, "proxy:1", Ok(()));
    tell(&book, PEER, PEER, at(0, "behind:1"));
    assert_eq!(book.addresses(PEER), ["proxy:1"]);
    tell(&book, PEER, PEER, at(1, "new:1"));
    assert_eq!(book.addresses(PEER), ["new:1", "proxy:1"]);
}

#[test]
fn the_program_overrules_what_was_announced() {
    let (book, list) = book(&[]);
    tell(&book, PEER, PEER, at(5, "announced:1"));
    list.set(PEER, "set:1");
    assert_eq!(book.addresses(PEER), ["set:1"]);
    list.remove(PEER);
    tell(&book, PEER, PEER, at(6, "moved:1"));
    assert_eq!(book.wanted().len(), 0);
}

#[test]
fn a_node_that_has_lost_count_of_its_moves_is_found_and_counts_on() {
    let (peer, _list) = book(&[]);
    tell(&peer, OTHER, PEER, at(5, "old:1"));
    let _hearing = peer.hear(PEER);
    tell(&peer, PEER, PEER, at(0, "new:1"));
    assert_eq!(peer.addresses(PEER), ["new:1"]);

    let (own, _list) = book(&[(ME, "new:1")]);
    tell(&own, PEER, ME, at(5, "old:1"));
    assert_eq!(own.introduction().nodes[&ME].announced, at(6, "new:1").announced);
}

#[test]
fn an_import_never_replaces_the_address_at_which_a_node_was_added() {
    let (book, _list) = book(&[]);
    tell(&book, OTHER, PEER, Location { added_at: Some("works:1".to_owned()), ..at(0, "typo:1") });
    book.import(PEER, "typo:1");
    book.import(OTHER, "earlier-release:1");
    assert_eq!(
        [PEER, OTHER].map(|id| book.addresses(id).join(" ")),
        ["works:1 typo:1", "earlier-release:1"]
    );
}

#[test]
fn a_node_on_all_addresses_announces_the_one_that_it_connects_from() {
    for listed in ["0.0.0.0:1", "[::]:1"] {
        let (book, _list) = book(&[(ME, listed)]);
        book.listens_at("10.0.0.1:1".to_owned());
        assert_eq!(book.introduction().nodes[&ME].announced, at(0, "10.0.0.1:1").announced);
    }
}

#[test]
fn only_the_known_directory_moves_a_node() {
    let (book, _list) = book(&[]);
    book.register().meet(PEER, DirectoryId::new(7)).expect("the register is in memory");
    tell(&book, OTHER, PEER, at(0, "true:1"));
    tell(&book, OTHER, PEER, Location { directory: 8, ..at(9, "false:1") });
    tell(&book, OTHER, PEER, Location { directory: 0, ..at(9, "false:1") });
    assert_eq!(book.addresses(PEER), ["true:1"]);
}

#[test]
fn a_stranger_is_answered_while_it_is_heard_and_never_displaces_a_member() {
    let ((book, _list), stranger) = (book(&[]), NodeId(9));
    tell(&book, PEER, PEER, at(0, "member:1"));
    let hearing = book.hear(stranger);
    tell(&book, stranger, stranger, at(0, "stranger:1"));
    assert_eq!(book.wanted().into_keys().collect::<Vec<_>>(), [PEER, stranger]);
    assert!(!book.introduction().nodes.contains_key(&stranger));
    let nodes = (10..3000).map(|id| (NodeId(id), at(0, "invented:1"))).collect();
    learn(&book, stranger, Introduction { nodes, ..Introduction::default() });
    drop(hearing);
    assert_eq!(book.wanted().into_keys().collect::<Vec<_>>(), [PEER]);
    assert_eq!((0..3000).filter_map(|id| book.address(NodeId(id))).count(), MOST_NODES);
}

#[test]
fn a_removed_node_seeks_former_members_only_while_they_are_few() {
    let (book, _list) = book(&[]);
    let wanted = || book.wanted().into_keys().map(|id| id.0).collect::<Vec<_>>();
    tell(&book, PEER, PEER, at(0, "member:1"));
    tell(&book, PEER, NodeId(10), at(0, "former:1"));
    book.set_members([PEER, OTHER].into());
    assert_eq!(wanted(), [2, 10]);
    (11..700).for_each(|id| tell(&book, PEER, NodeId(id), at(0, "former:1")));
    assert_eq!(wanted(), [2]);
    // A leader that adds the node again connects to it.
    let _hearing = book.hear(NodeId(10));
    assert_eq!(wanted(), [2, 10]);
}

#[test]
fn only_a_configuration_without_this_node_dismisses_it() {
    let (book, _list) = book(&[]);
    for (at, members) in [(5, vec![PEER]), (9, vec![ME, PEER]), (3, vec![PEER])] {
        learn(
            &book,
            PEER,
            Introduction { settled: Some((Index(at), members)), ..Introduction::default() },
        );
    }
    assert_eq!(book.standing().dismissed_at, Index(5));
}

#[test]
fn another_promise_is_noticed_even_if_the_next_introduction_takes_it_back() {
    let (book, _list) = book(&[]);
    let settings = |timeout| {
        let params = Params::new(Duration(timeout), Duration(1)).with_lease(0, Duration(0));
        Settings::new(&params, SessionLimits::default())
    };
    book.set_settings(settings(10));
    for timeout in [5, 10] {
        learn(
            &book,
            PEER,
            Introduction { settings: Some(settings(timeout)), ..Introduction::default() },
        );
    }
    let members = Configuration::of([ME, PEER]);
    let actions =
        [0, 10].map(|now| book.keep_promises(PromiseEvent::Publishing(Instant(now), &members)));
    assert_eq!(actions, [PromiseAction::WithholdLease, PromiseAction::Proceed]);
}

#[test]
fn an_introduction_with_text_that_is_no_address_is_refused() {
    let bytes = |address: &str| {
        Introduction { nodes: [(PEER, at(0, address))].into(), ..Introduction::default() }
            .to_bytes()
    };
    assert!(Introduction::from_bytes(&bytes("[::1]:7000")).is_some());
    for wrong in
        ["", "-", "host", "a b:1", "a\n:1", "http://a:1", &format!("{}:1", "a".repeat(300))]
    {
        assert_eq!(Introduction::from_bytes(&bytes(wrong)), None, "{wrong:?}");
    }
}

#[test]
fn the_files_keep_their_form_and_any_damage_is_noticed() {
    let added = Location { added_at: Some("b:2".to_owned()), ..Location::default() };
    let book = SavedBook { was_member: true, nodes: [(ME, at(3, "a:1")), (PEER, added)].into() };
    let settings = Settings::new(&Params::new(Duration(10), Duration(1)), SessionLimits::default());
    let texts = [introduction::print(&book), settings.print()];
    let forms = texts.each_ref().map(|text| text.rsplit_once("checksum").expect("it is sealed").0);
    assert_eq!(
        forms,
        [
            "quorate addresses 1\nwas a member\n\
             node 1 directory 0000000000000007 added - moves 3 announced a:1\n\
             node 2 directory 0000000000000000 added b:2 moves 0 announced -\n",
            "quorate settings 1\npromise 0\nsessions 4096\nopen_commands 64\nanswer_bytes 4096\n"
        ]
    );
    assert_eq!(
        (introduction::parse(&texts[0]), Settings::parse(&texts[1])),
        (Some(book), Some(settings))
    );
    for text in texts {
        for at in 0..text.len() {
            let mut bytes = text.clone().into_bytes();
            bytes[at] ^= 1;
            let damaged = String::from_utf8_lossy(&bytes);
            assert_eq!((introduction::parse(&damaged), Settings::parse(&damaged)), (None, None));
        }
    }
}

fn run(number: u64, at_start: u64, kept: u64) -> NodeRun {
    let mark = |index| Watermark { term: Term(1), index: Index(index) };
    NodeRun { number, at_start: mark(at_start), kept: mark(kept) }
}

fn timing() -> Option<Timing> {
    Some(Timing::new(&Params::new(Duration(10), Duration(1))))
}

fn testify(book: &AddressBook, mut testimony: Testimony) {
    testimony.evidence.kept = testimony.run.kept.into();
    book.register().meet(PEER, DirectoryId::new(7)).expect("the register is in memory");
    let said =
        Introduction { testimony: Some(testimony), timing: timing(), ..Introduction::default() };
    learn(book, PEER, Introduction::from_bytes(&said.to_bytes()).expect("it is valid"));
}

#[test]
fn only_a_new_run_below_the_watermark_is_an_old_copy() {
    let (book, _list) = book(&[]);
    let runs = [run(1, 0, 5), run(1, 0, 9), run(2, 8, 20), run(1, 0, 9), run(3, 9, 0)];
    let verdicts = runs.map(|run| {
        testify(&book, Testimony { run, ..Testimony::default() });
        book.standing().old_copies.contains(&PEER)
    });
    assert_eq!(verdicts, [false, false, true, false, false]);
}

#[test]
fn a_node_believes_only_a_verdict_on_its_own_run_and_none_of_an_old_copy() {
    let (book, _list) = book(&[]);
    book.admit(AdmissionEvent::Started(&empty_node(ME), 50));
    testify(&book, Testimony { run: run(1, 0, 9), ..Testimony::default() });
    let verdicts =
        [(run(2, 0, 0), 50), (run(1, 0, 9), 49), (run(1, 0, 9), 50)].map(|(run, number)| {
            let old_copies =
                [(ME, super::testimony::OldRun { number, has_original: false })].into();
            testify(&book, Testimony { run, old_copies, ..Testimony::default() });
            book.standing().old_copies.contains(&ME)
        });
    assert_eq!(verdicts, [false, false, true]);
}

#[test]
fn the_history_and_the_testimony_keep_their_form() {
    let history = PeerHistory {
        is_old_copy: true,
        marks: [(
            PEER,
            PeerMark {
                directory: 7,
                run: 8,
                kept: run(0, 0, 9).kept.into(),
                ..PeerMark::default()
            },
        )]
        .into(),
        hearsay: [(PEER, [(OTHER, 6)].into())].into(),
        listed: [(PEER, "b:2".to_owned())].into(),
        left_behind: [OTHER].into(),
        ..PeerHistory::default()
    };
    let [text, _] = history.print();
    assert_eq!(
        text.rsplit_once("checksum").expect("it is sealed").0,
        "quorate history 1\nold copy\n\
         node 2 directory 0000000000000007 run 0000000000000008 term 1 entry 9\n\
         peer 2 met 3 directory 0000000000000006\nlisted 2 at b:2\nleft 3\n"
    );
    assert_eq!(PeerHistory::parse(&text), Some(history));
    assert_eq!(PeerHistory::parse(&text.replace("entry 9", "entry 8")), None);

    let testimony =
        Testimony { run: run(2, 3, 4), met: [(OTHER, 6)].into(), ..Testimony::default() };
    let said =
        Introduction { testimony: Some(testimony), timing: timing(), ..Introduction::default() };
    let bytes = [&[0, 0, 0, 2, 1, 3, 1, 4, 0, 0, 1, 3, 6][..], &[10, 1], &[0; 10]];
    assert_eq!(said.to_bytes(), bytes.concat());
}

#[test]
fn a_peer_corrects_only_the_directory_of_a_future_member_that_has_never_served() {
    let adopts = |founders: &[NodeId], members: &[NodeId], kept, names_it: bool| {
        let register = Register::fresh(ME, 1, FoundingPlan::of(founders.iter().copied()));
        let texts = SavedTexts { register, ..SavedTexts::default() };
        let register = Register::open(ME, 1, texts, Box::new(|_, _| Ok(()))).expect("it is new");
        let book = AddressBook::open(ME, register, &Addresses::new([(ME, "a:1")]));
        book.set_members(members.iter().copied().collect());
        testify(&book, Testimony { run: run(1, 0, kept), ..Testimony::default() });
        let testimony = Some(Testimony { met: [(PEER, 8)].into(), ..Testimony::default() });
        let nodes = names_it.then(|| (PEER, Location::default())).into_iter().collect();
        let said = Introduction { nodes, testimony, ..Introduction::default() };
        learn(&book, OTHER, said);
        book.disowns(PEER, DirectoryId::new(7)).is_some()
    };
    assert!(adopts(&[], &[], 0, true) && adopts(&[ME], &[ME, OTHER], 0, true));
    assert!(!adopts(&[ME, PEER], &[ME], 0, true), "it was a founder");
    assert!(!adopts(&[], &[ME, PEER], 0, true), "it is a member");
    assert!(!adopts(&[], &[], 1, true), "it has kept a committed entry");
    assert!(!adopts(&[], &[], 0, false), "it is no member of the peer");
}

#[test]
fn a_copy_that_passes_for_new_does_not_make_its_running_original_old() {
    let (book, _list) = book(&[]);
    let is_old = |number, at_start, kept| {
        testify(&book, Testimony { run: run(number, at_start, kept), ..Testimony::default() });
        book.standing().old_copies.contains(&PEER)
    };
    assert!(!is_old(1, 0, 8));
    assert!(!is_old(2, 9, 9), "the copy has all that this node has heard of");
    assert!(!is_old(1, 0, 18), "the original still runs");
    assert!(is_old(3, 9, 9), "the copy starts again");
}

#[test]
fn the_evidence_keeps_its_form_and_counts_only_for_the_run_in_the_history() {
    let entry = EntryId { term: Term(4), index: Index(9) };
    let kept = Kept { term: Term(5), vote: Some(OTHER), length: Index(10), entry };
    let mark = PeerMark { directory: 7, run: 8, earlier_run: 6, kept };
    let (committed, marks) = (LogOutline(vec![entry]), [(PEER, mark)].into());
    let whole = PeerHistory { committed, marks, ..PeerHistory::default() };
    let [history, evidence] = whole.print();
    assert_eq!(
        evidence.rsplit_once("checksum").expect("it is sealed").0,
        "quorate evidence 1\ncommitted 9 of 4\n\
         node 2 run 8 after 6 entry 9 of 4 term 5 vote 3\n"
    );
    let mut read = PeerHistory::parse(&history).expect("it is intact");
    let mut later = read.clone();
    assert_eq!(read.add_evidence(&evidence.replace("vote 3", "vote 1")), None);
    assert_eq!((read.add_evidence(&evidence), &read), (Some(()), &whole));
    later.marks.entry(PEER).and_modify(|it| it.run = 20);
    later.add_evidence(&evidence);
    assert_eq!(later.marks[&PEER].kept.vote, None);

    let PeerHistory { committed, marks, .. } = whole;
    let evidence = Evidence { kept, committed, marks, ..Evidence::default() };
    let said = Introduction {
        testimony: Some(Testimony { evidence, ..Testimony::default() }),
        timing: timing(),
        ..Introduction::default()
    };
    let kept = [5, 1, 3, 10, 4, 9];
    let bytes = [&[0; 11][..], &[10, 1, 0, 0, 0], &kept, &[1, 4, 9, 1, 2, 7, 8, 6], &kept];
    assert_eq!(said.to_bytes(), bytes.concat());
    assert_eq!(Introduction::from_bytes(&bytes.concat()), Some(said));
}
