//! Lets a test of file permissions run as root.

use std::process::Command;

use crate::skip::skipped;

/// The words before a command that make it obey the permissions of files, which root would ignore.
/// `None` if the test must be skipped. `program` must accept `-V`.
#[must_use]
pub fn without_privileges(program: &str) -> Option<&'static str> {
    let user = Command::new("id").arg("-u").output().expect("`id` runs");
    if user.stdout.trim_ascii() != b"0" {
        return Some("env");
    }

    // Without its privileges, root may not reach a program in another user's home.
    let words = "setpriv --bounding-set=-all --inh-caps=-all";
    let tried = Command::new("env").args(words.split(' ')).args(["env", program, "-V"]).output();
    if !tried.is_ok_and(|it| it.status.success()) {
        skipped("`setpriv` cannot run the program. Install util-linux, or test as another user");
        return None;
    }
    Some(words)
}
