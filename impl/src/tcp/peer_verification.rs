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
use crate::peers::founding::{Belonging, FoundingEvent};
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
            Rejection::OtherFounding => Objection::OtherFounding,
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

/// Ends the handshake of the caller that has sent `greeting`. Returns the version of the protocol. A peer of
/// release 17 has `shown` nothing.
pub(crate) async fn take_answer(
    own: &impl Greeter,
    greeting: &Greeting,
    answer: &Greeting,
    shown: Option<Belonging>,
) -> Result<u8, Fault> {
    // With these reasons, the answer's identity counts. This node saves it before it ends the attempt.
    let rejection = match answer.verdict {
        None => None,
        Some(Objection::NotMet) => Some(Rejection::NotMet),
        Some(Objection::Founding) => Some(Rejection::Founding),
        Some(Objection::SameNode) if answer.sender.id != greeting.sender.id => {
            Some(Rejection::Twin)
        }
        Some(Objection::OtherFounding) if let Some(shown) = shown => {
            return Err(other_founding(own.book(), shown));
        }
        Some(objection) => return Err(Fault::Refused(objection)),
    };

    let version = answer.judge(&greeting.sender).map_err(Fault::TurnedAway)?;
    if answer.sender.id != greeting.to {
        return Err(Fault::TurnedAway(Objection::WrongNode));
    }

    let peer = claimant(own.book(), &answer.sender, shown).map_err(Fault::TurnedAway)?;
    let has_moved = own.book().has_moved();
    match ruling_on(own, AdmissionEvent::Answered { peer, rejection, has_moved }).await? {
        Ruling::Reject(Rejection::OtherFounding) => Err(other_founding(own.book(), peer.belonging)),
        Ruling::Reject(it) if Some(it) == rejection => Err(Fault::Refused(it.objection())),
        Ruling::Reject(it) => Err(Fault::TurnedAway(it.objection())),
        _ => Ok(version),
    }
}

/// Meets a caller that has proved its id.
pub(crate) async fn meet(
    own: &impl Greeter,
    caller: &Identity,
    shown: Option<Belonging>,
) -> Result<(), VerificationFailure> {
    let peer = claimant(own.book(), caller, shown)?;
    let must_answer_first = own.book().must_answer_first(peer.id, peer.directory);
    let mut at = AtAddress { must_answer_first, linked: own.linked(peer.id), probed: None };

    loop {
        match ruling_on(own, AdmissionEvent::Called(peer, at)).await {
            Ok(Ruling::Probe) => at.probed = Some(own.probe(peer.id).await),
            Ok(Ruling::Reject(Rejection::OtherFounding)) => {
                let fault = other_founding(own.book(), peer.belonging);
                return Err(VerificationFailure { objection: Objection::OtherFounding, fault });
            }
            Ok(Ruling::Reject(rejection)) => return Err(rejection.objection().into()),
            Ok(_) => return Ok(()),
            Err(fault) => {
                return Err(VerificationFailure { objection: Objection::NotNoted, fault });
            }
        }
    }
}

fn other_founding(book: &AddressBook, other: Belonging) -> Fault {
    match (book.register().belonging(), other) {
        (Belonging::Member(own), Belonging::Member(other)) => Fault::OtherFounding { own, other },
        (Belonging::Member(Some(founding)), _) => Fault::OnlyOneFounded { founding, is_own: true },
        (_, Belonging::Member(Some(founding))) => Fault::OnlyOneFounded { founding, is_own: false },
        // Two founders have met a third one on different directories.
        _ => Fault::TurnedAway(Objection::OtherDirectory),
    }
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

/// Whether both sides of a handshake have yet to join a cluster. They may join different ones.
pub(crate) fn is_early(shared: &TransportState, shown: Option<Belonging>) -> bool {
    shown == Some(Belonging::Joining) && shared.register.belonging() == Belonging::Joining
}

/// Waits until a connection with this peer must end. An early one needs a new handshake once this node has joined.
pub(crate) async fn disowned(
    shared: &TransportState,
    id: NodeId,
    directory: Option<DirectoryId>,
    is_early: bool,
) -> Fault {
    let has_joined = || is_early && shared.register.belonging() != Belonging::Joining;
    shared.book.wait_until(|book| book.disowns(id, directory).is_some() || has_joined()).await;
    match shared.book.disowns(id, directory) {
        Some(rejection) => Fault::TurnedAway(rejection.objection()),
        None => Fault::Closed,
    }
}

/// Refuses a peer of release 17, unless this node's cluster may still have such members.
fn claimant(
    book: &AddressBook,
    peer: &Identity,
    shown: Option<Belonging>,
) -> Result<Claimant, Objection> {
    let belonging = match (shown, book.register().belonging()) {
        (Some(shown), _) => shown,
        (None, Belonging::Joining | Belonging::Member(None)) => Belonging::Member(None),
        (None, _) => return Err(Objection::Version),
    };

    let Identity { id, directory, founders, incarnation, .. } = *peer;
    let has_room = book.has_room_for(id);
    Ok(Claimant { id, directory, founders, belonging, process: incarnation.0, has_room })
}

/// The ruling on this event, once the register has on its disk what the event requires.
async fn ruling_on(own: &impl Greeter, event: AdmissionEvent<'_>) -> Result<Ruling, Fault> {
    loop {
        let ruling = own.book().admit(event);
        let Ruling::Record(change) = ruling else { return Ok(ruling) };

        let is_saved = own.note(move |register| register.step(change)).await?;
        if is_saved && let FoundingEvent::Met(peer, directory) = change {
            let node = own.book().me();
            let directory = directory.map(tracing::field::display);
            tracing::info!(%node, %peer, directory, "verified this peer for the first time, and saved its directory");
        }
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
