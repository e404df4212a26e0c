//! Keeps a node from all peers of other clusters, on a transport without the built-in handshake. Letters carry what
//! that handshake would, and `peers/founding` has the rules.
//!
//! A member exchanges packets and letters with a peer only after it has seen that peer's *card*. It forgets all cards
//! when it stops, so each new process shows its card before it says or takes anything else.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use quorate_spec::NodeId;
use tokio::sync::broadcast;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, interval};
use tracing::warn;

use super::{Disconnection, Inbox, InboxSender, Packet, Traffic, Transport, Wire, inbox};
use crate::peers::Register;
use crate::peers::card::Card;
use crate::peers::founding::{Belonging, FoundingEvent};
use crate::runtime::lock::lock;
use crate::storage::record::Payload;

/// The first byte of a letter with a card. `forward/letter.rs` has the other kinds.
const CARD: u8 = 11;
/// How often a founder asks the others.
const PAUSE: Duration = Duration::from_millis(20);
/// The least time between two warnings.
const REMINDER: Duration = Duration::from_secs(10);
/// The size of the inboxes behind the check. The transport's own inboxes hold the rest.
const ITEMS: usize = 256;
const BYTES: usize = 16 << 20;

/// Passes on only what comes from this node's cluster, or goes to it.
struct CheckedTransport {
    inner: Arc<dyn Transport>,
    register: Register,
    admitted: Mutex<BTreeSet<NodeId>>,
}

/// Puts the check in front of a wire with letters. Its two tasks end when the node drops the inboxes.
pub(crate) fn checked(wire: Wire, register: Register) -> Wire {
    let Wire { transport, packets, letters: Some(letters) } = wire else { return wire };
    let check =
        Arc::new(CheckedTransport { inner: transport, register, admitted: Mutex::default() });

    let (packets_in, checked_packets) = inbox(ITEMS, BYTES);
    let (letters_in, checked_letters) = inbox(ITEMS, BYTES);
    tokio::spawn(Arc::clone(&check).pass_packets(packets, packets_in));
    tokio::spawn(Arc::clone(&check).pass_letters(letters, letters_in));
    Wire { transport: check, packets: checked_packets, letters: Some(checked_letters) }
}

impl CheckedTransport {
    /// Asks for the peer's card if that is missing.
    fn admits(&self, peer: NodeId) -> bool {
        if lock(&self.admitted).contains(&peer) {
            return true;
        }
        match self.register.belonging() {
            // A member with an id has shown its card before it sends anything else.
            Belonging::Joining => {}
            // The peer may run release 17, which has no cards.
            Belonging::Member(None) => _ = lock(&self.admitted).insert(peer),
            _ => {
                self.show_card(peer, true);
                return false;
            }
        }
        true
    }

    fn show_card(&self, to: NodeId, asks: bool) {
        let card = self.register.notes().card_for(to);
        let letter = postcard::to_vec(&(CARD, asks, card)).expect("all lengths are known");
        self.inner.send_letter(to, letter.into());
    }

    /// The error says why this node refuses the peer.
    async fn read_card(&self, from: NodeId, letter: &[u8]) -> Result<(), String> {
        let Ok((CARD, asks, card)) = postcard::from_bytes::<(u8, bool, Card)>(letter) else {
            return Ok(());
        };

        let noted = match self.register.notes().read(from, card) {
            Ok(events) => self.note(events).await,
            Err(refusal) => Err(refusal),
        };
        let are_members = [self.register.belonging(), card.belonging]
            .iter()
            .all(|it| matches!(it, Belonging::Member(_)));
        if noted.is_ok() && are_members {
            lock(&self.admitted).insert(from);
        } else {
            lock(&self.admitted).remove(&from);
        }

        if asks {
            self.show_card(from, false);
        }
        noted
    }

    async fn note(&self, events: Vec<FoundingEvent>) -> Result<(), String> {
        let register = self.register.clone();
        let note = move || events.into_iter().try_for_each(|it| register.step(it).map(drop));
        let noted = spawn_blocking(note).await.map_err(|error| error.to_string())?;
        noted.map_err(|error| error.to_string())
    }

    async fn pass_packets(self: Arc<Self>, mut from: Inbox<Packet>, to: InboxSender<Packet>) {
        while let Some(packet) = from.recv_for(&to).await {
            let peer = packet.envelope.from;
            if self.register.belonging() == Belonging::Joining {
                // The sender has shown no card, so its cluster has no id. This changes no file.
                let _ = self.note(vec![FoundingEvent::Shown(peer, Belonging::Member(None))]).await;
            }
            if self.admits(peer) {
                let _ = to.send(packet).await;
            }
        }
    }

    async fn pass_letters(
        self: Arc<Self>,
        mut from: Inbox<(NodeId, Payload)>,
        to: InboxSender<(NodeId, Payload)>,
    ) {
        let node = self.register.notes().me;
        let mut rounds = interval(PAUSE);
        let mut next_reminder = Instant::now() + REMINDER;
        let mut next_refusal = Instant::now();
        loop {
            let (peer, letter) = tokio::select! {
                letter = from.recv_for(&to) => match letter {
                    Some(letter) => letter,
                    None => return,
                },
                _ = rounds.tick(), if self.register.is_founding() => {
                    self.register.missing_founders().into_iter().for_each(|it| self.show_card(it, true));
                    if is_due(&mut next_reminder) {
                        self.register.warn_of_founding();
                    }
                    continue;
                }
            };

            if letter.first() == Some(&CARD) {
                let refusal = self.read_card(peer, &letter).await.err();
                if let Some(why) = refusal.filter(|_| is_due(&mut next_refusal)) {
                    warn!(%node, %peer, why, "this node refuses a peer");
                }
            } else if self.admits(peer) {
                let _ = to.send((peer, letter)).await;
            }
        }
    }
}

fn is_due(next: &mut Instant) -> bool {
    let now = Instant::now();
    let is_due = now >= *next;
    if is_due {
        *next = now + REMINDER;
    }
    is_due
}

impl Transport for CheckedTransport {
    fn send(&self, packet: Packet) {
        if self.admits(packet.envelope.to) {
            self.inner.send(packet);
        }
    }

    fn send_letter(&self, to: NodeId, letter: Payload) -> bool {
        self.admits(to) && self.inner.send_letter(to, letter)
    }

    fn knows(&self, id: NodeId) -> bool {
        self.inner.knows(id)
    }

    fn is_congested(&self, to: NodeId) -> bool {
        self.inner.is_congested(to)
    }

    fn moved(&self, to: NodeId) -> u64 {
        self.inner.moved(to)
    }

    fn watch_connection(&self, with: NodeId) -> Option<Disconnection> {
        self.inner.watch_connection(with)
    }

    fn lost_peers(&self) -> Option<broadcast::Receiver<NodeId>> {
        self.inner.lost_peers()
    }

    fn traffic(&self) -> Traffic {
        self.inner.traffic()
    }

    fn certificate_expires(&self) -> Option<SystemTime> {
        self.inner.certificate_expires()
    }

    fn address_book(&self) -> Option<crate::peers::AddressBook> {
        self.inner.address_book()
    }
}
