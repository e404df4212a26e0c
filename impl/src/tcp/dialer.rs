//! Opens TCP connections to a peer that has several addresses, or a name with several addresses.
//!
//! The attempts begin one after the other and run side by side, as in RFC 8305. So a dead address delays
//! the next one only for a moment. A slow name look-up goes on in the background, for a later attempt.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::runtime::lock::{PlainLock, lock};

/// The time between the beginnings of two attempts, unless the first fails sooner.
const HEAD_START: Duration = Duration::from_millis(250);
/// The most addresses of one name that are tried.
const MOST_PER_NAME: usize = 16;

type Found = Result<Vec<SocketAddr>, String>;
type LookUp = fn(String) -> Pin<Box<dyn Future<Output = io::Result<Vec<SocketAddr>>> + Send>>;

/// The outcome of one attempt.
pub(crate) struct Dialed {
    /// The address that the attempt was made for, which may be a name.
    pub(crate) address: String,
    /// Whether the peer has last answered at this very socket.
    pub(crate) is_proven: bool,
    pub(crate) outcome: io::Result<TcpStream>,
}

/// Remembers the look-ups of one peer's names.
pub(crate) struct Dialer {
    names: PlainLock<BTreeMap<String, Name>>,
    /// Where the peer has last answered. It comes first among the addresses of its name.
    proven: PlainLock<Option<SocketAddr>>,
    look_up: LookUp,
    patience: Duration,
}

/// The latest look-up of a name.
#[derive(Clone)]
struct Name {
    /// `None` while the look-up runs.
    found: watch::Receiver<Option<Found>>,
    /// Whether an attempt has had its result.
    is_used: bool,
    /// What the last successful look-up has found.
    earlier: Option<Vec<SocketAddr>>,
}

/// The attempts for one connection. Dropping it ends them.
pub(crate) struct Attempts {
    outcomes: mpsc::UnboundedReceiver<Dialed>,
    _tasks: JoinSet<bool>,
}

impl Attempts {
    /// The next attempt that has ended. `None` after the last one.
    pub(crate) async fn next(&mut self) -> Option<Dialed> {
        self.outcomes.recv().await
    }
}

impl Dialer {
    /// A look-up, and each attempt to connect, may take `patience`.
    pub(crate) fn new(patience: Duration) -> Arc<Dialer> {
        let look_up: LookUp =
            |name| Box::pin(async { Ok(tokio::net::lookup_host(name).await?.collect()) });
        Arc::new(Dialer {
            names: PlainLock::default(),
            proven: PlainLock::default(),
            look_up,
            patience,
        })
    }

    /// The peer has answered at this socket.
    pub(crate) fn prove(&self, socket: SocketAddr) {
        *lock(&self.proven) = Some(socket);
    }

    /// Tries these addresses, in this order.
    pub(crate) fn dial(self: &Arc<Self>, addresses: Vec<String>) -> Attempts {
        lock(&self.names).retain(|name, _| addresses.contains(name));

        let (report, outcomes) = mpsc::unbounded_channel();
        let dialer = Arc::clone(self);
        let mut tasks = JoinSet::new();
        tasks.spawn(staggered(addresses, move |address| {
            Arc::clone(&dialer).dial_one(address, report.clone())
        }));
        Attempts { outcomes, _tasks: tasks }
    }

    /// Returns whether there is a connection.
    async fn dial_one(
        self: Arc<Self>,
        name: String,
        report: mpsc::UnboundedSender<Dialed>,
    ) -> bool {
        let mut found = match self.resolve(&name).await {
            Ok(found) => found,
            Err(error) => {
                let outcome = Err(io::Error::other(error));
                // Nobody listens once another attempt has succeeded.
                let _ = report.send(Dialed { address: name, is_proven: false, outcome });
                return false;
            }
        };

        let proven = *lock(&self.proven);
        found.sort_by_key(|it| Some(*it) != proven);

        let patience = self.patience;
        let attempt = move |socket| {
            let (address, report) = (name.clone(), report.clone());
            async move {
                let outcome = timeout(patience, TcpStream::connect(socket)).await;
                let outcome = outcome.unwrap_or_else(|_| Err(io::Error::other("no answer")));
                let is_connected = outcome.is_ok();
                let _ = report.send(Dialed { address, is_proven: Some(socket) == proven, outcome });
                is_connected
            }
        };
        staggered(found, attempt).await
    }

    /// The addresses of a name. While the look-up is slow or fails, the earlier ones serve.
    async fn resolve(&self, name: &str) -> Found {
        if let Ok(address) = name.parse() {
            return Ok(vec![address]);
        }

        let Name { mut found, earlier, .. } = self.begin_look_up(name);
        let patience = if earlier.is_some() { HEAD_START } else { self.patience };
        let found = timeout(patience, found.wait_for(Option::is_some)).await;
        let Some(found) = found.ok().and_then(|found| found.ok()?.clone()) else {
            return earlier.ok_or_else(|| "the look-up of the name is still running".to_owned());
        };

        if let Some(name) = lock(&self.names).get_mut(name) {
            name.is_used = true;
            if let Ok(addresses) = &found {
                name.earlier = Some(addresses.clone());
            }
        }
        found.or_else(|error| earlier.ok_or(error))
    }

    /// Looks the name up, unless a look-up runs or has a result that nobody has used.
    fn begin_look_up(&self, name: &str) -> Name {
        let mut names = lock(&self.names);
        let last = names.get(name).cloned();
        if let Some(last) = &last
            && !last.is_used
        {
            return last.clone();
        }

        let (report, found) = watch::channel(None);
        let look_up = (self.look_up)(name.to_owned());
        tokio::spawn(async move {
            report.send_replace(Some(match look_up.await {
                Ok(found) if found.is_empty() => Err("the name has no address".to_owned()),
                Ok(found) => Ok(found.into_iter().take(MOST_PER_NAME).collect()),
                Err(error) => Err(error.to_string()),
            }));
        });

        let next = Name { found, is_used: false, earlier: last.and_then(|last| last.earlier) };
        names.insert(name.to_owned(), next.clone());
        next
    }
}

/// Begins an attempt for each item, after the previous one has failed or has had its head start. A connection
/// may lead to the wrong node, so the attempts go on after a success. Returns whether there was one.
async fn staggered<T, F>(items: Vec<T>, attempt: impl Fn(T) -> F) -> bool
where
    F: Future<Output = bool> + Send + 'static,
{
    let mut running = JoinSet::new();
    let mut has_succeeded = false;
    for item in items {
        running.spawn(attempt(item));

        let failed = async {
            while let Some(Ok(true)) = running.join_next().await {
                has_succeeded = true;
                sleep(HEAD_START).await;
            }
        };
        let _ = timeout(HEAD_START, failed).await;
    }
    running.join_all().await.contains(&true) || has_succeeded
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    const LONG: Duration = Duration::from_secs(600);

    /// A name lists its addresses, after a word that says how the look-up behaves.
    fn dialer(patience: Duration) -> Arc<Dialer> {
        static HAS_ANSWERED: AtomicBool = AtomicBool::new(false);
        let look_up: LookUp = |name| {
            Box::pin(async move {
                match name.split(' ').next() {
                    Some("slow") => sleep(Duration::from_millis(300)).await,
                    Some("once") if !HAS_ANSWERED.swap(true, Ordering::Relaxed) => {}
                    Some("once" | "never") => std::future::pending().await,
                    _ => {}
                }
                Ok(name.split(' ').filter_map(|address| address.parse().ok()).collect())
            })
        };
        Arc::new(Dialer {
            names: PlainLock::default(),
            proven: PlainLock::default(),
            look_up,
            patience,
        })
    }

    async fn live() -> io::Result<(TcpListener, SocketAddr)> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        Ok((listener, address))
    }

    /// A port whose queue is full, so that it answers no further connection.
    async fn silent() -> io::Result<(impl Sized, SocketAddr)> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(([127, 0, 0, 1], 0).into())?;
        let (address, listener, mut queued) = (socket.local_addr()?, socket.listen(1)?, Vec::new());
        while let Ok(connected) = timeout(HEAD_START, TcpStream::connect(address)).await {
            queued.push(connected?);
        }
        Ok(((listener, queued), address))
    }

    async fn reached(dialer: &Arc<Dialer>, addresses: &[String]) -> Option<SocketAddr> {
        let mut attempts = dialer.dial(addresses.to_vec());
        loop {
            let next = timeout(LONG / 20, attempts.next()).await.expect("an attempt ends");
            if let Ok(stream) = next?.outcome {
                return stream.peer_addr().ok();
            }
        }
    }

    #[tokio::test]
    async fn a_silent_address_or_name_does_not_keep_the_next_one_from_being_tried() -> io::Result<()>
    {
        let ((_live, live), (_silent, silent)) = (live().await?, silent().await?);
        for addresses in [
            vec![format!("name {silent} {live}")],
            vec![silent.to_string(), live.to_string()],
            vec!["never".to_owned(), live.to_string()],
        ] {
            assert_eq!(reached(&dialer(LONG), &addresses).await, Some(live), "{addresses:?}");
        }
        Ok(())
    }

    #[tokio::test]
    async fn a_look_up_that_outlasts_an_attempt_serves_the_next_one() -> io::Result<()> {
        let (_live, live) = live().await?;
        let (dialer, name) = (dialer(Duration::from_millis(100)), [format!("slow {live}")]);
        let mut attempts = 1;
        while reached(&dialer, &name).await != Some(live) {
            attempts += 1;
            assert!(attempts < 100, "no attempt gets the result");
        }
        Ok(())
    }

    #[tokio::test]
    async fn the_last_result_serves_while_the_name_server_is_silent() -> io::Result<()> {
        let (_live, live) = live().await?;
        let (dialer, name) = (dialer(LONG), [format!("once {live}")]);
        for _ in 0..3 {
            assert_eq!(reached(&dialer, &name).await, Some(live));
        }
        Ok(())
    }
}
