//! The command `quorate-model lab`.

use std::path::PathBuf;

use quorate_lab::scenes::SCENES;
use quorate_model::explorer::{choose, url};
use quorate_model::lab::{bind, save};

use super::{AS_DECLARED, Usage, suggestion};

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The scene to open: prologue, pre-vote, one-way, jitter, latency, phantom, storm, snapshot, own (the
    /// sandbox) or audit
    scene: Option<String>,
    /// The address to listen on; port 0 selects any free port
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:3001")]
    address: String,
    /// Allow an address that other machines can reach; they can then run scenes and checks on this machine
    #[arg(long)]
    allow_remote: bool,
    /// Write the pages to this folder instead, for any web host; the scenes then run as WebAssembly, which needs
    /// `rustup target add wasm32-wasip1`
    #[arg(long, value_name = "FOLDER", conflicts_with_all = ["scene", "address", "allow_remote"])]
    site: Option<PathBuf>,
}

pub(super) fn run(arguments: &Arguments) -> Result<u8, Usage> {
    if let Some(folder) = &arguments.site {
        save(folder).map_err(|error| {
            Usage(format!("cannot write the pages to {}: {error}", folder.display()))
        })?;
        say!("The pages are in {}.", folder.display());
        return Ok(AS_DECLARED);
    }

    let name = arguments.scene.as_deref().unwrap_or(SCENES[0].id);
    let known: Vec<&str> = SCENES.iter().map(|scene| scene.id).chain(["audit"]).collect();
    let scene = SCENES.iter().find(|scene| scene.id == name);
    let (title, hash) = match scene {
        Some(scene) => (scene.title, format!("scene={name}")),
        None if name == "audit" => ("Audit", name.to_owned()),
        None => {
            let hint = suggestion(name, &known);
            let known = known.join(", ");
            return Err(Usage(format!("no scene is named {name}: {hint}choose from {known}")));
        }
    };

    let chosen = choose(&arguments.address, arguments.allow_remote);
    let at = chosen.map_err(|error| Usage(error.to_string()))?;
    let bound = bind(at).map_err(|why| Usage(format!("cannot listen on {at}: {why}")))?;

    say!("{title}, in a browser: {}#{hash}", url(at));
    say!("Press Ctrl-C to stop.");
    bound.allow_remote(arguments.allow_remote).serve();
    Ok(AS_DECLARED)
}
