//! A list of notes that three processes replicate. `docs/embed/tutorial.md` explains it.

use std::error::Error;
use std::io::{self, Write};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use quorate::tcp::{Addresses, ClusterId, Security};
use quorate::{Begin, Builder, NodeId, Replica, Site, State};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

type Outcome<T> = Result<T, Box<dyn Error + Send + Sync>>;

const USAGE: &str = "usage: notes ID found|serve|list|leader, or notes ID add TEXT";
const PATIENCE: Duration = Duration::from_secs(30);
const LONGEST_REQUEST: u64 = 4_096;

/// The replicated state. Every node has a copy.
#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
struct Notes {
    list: Vec<String>,
}

impl State for Notes {
    type Command = String;
    type Answer = usize;

    fn apply(&mut self, note: String) -> usize {
        self.list.push(note);
        self.list.len()
    }
}

#[tokio::main]
async fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let outcome = match (words.first().map(|id| id.parse()), words.get(1..)) {
        // Only the first start founds the cluster. Later, an empty directory is a mistake.
        (Some(Ok(id @ 1..=3)), Some([verb])) if verb == "found" => {
            serve(id, Begin::found([1, 2, 3].map(NodeId))).await
        }
        (Some(Ok(id @ 1..=3)), Some([verb])) if verb == "serve" => serve(id, Begin::Resume).await,
        (Some(Ok(id @ 1..=3)), Some(request)) => ask(id, &request.join(" ")).await,
        _ => Err(USAGE.into()),
    };
    let Err(error) = outcome else { return ExitCode::SUCCESS };
    eprintln!("error: {error}");
    ExitCode::FAILURE
}

/// Node 1 has the port 7101 for nodes, and 7201 for clients.
fn address(ports: u64, id: u64) -> String {
    let host = std::env::var("NOTES_HOST").unwrap_or_else(|_| "127.0.0.1".to_owned());
    format!("{host}:{}", ports + id)
}

/// Runs a node, and answers its clients one after the other: with `+` and a text, or `-` and an error.
async fn serve(id: u64, begin: Begin) -> Outcome<()> {
    let clients = TcpListener::bind(address(7200, id)).await?;
    let site = Site {
        cluster: ClusterId::new("notes")?,
        directory: format!("data/{id}").into(),
        listen: address(7100, id),
        peers: Addresses::new([1, 2, 3].map(|id| (NodeId(id), address(7100, id)))),
        security: Security::Open,
        begin,
    };
    let (notes, node) = Replica::<Notes>::open(Builder::new(NodeId(id)), site).await?;
    loop {
        let (mut client, _) = tokio::select! {
            accepted = clients.accept() => accepted?,
            reason = node.handle().stopped() => return Err(reason.into()),
        };
        let answer = answer(&notes, &mut client).await;
        let answer = answer.map_or_else(|error| format!("-{error}"), |text| format!("+{text}"));
        // A client that has left needs no answer.
        let _ = timeout(PATIENCE, client.write_all(answer.as_bytes())).await;
    }
}

async fn answer(notes: &Replica<Notes>, client: &mut TcpStream) -> Outcome<String> {
    let (mut request, mut client) = (String::new(), client.take(LONGEST_REQUEST));
    if timeout(PATIENCE, client.read_to_string(&mut request)).await?? as u64 == LONGEST_REQUEST {
        return Err("the note is too long".into());
    }
    match request.split_once(' ').unwrap_or((&request, "")) {
        // The write retries across elections, and the note is still added only once.
        ("add", note) if !note.is_empty() => {
            Ok(format!("note {}", notes.write(note.into()).await?))
        }
        // The read sees every note that was acknowledged before.
        ("list", "") => Ok(notes.read(|notes| notes.list.join("\n")).await?),
        ("leader", "") => {
            Ok(timeout(PATIENCE, notes.handle().wait_for_leader()).await??.to_string())
        }
        _ => Err(USAGE.into()),
    }
}

/// Sends a request to a node, and prints the answer. The node may still be starting.
async fn ask(id: u64, request: &str) -> Outcome<()> {
    let (began, mut answer) = (Instant::now(), String::new());
    let mut node = loop {
        match TcpStream::connect(address(7200, id)).await {
            Ok(node) => break node,
            Err(_) if began.elapsed() < PATIENCE => sleep(Duration::from_millis(100)).await,
            Err(error) => return Err(format!("node {id} does not run: {error}").into()),
        }
    };
    node.write_all(request.as_bytes()).await?;
    node.shutdown().await?;
    node.read_to_string(&mut answer).await?;
    match answer.split_at_checked(1) {
        Some(("+", text)) => Ok(writeln!(io::stdout(), "{text}")?),
        Some((_, error)) => Err(error.into()),
        None => Err("the node ended before it answered".into()),
    }
}
