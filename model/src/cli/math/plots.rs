//! The command `quorate-model math plots`.

use std::path::PathBuf;

use quorate_model::plot::figures;

use super::SEED;
use crate::cli::{AS_DECLARED, Usage, spinner};

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The folder for the figures
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// The seed of all random numbers; the figures in the documentation use 1
    #[arg(long, value_name = "N", default_value_t = SEED)]
    seed: u64,
}

pub(super) fn run(arguments: &Arguments) -> Result<u8, Usage> {
    let folder = &arguments.out;
    let cannot = |error: &dyn std::fmt::Display| {
        Usage(format!("cannot write to {}: {error}; choose another --out folder", folder.display()))
    };
    std::fs::create_dir_all(folder).map_err(|error| cannot(&error))?;

    let bar = spinner().with_message("math plots");
    let figures = figures(arguments.seed).map_err(|error| cannot(&error))?;
    bar.finish_and_clear();

    for figure in figures {
        let path = folder.join(figure.file);
        std::fs::write(&path, figure.svg).map_err(|error| cannot(&error))?;
        say!("{}", path.display());
    }
    Ok(AS_DECLARED)
}
