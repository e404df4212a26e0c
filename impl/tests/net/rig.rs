//! Starts transports on this machine, creates certificates for them, and waits for their events.

use std::sync::Arc;
use std::time::Duration;

use quorate::storage::Payload;
use quorate::tcp::tls::certificate_name;
use quorate::tcp::{
    Arrivals, Fault, LinkState, NetLimits, Security, TcpOptions, TcpTransport, Tls,
};
use quorate::transport::{Inbox, Packet, Transport};
use quorate_spec::{Body, EntryId, Envelope, Index, Instant, Message, NodeId, Term};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DnType,
    IsCa, KeyIdMethod, KeyPair, RevokedCertParams, date_time_ymd,
};

use crate::patience::PATIENCE;
pub(crate) use crate::patience::{eventually, eventually_async, soon};
use crate::settings;
pub(crate) use crate::settings::cluster;

/// Limits with short pauses between attempts to connect.
pub(crate) fn limits() -> NetLimits {
    NetLimits {
        first_backoff: Duration::from_millis(5),
        longest_backoff: Duration::from_millis(40),
        ping_interval: Duration::from_millis(50),
        ..NetLimits::default()
    }
}

pub(crate) fn options(id: u64, security: Security) -> TcpOptions {
    settings::options(id, security, limits())
}

/// A transport with its inboxes.
pub(crate) struct End {
    pub(crate) transport: Arc<TcpTransport>,
    pub(crate) packets: Inbox<Packet>,
    pub(crate) letters: Inbox<(NodeId, Payload)>,
}

impl End {
    pub(crate) async fn start(options: TcpOptions) -> End {
        let (transport, arrivals) =
            TcpTransport::start(options).await.expect("the transport can listen");
        let Arrivals { packets, letters } = arrivals;
        End { transport: Arc::new(transport), packets, letters }
    }

    pub(crate) async fn open(id: u64) -> End {
        End::start(options(id, Security::Open)).await
    }

    pub(crate) fn id(&self) -> NodeId {
        self.transport.identity().id
    }

    pub(crate) fn address(&self) -> String {
        self.transport.listening().to_string()
    }

    /// Tells this node the other one's address.
    pub(crate) fn learn(&self, other: &End) {
        self.transport.addresses().set(other.id(), other.address());
    }

    pub(crate) fn link(&self, to: NodeId) -> Option<LinkState> {
        self.transport.status().peers.get(&to).map(|peer| peer.link.clone())
    }

    /// Waits until the connection to the node is down for a reason that `is` accepts.
    pub(crate) async fn down(&self, to: NodeId, is: impl Fn(&Fault) -> bool) -> Fault {
        let mut last = None;
        let found = async {
            loop {
                last = self.link(to);
                match &last {
                    Some(LinkState::Down(fault)) if is(fault) => return fault.clone(),
                    _ => tokio::time::sleep(Duration::from_millis(2)).await,
                }
            }
        };
        let found = tokio::time::timeout(PATIENCE, found).await;
        found.unwrap_or_else(|_| panic!("the link to node {to} is {last:?}"))
    }

    /// Waits until this node has refused a connection for a reason that `is` accepts.
    pub(crate) async fn turned_away(&self, is: impl Fn(&Fault) -> bool) {
        eventually("a connection is refused", || {
            let last = self.transport.status().last_turned_away;
            last.filter(|(_, fault)| is(fault)).map(drop)
        })
        .await;
    }

    pub(crate) async fn connected(&self, to: NodeId) {
        eventually("the nodes are connected", || {
            matches!(self.link(to), Some(LinkState::Connected(_))).then_some(())
        })
        .await;
    }

    /// Waits until letters can travel to the node and back. The returned future ends when one of the
    /// two connections breaks.
    pub(crate) async fn exchanges_letters(&self, with: NodeId) -> impl Future<Output = ()> + use<> {
        eventually("letters can travel", || self.transport.watch_connection(with)).await
    }

    /// Sends packets until one arrives at the other node, which shows that everything else works.
    pub(crate) async fn reaches(&self, other: &mut End) {
        let (from, to) = (self.id(), other.id());
        let arrives = async {
            loop {
                self.transport.send(packet(from, to, 1));
                let wait = Duration::from_millis(5);
                if let Ok(Some(packet)) = tokio::time::timeout(wait, other.packets.recv()).await
                    && packet.envelope.from == from
                {
                    return;
                }
            }
        };
        soon("a packet arrives", arrives).await;
    }
}

/// Two nodes without TLS that know each other's address.
pub(crate) async fn pair() -> (End, End) {
    let (one, two) = (End::open(1).await, End::open(2).await);
    one.learn(&two);
    two.learn(&one);
    (one, two)
}

/// A small packet with a number.
pub(crate) fn packet(from: NodeId, to: NodeId, number: u64) -> Packet {
    let body = Body::PreVote {
        last: EntryId { term: Term(1), index: Index(number) },
        round: Instant(number),
    };
    let envelope = Envelope { from, to, message: Message::new(Term(2), body) };
    Packet { envelope, records: Vec::new(), state: None }
}

/// A certificate authority for nodes. All roots have the same name, and a certificate has its node's id as its serial
/// number.
pub(crate) struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    pub(crate) fn new() -> Authority {
        let mut params =
            CertificateParams::new(Vec::new()).expect("an empty list of names is valid");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("the system has random numbers");
        Authority(CertifiedIssuer::self_signed(params, key).expect("the certificate can be signed"))
    }

    /// An authority whose certificate this one has signed, with this serial number.
    pub(crate) fn intermediate(&self, serial: u64) -> Authority {
        self.named_intermediate("intermediate", serial)
    }

    pub(crate) fn named_intermediate(&self, name: &str, serial: u64) -> Authority {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        params.serial_number = Some(serial.into());
        let key = KeyPair::generate().expect("the system has random numbers");
        Authority(CertifiedIssuer::signed_by(params, key, &self.0).expect("it can be signed"))
    }

    /// A revocation list with these serial numbers, which expires in this year.
    pub(crate) fn list(&self, serials: &[u64], until: i32) -> String {
        let entry = |serial: &u64| RevokedCertParams {
            serial_number: (*serial).into(),
            revocation_time: date_time_ymd(2000, 1, 1),
            reason_code: Some(rcgen::RevocationReason::KeyCompromise),
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2000, 1, 1),
            next_update: date_time_ymd(until, 1, 1),
            crl_number: 1_u64.into(),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(entry).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&self.0).and_then(|it| it.pem()).expect("the list can be signed")
    }

    /// The node's certificate, together with this authority as the one that the node trusts.
    pub(crate) fn vouches(&self, id: u64) -> Tls {
        self.issues(id, |_| {})
    }

    /// The same, with a changed certificate.
    pub(crate) fn issues(&self, id: u64, change: impl FnOnce(&mut CertificateParams)) -> Tls {
        tls(&self.root_pem(), self.changed_pem(id, change))
    }

    /// A certificate from this authority for a node that also trusts another one.
    pub(crate) fn trusting(&self, id: u64, trusted: &Authority) -> Tls {
        tls(&(self.root_pem() + &trusted.root_pem()), self.pem(id, 4000))
    }

    /// The node's certificate and its key.
    pub(crate) fn pem(&self, id: u64, until: i32) -> (String, String) {
        self.changed_pem(id, |params| params.not_after = date_time_ymd(until, 1, 1))
    }

    pub(crate) fn changed_pem(
        &self,
        id: u64,
        change: impl FnOnce(&mut CertificateParams),
    ) -> (String, String) {
        let name = certificate_name(&cluster(), NodeId(id));
        let mut params = CertificateParams::new(vec![name]).expect("the name is a DNS name");
        params.not_before = date_time_ymd(2000, 1, 1);
        params.not_after = date_time_ymd(4000, 1, 1);
        params.serial_number = Some(id.into());
        change(&mut params);
        let key = KeyPair::generate().expect("the system has random numbers");
        let certificate = params.signed_by(&key, &self.0).expect("the certificate can be signed");
        (certificate.pem(), key.serialize_pem())
    }

    pub(crate) fn root_pem(&self) -> String {
        self.0.pem()
    }
}

pub(crate) fn tls(authority: &str, (chain, key): (String, String)) -> Tls {
    Tls::from_pem(authority.as_bytes(), chain.as_bytes(), key.as_bytes())
        .expect("the key belongs to the certificate")
}
