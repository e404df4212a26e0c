//! Decides with whom a node deals that has no TLS and trusts no network: only with its own machine.
//!
//! The port for nodes asks for no password. So a node with a password also refuses the other users of its
//! machine, who could otherwise pose as a node. Only Linux says who owns the other end of a connection.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use rustix::process::geteuid;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::exposure::{NODES_NEED_TLS, is_loopback};

/// A socket has no owner until its program has accepted it. The pauses before each look, in milliseconds.
const PAUSES: [u64; 5] = [0, 5, 50, 250, 1_000];

/// Judges a connection to or from another node, by its two ends.
pub(super) async fn judge(
    own: SocketAddr,
    other: SocketAddr,
    has_password: bool,
) -> Result<(), String> {
    if !is_loopback(&other) {
        return Err(format!("{other} is no loopback address. {NODES_NEED_TLS}"));
    }
    if !has_password || !cfg!(target_os = "linux") {
        return Ok(());
    }

    match wait_for_owner(other, own).await {
        // Root can read the node's files anyway.
        Ok(Some(user)) if user == geteuid().as_raw() || user == 0 => Ok(()),
        Ok(Some(user)) => Err(format!(
            "{other} belongs to the user {user}, who would need no password here. Run all nodes as one \
             user, or use TLS, or set --trust-node-network"
        )),
        Ok(None) => Err(format!("no running program of this machine has the socket at {other}")),
        Err(error) => Err(format!(
            "cannot read in /proc/self/net who owns {other}: {error}. Use TLS, or set --trust-node-network"
        )),
    }
}

/// The user whose program has the socket with these ends, if one accepts it within about a second.
pub(crate) async fn wait_for_owner(
    local: SocketAddr,
    remote: SocketAddr,
) -> io::Result<Option<u32>> {
    // A flood of connections takes only one thread.
    static TURN: Semaphore = Semaphore::const_new(1);

    for pause in PAUSES {
        sleep(Duration::from_millis(pause)).await;
        let turn = TURN.acquire().await.map_err(io::Error::other)?;
        let look = spawn_blocking(move || {
            let _turn = turn;
            owner(local, remote)
        });
        if let Some(user) = look.await?? {
            return Ok(Some(user));
        }
    }
    Ok(None)
}

/// The user of the socket with these ends.
fn owner(local: SocketAddr, remote: SocketAddr) -> io::Result<Option<u32>> {
    let ends = [local, remote].map(|it| (it.ip().to_canonical(), it.port()));
    for table in ["tcp", "tcp6"] {
        let file = match File::open(format!("/proc/self/net/{table}")) {
            Err(error) if table == "tcp6" && error.kind() == io::ErrorKind::NotFound => continue,
            file => file?,
        };
        for row in BufReader::new(file).lines() {
            if let Some(user) = owner_in_row(&row?, ends) {
                return Ok(Some(user));
            }
        }
    }
    Ok(None)
}

fn owner_in_row(row: &str, ends: [(IpAddr, u16); 2]) -> Option<u32> {
    let fields: Vec<&str> = row.split_whitespace().collect();
    let [_, local, remote, _, _, _, _, user, _, inode, ..] = fields[..] else { return None };

    // A socket that its program has closed has no inode, and may seem to belong to root.
    let is_it = inode != "0" && [end(local)?, end(remote)?] == ends;
    user.parse().ok().filter(|_| is_it)
}

/// Linux prints an address as words of 32 bits, in the processor's order of bytes.
fn end(text: &str) -> Option<(IpAddr, u16)> {
    let (host, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for at in (0..host.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(host.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    }

    let ip = match <[u8; 4]>::try_from(&bytes[..]) {
        Ok(short) => IpAddr::from(short),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(&bytes[..]).ok()?),
    };
    Some((ip.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_socket_has_an_owner_only_while_a_program_holds_it() -> io::Result<()> {
        for address in ["127.0.0.1:0", "[::1]:0", "[::ffff:127.0.0.1]:0"] {
            let listener = match TcpListener::bind(address) {
                Err(_) if address.starts_with('[') => continue,
                listener => listener?,
            };
            let client = TcpStream::connect(listener.local_addr()?)?;
            let near = client.local_addr()?;
            let far = client.peer_addr()?;
            assert_eq!(owner(far, near)?, None, "{address}");

            let _accepted = listener.accept()?;
            // A table that changes while it is read can skip a row.
            let found = |one, other| (0..100).find_map(|_| owner(one, other).ok()?);
            assert_eq!([found(near, far), found(far, near)], [Some(geteuid().as_raw()); 2]);
        }
        Ok(())
    }

    #[test]
    fn a_closed_socket_does_not_pass_for_one_of_root() {
        let host = format!("{:08X}", u32::from_ne_bytes([127, 0, 0, 1]));
        let row = |inode| format!("1: {host}:0010 {host}:0020 05 0:0 0:0 0 0 0 {inode} 3");
        let ends = [16, 32].map(|port| (IpAddr::from([127, 0, 0, 1]), port));
        assert_eq!([0, 7].map(|inode| owner_in_row(&row(inode), ends)), [None, Some(0)]);
    }
}
