//! The way of a read: the node catches up with the cluster, and then reads its own data.

use std::sync::Arc;

use quorate::ReadLevel;

use super::caller::{Caller, CallerKind, NO_LEADER, Unanswered};
use super::connection::BATCH_REPLY_BYTES;
use super::proposals::{Proposals, aside};
use crate::resp::LONGEST_REPLY;
use crate::store::Data;
use crate::store::cost::{BatchCost, PendingWrites};
use crate::store::execution::{BatchRun, WORK};
use crate::store::operation::StoreOperation;

impl Proposals {
    /// Returns the replies, and the number of reads that they answer.
    pub(super) async fn answer_reads(
        &self,
        reads: &[StoreOperation<'_>],
        caller: &Caller,
    ) -> Result<(Vec<u8>, usize), Unanswered> {
        let data = self.current(reads, caller).await?;

        let mut room = |length| length <= LONGEST_REPLY && (caller.room)(length);
        let now = self.now().max(data.time());
        let mut run = BatchRun::new(caller.protocol, caller.database, now, &mut room);

        let mut cost = BatchCost::new(&data, caller.database, PendingWrites::default());
        for read in reads {
            cost.add(read);
            cost.add_bytes(read.bytes());
        }

        let count = aside(cost.bytes(), || {
            // After a long read, this may be the last holder of many removed keys. So the data is dropped aside too.
            let data = data;
            data.prefetch(reads.iter().map(|read| (caller.database, read)));
            if caller.is_transaction {
                let commands = data.begin_transaction(reads, &mut run).unwrap_or_default();
                commands.iter().for_each(|read| data.read(read, &mut run));
                self.counters.note_lookups(data.hits_and_misses(caller.database, commands));
                if let Some(abort) = run.abort() {
                    run.replies.bytes = abort;
                }
                return reads.len();
            }

            let mut count = 0;
            while count < reads.len() && run.replies.bytes.len() < BATCH_REPLY_BYTES {
                run.work = WORK;
                data.read(&reads[count], &mut run);
                count += 1;
            }
            self.counters.note_lookups(data.hits_and_misses(caller.database, &reads[..count]));
            count
        });
        Ok((run.replies.bytes, count))
    }

    /// The data on which these reads are linearizable, unless the caller accepts old data.
    pub(super) async fn current(
        &self,
        reads: &[StoreOperation<'_>],
        caller: &Caller,
    ) -> Result<Arc<Data>, Unanswered> {
        if !caller.has_caught_up {
            self.catch_up_with_others(caller).await?;
        }
        let data = self.store.now();

        // Only the log ends a key. So if one may have ended, the leader first writes its time there.
        let bytes = reads.iter().map(StoreOperation::bytes).sum();
        let may_have_ended = caller.level != ReadLevel::Stale
            && data.has_ends()
            && aside(bytes, || data.may_have_ended(reads, self.clock.horizon()));
        if may_have_ended {
            return self.tick(caller).await;
        }
        Ok(data)
    }

    /// Like [`Proposals::current`], for `WATCH`: every later write gets a higher generation.
    pub(super) async fn versioned(
        &self,
        reads: &[StoreOperation<'_>],
        caller: &Caller,
    ) -> Result<Arc<Data>, Unanswered> {
        let data = self.current(reads, caller).await?;
        if data.generation() > 0 { Ok(data) } else { self.tick(caller).await }
    }

    /// Like [`Proposals::catch_up`]. A client that needs a round of messages shares it with other clients.
    async fn catch_up_with_others(&self, caller: &Caller) -> Result<(), Unanswered> {
        let may_share = caller.kind == CallerKind::Client && caller.level == ReadLevel::ReadIndex;
        if may_share && let Some(outcome) = self.readers.join(Vec::new(), caller).await {
            return outcome;
        }
        self.catch_up(caller).await
    }

    /// Waits until the store shows every write that was acknowledged before this call.
    pub(crate) async fn catch_up(&self, caller: &Caller) -> Result<(), Unanswered> {
        self.init_wait.refuse()?;

        while !matches!(self.in_time(self.node.read(caller.level), caller).await, Some(Ok(_))) {
            self.refuse_if_removed()?;
            if !caller.still_waits() {
                return Err(Unanswered::Refused(NO_LEADER));
            }
            Box::pin(self.pause()).await;
        }
        Ok(())
    }

    /// The data after an empty entry.
    async fn tick(&self, caller: &Caller) -> Result<Arc<Data>, Unanswered> {
        let logged = Box::pin(self.log(Vec::new(), &caller.helper())).await;
        logged.map(|_| self.store.now()).map_err(|_| Unanswered::Refused(NO_LEADER))
    }
}
