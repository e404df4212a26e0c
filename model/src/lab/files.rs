//! Lists the files of the lab's pages. A server on this machine and any other web host serve the same
//! files, except for `engine.js`.

use std::path::Path;
use std::process::Command;
use std::{fs, io};

use super::audit;
use super::stage::{Break, breaks};

const HTML: &str = "text/html; charset=utf-8";
const CSS: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
pub(super) const JSON: &str = "application/json";

/// A file of the pages.
#[derive(Clone, Debug)]
pub struct PageFile {
    /// The file's path, without a slash in front.
    pub path: String,
    /// The content type.
    pub kind: &'static str,
    /// The content.
    pub content: String,
}

macro_rules! embedded {
    ($($name:literal $kind:ident;)*) => {
        [$(($name, $kind, include_str!(concat!("../../ui/lab/", $name)))),*]
    };
}

/// The files that are embedded in this program.
const EMBEDDED: [(&str, &str, &str); 16] = embedded! {
    "index.html" HTML;
    "lab.css" CSS;
    "rooms.css" CSS;
    "app.js" SCRIPT;
    "address.js" SCRIPT;
    "dom.js" SCRIPT;
    "engine.js" SCRIPT;
    "stage.js" SCRIPT;
    "lane.js" SCRIPT;
    "ring.js" SCRIPT;
    "caption.js" SCRIPT;
    "player.js" SCRIPT;
    "timeline.js" SCRIPT;
    "menu.js" SCRIPT;
    "panels.js" SCRIPT;
    "audit.js" SCRIPT;
};

/// The engine of a page without a server behind it: the scenes as WebAssembly.
const IN_THE_PAGE: &str = include_str!("../../ui/lab/engine.wasm.js");

/// All files. The counterexamples are computed when they are asked for.
#[must_use]
pub fn files() -> Vec<PageFile> {
    let embedded = EMBEDDED.into_iter().map(|(path, kind, content)| PageFile {
        path: path.to_owned(),
        kind,
        content: content.to_owned(),
    });
    let data = [("catalogue.json", audit::catalogue()), ("sources.json", audit::sources())];
    let data = data.map(|(path, content)| json(path.to_owned(), content));
    embedded.chain(data).collect()
}

fn json(path: String, content: String) -> PageFile {
    PageFile { path, kind: JSON, content }
}

/// The file of this counterexample: `break/NAME.json`.
pub(super) fn counterexample(path: &str) -> Option<PageFile> {
    let name = path.strip_prefix("break/")?.strip_suffix(".json")?;
    let mutation = breaks().find(|mutation| mutation.name() == name)?;
    Some(json(path.to_owned(), Break::of(mutation)?.json()))
}

/// Writes all files into this folder, for any web host.
///
/// # Errors
/// If the engine cannot be built, or a file cannot be written.
pub fn save(folder: &Path) -> io::Result<()> {
    let engine = engine()?;
    save_pages(folder)?;
    fs::write(folder.join("quorate-lab.wasm"), engine)
}

/// Writes all files but the engine, which runs the scenes.
///
/// # Errors
/// If a file cannot be written.
pub fn save_pages(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder.join("break"))?;
    let names = breaks().map(|mutation| format!("break/{}.json", mutation.name()));
    let counterexamples = names.filter_map(|path| counterexample(&path));
    for file in files().into_iter().chain(counterexamples) {
        let content = if file.path == "engine.js" { IN_THE_PAGE } else { &*file.content };
        fs::write(folder.join(&file.path), content)?;
    }
    Ok(())
}

/// Compiles the scenes to WebAssembly.
fn engine() -> io::Result<Vec<u8>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    if !root.join("model/lab/Cargo.toml").exists() {
        return Err(io::Error::other(
            "this needs the sources of the lab: run it in a clone of the repository",
        ));
    }

    let target = root.join("target");
    let mut cargo = Command::new("cargo");
    cargo.args(["build", "--locked", "--package", "quorate-lab", "--profile", "page"]);
    cargo.args(["--target", "wasm32-wasip1", "--target-dir"]).arg(&target).current_dir(&root);
    if !cargo.status()?.success() {
        let why =
            "the scenes cannot be compiled. Run `rustup target add wasm32-wasip1`, then try again";
        return Err(io::Error::other(why));
    }
    fs::read(target.join("wasm32-wasip1/page/quorate-lab.wasm"))
}
