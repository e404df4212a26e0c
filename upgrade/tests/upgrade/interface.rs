//! What programs may rely on: every line of `../samples/interface.txt` must stay true.

use std::process::Command;

use crate::facts::{Facts, fields, flags, hold};
use crate::rig::{samples, unpack};

#[test]
fn nothing_that_a_release_offered_is_removed_or_renamed() {
    let built = env!("CARGO_BIN_EXE_quorate-upgrade");
    hold(&samples().join("interface.txt"), built, |program, questions| {
        let (folder, mut facts) = (unpack("format-2"), Facts::new());
        flags(program, "quorate-upgrade", &mut facts);
        for question in questions {
            let mut command = Command::new(program);
            command.args(question.split(' ').skip(1)).current_dir(folder.path());
            let output = command.output().expect("the program runs");
            facts.extend(output.status.code().map(|code| format!("{question} -> {code}")));
            if let Ok(result) = serde_json::from_slice(&output.stdout) {
                fields("json upgrade ", &result, &mut facts);
            }
        }
        facts
    });
}
