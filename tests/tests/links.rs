//! Follows every link between the repository's pages, and every mention of a page in its other files.
#![allow(clippy::unwrap_used, missing_docs)]

use std::fs;
use std::path::{Path, PathBuf};

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

/// The files below this path, without builds and symbolic links.
fn files(path: &Path) -> Vec<PathBuf> {
    if path.is_symlink() || path.ends_with("target") {
        return Vec::new();
    }
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| files(&entry.unwrap().path())).collect(),
        Err(_) => vec![path.to_owned()],
    }
}

/// Names the folders, because a checkout may also hold a user's data and tools.
fn project_files() -> Vec<PathBuf> {
    let folders = ".ci .github bench docs fuzz impl model server spec tests upgrade".split(' ');
    let top = fs::read_dir(root()).unwrap().map(|entry| entry.unwrap().path());
    let is_ours =
        |it: &PathBuf| is_page(it) || it.ends_with("justfile") || it.ends_with("Cargo.toml");
    folders.flat_map(|folder| files(&root().join(folder))).chain(top.filter(is_ours)).collect()
}

fn is_page(path: &Path) -> bool {
    path.extension().is_some_and(|it| it == "md")
}

/// The targets of a page's links and pictures, except those on the web.
fn links(page: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for event in Parser::new_ext(&fs::read_to_string(page).unwrap(), Options::ENABLE_TABLES) {
        match event {
            Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                found.push(dest_url.to_string());
            }
            Event::Html(html) | Event::InlineHtml(html) => {
                let values = ["src=\"", "href=\""].iter().flat_map(|it| html.split(it).skip(1));
                found.extend(values.map(|it| it.split('"').next().unwrap().to_owned()));
            }
            _ => {}
        }
    }
    found.retain(|link| !link.contains(':'));
    found
}

/// The anchors that GitHub gives to the headings of a page.
fn anchors(page: &Path) -> Vec<String> {
    let (mut found, mut text) = (Vec::new(), String::new());
    for event in Parser::new(&fs::read_to_string(page).unwrap()) {
        match event {
            Event::Start(Tag::Heading { .. }) => text.clear(),
            Event::Text(words) | Event::Code(words) => text += &words,
            Event::End(TagEnd::Heading(_)) => {
                text.retain(|it| it.is_alphanumeric() || " -_".contains(it));
                found.push(text.to_lowercase().replace(' ', "-"));
            }
            _ => {}
        }
    }
    found
}

fn works(page: &Path, link: &str) -> bool {
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if path.is_empty() { page.to_owned() } else { page.with_file_name(path) };
    target.exists()
        && (anchor.is_empty() || !is_page(&target) || anchors(&target).contains(&anchor.into()))
}

/// The pages of the manual that a text names by their path from the root, each with its anchor.
fn mentions(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|it: char| !it.is_ascii_alphanumeric() && !"/.-_#:".contains(it));
    let paths = words.map(|word| word.trim_matches(['.', '/', ':']));
    paths.filter(|path| path.starts_with("docs/") && path.contains(".md"))
}

#[test]
fn every_link_leads_to_a_file_and_its_heading() {
    let (mut followed, mut broken) = (0, Vec::new());
    for page in project_files().iter().filter(|path| is_page(path)) {
        for link in links(page) {
            followed += 1;
            broken.extend((!works(page, &link)).then(|| format!("{}: {link}", page.display())));
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
    assert!(followed > 600, "only {followed} links were found");
}

#[test]
fn every_page_that_a_comment_or_a_message_names_exists() {
    let (mut followed, mut broken) = (0, Vec::new());
    for file in project_files() {
        for page in mentions(&fs::read_to_string(&file).unwrap_or_default()) {
            followed += 1;
            let exists = works(&root().join("README.md"), page);
            broken.extend((!exists).then(|| format!("{}: {page}", file.display())));
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
    assert!(followed > 50, "only {followed} mentions were found");
}

#[test]
fn every_page_of_the_manual_is_two_clicks_from_the_readme() {
    assert!(links(&root().join("README.md")).contains(&"docs/README.md".into()));
    let contents = root().join("docs/README.md");
    let listed = Vec::from_iter(links(&contents).iter().map(|it| contents.with_file_name(it)));
    let mut missing = files(&root().join("docs"));
    missing.retain(|page| is_page(page) && *page != contents && !listed.contains(page));
    assert!(missing.is_empty(), "the table of contents lacks {missing:#?}");
}

#[test]
fn a_missing_file_heading_or_picture_is_noticed() {
    let folder = tempfile::tempdir().unwrap();
    let page = folder.path().join("page.md");
    let text = "# A node's `--id`\n\n```sh\n# comment [a](code)\n```\n\n<img src=\"gone.png\">\n\n\
                [a](#a-nodes---id) [b](page.md) [c](page.md#comment) [d](gone.md) [e](https://a.example)";
    fs::write(&page, text).unwrap();
    let broken = Vec::from_iter(links(&page).into_iter().filter(|link| !works(&page, link)));
    assert_eq!(broken, ["gone.png", "page.md#comment", "gone.md"]);
}
