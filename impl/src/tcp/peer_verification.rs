//! Passes handshakes and introductions to `peers/admission`, and does what it rules. The simulation runs these
//! functions too.

use std::sync::Arc;

use quorate_spec::NodeId;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::fault::Fault;
use super::greeting::{Greeting, Objection, Purpose};
use super::identity::Identity;
use super::link;
use super::shared::TransportState;
use super::status::LinkState;
use crate::peers::admission::{AdmissionEvent, AtAddress, Claimant, Rejection, Ruling};
use crate::peers::founding::FoundingEvent;
use crate::peers::introduction::Introduction;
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

impl Rejection {
    fn objection(self) -> Objection {
        match self {
            Rejection::OtherFounders => Objection::OtherFounders,
            Rejection::OtherDirectory => Objection::OtherDirectory,
            Rejection::NotMet => Objection::NotMet,
            Rejection::Stranger => Objection::Stranger,
            Rejection::Founding => Objection::Founding,
            Rejection::Twin => Objection::SameNode,
        }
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

    /// The process that this node's connection to the peer has reached.
    fn linked(&self, _: NodeId) -> Option<u64> {
        None
    }

    /// The process that answers a new connection at the same address.
    fn probe(&self, _: NodeId) -> impl Future<Output = Option<u64>> + Send {
        async { None }
    }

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

    fn linked(&self, id: NodeId) -> Option<u64> {
        let LinkState::Connected(process) = self.peer(id)?.status().link else { return None };
        Some(process.0)
    }

    /// Opens a connection for snapshots. The peer then ends an older one of that purpose, which loses no data.
    async fn probe(&self, id: NodeId) -> Option<u64> {
        let peer = self.peer(id)?;
        let patience = self.limits.handshake_patience / 4;
        let opened = timeout(patience, link::open(self, &peer, Purpose::Snapshot)).await;
        Some(opened.ok()?.ok()?.incarnation.0)
    }
}

/// Ends the handshake of the caller that has sent `greeting`. Returns the version of the protocol.
pub(crate) async fn take_answer(
    own: &impl Greeter,
    greeting: &Greeting,
    answer: &Greeting,
) -> Result<u8, Fault> {
    // With these reasons, the answer's identity counts. This node saves it before it ends the attempt.
    let rejection = match answer.verdict {
        None => None,
        Some(Objection::NotMet) => Some(Rejection::NotMet),
        Some(Objection::Founding) => Some(Rejection::Founding),
        Some(Objection::SameNode) if answer.sender.id != greeting.sender.id => {
            Some(Rejection::Twin)
        }
        Some(objection) => return Err(Fault::Refused(objection)),
    };

    let version = answer.judge(&greeting.sender).map_err(Fault::TurnedAway)?;
    if answer.sender.id != greeting.to {
        return Err(Fault::TurnedAway(Objection::WrongNode));
    }

    let peer = claimant(own.book(), &answer.sender);
    let has_moved = own.book().has_moved();
    match ruling_on(own, AdmissionEvent::Answered { peer, rejection, has_moved }).await? {
        Ruling::Reject(it) if Some(it) == rejection => Err(Fault::Refused(it.objection())),
        Ruling::Reject(it) => Err(Fault::TurnedAway(it.objection())),
        _ => Ok(version),
    }
}

/// Meets a caller that has proved its id.
pub(crate) async fn meet(own: &impl Greeter, caller: &Identity) -> Result<(), VerificationFailure> {
    let peer = claimant(own.book(), caller);
    let must_answer_first = own.book().must_answer_first(peer.id, peer.directory);
    let mut at = AtAddress { must_answer_first, linked: own.linked(peer.id), probed: None };

    loop {
        match ruling_on(own, AdmissionEvent::Called(peer, at)).await {
            Ok(Ruling::Probe) => at.probed = Some(own.probe(peer.id).await),
            Ok(Ruling::Reject(rejection)) => return Err(rejection.objection().into()),
            Ok(_) => return Ok(()),
            Err(fault) => {
                return Err(VerificationFailure { objection: Objection::NotNoted, fault });
            }
        }
    }
}

/// A caller that was refused with [`Objection::Founding`] says that the cluster has begun with these directories.
pub(crate) async fn take_begun(
    own: &impl Greeter,
    caller: &Identity,
    directories: &[Option<DirectoryId>],
) -> Result<(), Fault> {
    let caller = claimant(own.book(), caller);
    ruling_on(own, AdmissionEvent::Begun(caller, directories)).await?;
    Ok(())
}

/// Takes in a verified peer's introduction. After an error, the connection must end.
pub(crate) async fn take_introduction(
    own: &impl Greeter,
    peer: NodeId,
    said: Introduction,
) -> Result<(), Fault> {
    let is_named = own.book().is_named(peer);
    let ruling = ruling_on(own, AdmissionEvent::Introduced { peer, said: &said, is_named }).await?;
    own.book().learn(peer, said, ruling);
    Ok(())
}

/// Waits until the connections with this peer must end.
pub(crate) async fn disowned(
    shared: &TransportState,
    id: NodeId,
    directory: Option<DirectoryId>,
) -> Fault {
    shared.book.wait_until(|book| book.disowns(id, directory).is_some()).await;
    match shared.book.disowns(id, directory) {
        Some(rejection) => Fault::TurnedAway(rejection.objection()),
        None => Fault::Closed,
    }
}

fn claimant(book: &AddressBook, peer: &Identity) -> Claimant {
    let Identity { id, directory, founders, incarnation, .. } = *peer;
    Claimant { id, directory, founders, process: incarnation.0, has_room: book.has_room_for(id) }
}

/// The ruling on this event, once the register has on its disk what the event requires.
async fn ruling_on(own: &impl Greeter, event: AdmissionEvent<'_>) -> Result<Ruling, Fault> {
    loop {
        let ruling = own.book().admit(event);
        let Ruling::Record(change) = ruling else { return Ok(ruling) };

        let is_saved = own.note(move |register| register.step(change)).await?;
        if is_saved {
            report_saved(own.book().me(), change);
        }
    }
}

fn report_saved(node: NodeId, change: FoundingEvent) {
    match change {
        FoundingEvent::Met(peer, directory) => {
            let directory = directory.map(tracing::field::display);
            tracing::info!(%node, %peer, directory, "verified this peer for the first time, and saved its directory");
        }
        // Only the last confirmation changes the file.
        FoundingEvent::Confirmed(..) => {
            tracing::info!(%node, "all founders have confirmed this node, and it now takes part in the cluster");
        }
        FoundingEvent::Adopted(..) | FoundingEvent::Offered(..) | FoundingEvent::Choice(_) => {}
    }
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
    let patience = shared.limits.handshake_patience / 2;
    let Ok(turn) = timeout(patience, Arc::clone(&shared.noting).acquire_owned()).await else {
        return Err(Fault::NotNoted("the disk is still busy with an earlier write".to_owned()));
    };

    let written = spawn_blocking(move || {
        let _turn = turn;
        change(&register)
    });
    let written = written.await.map_err(|ended| Fault::NotNoted(ended.to_string()))?;
    written.map_err(|error| Fault::NotNoted(error.to_string()))
}
