//! Asks the admin interface of a node, within a time limit.

use std::io::IsTerminal;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use axum::body::Body;
use clap::Args;
use http_body_util::{BodyExt, Limited};
use hyper::client::conn::http1;
use hyper::{Method, Request, Response, StatusCode, body::Incoming, header};
use hyper_util::rt::TokioIo;
use quorate::NodeId;
use quorate::tcp::{ClusterId, Security, operator_name};
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::recipient::PasswordRecipients;
use super::status::size;
use crate::admin::password::authorization;
use crate::admin::report::{NodeReport, Problem};
use crate::serve::exposure::is_loopback;
use crate::serve::options::address;
use crate::serve::password_file::{PasswordSource, trimmed};
use crate::serve::tls_files::TlsFiles;
use crate::{CommandError, logging};

/// Which cluster a command is for, and how it prints its result.
#[derive(Args, Clone, Debug)]
pub(crate) struct AdminTarget {
    /// The admin address of any node, as HOST:PORT. With certificates, add the node's id: ID=HOST:PORT
    #[arg(long, default_value = "127.0.0.1:8379", value_name = "ADDRESS")]
    admin: String,
    /// Does nothing unless the node belongs to this cluster. Without this flag and without TLS, any
    /// cluster will do. With TLS, certificates must contain the name [default: quorate]
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// Gives up after this time. A node that stops answering ends the command within seconds
    #[arg(long, default_value_t = 3_600, value_name = "SECONDS", value_parser = clap::value_parser!(u32).range(1..))]
    timeout: u32,
    /// Prints JSON
    #[arg(long)]
    pub(super) json: bool,
    #[command(flatten)]
    password: PasswordSource,
    #[command(flatten)]
    tls: TlsFiles,
}

/// The admin interface of one node, which passes requests on to the others.
pub(super) struct AdminClient {
    security: Security,
    /// A header `Authorization` for each password. An error matters only if the node asks for a password.
    authorizations: Result<Vec<String>, String>,
    recipients: PasswordRecipients,
    cluster: ClusterId,
    /// Whether the operator has named the cluster.
    is_named: bool,
    address: String,
    /// Only needed to check the node's certificate.
    id: Option<NodeId>,
    timeout: Duration,
    /// The bytes of a backup that have come or gone.
    pub(super) moved: Arc<AtomicU64>,
}

/// How long a node may take to accept a connection, and to show that it runs.
const CONNECT: Duration = Duration::from_secs(3);
const SIGN_OF_LIFE: Duration = Duration::from_secs(5);
/// The pause between two looks at a node, and between two lines of progress.
const LOOK: Duration = Duration::from_secs(2);
/// The most bytes of an answer in JSON.
const LONGEST_ANSWER: usize = 16 << 20;

impl AdminTarget {
    fn authorizations(&self) -> Result<Vec<String>, String> {
        // With certificates, the node asks for no password.
        if self.tls.authority.is_some() {
            return Ok(Vec::new());
        }

        let text = self.password.read().map_err(|error| error.to_string())?;
        let text =
            text.ok_or("give it with --password-file, or in the variable QUORATE_PASSWORD")?;
        Ok(text.passwords.iter().map(|it| authorization(trimmed(it))).collect())
    }
}

impl AdminClient {
    pub(super) fn new(target: &AdminTarget) -> Result<AdminClient, CommandError> {
        let cluster = ClusterId::new(target.cluster.as_deref().unwrap_or("quorate"))?;
        let (id, host) = match target.admin.split_once('=') {
            Some((id, host)) => {
                let wrong = |_| "--admin: write HOST:PORT, or ID=HOST:PORT with the node's number";
                (Some(NodeId(id.trim().parse().map_err(wrong)?)), host)
            }
            None => (None, target.admin.as_str()),
        };

        Ok(AdminClient {
            security: target.tls.security()?,
            authorizations: target.authorizations(),
            recipients: PasswordRecipients::new(target.password.password_file.as_deref()),
            cluster,
            is_named: target.cluster.is_some(),
            address: address(host).map_err(|error| format!("--admin: {error}"))?,
            id,
            timeout: Duration::from_secs(target.timeout.into()),
            moved: Arc::default(),
        })
    }

    /// Does `work` if the node belongs to the named cluster, and as long as it answers. If that takes long,
    /// shows `doing` and the progress.
    pub(super) async fn supervise<T>(
        &self,
        doing: &str,
        work: impl Future<Output = Result<T, CommandError>>,
    ) -> Result<T, CommandError> {
        let began = Instant::now();
        self.check_node().await?;

        let mut progress = ProgressLine::default();
        let why = tokio::select! {
            biased;
            done = pin!(work) => return done,
            () = self.watch_node(doing, began, &mut progress) => self.silence(),
            () = sleep(self.timeout) => format!("gave up after the {} s of --timeout", self.timeout.as_secs()),
        };
        Err(format!("{why}. A change may still happen: look at `quorate status`").into())
    }

    /// Fails unless the node answers, and belongs to the named cluster.
    async fn check_node(&self) -> Result<(), CommandError> {
        let patience = SIGN_OF_LIFE.min(self.timeout);
        let Ok(report) = timeout(patience, self.get::<NodeReport>("/status")).await else {
            return Err(
                (self.silence() + ". Nothing was done: ask another one with --admin").into()
            );
        };

        let own = report?.cluster;
        let named = self.cluster.as_str();
        if self.is_named && own != named {
            let address = &self.address;
            let wrong =
                format!("the node at {address} belongs to the cluster {own:?}, not {named:?}");
            return Err(format!("{wrong}. Nothing was done: check --admin and --cluster").into());
        }
        Ok(())
    }

    /// Shows the progress until the node stops answering.
    async fn watch_node(&self, doing: &str, began: Instant, progress: &mut ProgressLine) {
        loop {
            sleep(LOOK).await;
            let moved = match self.moved.load(Relaxed) {
                0 => String::new(),
                bytes => format!(", {}", size(bytes)),
            };
            progress.show(&format!("{doing}: {} s{moved}", began.elapsed().as_secs()));

            // Even an error will do. If the node has ended, the work fails by itself.
            let health = self.send_with(&[], Method::GET, "/health", Body::empty());
            if timeout(SIGN_OF_LIFE, health).await.is_err() {
                return;
            }
        }
    }

    fn silence(&self) -> String {
        format!("the node at {} does not answer", self.address)
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, CommandError> {
        json(self.send(Method::GET, path, Body::empty()).await?).await
    }

    pub(super) async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: impl Into<Body>,
    ) -> Result<T, CommandError> {
        json(self.send(Method::POST, path, body.into()).await?).await
    }

    /// Sends a request, and returns the answer if it is a success.
    pub(super) async fn send(
        &self,
        method: Method,
        path: &str,
        body: Body,
    ) -> Result<Response<Incoming>, CommandError> {
        self.send_with(self.authorizations.as_deref().unwrap_or_default(), method, path, body).await
    }

    async fn send_with(
        &self,
        authorizations: &[String],
        method: Method,
        path: &str,
        body: Body,
    ) -> Result<Response<Incoming>, CommandError> {
        let stream = self.connect().await?;
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            // Without TLS, the node accepts no other name.
            .header(header::HOST, "localhost")
            .header(header::CONTENT_TYPE, "application/json");
        // The password travels unencrypted, so it never leaves this machine.
        let is_local = stream.peer_addr().is_ok_and(|it| is_loopback(&it));
        if is_local && !authorizations.is_empty() {
            let judged = self.recipients.check(&stream).await;
            judged.map_err(|why| format!("the program at {} {why}", self.address))?;
            for value in authorizations {
                request = request.header(header::AUTHORIZATION, value);
            }
        }
        let answer = self.exchange_securely(stream, request.body(body)?).await?;

        let status = answer.status();
        if status.is_success() {
            return Ok(answer);
        }
        if status == StatusCode::UNAUTHORIZED {
            return Err(self.lack_of_password(is_local).into());
        }
        match json(answer).await {
            Ok(Problem { error }) => Err(error.into()),
            Err(_) => Err(format!("{} answers {status}", self.address).into()),
        }
    }

    fn lack_of_password(&self, is_local: bool) -> String {
        let why = match &self.authorizations {
            _ if !is_local => {
                "it is sent only to a loopback address. Run this on the node's machine"
            }
            Ok(_) => "the given one is wrong. Check --password-file or QUORATE_PASSWORD",
            Err(why) => why,
        };
        format!("the node at {} needs its password: {why}", self.address)
    }

    async fn connect(&self) -> Result<TcpStream, String> {
        let address = &self.address;
        let why = match timeout(CONNECT, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "it does not answer".to_owned(),
        };
        Err(format!(
            "cannot reach the node at {address}: {why}. Start it, or ask another one with --admin"
        ))
    }

    /// Sends the request, over TLS if the operator has certificates. An error says what to check.
    async fn exchange_securely(
        &self,
        stream: TcpStream,
        request: Request<Body>,
    ) -> Result<Response<Incoming>, String> {
        let address = &self.address;
        let Security::Tls(tls) = &self.security else {
            let advice = "Is this the node's --admin address? If it uses TLS, give an operator's \
                          certificates, for example with --config operator.toml";
            let answer = exchange(stream, request).await;
            return answer.map_err(|error| format!("{address}: {error}. {advice}"));
        };
        let Some(id) = self.id else {
            return Err(format!("say which node this is, as in --admin ID={address}"));
        };

        let stream = tls.connect_operator(stream, &self.cluster, id).await.map_err(|error| {
            let advice = "Check --authority, --cluster, and the node's number in --admin";
            format!("{address}: {error}. {advice}")
        })?;
        exchange(stream, request).await.map_err(|error| {
            let name = operator_name(&self.cluster);
            format!("{address}: {error}. The node may refuse your certificate: it must have the name {name}, \
                 and must not be revoked. The node's log has the reason")
        })
    }
}

/// Shows progress on stderr. On a terminal, each line replaces the one before, and the last one disappears.
#[derive(Default)]
struct ProgressLine {
    is_on_terminal: bool,
}

const ERASE: &str = "\r\x1b[K";

impl ProgressLine {
    fn show(&mut self, text: &str) {
        self.is_on_terminal = std::io::stderr().is_terminal();
        let line = if self.is_on_terminal { format!("{ERASE}{text}") } else { format!("{text}\n") };
        logging::say(&line);
    }
}

/// Writes a line to stderr that the next line of progress does not replace.
pub(super) fn say_above_progress(line: &str) {
    let erase = if std::io::stderr().is_terminal() { ERASE } else { "" };
    logging::say(&format!("{erase}{line}\n"));
}

impl Drop for ProgressLine {
    fn drop(&mut self) {
        if self.is_on_terminal {
            logging::say(ERASE);
            logging::finish();
        }
    }
}

async fn json<T: DeserializeOwned>(answer: Response<Incoming>) -> Result<T, CommandError> {
    let body = Limited::new(answer.into_body(), LONGEST_ANSWER).collect().await?;
    Ok(serde_json::from_slice(&body.to_bytes())?)
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    request: Request<Body>,
) -> Result<Response<Incoming>, CommandError> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(sender.send_request(request).await?)
}
