//! A replicated SQLite database of notes, with backups. `store.rs` is the state machine.
//!
//! ```text
//! cargo run -p quorate-stores --bin sqlite -- CLUSTER DIRECTORY BEGIN ID=HOST:PORT...
//! ```
//!
//! The first address is this node's. `BEGIN` is `resume`, except at the first start:
//!
//! * `found` founds a cluster of the listed nodes, with the rows that `DIRECTORY/notes.db` already has.
//! * `from=FILE` founds it from an export.
//! * `join` waits until a member adds this node.
//!
//! The node reads requests from its standard input, and stops at their end.

pub(crate) mod store;

use std::error::Error;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use quorate::tcp::{Addresses, ClusterId, Security};
use quorate::{Begin, Builder, Handle, NodeId, ReadLevel, Session, Site, TcpNode};
use tokio::sync::{OnceCell, mpsc};

use self::store::Store;

const USAGE: &str = "usage: sqlite CLUSTER DIRECTORY found|from=FILE|join|resume ID=HOST:PORT...";
const REQUESTS: &str =
    "the requests are `add TEXT`, `list`, `export FILE` and `member ID=HOST:PORT`";
const PATIENCE: Duration = Duration::from_secs(60);

fn main() -> ExitCode {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let Err(error) = run(&std::env::args().skip(1).collect::<Vec<_>>()) else {
        return ExitCode::SUCCESS;
    };
    eprintln!("{error}");
    ExitCode::FAILURE
}

#[tokio::main]
pub(crate) async fn run(arguments: &[String]) -> Result<(), Box<dyn Error>> {
    let (node, store) = open(arguments).await?;
    // All writes share one session. A session for each would make other sessions expire.
    let session = OnceCell::new();
    let (lines, mut requests) = mpsc::channel(1);
    std::thread::spawn(move || {
        std::io::stdin().lines().map_while(Result::ok).try_for_each(|it| lines.blocking_send(it))
    });
    loop {
        let request = tokio::select! {
            reason = node.handle().stopped() => return Err(reason.into()),
            request = requests.recv() => request,
        };
        let Some(request) = request else { break };
        let answer = answer(node.handle(), &session, &store, &request);
        match tokio::time::timeout(PATIENCE, answer).await {
            Ok(Ok(answer)) => println!("{answer}"),
            Ok(Err(error)) => println!("error: {error}"),
            Err(_) => println!("error: no answer within a minute, so the outcome is unknown"),
        }
    }
    node.shutdown().await;
    Ok(())
}

async fn open(arguments: &[String]) -> Result<(TcpNode, Store), Box<dyn Error>> {
    let [cluster, directory, begin, nodes @ ..] = arguments else { return Err(USAGE.into()) };
    let nodes = nodes.iter().map(|it| member(it)).collect::<Result<Vec<_>, _>>()?;
    let (id, listen) = nodes.first().cloned().ok_or(USAGE)?;
    let found = Begin::found(nodes.iter().map(|(id, _)| *id));
    let (builder, begin) = match (begin.as_str(), begin.strip_prefix("from=")) {
        ("found", _) => (Builder::new(id), found),
        ("resume", _) => (Builder::new(id), Begin::Resume),
        ("join", _) => (Builder::new(id), Begin::Join),
        (_, Some(file)) => (Builder::new(id).found_from_export(file), found),
        _ => return Err(USAGE.into()),
    };
    let site = Site {
        cluster: ClusterId::new(cluster)?,
        directory: Path::new(directory).join("node"),
        listen,
        peers: Addresses::new(nodes),
        security: Security::Open,
        begin,
    };
    std::fs::create_dir_all(directory)?;
    let store = Store::open(&Path::new(directory).join("notes.db"))?;
    Ok((builder.open(site, store.clone()).await?, store))
}

fn member(text: &str) -> Result<(NodeId, String), String> {
    let parsed =
        text.split_once('=').and_then(|(id, at)| Some((NodeId(id.parse().ok()?), at.into())));
    parsed.ok_or_else(|| format!("{text} is not ID=HOST:PORT"))
}

async fn answer(
    node: &Handle,
    session: &OnceCell<Session>,
    store: &Store,
    request: &str,
) -> Result<String, Box<dyn Error>> {
    match request.split_once(' ').unwrap_or((request, "")) {
        ("add", text) => {
            let deadline = Instant::now() + PATIENCE;
            let session = session.get_or_try_init(|| node.open_session_until(deadline)).await?;
            let applied = session.propose_until(node, text, deadline).await?;
            Ok(format!("note {}", String::from_utf8_lossy(&applied.response)))
        }
        ("list", "") => {
            node.read(ReadLevel::ReadIndex).await?;
            let store = store.clone();
            Ok(format!("notes {:?}", tokio::task::spawn_blocking(move || store.notes()).await??))
        }
        ("export", file) if !file.is_empty() => {
            Ok(format!("exported entry {}", node.export(ReadLevel::ReadIndex, file).await?.index))
        }
        ("member", new) => {
            let (id, address) = member(new)?;
            node.add_member(id, address).await?;
            Ok(format!("node {id} is a member"))
        }
        _ => Err(REQUESTS.into()),
    }
}
