//! Reports the progress to the caller, who may end the search: at a limit, or after Ctrl-C.

use std::ops::ControlFlow;

/// So many small pieces of work pass between two reports. They take some milliseconds.
const TICKS_PER_REPORT: u32 = 256;

/// How far a search has come.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// What it is doing.
    pub stage: Stage,
    /// The states that it has found and judged. This number grows in jumps, some seconds apart.
    pub states: u128,
    /// The memory of the diagrams and their caches. Freeing nodes briefly takes up to twice as much.
    /// A search on any network says 0.
    pub bytes: usize,
}

/// What a search is doing.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Stage {
    /// It finds and judges states.
    Search,
    /// It has decided a goal, and looks for the run.
    Run,
}

pub(crate) type Report<'a> = &'a dyn Fn(Progress) -> ControlFlow<()>;

pub(crate) struct Watch<'a> {
    report: Report<'a>,
    pub(crate) stage: Stage,
    pub(crate) states: u128,
    ticks: u32,
    pub(crate) is_stopped: bool,
}

impl<'a> Watch<'a> {
    pub(crate) fn new(report: Report<'a>) -> Self {
        Watch { report, stage: Stage::Search, states: 0, ticks: 0, is_stopped: false }
    }

    /// Counts a small piece of work. Returns whether a report is due.
    pub(crate) fn tick(&mut self) -> bool {
        self.ticks = (self.ticks + 1) % TICKS_PER_REPORT;
        self.ticks == 0
    }

    /// Counts a small piece of work of a search without diagrams of its states.
    pub(crate) fn is_stopped_now(&mut self) -> bool {
        if self.tick() {
            self.report(0);
        }
        self.is_stopped
    }

    pub(crate) fn report(&mut self, bytes: usize) {
        let progress = Progress { stage: self.stage, states: self.states, bytes };
        self.is_stopped |= (self.report)(progress).is_break();
    }
}
