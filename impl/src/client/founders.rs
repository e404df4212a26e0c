//! Exchanges the founders' letters, on a transport without the built-in handshake. `peers/founder_letter.rs` has
//! the rules.

use std::time::Duration;

use quorate_spec::NodeId;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use super::membership::Errand;
use super::shared::SharedParts;
use crate::peers::founder_letter::FounderLetter;

const PAUSE: Duration = Duration::from_millis(20);
/// How often the log names the missing founders.
const REMINDER: Duration = Duration::from_secs(10);

impl SharedParts {
    /// Asks each missing founder in turn. Ends when all have confirmed this node.
    pub(super) async fn meet_founders(&self, patience: Duration) {
        let Some(register) = &self.founders else { return };
        let mut next_reminder = Instant::now() + REMINDER;

        while !register.missing_founders().is_empty() {
            let reminds = Instant::now() >= next_reminder;
            for founder in register.missing_founders() {
                let heard = timeout(patience, self.ask_founder(founder, register.letter())).await;
                let silence = || "it does not answer. Start it, and check the letters".to_owned();
                let why = heard.ok().flatten().unwrap_or_else(|| Err(silence())).err();
                if reminds && let Some(why) = why {
                    warn!(%founder, why, "the new cluster has not begun: this node waits for a founder");
                }
            }

            if reminds {
                next_reminder = Instant::now() + REMINDER;
            }
            sleep(PAUSE).await;
        }
    }

    /// `None` without an answer.
    async fn ask_founder(&self, id: NodeId, own: FounderLetter) -> Option<Result<(), String>> {
        let errand = Errand::Founder(own).to_bytes();
        let answer = self.forwarder.as_ref()?.send_errand(id, errand).await.ok()?;
        self.hear_founder(id, postcard::from_bytes(&answer).ok()?).await
    }

    /// The answer to a founder's letter. It names only what is on this node's disk.
    pub(super) async fn answer_founder(&self, from: NodeId, letter: FounderLetter) -> Vec<u8> {
        // The asking founder finds a discord in the answer too, and logs it.
        let _ = self.hear_founder(from, letter).await;
        let answer = self.founders.as_ref().map(|it| postcard::to_vec(&it.letter()));
        answer.and_then(Result::ok).unwrap_or_default()
    }

    async fn hear_founder(
        &self,
        from: NodeId,
        letter: FounderLetter,
    ) -> Option<Result<(), String>> {
        let register = self.founders.clone()?;
        spawn_blocking(move || register.hear(from, &letter)).await.ok()
    }
}
