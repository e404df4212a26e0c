//! A folder of `impl`, of `server` or of the crates in `model` may import the folders below it, and none above.
//! `cargo test -p quorate-tests --test repository folder -- --nocapture` prints which folder imports which.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use proc_macro2::{TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::{Attribute, Item, UseTree};

/// The folders of each crate, from top to bottom. A file beside them counts as a folder.
const CRATES: [(&str, &[&str]); 7] = [
    (
        "impl",
        &[
            "memory",
            "node",
            "client",
            "tcp",
            "driver",
            "transport",
            "machine",
            "disk",
            "peers",
            "storage",
            "telemetry",
            "runtime",
        ],
    ),
    (
        "server",
        &[
            "dev",
            "node",
            "operator",
            "admin",
            "serve",
            "script",
            "commands",
            "time",
            "store",
            "resp",
            "advice",
            "data_flag",
            "settings",
            "secrets",
            "files",
            "logging",
        ],
    ),
    ("model", &["lab", "explorer", "ledger", "plot"]),
    (
        "model/checker",
        &["cluster", "links", "one_server", "search", "actors", "slices", "state_space", "server"],
    ),
    ("model/lab", &["math", "scenes", "simulation", "event_loop"]),
    (
        "model/symbolic",
        &[
            "classes",
            "search",
            "run",
            "judge",
            "saturation",
            "inboxes",
            "relations",
            "changes",
            "layout",
            "actors",
            "boundary",
            "shown",
            "table",
            "plain",
            "watch",
            "diagrams",
            "cache",
            "interner",
            "slots",
        ],
    ),
    ("model/testbed", &["server", "rules", "frozen", "draws"]),
];

/// More folders than this are hard to remember.
const MOST_FOLDERS: usize = 12;

/// What each folder imports, with a file that does so.
type Imports = BTreeMap<String, BTreeMap<String, PathBuf>>;

#[test]
fn each_folder_imports_only_folders_below_it() {
    for (name, folders) in CRATES {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(name).join("src");
        let mut imports = Imports::new();
        let root = if name == "server" { "main.rs" } else { "lib.rs" };
        read(&source.join(root), &source, &[], &mut imports);
        let found: BTreeSet<&str> = imports.keys().map(String::as_str).collect();
        assert_eq!(found, folders.iter().copied().collect(), "the folders of {name}");
        let count = folders.iter().filter(|it| !source.join(format!("{it}.rs")).exists()).count();
        assert!(count <= MOST_FOLDERS, "{name} has {count} folders");
        println!("{name}");
        for (place, folder) in folders.iter().enumerate() {
            let below = &folders[place + 1..];
            // A name that is no folder of this crate comes from another one.
            for (other, file) in
                imports[*folder].iter().filter(|(it, _)| found.contains(it.as_str()))
            {
                assert!(
                    below.contains(&other.as_str()),
                    "{} imports `{other}`, which is not below `{folder}`",
                    file.display()
                );
            }
            let imported = below.iter().copied().filter(|it| imports[*folder].contains_key(*it));
            println!("  {folder:12} {}", imported.collect::<Vec<_>>().join(" "));
        }
    }
}

/// Reads a file and the modules that it declares. `module` is the file's place in the crate. Code
/// that only tests use does not count.
fn read(file: &Path, folder: &Path, module: &[String], imports: &mut Imports) {
    let text =
        fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    let parsed =
        syn::parse_file(&text).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    if let Some(top) = module.first() {
        imports.entry(top.clone()).or_default();
    }
    for item in &parsed.items {
        match item {
            Item::Mod(inner) if is_for_tests(&inner.attrs) => {}
            Item::Use(import) if is_for_tests(&import.attrs) => {}
            Item::Mod(inner) if inner.content.is_none() => {
                let name = inner.ident.to_string();
                let (alone, inside) = (folder.join(format!("{name}.rs")), folder.join(&name));
                let file = if alone.exists() { alone } else { inside.join("mod.rs") };
                let module = [module, &[name]].concat();
                read(&file, &inside, &module, imports);
            }
            item => {
                let Some(top) = module.first() else { continue };
                for other in named(one_by_one(item), module.len(), file) {
                    if other != *top {
                        let imported = imports.entry(top.clone()).or_default();
                        imported.entry(other).or_insert_with(|| file.to_owned());
                    }
                }
            }
        }
    }
}

/// The item's tokens, with `use crate::{a, b}` as `crate::a crate::b`.
fn one_by_one(item: &Item) -> TokenStream {
    if let Item::Use(import) = item
        && let UseTree::Path(path) = &import.tree
        && let UseTree::Group(group) = &*path.tree
    {
        let root = &path.ident;
        return group.items.iter().map(|it| quote!(#root::#it)).collect();
    }
    item.to_token_stream()
}

fn is_for_tests(attributes: &[Attribute]) -> bool {
    let is_test = |token: TokenTree| matches!(token, TokenTree::Ident(name) if name == "test");
    attributes.iter().any(|it| {
        let inside = it.meta.require_list().map(|list| list.tokens.clone()).unwrap_or_default();
        it.path().is_ident("cfg") && flat(inside).into_iter().any(is_test)
    })
}

/// The folders that these tokens name, as in `crate::folder`.
fn named(tokens: TokenStream, depth: usize, file: &Path) -> Vec<String> {
    let words: Vec<String> = flat(tokens).iter().map(ToString::to_string).collect();
    let goes_up = |at: usize| words.get(at..at + 2).is_some_and(|it| it == ["super", ":"]);
    let leaves = |at: usize| (0..depth).all(|up| goes_up(at + 3 * up));
    assert!(!(0..words.len()).any(leaves), "{} leaves its folder by `super`", file.display());
    let path = |part: &[String]| {
        let is_path = part[0] == "crate" && part[1] == ":" && part[2] == ":";
        is_path.then(|| part[3].clone())
    };
    words.windows(4).filter_map(path).collect()
}

/// All tokens in their order, without the brackets around them.
fn flat(tokens: TokenStream) -> Vec<TokenTree> {
    let inside = |token| match token {
        TokenTree::Group(group) => flat(group.stream()),
        token => vec![token],
    };
    tokens.into_iter().flat_map(inside).collect()
}
