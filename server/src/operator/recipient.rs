//! Decides who may get the password at a port on loopback: only a user who can read it anyway.
//!
//! While the node is down, any user of the machine can listen on its port.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::process::geteuid;
use tokio::net::TcpStream;

use crate::serve::neighbours::wait_for_owner;

/// A busy node accepts late. These waits together are shorter than a command's wait for a sign of life.
const WAITS: usize = 3;

/// The users who may get the password: root, this process's user, and the owner of the password's file.
pub(super) struct PasswordRecipients(Vec<u32>);

impl PasswordRecipients {
    pub(super) fn new(password_file: Option<&Path>) -> PasswordRecipients {
        let owner = password_file.and_then(|file| Some(file.metadata().ok()?.uid()));
        PasswordRecipients([0, geteuid().as_raw()].into_iter().chain(owner).collect())
    }

    /// Judges the other end of this connection. An error continues the words "the program at ADDRESS".
    pub(super) async fn check(&self, stream: &TcpStream) -> Result<(), String> {
        // Only Linux says who owns the other end.
        if !cfg!(target_os = "linux") {
            return Ok(());
        }

        match other_user(stream).await {
            Ok(Some(user)) if self.0.contains(&user) => Ok(()),
            Ok(Some(user)) => Err(format!(
                "runs as the user {user}, so the password was not sent. If that is the node's user, run this \
                 command as that user, or give a --password-file that this user owns. Otherwise another \
                 user holds the node's port: stop that program, or ask another node with --admin"
            )),
            Ok(None) => {
                Err("does not answer, or runs in a container, so the password was not sent. Ask \
                             another node with --admin, or run this command in the container"
                    .to_owned())
            }
            Err(error) => {
                Err(format!("has an unknown owner, so the password was not sent: {error}"))
            }
        }
    }
}

async fn other_user(stream: &TcpStream) -> io::Result<Option<u32>> {
    let (own, other) = (stream.local_addr()?, stream.peer_addr()?);
    for _ in 0..WAITS {
        if let Some(user) = wait_for_owner(other, own).await? {
            return Ok(Some(user));
        }
    }
    Ok(None)
}
