//! Keeps a node from all peers of other clusters, on a transport without the built-in handshake. Letters carry what
//! that handshake would, and `peers/founding` has the rules.
//!
//! A node exchanges packets and letters with a peer only after it has read that peer's *card*, and holds the first
//! ones until then. It forgets all cards when it stops, so each new process shows its card before anything else.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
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
use crate::runtime::lock::{PlainFlag, PlainLock, lock};
use crate::storage::record::Payload;

/// The first byte of a letter with a card. `forward/letter.rs` has the other kinds.
const CARD: u8 = 11;
/// The answer of a node with a storage of the program's own. It keeps no founding id, so it is admitted.
pub(super) const NO_CARD: [u8; 1] = [CARD];
/// How often a founder asks the others.
const PAUSE: Duration = Duration::from_millis(100);
/// How long a node waits for a card, and how long a refusal lasts. Release 17 has no cards, so a node without a
/// founding id then admits a silent peer.
const PATIENCE: Duration = Duration::from_secs(1);
/// The most packets and letters that wait for one peer's card.
const MOST_HELD: usize = 16;
/// The least time between two warnings.
const REMINDER: Duration = Duration::from_secs(10);
/// The size of the inboxes behind the check. The transport's own inboxes hold the rest.
const ITEMS: usize = 256;
const BYTES: usize = 16 << 20;

/// Passes on only what comes from this node's cluster, or goes to it.
struct CheckedTransport {
    inner: Arc<dyn Transport>,
    register: Register,
    peers: PlainLock<BTreeMap<NodeId, Contact>>,
    /// Whether the transport was given a card, and whether it has taken one.
    has_tried: PlainFlag,
    has_sent: PlainFlag,
}

enum Contact {
    Asked(Instant, Vec<Item>),
    Admitted,
    Refused(Instant),
}

enum Item {
    PacketOut(Packet),
    LetterOut(Payload),
    PacketIn(Packet),
    LetterIn(Payload),
}

/// The inboxes of the node.
struct Inboxes {
    packets: InboxSender<Packet>,
    letters: InboxSender<(NodeId, Payload)>,
}

/// Puts the check in front of a wire with letters. Its two tasks end when the node drops the inboxes.
pub(crate) fn checked(wire: Wire, register: Register) -> Wire {
    let Wire { transport, packets, letters: Some(letters) } = wire else { return wire };
    let check = Arc::new(CheckedTransport {
        inner: transport,
        register,
        peers: PlainLock::default(),
        has_tried: PlainFlag::default(),
        has_sent: PlainFlag::default(),
    });

    let (packets_in, checked_packets) = inbox(ITEMS, BYTES);
    let (letters_in, checked_letters) = inbox(ITEMS, BYTES);
    let inboxes = Inboxes { packets: packets_in.clone(), letters: letters_in };
    tokio::spawn(Arc::clone(&check).pass_packets(packets, packets_in));
    tokio::spawn(Arc::clone(&check).pass_letters(letters, inboxes));
    Wire { transport: check, packets: checked_packets, letters: Some(checked_letters) }
}

pub(super) fn asks_for_card(letter: &[u8]) -> bool {
    letter.starts_with(&[CARD, u8::from(true)])
}

impl CheckedTransport {
    /// Returns what may pass at once. Otherwise the error says whether the item waits for the peer's card.
    fn admit<T>(&self, peer: NodeId, item: T, hold: fn(T) -> Item) -> Result<T, bool> {
        let mut peers = lock(&self.peers);
        match peers.get_mut(&peer) {
            Some(Contact::Admitted) => return Ok(item),
            Some(Contact::Asked(_, held)) if held.len() < MOST_HELD => held.push(hold(item)),
            Some(_) => return Err(false),
            None => {
                if !self.show_card(peer, true) {
                    return Err(false);
                }
                peers.insert(peer, Contact::Asked(Instant::now(), vec![hold(item)]));
            }
        }
        Err(true)
    }

    /// Passes on what has waited. The lock keeps later items behind it.
    fn release(&self, peer: NodeId, to: &Inboxes) {
        let mut peers = lock(&self.peers);
        let Some(Contact::Asked(_, held)) = peers.insert(peer, Contact::Admitted) else { return };
        for item in held {
            match item {
                Item::PacketOut(packet) => self.inner.send(packet),
                Item::LetterOut(letter) => _ = self.inner.send_letter(peer, letter),
                Item::PacketIn(packet) => _ = to.packets.try_send(packet),
                Item::LetterIn(letter) => _ = to.letters.try_send((peer, letter)),
            }
        }
    }

    fn show_card(&self, to: NodeId, asks: bool) -> bool {
        let card = self.register.notes().card_for(to);
        let letter = postcard::to_vec(&(CARD, asks, card)).expect("all lengths are known");
        let is_sent = self.inner.send_letter(to, letter.into());
        self.has_sent.fetch_or(is_sent, Relaxed);
        self.has_tried.store(true, Relaxed);
        is_sent
    }

    fn remind(&self) {
        self.register.warn_of_founding();
        if self.has_tried.load(Relaxed) && !self.has_sent.load(Relaxed) {
            warn!(
                node = %self.register.notes().me,
                "the transport has sent no letter yet, so this node reaches no peer. If it carries no \
                 letters, set `Wire::letters` to `None`"
            );
        }
    }

    /// The error says why this node refuses the peer.
    async fn read_card(&self, from: NodeId, letter: &[u8], to: &Inboxes) -> Result<(), String> {
        if letter == NO_CARD && !self.register.is_founding() {
            self.admit_without_card(from, to).await;
        }
        let Ok((CARD, asks, card)) = postcard::from_bytes::<(u8, bool, Card)>(letter) else {
            return Ok(());
        };

        let noted = match self.register.notes().read(from, card) {
            Ok(events) => self.note(events).await,
            Err(refusal) => Err(refusal),
        };
        if asks {
            self.show_card(from, false);
        }

        let both = [self.register.belonging(), card.belonging];
        if noted.is_err() {
            lock(&self.peers).insert(from, Contact::Refused(Instant::now()));
        } else if both.iter().all(|it| matches!(it, Belonging::Member(_))) {
            self.release(from, to);
        } else {
            lock(&self.peers).remove(&from);
        }
        noted
    }

    async fn note(&self, events: Vec<FoundingEvent>) -> Result<(), String> {
        let register = self.register.clone();
        let note = move || events.into_iter().try_for_each(|it| register.step(it).map(drop));
        let noted = spawn_blocking(note).await.map_err(|error| error.to_string())?;
        noted.map_err(|error| error.to_string())
    }

    /// Ends the waits and the refusals that have lasted long enough.
    async fn expire(&self, to: &Inboxes) {
        let may_meet_release_17 =
            matches!(self.register.belonging(), Belonging::Joining | Belonging::Member(None));
        let mut silent = Vec::new();
        lock(&self.peers).retain(|peer, contact| match contact {
            Contact::Asked(since, _) if since.elapsed() >= PATIENCE && may_meet_release_17 => {
                silent.push(*peer);
                true
            }
            Contact::Asked(since, _) | Contact::Refused(since) => since.elapsed() < PATIENCE,
            Contact::Admitted => true,
        });

        for peer in silent {
            self.admit_without_card(peer, to).await;
        }
    }

    async fn admit_without_card(&self, peer: NodeId, to: &Inboxes) {
        // This changes no file.
        let _ = self.note(vec![FoundingEvent::Shown(peer, Belonging::Member(None))]).await;
        self.release(peer, to);
    }

    async fn pass_packets(self: Arc<Self>, mut from: Inbox<Packet>, to: InboxSender<Packet>) {
        while let Some(packet) = from.recv_for(&to).await {
            if let Ok(packet) = self.admit(packet.envelope.from, packet, Item::PacketIn) {
                let _ = to.send(packet).await;
            }
        }
    }

    async fn pass_letters(self: Arc<Self>, mut from: Inbox<(NodeId, Payload)>, to: Inboxes) {
        let node = self.register.notes().me;
        let mut rounds = interval(PAUSE);
        let mut next_reminder = Instant::now() + REMINDER;
        let mut next_refusal = Instant::now();
        loop {
            let (peer, letter) = tokio::select! {
                letter = from.recv_for(&to.letters) => match letter {
                    Some(letter) => letter,
                    None => return,
                },
                _ = rounds.tick() => {
                    self.expire(&to).await;
                    self.register.missing_founders().into_iter().for_each(|it| _ = self.show_card(it, true));
                    if is_due(&mut next_reminder) {
                        self.remind();
                    }
                    continue;
                }
            };

            if letter.first() == Some(&CARD) {
                let refusal = self.read_card(peer, &letter, &to).await.err();
                if let Some(why) = refusal.filter(|_| is_due(&mut next_refusal)) {
                    warn!(%node, %peer, why, "this node refuses a peer");
                }
            } else if let Ok(letter) = self.admit(peer, letter, Item::LetterIn) {
                let _ = to.letters.send((peer, letter)).await;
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
        if let Ok(packet) = self.admit(packet.envelope.to, packet, Item::PacketOut) {
            self.inner.send(packet);
        }
    }

    fn send_letter(&self, to: NodeId, letter: Payload) -> bool {
        match self.admit(to, letter, Item::LetterOut) {
            Ok(letter) => self.inner.send_letter(to, letter),
            Err(waits) => waits,
        }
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
