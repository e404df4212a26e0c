//! Runs the scripts of this node's clients one after the other, and logs their calls in groups. So they do not
//! conflict with each other, only with writes that come between their run and their entry.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU8, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};

use super::caller::{Caller, CallerKind, NO_LEADER, NO_ROOM, Unanswered};
use super::gathering::{LARGE_GROUP, patience_after, yield_while_arriving};
use super::proposals::{PAUSE, Proposals, aside};
use crate::resp::RespReplies;
use crate::script::job::{AttemptTerms, JobAttempt, SLICE, SLICE_BYTES, ScriptJob};
use crate::script::planner::ForecastPlanner;
use crate::script::worker::ScriptWorker;
use crate::store::Data;
use crate::store::effects::{CONFLICT, DEFERRED, places_of};
use crate::store::entry::{ClientBatch, CommandBatch, encode};
use crate::store::operation::StoreOperation;
use crate::store::replay::{EXPIRED, ScriptBatch};

/// After so many lost attempts, a job reserves its keys, and then it gives up.
const BEFORE_RESERVATION: u32 = 2;
const MOST_ATTEMPTS: u32 = 50;
/// After so many attempts that met ended keys, a job is late. It then goes on for as long as its client waits.
const BEFORE_LATE: u32 = 2;
const MOST_JOBS: usize = 64;

/// The states of a job. Its client may give up in the first two.
const WAITING: u8 = 0;
const PROPOSED: u8 = 1;
const ABANDONED: u8 = 2;

/// The replies, and the number of requests that they answer.
type JobOutcome = Result<(Vec<u8>, usize), Unanswered>;

pub(super) struct QueuedJob {
    job: ScriptJob,
    caller: Caller,
    state: Arc<AtomicU8>,
    answer: oneshot::Sender<JobOutcome>,
    lost: u32,
    expired: u32,
    /// Whether its last attempt met a reservation.
    is_deferred: bool,
    /// The keys of its last attempt.
    places: Option<Vec<u64>>,
}

/// For how long this node has run scripts, and since when it runs the present ones.
#[derive(Default)]
pub(super) struct ScriptTime(Mutex<(Duration, Option<Instant>)>);

impl ScriptTime {
    fn count<T>(&self, scripts: impl FnOnce() -> T) -> T {
        self.state().1 = Some(Instant::now());
        let result = scripts();
        let total = self.total();
        *self.state() = (total, None);
        result
    }

    fn total(&self) -> Duration {
        let (before, since) = *self.state();
        before + since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    fn state(&self) -> MutexGuard<'_, (Duration, Option<Instant>)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Proposals {
    /// Runs the job, or the first scripts of it.
    pub(super) async fn run_scripts(&self, job: ScriptJob, caller: &Caller) -> JobOutcome {
        self.init_wait.refuse()?;
        self.refuse_if_removed()?;
        self.learn_level(caller).await?;

        let state = Arc::new(AtomicU8::new(WAITING));
        let (answer, answered) = oneshot::channel();
        let queued = QueuedJob {
            job,
            caller: caller.clone(),
            state: Arc::clone(&state),
            answer,
            lost: 0,
            expired: 0,
            is_deferred: false,
            places: None,
        };

        let began = Instant::now();
        let ran = self.script_time.total();
        // If the node stops, the answer below fails.
        let _ = self.scripts.send(queued);
        if let Some(Ok(outcome)) = self.in_time(answered, caller).await {
            return outcome;
        }

        // The client gives up. The error names what has most likely taken the time.
        let has_run = self.script_time.total().saturating_sub(ran) > began.elapsed() / 2;
        let is_reserved = self.store.now().is_reserved(None, self.now());
        Err(match state.swap(ABANDONED, SeqCst) {
            PROPOSED => Unanswered::Unknown(NO_LEADER),
            _ if self.node.view().leader.is_none() => Unanswered::Refused(NO_LEADER),
            _ if has_run => Unanswered::Refused("the scripts of this node take too long"),
            _ if is_reserved => Unanswered::Refused("scripts keep these keys busy"),
            _ => Unanswered::Refused(NO_LEADER),
        })
    }
}

/// Runs until the node stops.
pub(super) async fn run(
    proposals: Arc<Proposals>,
    mut arrivals: mpsc::UnboundedReceiver<QueuedJob>,
    mut worker: ScriptWorker,
) {
    let mut queue = VecDeque::new();
    let mut planner = ForecastPlanner::default();

    loop {
        if queue.is_empty() {
            let Some(job) = arrivals.recv().await else { return };
            queue.push_back(job);
        }
        queue.extend(std::iter::from_fn(|| arrivals.try_recv().ok()));
        queue.retain(|job| job.state.load(SeqCst) == WAITING && !job.answer.is_closed());

        if !proposals.can_run_scripts().await {
            queue.retain(|job| !job.caller.has_gone());
            sleep(PAUSE).await;
            continue;
        }

        let reserved = proposals.set_reserved_aside(&mut queue);
        if queue.is_empty() && !reserved.is_empty() {
            sleep(PAUSE).await;
        }

        let began = Instant::now();
        let holder = proposals.reserve_for(&queue).await;
        let attempts = tokio::task::block_in_place(|| {
            proposals.script_time.count(|| proposals.attempt(&mut queue, &mut planner, &mut worker))
        });
        let members = attempts.len();
        let again = proposals.settle(attempts, holder).await;

        // Jobs that have waited stay in front of those that came later.
        again.into_iter().rev().for_each(|job| queue.push_front(job));
        reserved.into_iter().rev().for_each(|job| queue.push_front(job));

        if members >= LARGE_GROUP && queue.is_empty() {
            // `gathering.rs` says why the next group waits for the clients that were just answered.
            let patience = patience_after(began.elapsed());
            let expected = MOST_JOBS.min(arrivals.len() + members);
            yield_while_arriving(expected, || arrivals.len()).await;
            let _ = timeout(patience, gather(&mut arrivals, &mut queue, expected)).await;
        }
    }
}

/// Waits until the queue has so many jobs. Safe to cancel.
async fn gather(
    arrivals: &mut mpsc::UnboundedReceiver<QueuedJob>,
    queue: &mut VecDeque<QueuedJob>,
    expected: usize,
) {
    while queue.len() < expected
        && let Some(job) = arrivals.recv().await
    {
        queue.push_back(job);
    }
}

impl Proposals {
    /// A script needs the cluster's time, and its entry needs a leader and a session.
    async fn can_run_scripts(&self) -> bool {
        self.node.view().leader.is_some()
            && self.clock.now().is_some()
            && self.session(&Caller::server()).await.is_ok()
    }

    /// Takes out the jobs that wait for a reservation of another node, so that they delay no other job.
    fn set_reserved_aside(&self, queue: &mut VecDeque<QueuedJob>) -> VecDeque<QueuedJob> {
        let data = self.store.now();
        let now = self.now();
        let waits = |job: &QueuedJob| {
            (job.is_deferred || job.lost >= BEFORE_RESERVATION)
                && data.is_reserved(job.places.as_deref(), now)
        };

        let (reserved, ready) = std::mem::take(queue).into_iter().partition(waits);
        *queue = ready;
        reserved
    }

    /// Reserves the keys of the first jobs if they keep losing. Returns the holder.
    async fn reserve_for(&self, queue: &VecDeque<QueuedJob>) -> Option<u64> {
        let losers = || queue.iter().take_while(|job| job.lost > 0);
        if !losers().any(|job| job.lost >= BEFORE_RESERVATION) {
            return None;
        }
        self.counters.reservations.fetch_add(1, SeqCst);

        let places: Option<Vec<&[u64]>> = losers().map(|job| job.places.as_deref()).collect();
        let places = places.map(|it| it.concat());
        let holder = self.store.waiting().unique();
        let operations = vec![StoreOperation::Reserve { holder, places }];

        let caller = Caller { kind: CallerKind::Scripts, ..Caller::server() };
        let Caller { database, protocol, .. } = caller;
        let batch = CommandBatch { database, protocol, is_transaction: false, operations };

        // This does not wait for other reservations. Without its own, a job may still win.
        let batch = encode(&ClientBatch::Commands(batch));
        let _ = self.log_group(&[&batch], Vec::new(), None, &caller).await;
        Some(holder)
    }

    /// Runs the first jobs, each on the effects of the jobs before. Answers a job that has made no call.
    fn attempt(
        &self,
        queue: &mut VecDeque<QueuedJob>,
        planner: &mut ForecastPlanner,
        worker: &mut ScriptWorker,
    ) -> Vec<(QueuedJob, JobAttempt)> {
        let mut data = self.store.draft();
        let level = self.level();
        let asked = Instant::now();
        data.advance(self.clock.guess());

        let jobs = queue.iter().take(MOST_JOBS).map(|queued| &queued.job);
        let mut all = planner.forecast(jobs, &data, level, worker).into_iter();

        let began = Instant::now();
        let mut attempts = Vec::new();
        let mut bytes = 0;
        while began.elapsed() < SLICE
            && bytes < SLICE_BYTES
            && let Some(forecasts) = all.next()
            && let Some(queued) = queue.pop_front()
        {
            // Forecasts hold for the time of the group, and all jobs have arrived by then.
            let shares_time = !forecasts.is_empty() || asked.elapsed() < SLICE;
            let time = if shares_time { data.time() } else { self.clock.guess() };
            let terms = AttemptTerms { time, level, is_late: queued.expired >= BEFORE_LATE };
            let attempt = queued.job.attempt(&mut data, terms, forecasts, worker);

            attempt.missed.iter().for_each(|digest| planner.note_miss(digest));
            bytes += attempt.batch.as_ref().map_or(0, Vec::len) + attempt.replies.len() / 16;

            // Afterwards, the script may have removed a value that only its reply has. `data` shows its
            // effects, so the next job needs a new draft.
            if !(queued.caller.room)(attempt.replies.len()) {
                let _ = queued.answer.send(Err(Unanswered::Refused(NO_ROOM)));
                break;
            }
            match attempt.batch {
                Some(_) => attempts.push((queued, attempt)),
                None => queued.finish(attempt),
            }
        }
        attempts
    }

    /// Answers the jobs whose calls the cluster accepts. Returns the jobs that have to run again.
    async fn settle(
        &self,
        mut attempts: Vec<(QueuedJob, JobAttempt)>,
        holder: Option<u64>,
    ) -> Vec<QueuedJob> {
        attempts.retain(|(job, _)| job.change(WAITING, PROPOSED));
        if attempts.is_empty() && holder.is_none() {
            return Vec::new();
        }

        let group = Caller::group(attempts.iter().map(|(job, _)| &job.caller));
        let caller =
            Caller { kind: CallerKind::Scripts, began: Instant::now(), level: self.reads, ..group };

        let batches: Vec<&[u8]> =
            attempts.iter().filter_map(|(_, it)| it.batch.as_deref()).collect();
        let bytes = batches.iter().map(|batch| batch.len()).sum();
        let all: Vec<_> = aside(bytes, || batches.iter().map(|batch| calls_of(batch)).collect());

        let only_reads = holder.is_none()
            && all.iter().flat_map(ClientBatch::operations).all(StoreOperation::is_read);
        let verdicts = if only_reads {
            // Nothing can be applied, so a client that gives up knows the outcome.
            for (job, _) in &attempts {
                job.change(PROPOSED, WAITING);
            }
            self.check_reads(&all, &caller).await
        } else {
            self.log_group(&batches, Vec::new(), holder, &caller).await
        };

        drop(all);

        let mut again = Vec::new();
        for (at, (job, attempt)) in attempts.into_iter().enumerate() {
            let verdict = verdicts.as_ref().map(|all| &all[at][..]);
            again.extend(self.judge(job, attempt, verdict));
        }

        if matches!(verdicts, Err(Unanswered::Refused(_))) {
            again.retain(|job| !job.caller.has_gone());
            sleep(PAUSE).await;
        }
        again
    }

    /// The verdicts on scripts that only read. They need no log entry, only current data.
    async fn check_reads(
        &self,
        batches: &[ClientBatch<'_>],
        caller: &Caller,
    ) -> Result<Vec<Vec<u8>>, Unanswered> {
        let reads: Vec<_> = batches.iter().flat_map(ClientBatch::operations).cloned().collect();
        let mut data = Data::clone(&*self.current(&reads, caller).await?);

        let verdict = |script: ScriptBatch<'_>| {
            let replayed = data.repeat_script(script, self.level(), u64::MAX, &mut None);
            replayed.map_or_else(RespReplies::of_error, |()| b"+".into())
        };
        let verdicts = batches.iter().filter_map(ClientBatch::script).map(verdict);
        Ok(tokio::task::block_in_place(|| verdicts.collect()))
    }

    /// Answers the job, or returns it for another attempt.
    fn judge(
        &self,
        mut job: QueuedJob,
        attempt: JobAttempt,
        verdict: Result<&[u8], &Unanswered>,
    ) -> Option<QueuedJob> {
        if let Ok([b'+', ..]) = verdict {
            job.finish(attempt);
            return None;
        }

        let batch = attempt.batch.as_deref().expect("only a job with calls gets a verdict");
        job.places = aside(batch.len(), || places_of(calls_of(batch).located()));

        match verdict {
            Ok([]) => drop(job.answer.send(Err(Unanswered::ReplyLost))),
            Ok(verdict) if has_code(verdict, EXPIRED) && job.may_meet_ended_keys_again() => {
                self.counters.script_retries.fetch_add(1, SeqCst);
                job.change(PROPOSED, WAITING);
                job.expired += 1;
                return Some(job);
            }
            Ok(verdict) if is_lost(verdict) && job.lost < MOST_ATTEMPTS => {
                self.counters.script_retries.fetch_add(1, SeqCst);
                job.change(PROPOSED, WAITING);
                job.lost += 1;
                job.is_deferred = has_code(verdict, DEFERRED);
                return Some(job);
            }
            Ok(_) if job.job.begins_with_transaction() => {
                drop(job.answer.send(Ok((Vec::new(), 0))))
            }
            // The error may be due to any one of the scripts, so they run one by one.
            Ok(_) if attempt.answered > 1 && job.job.transaction.is_none() => {
                job.job.keep_first();
                job.change(PROPOSED, WAITING);
                return Some(job);
            }
            Ok(error) => drop(job.answer.send(Ok((error.to_vec(), 1)))),
            Err(Unanswered::Refused(_)) => {
                job.change(PROPOSED, WAITING);
                return Some(job);
            }
            Err(error) => drop(job.answer.send(Err(error.clone()))),
        }
        None
    }
}

impl QueuedJob {
    fn may_meet_ended_keys_again(&self) -> bool {
        self.expired < BEFORE_LATE || self.caller.still_waits()
    }

    /// Returns false if the job is in another state, because its client has given up.
    fn change(&self, from: u8, to: u8) -> bool {
        self.state.compare_exchange(from, to, SeqCst, SeqCst).is_ok()
    }

    fn finish(self, JobAttempt { replies, answered, .. }: JobAttempt) {
        // The client may have gone.
        let _ = self.answer.send(Ok((replies, answered)));
    }
}

/// Whether another write or a reservation has come between a script's run and its entry.
fn is_lost(verdict: &[u8]) -> bool {
    has_code(verdict, CONFLICT) || has_code(verdict, DEFERRED)
}

fn has_code(verdict: &[u8], code: &str) -> bool {
    verdict[1..].starts_with(code.as_bytes())
}

fn calls_of(batch: &[u8]) -> ClientBatch<'_> {
    postcard::from_bytes(batch).expect("a job has encoded these calls")
}
