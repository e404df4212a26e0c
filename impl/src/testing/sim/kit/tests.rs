//! Runs a durable state machine in the simulation: a sound one, and some with the usual flaws.

use std::io::{self, Read, Write};

use xxhash_rust::xxh3::xxh3_64;

use super::super::boundary::Boundary;
use super::super::narration::crashes;
use super::super::plan::{FaultScenario, Plan};
use super::{SimulatedFile, Simulation};
use crate::machine::durable::DurableState;
use crate::machine::{Command, Response, StateMachine};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Flaw {
    None,
    /// `commit` returns before the sync.
    SyncsNothing,
    /// `apply` makes its commands durable, under the last checkpoint.
    RunsAhead,
}

/// Counts commands. Each commit appends a record: its length, the count, the checkpoint and a checksum.
struct Counter {
    file: SimulatedFile,
    flaw: Flaw,
    count: u64,
    checkpoint: Option<Vec<u8>>,
    end: u64,
}

impl Counter {
    fn open(file: SimulatedFile, flaw: Flaw) -> Counter {
        let mut counter = Counter { file, flaw, count: 0, checkpoint: None, end: 0 };
        while counter.read_record().is_some() {}
        counter
    }

    fn read_record(&mut self) -> Option<()> {
        let mut length = [0; 8];
        self.file.read_at(self.end, &mut length).ok()?;
        let mut record = vec![0; u64::from_le_bytes(length).min(self.file.size()) as usize];
        self.file.read_at(self.end + 8, &mut record).ok()?;
        let (body, checksum) = record.split_last_chunk()?;
        let (count, checkpoint) =
            body.split_first_chunk().filter(|_| xxh3_64(body).to_le_bytes() == *checksum)?;
        (self.count, self.checkpoint) = (u64::from_le_bytes(*count), Some(checkpoint.to_vec()));
        self.end += 8 + record.len() as u64;
        Some(())
    }
}

impl DurableState for Counter {
    fn checkpoint(&mut self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.checkpoint.clone())
    }

    fn commit(&mut self, checkpoint: &[u8]) -> io::Result<()> {
        let body = [&self.count.to_le_bytes(), checkpoint].concat();
        let record =
            [&(body.len() as u64 + 8).to_le_bytes(), &body[..], &xxh3_64(&body).to_le_bytes()]
                .concat();
        self.file.write_at(self.end, &record);
        (self.end, self.checkpoint) = (self.end + record.len() as u64, Some(checkpoint.to_vec()));
        if self.flaw != Flaw::SyncsNothing {
            self.file.sync();
        }
        Ok(())
    }

    fn wants_commit(&self) -> bool {
        self.count % 7 == 3
    }
}

impl StateMachine for Counter {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        let counts = self.count + 1..=self.count + commands.len() as u64;
        self.count = *counts.end();
        if let Some(checkpoint) = self.checkpoint.clone().filter(|_| self.flaw == Flaw::RunsAhead) {
            self.commit(&checkpoint).expect("the file accepts all bytes");
        }
        counts.map(|count| count.to_string().into_bytes()).collect()
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let count = self.count;
        move |out| out.write_all(&count.to_le_bytes())
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        let mut count = [0; 8];
        state.read_exact(&mut count)?;
        self.count = u64::from_le_bytes(count);
        Ok(())
    }

    fn durable_state(&mut self) -> Option<&mut dyn DurableState> {
        Some(self)
    }
}

fn simulation(flaw: Flaw) -> Simulation<Counter> {
    Simulation::durable(
        move |file| Counter::open(file, flaw),
        |mut client| async move {
            while client.write("one more").await.is_some() {
                client.read(|counter: &Counter| counter.count).await;
            }
        },
    )
}

#[test]
fn a_durable_machine_loses_no_command_and_repeats_none() {
    let mut installed = 0;
    for seed in 0..8 {
        let (journal, wrong) = simulation(Flaw::None).run_plan(Plan::random(seed));
        assert_eq!(wrong, Vec::<String>::new(), "seed {seed}");
        installed += journal.counts.of("snapshots installed");
    }
    assert!(installed >= 8, "only {installed} snapshots were written for peers");
}

/// A packet changes no disk, so a crash at its boundaries adds nothing for the machine.
#[test]
fn a_durable_machine_survives_a_crash_at_each_operation_of_its_store_and_its_log() {
    let run = |crash_kind, crash_at| {
        let script = Plan { faults: FaultScenario::None, servers: 3, ..Plan::random(0) };
        let (journal, wrong) =
            simulation(Flaw::None).run_plan(Plan { crash_kind, crash_at, ..script });
        assert_eq!(wrong, Vec::<String>::new(), "a crash at {crash_kind:?} {crash_at:?}");
        journal.counts
    };
    let whole = run(None, None);
    assert_eq!((whole.of("snapshots taken"), whole.of("snapshots installed")), (3, 0));
    for kind in [
        Boundary::Submitted,
        Boundary::Synced,
        Boundary::Kept,
        Boundary::Applying,
        Boundary::Applied,
    ] {
        let count = (1..).take_while(|at| run(Some(kind), Some(*at)).of(crashes(kind)) > 0).count();
        assert!(count >= 3, "only {count} crashes at {kind:?}");
    }
}

#[test]
fn a_store_that_is_behind_or_ahead_of_its_checkpoint_is_noticed() {
    for (flaw, sign) in
        [(Flaw::SyncsNothing, "its `commit` does not sync"), (Flaw::RunsAhead, "answers")]
    {
        let found = (0..6).find_map(|seed| simulation(flaw).run(seed).err());
        let what = found.unwrap_or_else(|| panic!("{flaw:?} is missed")).what;
        assert!(what.iter().any(|it| it.contains(sign)), "{what:?}");
    }
}
