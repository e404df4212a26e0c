//! Group commit: all jobs that arrived while the disk was busy become durable with one write. They
//! are reported only after that.

use std::collections::VecDeque;

use crate::promises::Promises;
use crate::queue::{QueueState, Receiver};

/// The disk that the writer thread uses, and how it groups jobs.
pub trait GroupWriter {
    /// A request to the writer thread.
    type Job;
    /// A batch of jobs that becomes durable as a whole or not at all.
    type Group;
    /// Why the disk can write no more.
    type Failure;

    /// Accepts a job. Jobs arrive in the order in which they were queued.
    ///
    /// # Errors
    /// If the job reports an earlier failure.
    fn note(&mut self, job: Self::Job) -> Result<(), Self::Failure>;

    /// The next group to write. None if nothing can be written now.
    fn group(&mut self) -> Option<Self::Group>;

    /// Writes a group. The group is durable when this returns.
    ///
    /// # Errors
    /// If the write failed. The disk may then contain any part of the group.
    fn write(&mut self, group: &Self::Group) -> Result<(), Self::Failure>;

    /// Lets readers find the entries of a durable group. The owner of the node may forget them once
    /// the group is reported.
    fn show(&mut self, group: &Self::Group);

    /// Tells the waiting threads that a group is durable.
    fn report(&mut self, group: &Self::Group);

    /// Does a small piece of maintenance. This is called after each group, and while there is nothing
    /// to write. Returns false if none is left.
    ///
    /// # Errors
    /// If the disk fails.
    fn tidy(&mut self) -> Result<bool, Self::Failure>;
}

/// What the writer thread does next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Next {
    /// There may be more to do.
    Continue,
    /// There is nothing to do until a job arrives.
    Wait,
    /// The queue is closed and everything is durable, or the queue was abandoned.
    End,
}

/// Runs the writer thread. It returns when the queue is closed and everything is durable, or when
/// the queue is abandoned.
///
/// # Errors
/// The first failure. Nothing is reported as durable after it (rule P6).
pub fn run<D: GroupWriter, C: Promises>(
    jobs: &Receiver<D::Job, C>,
    disk: &mut D,
) -> Result<(), D::Failure> {
    loop {
        match step(jobs, disk)? {
            Next::Continue => {}
            Next::Wait => jobs.wait(),
            Next::End => return Ok(()),
        }
    }
}

/// Takes all waiting jobs, and writes at most one group.
///
/// # Errors
/// The first failure. Do not call this again after it.
pub fn step<D: GroupWriter, C: Promises>(
    jobs: &Receiver<D::Job, C>,
    disk: &mut D,
) -> Result<Next, D::Failure> {
    let mut came = VecDeque::new();
    let queue_state = jobs.take(&mut came);
    for job in came {
        disk.note(job)?;
    }
    if queue_state == QueueState::Abandoned {
        return Ok(Next::End);
    }
    let Some(group) = disk.group() else {
        let is_tidy = !disk.tidy()?;
        return Ok(match queue_state {
            QueueState::Closed => Next::End,
            _ if is_tidy => Next::Wait,
            _ => Next::Continue,
        });
    };
    if !C::REPORTS_WHAT_IS_DURABLE {
        disk.report(&group);
    }
    disk.write(&group)?;
    if C::SHOWS_BEFORE_REPORTING {
        disk.show(&group);
    }
    disk.report(&group);
    if !C::SHOWS_BEFORE_REPORTING {
        disk.show(&group);
    }
    disk.tidy()?;
    Ok(Next::Continue)
}
