//! Runs a scene, and prints the run as JSON: `quorate-lab scene=pre-vote`. The static pages run this
//! program in the browser, as WebAssembly.

use std::io::{self, Write};
use std::process::ExitCode;

use quorate_lab::scenes::answer;

fn main() -> ExitCode {
    let address = std::env::args().nth(1).unwrap_or_default();
    let written = match answer(&address) {
        Ok(json) => io::stdout().write_all(json.as_bytes()),
        Err(error) => {
            eprint!("{error}");
            return ExitCode::from(2);
        }
    };
    // The reader may have closed the pipe.
    written.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}
