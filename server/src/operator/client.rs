//! Asks the admin interface of a node.

use std::time::Duration;

use axum::body::Bytes;
use clap::Args;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1;
use hyper::{Method, Request, Response, body::Incoming, header};
use hyper_util::rt::TokioIo;
use quorate::NodeId;
use quorate::tcp::{ClusterId, Security, operator_name};
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::CommandError;
use crate::admin::report::Problem;
use crate::serve::options::TlsFiles;

/// Which cluster a command is for, and how it prints its result.
#[derive(Args, Clone, Debug)]
pub(crate) struct AdminTarget {
    /// The admin address of any node, as HOST:PORT. With certificates, add the node's id: ID=HOST:PORT
    #[arg(long, default_value = "127.0.0.1:8379", value_name = "ADDRESS")]
    admin: String,
    /// The name of the cluster, which is part of its certificates
    #[arg(long, default_value = "quorate", value_name = "NAME")]
    cluster: String,
    /// Prints JSON
    #[arg(long)]
    pub(super) json: bool,
    #[command(flatten)]
    tls: TlsFiles,
}

/// The admin interface of one node, which passes requests on to the others.
pub(super) struct AdminClient {
    security: Security,
    cluster: ClusterId,
    address: String,
    /// Only needed to check the node's certificate.
    id: Option<NodeId>,
}

/// How long a node may take to accept a connection.
const CONNECT: Duration = Duration::from_secs(3);

impl AdminClient {
    pub(super) fn new(target: &AdminTarget) -> Result<AdminClient, CommandError> {
        let (security, cluster) = (target.tls.security()?, ClusterId::new(&target.cluster)?);
        let (id, address) = match target.admin.split_once('=') {
            Some((id, address)) => {
                let id =
                    id.parse().map_err(|_| format!("--admin {id}=…: {id} is no node's number"))?;
                (Some(NodeId(id)), address)
            }
            None => (None, target.admin.as_str()),
        };
        Ok(AdminClient { security, cluster, address: address.to_owned(), id })
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, CommandError> {
        let answer = self.send(Method::GET, path, Bytes::new()).await?;
        Ok(serde_json::from_slice(&answer.into_body().collect().await?.to_bytes())?)
    }

    pub(super) async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: impl Into<Bytes>,
    ) -> Result<T, CommandError> {
        let answer = self.send(Method::POST, path, body.into()).await?;
        Ok(serde_json::from_slice(&answer.into_body().collect().await?.to_bytes())?)
    }

    /// Sends a request, and returns the answer if it is a success.
    pub(super) async fn send(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<Response<Incoming>, CommandError> {
        let address = &self.address;
        let unreachable = |why: String| {
            format!(
                "cannot reach the node at {address}: {why}. Start it, or ask another one with --admin"
            )
        };
        let connected = timeout(CONNECT, TcpStream::connect(address)).await;
        let stream = connected
            .map_err(|_| unreachable("it does not answer".to_owned()))?
            .map_err(|error| unreachable(error.to_string()))?;
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::HOST, address)
            .header(header::CONTENT_TYPE, "application/json")
            .body(Full::new(body))?;
        let failed = |error: CommandError, advice: &str| format!("{address}: {error}. {advice}");
        let answer = match (&self.security, self.id) {
            (Security::Open, _) => exchange(stream, request).await.map_err(|error| {
                failed(error, "Is this the node's --admin address, and does it need certificates?")
            })?,
            (Security::Tls(tls), Some(id)) => {
                let stream =
                    tls.connect_operator(stream, &self.cluster, id).await.map_err(|error| {
                        failed(error.into(), "Check --cluster, and the node's number in --admin")
                    })?;
                exchange(stream, request).await.map_err(|error| {
                    let name = operator_name(&self.cluster);
                    failed(error, &format!("Does your certificate have the name {name}?"))
                })?
            }
            (Security::Tls(_), None) => {
                let error = format!("say which node this is, for example --admin 1={address}");
                return Err(error.into());
            }
        };
        if answer.status().is_success() {
            return Ok(answer);
        }
        let (status, body) = (answer.status(), answer.into_body().collect().await?.to_bytes());
        let problem = serde_json::from_slice(&body).map(|Problem { error }| error);
        Err(problem.unwrap_or_else(|_| format!("{address} answers {status}")).into())
    }
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    request: Request<Full<Bytes>>,
) -> Result<Response<Incoming>, CommandError> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(sender.send_request(request).await?)
}
