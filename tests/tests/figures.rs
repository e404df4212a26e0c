//! README may repeat a figure only together with a link to its source, and the source must have that figure.

use std::fs;
use std::path::Path;

use quorate_testbed::rules::mutants::Mutation;

/// The page with all measured figures.
const SOURCE: &str = "docs/reference/measurements.md#";

fn read(page: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(page)).unwrap()
}

/// The section that a link such as `page.md#a-heading` leads to.
fn section(link: &str) -> String {
    let (page, anchor) = link.split_once('#').unwrap();
    let anchor_of = |heading: &str| heading.to_lowercase().replace(' ', "-").replace('\'', "");
    let is_it = |text: &&str| anchor_of(text.lines().next().unwrap()) == anchor;
    read(page)
        .split("\n## ")
        .find(is_it)
        .unwrap_or_else(|| panic!("{link} leads nowhere"))
        .to_owned()
}

fn numbers(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|it: char| !it.is_ascii_digit() && !",.".contains(it));
    words.map(|word| word.trim_matches([',', '.'])).filter(|word| !word.is_empty())
}

/// The figures in this text that its linked sections lack. A figure may be rounded to fewer decimals.
fn unsourced(text: &str) -> (usize, Vec<String>) {
    let (mut compared, mut wrong) = (0, Vec::new());
    for paragraph in text.split("\n\n").flat_map(|it| it.split("\n- ")) {
        let links = paragraph.split(['(', ')']).filter(|it| it.starts_with(SOURCE));
        let sources: String = links.map(section).collect();
        for figure in numbers(paragraph).filter(|_| !sources.is_empty()) {
            let decimals = figure.split_once('.').map(|(_, decimals)| decimals.len());
            let rounded = |it: &str| Some(format!("{:.*}", decimals?, it.parse::<f64>().ok()?));
            if !numbers(&sources).any(|it| it == figure || rounded(it).as_deref() == Some(figure)) {
                wrong.push(figure.to_owned());
            }
            compared += 1;
        }
    }
    (compared, wrong)
}

/// `just record` writes the numbers.
#[test]
fn the_claims_page_counts_the_recorded_checks() {
    let recorded: serde_json::Value = serde_json::from_str(&read("model/results.json")).unwrap();
    let slices = recorded["results"].as_array().unwrap();
    let states: u64 = slices.iter().map(|slice| slice["unique"].as_u64().unwrap()).sum();
    let figures = [
        (slices.len() as u64, " small clusters"),
        (states / 1_000_000, " million states"),
        (Mutation::ALL.len() as u64, " mutants"),
    ];
    for (number, unit) in figures {
        let figure = format!(" {number}{unit}");
        assert!(read("CLAIMS.md").contains(&figure), "CLAIMS.md lacks{figure}");
    }
}

#[test]
fn the_figures_of_the_readme_stand_in_their_sources() {
    let (compared, wrong) = unsourced(&read("README.md"));
    assert_eq!(wrong, Vec::<String>::new());
    assert!(compared >= 5, "only {compared} figures link to a source");
    let planted = "A write took [61,234 ms](docs/reference/measurements.md#a-new-node-joins).";
    assert_eq!(unsourced(planted), (1, vec!["61,234".to_owned()]));
}
