//! Works on the certificates. See "When the proof changes" in the page.
//!
//! `obligations write FOLDER` writes each obligation that is not proved yet as a file for solvers, and
//! `obligations shorten FILE` removes the instances from certificates that the proof does not need.

use std::error::Error;
use std::fs;

use quorate_proof::certificates::{CERTIFICATES, check, for_solver, read};
use quorate_proof::obligations::obligations;
use quorate_proof::theory::{PAGE, Theory};

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match &*arguments.iter().map(String::as_str).collect::<Vec<_>>() {
        ["write", folder] => write(folder),
        ["shorten", file] => shorten(file),
        _ => Err("use `write FOLDER` or `shorten FILE`".into()),
    }
}

fn write(folder: &str) -> Result<(), Box<dyn Error>> {
    fs::create_dir_all(folder)?;
    let theory = Theory::read(PAGE)?;
    let known = read(CERTIFICATES);

    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "smt2") {
            fs::remove_file(path)?;
        }
    }

    for (number, obligation) in obligations(&theory).iter().enumerate() {
        let certificate = known.get(&obligation.name);
        if certificate.is_none_or(|it| check(&theory, obligation, it).is_err()) {
            let text = for_solver(&theory, obligation)?;
            fs::write(format!("{folder}/{number:03}.{}.smt2", obligation.name), text)?;
        }
    }
    Ok(())
}

fn shorten(file: &str) -> Result<(), Box<dyn Error>> {
    let theory = Theory::read(PAGE)?;
    let mut certificates = read(&fs::read_to_string(file)?);

    let mut text = String::new();
    for obligation in obligations(&theory) {
        let name = &obligation.name;
        let mut certificate = certificates.remove(name).ok_or(format!("{name} is missing"))?;
        check(&theory, &obligation, &certificate).map_err(|error| format!("{name}: {error}"))?;

        for i in (0..certificate.len()).rev() {
            let mut shorter = certificate.clone();
            shorter.remove(i);
            if check(&theory, &obligation, &shorter).is_ok() {
                certificate = shorter;
            }
        }

        text += &format!("{name}\n");
        for (clause, values) in certificate {
            text += &format!("  {clause} {}\n", values.join(" "));
        }
    }

    fs::write(file, text)?;
    Ok(())
}
