//! Looks whether a process still holds a node's port for clients, which broken links between nodes cannot show.
//!
//! The look sends nothing, so it needs neither the password nor TLS.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

/// Among the addresses of a name, the highest state counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub(super) enum ClientPort {
    /// Nobody has looked, or the address is silent or out of this machine's reach.
    #[default]
    Unknown,
    /// It refuses a connection, or drops it as a dying process and a proxy without its server do.
    Vacant,
    /// It keeps a connection open.
    Held,
}

impl ClientPort {
    /// Takes at most `patience`, and only a vacant port takes less.
    pub(super) async fn look(address: &str, patience: Duration) -> ClientPort {
        let end = Instant::now() + patience;
        let Ok(Ok(sockets)) = timeout_at(end, lookup_host(address)).await else {
            return ClientPort::Unknown;
        };

        let looks = JoinSet::from_iter(sockets.map(|socket| look_at(socket, end)));
        looks.join_all().await.into_iter().max().unwrap_or_default()
    }
}

async fn look_at(socket: SocketAddr, end: Instant) -> ClientPort {
    let stream = match timeout_at(end, TcpStream::connect(socket)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error))
            if matches!(
                error.kind(),
                ErrorKind::ConnectionRefused | ErrorKind::ConnectionReset
            ) =>
        {
            return ClientPort::Vacant;
        }
        _ => return ClientPort::Unknown,
    };

    match timeout_at(end, stream.peek(&mut [0])).await {
        Ok(Ok(0) | Err(_)) => ClientPort::Vacant,
        // A node with too many clients says so.
        Ok(Ok(_)) | Err(_) => ClientPort::Held,
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    const LONG: Duration = Duration::from_secs(600);

    #[tokio::test]
    async fn a_port_is_vacant_only_if_it_refuses_or_drops_a_connection() -> std::io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?.to_string();

        for (greeting, expected) in [("", ClientPort::Vacant), ("-ERR", ClientPort::Held)] {
            let serve = async { listener.accept().await?.0.write_all(greeting.as_bytes()).await };
            let (found, served) = tokio::join!(ClientPort::look(&address, LONG), serve);
            served?;
            assert_eq!(found, expected);
        }
        assert_ne!(ClientPort::look(&address, Duration::from_millis(50)).await, ClientPort::Vacant);

        let unused = TcpSocket::new_v4()?;
        unused.bind(([127, 0, 0, 1], 0).into())?;
        let refusing = unused.local_addr()?.to_string();
        assert_eq!(ClientPort::look(&refusing, LONG).await, ClientPort::Vacant);
        assert_eq!(ClientPort::look("no port", LONG).await, ClientPort::Unknown);
        Ok(())
    }
}
