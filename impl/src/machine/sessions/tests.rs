//! Compares the session layer with a simple model that applies one command at a time. The layer
//! gets the same commands in batches, with repetitions and restarts from snapshots. Deliberately
//! broken layers show that the comparison finds errors.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};

use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use quorate_spec::{EntryId, Index, Term};
use quorate_test_seed::chosen_seed_or;

use super::*;
use crate::storage::record::Payload;

const LIMITS: SessionLimits = SessionLimits { sessions: 2, open_commands: 2, answer_bytes: 2 };

/// Records all commands, and answers each with its number. If a command is divisible by four, its
/// answer has three bytes, which is too long to be stored.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
struct Journal(Vec<u8>);

impl StateMachine for Journal {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        let one = |command: &Command<'_>| {
            self.0.extend_from_slice(command.bytes);
            answer(&self.0)
        };
        commands.iter().map(one).collect()
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let all = self.0.clone();
        move |out: &mut dyn Write| out.write_all(&all)
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        self.0.clear();
        state.read_to_end(&mut self.0).map(drop)
    }
}

/// The answer to the last command of a journal.
fn answer(journal: &[u8]) -> Response {
    let number = u8::try_from(journal.len()).expect("the scripts have fewer than 256 commands");
    let is_long = journal.last().is_some_and(|command| command.is_multiple_of(4));
    vec![number; if is_long { 3 } else { 1 }]
}

/// An entry of a script. `nth` counts the opened sessions, and some of them are never opened. The
/// same serials appear again and again.
#[derive(Clone, Copy, Debug)]
enum Entry {
    Plain(u8),
    Open,
    Close { nth: usize },
    Named { nth: usize, serial: u64, open_from: u64, command: u8 },
}

fn entry() -> impl Strategy<Value = Entry> {
    prop_oneof![
        1 => any::<u8>().prop_map(Entry::Plain),
        2 => Just(Entry::Open),
        1 => (0..4_usize).prop_map(|nth| Entry::Close { nth }),
        12 => (0..4_usize, 1..5_u64, 0..4_u64, any::<u8>()).prop_map(|(nth, serial, open, command)| {
            Entry::Named { nth, serial, open_from: serial.saturating_sub(open), command }
        }),
    ]
}

/// Batches of entries. The flag says whether the layer restarts from a snapshot afterwards.
type Script = Vec<(Vec<Entry>, bool)>;

fn script() -> impl Strategy<Value = Script> {
    prop::collection::vec((prop::collection::vec(entry(), 1..6), any::<bool>()), 1..10)
}

/// The entries as they are logged. A session that was never opened gets an id that no entry has.
fn written(script: &Script) -> Vec<(Vec<(EntryId, Payload)>, bool)> {
    let (mut index, mut opened) = (0, Vec::new());
    let mut name = |entry: &Entry| {
        index += 1;
        let named = |nth: usize, opened: &[u64]| {
            SessionId(opened.get(nth).copied().unwrap_or(1_000 + nth as u64))
        };
        let payload = match *entry {
            Entry::Plain(command) => plain(vec![command]),
            Entry::Open => {
                opened.push(index);
                open()
            }
            Entry::Close { nth } => close(named(nth, &opened)),
            Entry::Named { nth, serial, open_from, command } => super::named(
                CommandName { session: named(nth, &opened), serial, open_from },
                &[command],
            ),
        };
        (EntryId { term: Term(1), index: Index(index) }, payload)
    };
    script
        .iter()
        .map(|(batch, restart)| (batch.iter().map(&mut name).collect(), *restart))
        .collect()
}

/// The layer that is compared with the model, or a broken one.
trait Subject {
    fn apply(&mut self, batch: &[(EntryId, &[u8])]) -> Vec<CommandOutcome>;
    fn restart(&mut self);
    fn journal(&self) -> &[u8];
}

impl Subject for Sessions<Journal> {
    fn apply(&mut self, batch: &[(EntryId, &[u8])]) -> Vec<CommandOutcome> {
        Sessions::apply(self, batch).expect("the journal answers each command")
    }

    fn restart(&mut self) {
        let mut bytes = Vec::new();
        self.snapshot()(&mut bytes).expect("a vector accepts all bytes");
        *self = layer();
        self.restore(&bytes[..]).expect("the bytes were written above");
    }

    fn journal(&self) -> &[u8] {
        &self.machine.0
    }
}

fn layer() -> Sessions<Journal> {
    Sessions::new(Journal::default(), LIMITS)
}

/// The simple model. It searches lists from the front, and the session that was used last is at the
/// end.
#[derive(Default)]
struct Dumb {
    journal: Vec<u8>,
    sessions: Vec<Remembered>,
}

/// A session's id, its first open serial, and its answers by serial.
type Remembered = (u64, u64, Vec<(u64, Response)>);

impl Dumb {
    fn apply(&mut self, id: EntryId, bytes: &[u8]) -> CommandOutcome {
        match read(bytes).expect("the test wrote the entry") {
            LoggedRequest::Plain(command) => Ok(self.execute(command)),
            LoggedRequest::Piece(_)
            | LoggedRequest::Rise(_)
            | LoggedRequest::FirstState(_)
            | LoggedRequest::Founding(_)
            | LoggedRequest::Comparison(_) => {
                unreachable!("the scripts have short commands")
            }
            LoggedRequest::Open => {
                if self.sessions.len() == LIMITS.sessions {
                    self.sessions.remove(0);
                }
                self.sessions.push((id.index.0, 0, Vec::new()));
                Ok(Vec::new())
            }
            LoggedRequest::Close(session) => {
                self.sessions.retain(|(name, ..)| *name != session.0);
                Ok(Vec::new())
            }
            LoggedRequest::Named(name, command) => {
                let at = self.sessions.iter().position(|(session, ..)| *session == name.session.0);
                let at = at.ok_or(ProposeError::SessionExpired)?;
                let (session, open_from, mut answers) = self.sessions.remove(at);
                let open_from = open_from.max(name.open_from);
                answers.retain(|(serial, _)| *serial >= open_from);
                let known = answers.iter().find(|(serial, _)| *serial == name.serial).cloned();
                let outcome = match known {
                    Some((_, answer)) if answer.len() > LIMITS.answer_bytes => {
                        Err(ProposeError::AnswerNotKept)
                    }
                    Some((_, answer)) => Ok(answer),
                    None if name.serial < open_from => Err(ProposeError::Withdrawn),
                    None if name.serial >= open_from + LIMITS.open_commands as u64 => {
                        Err(ProposeError::TooManyOpen)
                    }
                    None => {
                        let answer = self.execute(command);
                        answers.push((name.serial, answer.clone()));
                        Ok(answer)
                    }
                };
                self.sessions.push((session, open_from, answers));
                outcome
            }
        }
    }

    fn execute(&mut self, command: &[u8]) -> Response {
        self.journal.extend_from_slice(command);
        answer(&self.journal)
    }
}

/// Runs the script. Fails if the subject and the model differ.
fn agrees(mut subject: impl Subject, script: &Script) -> Result<(), TestCaseError> {
    let mut dumb = Dumb::default();
    for (batch, restart) in written(script) {
        let batch: Vec<(EntryId, &[u8])> = batch.iter().map(|(id, it)| (*id, &**it)).collect();
        let expected: Vec<CommandOutcome> =
            batch.iter().map(|(id, it)| dumb.apply(*id, it)).collect();
        prop_assert_eq!(subject.apply(&batch), expected);
        prop_assert_eq!(subject.journal(), &*dumb.journal);
        if restart {
            subject.restart();
        }
    }
    Ok(())
}

const USUAL_SEED: u64 = 1;

fn runner() -> TestRunner {
    runner_with(chosen_seed_or(USUAL_SEED))
}

fn runner_with(seed: u64) -> TestRunner {
    TestRunner::new(Config {
        cases: 2_000,
        rng_seed: RngSeed::Fixed(seed),
        failure_persistence: None,
        ..Config::default()
    })
}

#[test]
fn prop_sessions_agree_with_a_simple_model() {
    runner().run(&script(), |script| agrees(layer(), &script)).expect("both implementations agree");
}

/// Checks the guarantee itself, without the model: no command is applied twice while its session
/// exists.
#[test]
fn prop_each_numbered_command_is_applied_at_most_once() {
    let twice = |script: &Script| {
        let mut layer = layer();
        let mut applied: BTreeMap<(u64, u64), usize> = BTreeMap::new();
        for (batch, restart) in written(script) {
            for (id, bytes) in &batch {
                let before = layer.journal().len();
                Subject::apply(&mut layer, &[(*id, bytes)]);
                if let Some(LoggedRequest::Named(name, _)) = read(bytes) {
                    let count = applied.entry((name.session.0, name.serial)).or_default();
                    *count += layer.journal().len() - before;
                    prop_assert!(*count <= 1, "{name:?} was applied twice");
                }
            }
            if restart {
                layer.restart();
            }
        }
        Ok(())
    };
    runner().run(&script(), |script| twice(&script)).expect("each command is applied once");
}

/// Otherwise it could never end, and later commands would be refused for ever.
#[test]
fn prop_the_oldest_open_command_always_has_room() {
    let has_room = |script: &Script| {
        let mut layer = layer();
        for (id, bytes) in written(script).into_iter().flat_map(|(batch, _)| batch) {
            let outcome = Subject::apply(&mut layer, &[(id, &bytes)]).remove(0);
            if let Some(LoggedRequest::Named(name, _)) = read(&bytes)
                && name.serial == name.open_from
            {
                prop_assert_ne!(outcome, Err(ProposeError::TooManyOpen));
            }
        }
        Ok(())
    };
    runner().run(&script(), |script| has_room(&script)).expect("the oldest command has room");
}

/// A layer with a fault.
struct Broken {
    layer: Sessions<Journal>,
    how: How,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum How {
    /// Applies every command, even a repeated one.
    HasNoSessions,
    /// Loses the sessions in a restart.
    ForgetsAtRestart,
    /// Loses the answers in a restart, but keeps the sessions.
    ForgetsAnswersAtRestart,
    /// Applies the commands of expired sessions.
    AppliesExpired,
    /// Finds repetitions only if the first attempt was in an earlier batch.
    LooksAtEarlierBatches,
    /// Expires the session that was opened first, even if it is in use.
    ExpiresTheOldest,
}

impl Subject for Broken {
    fn apply(&mut self, batch: &[(EntryId, &[u8])]) -> Vec<CommandOutcome> {
        let mut later = Vec::new();
        let one = |(id, bytes): &(EntryId, &[u8])| match (self.how, read(bytes)) {
            (How::HasNoSessions, Some(LoggedRequest::Named(_, command))) => {
                at_once(&mut self.layer, *id, command)
            }
            (How::AppliesExpired, Some(LoggedRequest::Named(_, command))) => {
                match Subject::apply(&mut self.layer, &[(*id, bytes)]).remove(0) {
                    Err(ProposeError::SessionExpired) => at_once(&mut self.layer, *id, command),
                    outcome => outcome,
                }
            }
            (How::LooksAtEarlierBatches, Some(LoggedRequest::Named(name, command))) => {
                match self.layer.table.admit(id.index, name) {
                    Admission::Soon | Admission::Apply => {
                        let answer = at_once(&mut self.layer, *id, command)?;
                        later.push((name, answer.clone()));
                        Ok(answer)
                    }
                    Admission::Answer(answer) => Ok(answer),
                    Admission::Refuse(error) => Err(error),
                }
            }
            (How::ExpiresTheOldest, Some(LoggedRequest::Named(name, _))) => {
                let mut outcomes = Subject::apply(&mut self.layer, &[(*id, bytes)]);
                self.layer.table.forget_use(name.session);
                outcomes.remove(0)
            }
            _ => Subject::apply(&mut self.layer, &[(*id, bytes)]).remove(0),
        };
        let outcomes = batch.iter().map(one).collect();
        later.iter().for_each(|(name, answer)| self.layer.table.answered(*name, answer));
        outcomes
    }

    fn restart(&mut self) {
        match self.how {
            How::ForgetsAtRestart => self.layer.table = SessionTable::new(LIMITS),
            How::ForgetsAnswersAtRestart => self.layer.table.forget_answers(),
            _ => self.layer.restart(),
        }
    }

    fn journal(&self) -> &[u8] {
        self.layer.journal()
    }
}

/// Applies the command without asking the sessions.
fn at_once(layer: &mut Sessions<Journal>, id: EntryId, bytes: &[u8]) -> CommandOutcome {
    Ok(layer.machine.apply(&[Command { id, bytes }]).remove(0))
}

/// The scripts of another seed may miss a fault by chance.
#[test]
fn prop_broken_session_layers_are_caught() {
    for how in [
        How::HasNoSessions,
        How::ForgetsAtRestart,
        How::ForgetsAnswersAtRestart,
        How::AppliesExpired,
        How::LooksAtEarlierBatches,
        How::ExpiresTheOldest,
    ] {
        let broken = || Broken { layer: layer(), how };
        let found = runner_with(USUAL_SEED).run(&script(), |script| agrees(broken(), &script));
        assert!(found.is_err(), "the test does not notice {how:?}");
    }
}

#[test]
fn a_snapshot_keeps_its_session_limits_on_a_node_with_other_ones() {
    let mut bytes = Vec::new();
    layer().snapshot()(&mut bytes).expect("a vector accepts all bytes");
    let mut other = Sessions::new(Journal::default(), SessionLimits::default());
    other.restore(&bytes[..]).expect("the snapshot is whole");
    assert_eq!(other.table.limits(), LIMITS);
    let mut same = layer();
    assert!(same.restore(&bytes[..bytes.len() - 1]).is_err(), "a snapshot that ends too early");
    assert!(same.restore(&b"something else"[..]).is_err());
}

#[test]
fn a_machine_that_omits_a_response_is_an_error() {
    struct Silent;
    impl StateMachine for Silent {
        fn apply(&mut self, _: &[Command<'_>]) -> Vec<Response> {
            Vec::new()
        }

        fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
            |_: &mut dyn Write| Ok(())
        }

        fn restore(&mut self, _: &mut dyn Read) -> io::Result<()> {
            Ok(())
        }
    }
    let mut layer = Sessions::new(Silent, LIMITS);
    let entry = (EntryId { term: Term(1), index: Index(1) }, &*plain(vec![1]));
    let wrong = layer.apply(&[entry]).expect_err("a response is missing");
    assert_eq!(
        wrong.to_string(),
        "`apply` returned 0 responses to 1 commands, but must return one for each"
    );
}

/// Nodes of another version may know the format and apply the entry. A node that skipped the entry
/// would then have another state than the others.
#[test]
fn an_entry_of_an_unknown_format_is_an_error() {
    let id = |index| EntryId { term: Term(1), index: Index(index) };
    let (known, unknown) = (plain(b"go".to_vec()), &b"go\x63"[..]);
    let in_pieces =
        envelope::piece(pieces::Piece { first: None, offset: 0, is_last: true, bytes: unknown });
    for entry in [unknown, &*in_pieces] {
        let failed = layer().apply(&[(id(1), &known), (id(2), entry), (id(3), &known)]);
        let said = failed.expect_err("the entry is not skipped").to_string();
        assert!(said.contains("entry 2") && said.contains("newer version"), "{said}");
    }
}
