//! Lets a change of the members begin only if the new voters have a majority that answers, and stores entries.

use std::time::Duration;

use quorate_spec::Target;
use tokio::time::{Instant, sleep, timeout};

use super::barrier;
use super::member_change::{MemberChange, MemberError};
use super::shared::SharedParts;
use crate::driver::control::Control;
use crate::driver::operators::roll_call::{RollCall, Shortfall, names};
use crate::runtime::safeguards::Safeguard;

/// How long the leader waits for answers, unless two election timeouts are longer.
const PATIENCE: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(5);

impl SharedParts {
    /// Waits for a majority of the voters after this change. Returns the members to ask the protocol for.
    pub(super) async fn await_quorum(&self, change: &MemberChange) -> Result<Target, MemberError> {
        // An answer from before the command proves nothing: the node may have died a moment ago.
        self.confirm_leadership().await?;
        let mut first = self.roll_call().await?;

        let after = self.after(change, &first.configuration)?;
        let undone = change.undoing(&first.configuration, &after);
        if after.voters.is_empty() {
            return Ok(undone.unwrap_or(after));
        }
        if after.voters == first.configuration.voters || !Safeguard::ChecksNewQuorum.is_on() {
            return Ok(after);
        }

        // Giving up succeeds either way, and a caller may wait twice: in `prepare` and in `change`.
        let patience = if undone.is_some() { PATIENCE / 2 } else { PATIENCE };
        let patience = patience.max(2 * Duration::from_nanos(first.election_timeout.0));
        let began = Instant::now();

        // A voter whose disk hangs has all entries while nobody writes. If even this entry is not committed,
        // writes wait already, and the new voters only have to answer.
        let logged = timeout(patience / 2, self.proposer.propose(barrier::entry())).await;
        if let Ok(Ok(barrier)) = logged {
            first.demand(barrier.entry.index);
        }

        loop {
            let is_last = began.elapsed() >= patience;
            let call = self.roll_call().await?;
            // The caller tries again, with the members that another leader or change has brought.
            if call.term != first.term || call.configuration != first.configuration {
                return Err(MemberError::NoLeader);
            }

            match call.shortfall(&first, &after) {
                None => return Ok(after),
                Some(_) if !is_last => sleep(PAUSE).await,
                Some(Shortfall::Behind(_)) if call.is_stalled(&first) => return Ok(after),
                Some(shortfall) => return undone.ok_or_else(|| refusal(shortfall, &after)),
            }
        }
    }

    async fn roll_call(&self) -> Result<RollCall, MemberError> {
        let call = self.request(Control::RollCall).await?.await;
        call.map_err(|_| MemberError::Stopped)?.ok_or(MemberError::NoLeader)
    }
}

fn refusal(shortfall: Shortfall, after: &Target) -> MemberError {
    let problem = match &shortfall {
        Shortfall::Silent(ids) if ids.len() == 1 => "does not answer",
        Shortfall::Silent(_) => "do not answer",
        Shortfall::Behind(ids) if ids.len() == 1 => "has not caught up",
        Shortfall::Behind(_) => "have not caught up",
    };
    let (absent, remedy) = match shortfall {
        Shortfall::Silent(ids) => (names(ids), "First start or remove"),
        Shortfall::Behind(ids) => (names(ids), "Wait for"),
    };

    let voters = names(after.voters.iter().copied());
    MemberError::Refused(format!(
        "{absent} {problem}, so writes would stop with {voters} as the voters. {remedy} {absent}, or \
         insist with `even_if_writes_stop`"
    ))
}
