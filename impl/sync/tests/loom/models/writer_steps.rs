//! The order in which the writer thread calls its disk, and when it sleeps or ends. One thread
//! suffices for that.

use crate::explore::holds;
use crate::{GroupWriter, KeepsPromises, Next, Receiver, Sender, queue, run, step};

/// The calls for two jobs in a closed queue.
const CALLS: [&str; 11] =
    ["note", "note", "write", "show", "report", "tidy", "write", "show", "report", "tidy", "tidy"];

/// Records each call, and makes a group of each job.
#[derive(Default)]
struct RecordingDisk {
    calls: Vec<&'static str>,
    waiting_jobs: usize,
    is_untidy: bool,
    /// The position in `calls` of the one call that fails.
    fails_at: Option<usize>,
}

impl RecordingDisk {
    fn attempt(&mut self, call: &'static str) -> Result<(), ()> {
        let fails = self.fails_at == Some(self.calls.len());
        self.calls.push(call);
        if fails { Err(()) } else { Ok(()) }
    }
}

impl GroupWriter for RecordingDisk {
    type Job = ();
    type Group = ();
    type Failure = ();

    fn note(&mut self, (): ()) -> Result<(), ()> {
        self.waiting_jobs += 1;
        self.attempt("note")
    }

    fn group(&mut self) -> Option<()> {
        self.waiting_jobs = self.waiting_jobs.checked_sub(1)?;
        Some(())
    }

    fn write(&mut self, (): &()) -> Result<(), ()> {
        self.attempt("write")
    }

    fn show(&mut self, (): &()) {
        self.calls.push("show");
    }

    fn report(&mut self, (): &()) {
        self.calls.push("report");
    }

    fn tidy(&mut self) -> Result<bool, ()> {
        self.attempt("tidy")?;
        Ok(std::mem::take(&mut self.is_untidy))
    }
}

fn two_jobs() -> (Sender<()>, Receiver<()>) {
    let (sender, jobs) = queue::<(), KeepsPromises>();
    sender.send(()).expect("the receiver exists");
    sender.send(()).expect("the receiver exists");
    (sender, jobs)
}

#[test]
fn the_writer_keeps_its_order_and_stops_at_the_first_failure() {
    let fallible = (0..CALLS.len()).filter(|at| !matches!(CALLS[*at], "show" | "report"));

    for position in fallible {
        holds("failed call", None, 1, move || {
            let (sender, jobs) = two_jobs();
            sender.close();

            let mut disk = RecordingDisk { fails_at: Some(position), ..RecordingDisk::default() };
            assert_eq!(run(&jobs, &mut disk), Err(()));
            assert_eq!(disk.calls, CALLS[..=position]);
        });
    }
}

#[test]
fn the_writer_sleeps_only_when_no_work_is_left() {
    holds("work left", None, 1, || {
        let (_sender, jobs) = two_jobs();
        let mut disk = RecordingDisk::default();
        assert_eq!(step(&jobs, &mut disk), Ok(Next::Continue));
        assert_eq!(step(&jobs, &mut disk), Ok(Next::Continue));

        disk.is_untidy = true;
        assert_eq!(step(&jobs, &mut disk), Ok(Next::Continue));
        assert_eq!(step(&jobs, &mut disk), Ok(Next::Wait));
    });
}

#[test]
fn the_writer_of_an_abandoned_queue_ends_without_a_write() {
    holds("abandoned writer", None, 1, || {
        let (sender, jobs) = two_jobs();
        drop(sender);

        let mut disk = RecordingDisk::default();
        assert_eq!(step(&jobs, &mut disk), Ok(Next::End));
        assert_eq!(disk.calls, ["note", "note"]);
    });
}
