//! A replicated key-value store of three processes, open to everyone who reaches them.

use quorate::tcp::{Addresses, ClusterId, Security};
use quorate::{
    Begin, Command, Handle, NodeId, ReadLevel, Response, Session, Site, StateMachine, TcpNode,
};
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, OnceCell};
use tokio::time::{sleep, timeout};

/// The map, shared with its readers. To clone it costs nothing.
#[derive(Clone, Default)]
pub(crate) struct Store(tokio::sync::watch::Sender<rpds::RedBlackTreeMapSync<String, String>>);

const USAGE: &str = "usage: kv [found] ID DIRECTORY CLIENTS 1=HOST:PORT 2=HOST:PORT 3=HOST:PORT";
/// The most clients at a time. Each takes a file descriptor, and the node needs some for itself.
const MOST_CLIENTS: usize = 200;
/// Disconnects the client that has been idle for longest, to make room for others.
static CROWDED: Notify = Notify::const_new();
/// The server disconnects a client whose request takes longer. The outcome is unknown then.
const PATIENCE: Duration = Duration::from_secs(10);
/// The most bytes of a line, so that the clients together take at most 200 MiB.
const LONGEST_LINE: usize = 1 << 20;

impl Store {
    /// Performs `set KEY VALUE` or `del KEY`, and gives the value before.
    fn perform(&self, line: &str) -> Response {
        let (verb, rest) = line.split_once(' ').unwrap_or_default();
        let (key, text) = rest.split_once(' ').unwrap_or((rest, ""));
        let map = self.0.borrow().clone();
        let new = if verb == "set" { map.insert(key.into(), text.into()) } else { map.remove(key) };
        self.0.send_replace(new).get(key).cloned().unwrap_or_default().into_bytes()
    }
}

impl StateMachine for Store {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        commands.iter().map(|it| self.perform(&String::from_utf8_lossy(it.bytes))).collect()
    }
    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let map = self.0.borrow().clone();
        move |out: &mut dyn Write| Ok(serde_json::to_writer(out, &map)?)
    }
    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        self.0.send_replace(serde_json::from_str(&io::read_to_string(state)?)?);
        Ok(())
    }
}

fn main() -> std::process::ExitCode {
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).init();
    let Err(error) = run(&std::env::args().skip(1).collect::<Vec<_>>());
    eprintln!("error: {error}");
    std::process::ExitCode::FAILURE
}

#[tokio::main]
pub(crate) async fn run(args: &[String]) -> Result<!, Box<dyn std::error::Error>> {
    // Only the first start founds the cluster. Later, an empty directory is a mistake.
    let founds = args.first().is_some_and(|it| it == "found");
    let [id, directory, clients, list @ ..] = &args[usize::from(founds)..] else {
        return Err(USAGE.into());
    };
    let id = NodeId(id.parse().map_err(|_| format!("{id} is not an id, a number. {USAGE}"))?);
    let mut peers = std::collections::BTreeMap::new();
    for entry in list {
        let (id, at) = entry.split_once('=').unwrap_or_default();
        let port = at.rsplit_once(':').and_then(|it| it.1.parse::<u16>().ok());
        let id = port.and(id.parse().ok()).ok_or_else(|| format!("{entry} is not ID=HOST:PORT"))?;
        peers.insert(NodeId(id), at).map_or(Ok(()), |_| Err(format!("id {id} is listed twice")))?;
    }
    let begin = if founds { Begin::found(peers.keys().copied()) } else { Begin::Resume };
    let peers = Addresses::new(peers);
    let listen = peers.of(id).ok_or_else(|| format!("node {id} is not in the list. {USAGE}"))?;
    let bound = TcpListener::bind(clients).await;
    let listener = bound.map_err(|it| format!("the address for clients, {clients}: {it}"))?;
    let (cluster, directory, store) = (ClusterId::new("kv")?, directory.into(), Store::default());
    let site = Site { cluster, directory, listen, peers, security: Security::Open, begin };
    let node = TcpNode::open(id, site, store.clone()).await?;
    println!("node {id} runs: set KEY VALUE, get KEY and del KEY on {}", listener.local_addr()?);
    // All clients share one session. A session for each would make other sessions expire.
    let session = Arc::new(OnceCell::new());
    let mut served = tokio::task::JoinSet::new();
    loop {
        let serve = |client| serve(node.handle().clone(), session.clone(), store.clone(), client);
        tokio::select! {
            accepted = listener.accept(), if served.len() < MOST_CLIENTS => match accepted {
                Ok((client, _)) => {
                    served.spawn(serve(client));
                    if served.len() == MOST_CLIENTS {
                        CROWDED.notify_one();
                    }
                }
                Err(error) => {
                    eprintln!("cannot accept a client, trying again: {error}");
                    CROWDED.notify_one();
                    sleep(Duration::from_millis(100)).await;
                }
            },
            Some(_) = served.join_next() => {}
            reason = node.handle().stopped() => return Err(reason.into()),
        }
    }
}

/// Answers the lines of one client, in a session: what it asks for happens once.
async fn serve(
    node: Handle,
    session: Arc<OnceCell<Session>>,
    store: Store,
    client: TcpStream,
) -> io::Result<()> {
    let mut client = BufReader::new(client);
    let session = match timeout(PATIENCE, session.get_or_try_init(|| node.open_session())).await? {
        Ok(session) => session,
        Err(error) => return client.write_all(format!("error: {error}\n").as_bytes()).await,
    };
    loop {
        let mut text = String::new();
        let mut limited = (&mut client).take(LONGEST_LINE as u64);
        let length = tokio::select! {
            length = limited.read_line(&mut text) => length?,
            () = CROWDED.notified() => return Ok(()),
        };
        match length {
            0 => return Ok(()),
            LONGEST_LINE => return client.write_all(b"error: the line is too long\n").await,
            _ => {}
        }
        let line = text.lines().next().unwrap_or_default();
        let answered = async {
            let answer = match line.split_once(' ') {
                Some(("get", key)) => match node.read(ReadLevel::ReadIndex).await {
                    Ok(_) => store.0.borrow().get(key).cloned().unwrap_or_default(),
                    Err(error) => format!("error: {error}"),
                },
                Some(("set" | "del", _)) => match session.propose(&node, line).await {
                    Ok(applied) => String::from_utf8_lossy(&applied.response).into_owned(),
                    Err(error) => format!("error: {error}"),
                },
                _ => "error: it is none of set KEY VALUE, get KEY, del KEY".to_owned(),
            };
            client.write_all((answer + "\n").as_bytes()).await
        };
        timeout(PATIENCE, answered).await??;
    }
}
