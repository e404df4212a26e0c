//! Checks passwords, and ends each connection whose password is removed.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use blake3::Hash;
use tokio::sync::Notify;
use tracing::{info, warn};

use super::password_file::{LONGEST_PASSWORD, PasswordSource, PasswordText, trimmed};
use crate::CommandError;

/// The passwords of a node that has any.
pub(crate) struct Passwords(Mutex<PasswordState>);

struct PasswordState {
    /// Of each password, with and without the spaces around it. A comparison of digests takes constant time.
    digests: Vec<Hash>,
    /// The connections that have given a password. Some have ended since.
    logins: Vec<Weak<Login>>,
}

/// The passwords with which one connection was admitted.
#[derive(Default)]
pub(crate) struct Login {
    /// `None` until [`PasswordState::logins`] has this login.
    digests: Mutex<Option<Vec<Hash>>>,
    revoked: Notify,
}

impl Passwords {
    pub(super) fn open(source: &PasswordSource) -> Result<Option<Passwords>, CommandError> {
        Ok(source.read()?.map(|text| Passwords::of(digests(&text))))
    }

    fn of(digests: Vec<Hash>) -> Passwords {
        Passwords(Mutex::new(PasswordState { digests, logins: Vec::new() }))
    }

    /// Reads the file again, if there is one, and logs the outcome.
    pub(super) fn reload(&self, source: &PasswordSource) {
        let Some(file) = &source.password_file else { return };
        match source.read() {
            Ok(text) => {
                let closed = self.replace(text.iter().flat_map(digests).collect());
                info!(closed, "reloaded the password from {}", file.display());
            }
            Err(error) => warn!(%error, "cannot reload the password, so the old passwords stay"),
        }
    }

    /// Returns the number of connections that have lost their password.
    fn replace(&self, digests: Vec<Hash>) -> usize {
        let mut state = lock(&self.0);
        state.digests = digests;

        let mut closed = 0;
        for login in state.logins.iter().filter_map(Weak::upgrade) {
            let mut given = lock(&login.digests);
            let Some(given) = given.as_mut().filter(|it| !it.is_empty()) else { continue };

            given.retain(|digest| state.digests.contains(digest));
            if given.is_empty() {
                login.revoked.notify_one();
                closed += 1;
            }
        }
        closed
    }

    /// Whether one of these passwords is right. If so, the login lasts while a right one stays.
    pub(crate) fn admit(&self, login: &Arc<Login>, given: &[impl AsRef<[u8]>]) -> bool {
        let given = given.iter().map(AsRef::as_ref).filter(|it| it.len() <= LONGEST_PASSWORD);
        let mut right: Vec<Hash> = given.map(blake3::hash).collect();

        // No reload may come between the check and the entry in the list.
        let mut state = lock(&self.0);
        right.retain(|digest| state.digests.contains(digest));
        if right.is_empty() {
            return false;
        }

        if lock(&login.digests).replace(right).is_none() {
            state.remember(login);
        }
        true
    }
}

impl PasswordState {
    fn remember(&mut self, login: &Arc<Login>) {
        if self.logins.len() == self.logins.capacity() {
            self.logins.retain(|it| it.strong_count() > 0);
            // The next sweep comes only after as many further logins.
            self.logins.reserve(self.logins.len());
        }
        self.logins.push(Arc::downgrade(login));
    }
}

impl Login {
    /// Waits until a reload has removed the connection's password.
    pub(crate) async fn revoked(&self) {
        self.revoked.notified().await;
    }

    /// From now on, the connection depends on no password.
    pub(super) fn end(&self) {
        lock(&self.digests).iter_mut().for_each(Vec::clear);
    }
}

/// Also logs the doubts about the text.
fn digests(text: &PasswordText) -> Vec<Hash> {
    text.doubts.iter().for_each(|doubt| warn!("{doubt}"));
    text.passwords.iter().flat_map(|it| [&it[..], trimmed(it)]).map(blake3::hash).collect()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_that_have_ended_take_no_room_and_hide_no_open_one() {
        let passwords = Passwords::of(vec![blake3::hash(b"word")]);
        let open = Arc::default();
        for _ in 0..10_000 {
            assert!(
                passwords.admit(&open, &["word"]) && passwords.admit(&Arc::default(), &["word"])
            );
        }

        assert!(lock(&passwords.0).logins.len() <= 8);
        assert_eq!(passwords.replace(vec![blake3::hash(b"other")]), 1);
    }
}
