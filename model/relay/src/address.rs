//! Chooses the address on which a page listens, and the requests that it answers.

use std::error::Error;
use std::fmt::{self, Display, Formatter};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

/// Why the Explorer cannot listen on an address, and what to do.
#[derive(Debug)]
pub enum ListenError {
    /// The text is not an address.
    Invalid(String),
    /// Other machines could read and control the Explorer.
    Remote(SocketAddr),
    /// Another program listens on this address.
    Busy(SocketAddr),
    /// The operating system refuses.
    Refused(SocketAddr, io::Error),
}

impl Display for ListenError {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        match self {
            Self::Invalid(text) => write!(
                f,
                "{text} is not an address: give an IP address and a port, such as 127.0.0.1:3000"
            ),
            Self::Remote(at) => write!(
                f,
                "{at} can be reached from other machines, and the Explorer has no password: give a \
                 loopback address such as 127.0.0.1:3000, or add --allow-remote"
            ),
            Self::Busy(at) => write!(
                f,
                "{at} is already in use: choose another port with --address, or port 0 for any free one"
            ),
            Self::Refused(at, error) => {
                write!(f, "cannot listen on {at}: {error}; choose another --address")
            }
        }
    }
}

impl Error for ListenError {}

/// Parses the address.
///
/// # Errors
/// If the text is not an address, or if other machines can reach the address without permission.
pub fn permitted(text: &str, allow_remote: bool) -> Result<SocketAddr, ListenError> {
    let numeric = match text.strip_prefix("localhost:") {
        Some(port) => format!("127.0.0.1:{port}"),
        None => text.to_owned(),
    };
    let asked: SocketAddr = numeric.parse().map_err(|_| ListenError::Invalid(text.to_owned()))?;
    if !asked.ip().is_loopback() && !allow_remote {
        return Err(ListenError::Remote(asked));
    }
    Ok(asked)
}

/// Parses the address and checks that it is free. Port 0 selects any free port.
///
/// # Errors
/// As [`permitted`] and [`listen`].
pub fn choose(text: &str, allow_remote: bool) -> Result<SocketAddr, ListenError> {
    let asked = permitted(text, allow_remote)?;

    // Listen for a moment, to learn the actual port.
    listen(asked)?.local_addr().map_err(|error| ListenError::Refused(asked, error))
}

/// Listens on the address.
///
/// # Errors
/// If the address cannot be used.
pub fn listen(at: SocketAddr) -> Result<TcpListener, ListenError> {
    TcpListener::bind(at).map_err(|error| match error.kind() {
        io::ErrorKind::AddrInUse => ListenError::Busy(at),
        _ => ListenError::Refused(at, error),
    })
}

/// The page's URL for a browser on this machine.
#[must_use]
pub fn url(at: SocketAddr) -> String {
    let ip = match at.ip() {
        ip if !ip.is_unspecified() => ip,
        IpAddr::V4(_) => IpAddr::V4(Ipv4Addr::LOCALHOST),
        IpAddr::V6(_) => IpAddr::V6(Ipv6Addr::LOCALHOST),
    };
    format!("http://{}/", SocketAddr::new(ip, at.port()))
}

/// The answer to a request that [`is_local_host`] refuses.
pub const OTHER_HOST: &str =
    "This page is served to localhost only. Open it there, or start it with --allow-remote.";

/// Whether the `Host` of a request names this machine. A web page of another site can make its own name
/// resolve to a loopback address, but its requests still carry that name.
#[must_use]
pub fn is_local_host(host: &str) -> bool {
    let host = host.trim();
    let name = match host.rsplit_once(':') {
        // An IPv6 address without a port ends in a bracket.
        Some((name, _port)) if !host.ends_with(']') => name,
        _ => host,
    };
    let ip = name.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>();
    name.eq_ignore_ascii_case("localhost") || ip.is_ok_and(|ip| ip.is_loopback())
}
