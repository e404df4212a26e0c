//! Prints the mechanical edits of the given Rust files, as one JSON object a line.
//!
//! `model/planted/run --mechanical` plants these edits in the specification.

mod finder;
#[cfg(test)]
mod tests;

use std::error::Error;
use std::process::ExitCode;

use serde_json::json;

fn main() -> ExitCode {
    for file in std::env::args().skip(1) {
        if let Err(error) = print_edits(&file) {
            eprintln!("Cannot read {file} as Rust: {error}. Repair the file first.");
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}

fn print_edits(file: &str) -> Result<(), Box<dyn Error>> {
    let text = std::fs::read_to_string(file)?;

    for edit in finder::edits_of(&text)? {
        let operands: Vec<_> = edit.operands.iter().map(|it| [it.start, it.end]).collect();
        let row = json!({
            "file": file,
            "line": edit.span.start().line,
            "function": edit.function,
            "description": edit.description,
            "switch": edit.switch,
            "start": edit.span.byte_range().start,
            "end": edit.span.byte_range().end,
            "operands": operands,
        });
        println!("{row}");
    }
    Ok(())
}
