//! Checks that another node still has the directory with which this node first met it: see
//! [`Register`]. `peers/meeting.rs` has the rules. The simulation runs these functions too.
//!
//! [`Register`]: crate::disk::Register

use std::sync::Arc;

use quorate_spec::NodeId;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::fault::Fault;
use super::greeting::{Greeting, Objection};
use super::identity::Identity;
use super::shared::TransportState;
use crate::peers::founding::DirectoryMatch;
use crate::peers::introduction::Introduction;
use crate::peers::meeting::{Meeting, OpenedBy};
use crate::peers::register::NotNoted;
use crate::peers::{AddressBook, DirectoryId, Register};

/// Why this node refused another one: the reason that the other node gets, and the one for this
/// node's own log.
#[derive(Debug)]
pub(crate) struct VerificationFailure {
    pub(crate) objection: Objection,
    pub(crate) fault: Fault,
}

impl From<Objection> for VerificationFailure {
    fn from(objection: Objection) -> VerificationFailure {
        VerificationFailure { objection, fault: Fault::TurnedAway(objection) }
    }
}

/// One side of a handshake.
pub(crate) trait Greeter: Sync {
    fn book(&self) -> &AddressBook;

    /// Changes the register, and waits for the disk.
    fn note<T: Send + 'static>(
        &self,
        change: impl FnOnce(&Register) -> Result<T, NotNoted> + Send + 'static,
    ) -> impl Future<Output = Result<T, Fault>> + Send;

    /// Whether this node still waits for founders.
    fn is_founding(&self) -> bool {
        !self.book().register().missing_founders().is_empty()
    }
}

impl Greeter for TransportState {
    fn book(&self) -> &AddressBook {
        &self.book
    }

    async fn note<T: Send + 'static>(
        &self,
        change: impl FnOnce(&Register) -> Result<T, NotNoted> + Send + 'static,
    ) -> Result<T, Fault> {
        note(self, change).await
    }
}

/// Ends the handshake of the caller that has sent `greeting`. Returns the version of the protocol.
pub(crate) async fn take_answer(
    own: &impl Greeter,
    greeting: &Greeting,
    answer: &Greeting,
) -> Result<u8, Fault> {
    // A node that answers "not yet" also sends its identity. This node saves it before it ends the
    // attempt.
    if let Some(objection) = answer.verdict.filter(|it| !it.is_not_yet()) {
        return Err(Fault::Refused(objection));
    }
    let version = answer.judge(&greeting.sender).map_err(Fault::TurnedAway)?;
    if answer.sender.id != greeting.to {
        return Err(Fault::TurnedAway(Objection::WrongNode));
    }
    meet(own, &answer.sender, OpenedBy::Out).await.map_err(|unmet| unmet.fault)?;
    // Every other answer shows that the other node has saved this node's directory.
    if answer.verdict != Some(Objection::NotMet) {
        confirmed_by(own, &answer.sender).await?;
    }
    match answer.verdict {
        Some(objection) => Err(Fault::Refused(objection)),
        None if own.is_founding() => Err(Fault::TurnedAway(Objection::Founding)),
        None => Ok(version),
    }
}

/// Takes in a verified peer's introduction. After an error, the connection must end.
pub(crate) async fn take_introduction(
    own: &impl Greeter,
    from: NodeId,
    said: Introduction,
) -> Result<(), Fault> {
    let (book, directories) = (own.book().clone(), own.book().directories_to_adopt(from, &said));
    if !directories.is_empty() {
        own.note(move |_| book.adopt(&directories)).await?;
    }
    own.book().learn(from, said);
    Ok(())
}

/// Waits until the register has another directory for this connected peer.
pub(crate) async fn disowned(
    shared: &TransportState,
    id: NodeId,
    directory: Option<DirectoryId>,
) -> Fault {
    shared.book.wait_until(|book| book.has_disowned(id, directory)).await;
    Fault::TurnedAway(Objection::OtherDirectory)
}

/// Stores that `peer` has saved this node's directory. This node has already saved the peer's.
async fn confirmed_by(own: &impl Greeter, peer: &Identity) -> Result<(), Fault> {
    let (peer, founders) = (peer.id, peer.founders);
    if !own.book().register().missing_founders().contains(&peer) {
        return Ok(());
    }
    if own.note(move |register| register.confirmed_by(peer, founders)).await? {
        tracing::info!(node = %own.book().me(), "all founders have confirmed this node, and it now takes part in the cluster");
    }
    Ok(())
}

/// Meets a node that has proven its id. At the first meeting, this node saves the peer's directory
/// durably. No packet is sent or accepted before that.
pub(crate) async fn meet(
    own: &impl Greeter,
    peer: &Identity,
    way: OpenedBy,
) -> Result<(), VerificationFailure> {
    let (id, directory) = (peer.id, peer.directory);
    match own.book().meeting((id, directory, peer.founders), way) {
        Meeting::First => save(own, peer).await?,
        Meeting::Again => {}
        Meeting::OtherFounders => return Err(Objection::OtherFounders.into()),
        Meeting::OtherDirectory => return Err(Objection::OtherDirectory.into()),
        Meeting::NotMet => return Err(Objection::NotMet.into()),
        Meeting::TooManyStrangers => return Err(Objection::Stranger.into()),
    }
    // This answer tells the peer that it was saved. The peer then tries again.
    if way == OpenedBy::In && own.is_founding() {
        return Err(Objection::Founding.into());
    }
    Ok(())
}

async fn save(own: &impl Greeter, peer: &Identity) -> Result<(), VerificationFailure> {
    let (id, directory) = (peer.id, peer.directory);
    let unmet = |fault| VerificationFailure { objection: Objection::NotNoted, fault };
    // Another connection may have come first.
    match own.note(move |it| it.meet(id, directory)).await.map_err(unmet)? {
        DirectoryMatch::No => {
            let directory = directory.map(tracing::field::display);
            tracing::info!(node = %own.book().me(), peer = %id, directory, "verified this peer for the first time, and saved its directory");
        }
        DirectoryMatch::Same => {}
        DirectoryMatch::Other => return Err(Objection::OtherDirectory.into()),
    }
    Ok(())
}

/// Changes the register. If the register is on disk, a thread that may block writes it. Only one
/// thread does so at a time, however many nodes connect while the disk hangs.
pub(crate) async fn note<T: Send + 'static>(
    shared: &TransportState,
    change: impl FnOnce(&Register) -> Result<T, NotNoted> + Send + 'static,
) -> Result<T, Fault> {
    let register = shared.register.clone();
    if !register.is_on_disk() {
        return change(&register).map_err(|error| Fault::NotNoted(error.to_string()));
    }
    // This is shorter than the limit for a handshake, so that both sides get the reason.
    let turn = Arc::clone(&shared.noting).acquire_owned();
    let turn = timeout(shared.limits.handshake_patience / 2, turn).await;
    let turn = turn
        .map_err(|_| Fault::NotNoted("the disk is still busy with an earlier write".to_owned()))?;
    let written = spawn_blocking(move || {
        let _turn = turn;
        change(&register)
    });
    let written = written.await.map_err(|ended| Fault::NotNoted(ended.to_string()))?;
    written.map_err(|error| Fault::NotNoted(error.to_string()))
}
