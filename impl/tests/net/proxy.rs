//! A network between two nodes that can be cut, frozen or slowed down, or that breaks each
//! connection after some bytes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

const MIB: u32 = 1 << 20;

/// How the network behaves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Weather {
    /// It forwards everything.
    Fair,
    /// It breaks all connections, including new ones.
    Cut,
    /// Connections stay open, but nothing is forwarded.
    Frozen,
    /// Each connection forwards 1 MiB per second.
    Slow,
}

/// The address of a node, with the network in front of it.
pub(crate) struct Proxy {
    address: String,
    target: watch::Sender<String>,
    weather: watch::Sender<Weather>,
    carried: Arc<AtomicU64>,
    task: AbortHandle,
}

impl Proxy {
    /// Leads to `target`. Each connection breaks after it has forwarded `after` bytes to the
    /// target.
    pub(crate) async fn breaking(target: String, after: u64) -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let address = listener.local_addr().expect("the listener has an address").to_string();
        let weather = watch::Sender::new(Weather::Fair);
        let carried = Arc::new(AtomicU64::new(0));
        let target = watch::Sender::new(target);
        let way = Way {
            target: target.clone(),
            weather: weather.clone(),
            carried: Arc::clone(&carried),
            after,
        };
        let task = tokio::spawn(accept(listener, way)).abort_handle();
        Proxy { address, target, weather, carried, task }
    }

    /// Leads to `target`.
    pub(crate) async fn to(target: String) -> Proxy {
        Proxy::breaking(target, u64::MAX).await
    }

    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    pub(crate) fn turn(&self, weather: Weather) {
        self.weather.send_replace(weather);
    }

    /// The target's machine vanishes, and another one takes its name. Open connections swallow all bytes.
    pub(crate) fn lead_to(&self, target: String) {
        self.target.send_replace(target);
    }

    /// The number of bytes that were forwarded to the target.
    pub(crate) fn carried(&self) -> u64 {
        self.carried.load(Ordering::SeqCst)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Clone)]
struct Way {
    target: watch::Sender<String>,
    weather: watch::Sender<Weather>,
    carried: Arc<AtomicU64>,
    after: u64,
}

async fn accept(listener: TcpListener, way: Way) {
    let mut connections = JoinSet::new();
    loop {
        let Ok((stream, _)) = listener.accept().await else { return };
        connections.spawn(carry(stream, way.clone()));
    }
}

/// Forwards both directions until one of them ends or the network breaks the connection.
async fn carry(near: TcpStream, way: Way) {
    let mut weather = way.weather.subscribe();
    if *weather.borrow_and_update() == Weather::Cut {
        return;
    }
    let mut target = way.target.subscribe();
    let address = target.borrow_and_update().clone();
    let Ok(far) = TcpStream::connect(address).await else { return };
    let ((mut near_in, mut near_out), (mut far_in, mut far_out)) =
        (near.into_split(), far.into_split());
    let there = async {
        let (mut buffer, mut carried, mut weather) =
            (vec![0; 16 << 10], 0, way.weather.subscribe());
        while let Ok(read @ 1..) = near_in.read(&mut buffer).await {
            thaw(&mut weather).await;
            if *weather.borrow() == Weather::Slow {
                tokio::time::sleep(Duration::from_secs(1) * u32::try_from(read).unwrap_or(0) / MIB)
                    .await;
            }
            if far_out.write_all(&buffer[..read]).await.is_err() {
                return;
            }
            way.carried.fetch_add(read as u64, Ordering::SeqCst);
            carried += read as u64;
            if carried >= way.after {
                return;
            }
        }
    };
    let back = async {
        let (mut buffer, mut weather) = (vec![0; 16 << 10], way.weather.subscribe());
        while let Ok(read @ 1..) = far_in.read(&mut buffer).await {
            thaw(&mut weather).await;
            if near_out.write_all(&buffer[..read]).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        biased;
        _ = target.changed() => {}
        _ = weather.wait_for(|weather| *weather == Weather::Cut) => return,
        () = there => return,
        () = back => return,
    }
    let _ = tokio::io::copy(&mut near_in, &mut tokio::io::sink()).await;
}

async fn thaw(weather: &mut watch::Receiver<Weather>) {
    // Cannot fail, because the sender is in `way`, which lives longer.
    let _ = weather.wait_for(|weather| *weather != Weather::Frozen).await;
}
