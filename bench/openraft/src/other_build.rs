//! Lets another build of Quorate take turns, as the program `alone`.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::Failure;
use crate::load::{Round, Task};

pub(crate) struct OtherBuild(Child);

impl OtherBuild {
    pub(crate) fn start(program: &str, folder: &Path) -> Result<OtherBuild, Failure> {
        std::fs::create_dir(folder)?;
        let mut command = Command::new(program);
        let started = command.arg(folder).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        Ok(OtherBuild(started.map_err(|error| format!("cannot start {program}: {error}"))?))
    }

    pub(crate) fn measure(&mut self, task: Task) -> Result<Round, Failure> {
        let Child { stdin: Some(input), stdout: Some(output), .. } = &mut self.0 else {
            return Err("the other build has no pipes".into());
        };
        writeln!(input, "{}", serde_json::to_string(&task)?)?;

        let line = BufReader::new(output).lines().next().ok_or("the other build has ended")??;
        Ok(serde_json::from_str(&line)?)
    }

    /// The program ends with its input.
    pub(crate) fn close(mut self) -> Result<(), Failure> {
        Ok(self.0.wait().map(drop)?)
    }
}
