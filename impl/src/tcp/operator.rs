//! Connections of operators to an admin interface, encrypted with the certificates of the cluster.

use std::io;

use quorate_spec::NodeId;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use super::credentials::has_name;
use super::identity::ClusterId;
use super::tls::{Tls, proves};

/// The name that the certificate of an operator must have.
#[must_use]
pub fn operator_name(cluster: &ClusterId) -> String {
    format!("operator.{cluster}.quorate")
}

impl Tls {
    /// Accepts an operator's connection to an admin interface of this node. The authority must have
    /// signed the operator's certificate, with the name from [`operator_name`]. The connection fails once a
    /// [reload](Tls::reload_authority) takes the trust in that certificate away.
    ///
    /// # Errors
    /// The other side has no such certificate, or the connection broke.
    pub async fn accept_operator(
        &self,
        stream: TcpStream,
        cluster: &ClusterId,
    ) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + 'static> {
        self.accept_named(stream, cluster, None).await
    }

    /// Like [`Tls::accept_operator`], but also accepts the certificate of `node`. Name this node, so that a
    /// command on its machine can use its files.
    ///
    /// # Errors
    /// The other side has neither certificate, or the connection broke.
    pub async fn accept_operator_or_node(
        &self,
        stream: TcpStream,
        cluster: &ClusterId,
        node: NodeId,
    ) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + 'static> {
        self.accept_named(stream, cluster, Some(node)).await
    }

    async fn accept_named(
        &self,
        stream: TcpStream,
        cluster: &ClusterId,
        node: Option<NodeId>,
    ) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + 'static> {
        let stream = self.accept(stream).await.map_err(|(error, _)| error)?;

        let name = operator_name(cluster);
        match stream.shown() {
            Some(shown) if has_name(shown, &name) => Ok(stream),
            Some(shown) if node.is_some_and(|node| proves(shown, cluster, node)) => Ok(stream),
            _ => {
                let what = format!("the client's certificate does not have the name {name}");
                Err(io::Error::new(io::ErrorKind::PermissionDenied, what))
            }
        }
    }

    /// Connects an operator to the admin interface of a node, and checks that the certificate there
    /// belongs to this node.
    ///
    /// # Errors
    /// The other side is another node, refuses this certificate, or the connection broke.
    pub async fn connect_operator(
        &self,
        stream: TcpStream,
        cluster: &ClusterId,
        node: NodeId,
    ) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + 'static> {
        self.connect(stream, cluster, node).await
    }
}
