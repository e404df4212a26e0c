//! Reads the tables and figures of a page, whatever its sentences and line breaks are.

/// The actor model's page.
pub(crate) const README: &str = include_str!("../../../actors/README.md");

/// The cells of each row, in the table whose first column has this heading.
pub(crate) fn table(heading: &str) -> Vec<Vec<&'static str>> {
    let table = README.lines().skip_while(|line| !line.starts_with(&format!("| {heading} |")));
    let rows = table.take_while(|line| line.starts_with('|')).skip(2);

    let cells =
        |row: &'static str| row.trim_matches('|').split('|').map(|it| it.trim_matches([' ', '`']));
    rows.map(|row| cells(row).collect()).collect()
}

/// The numbers in the first paragraph that has this command or link.
pub(crate) fn figures_beside(page: &str, mark: &str) -> Vec<usize> {
    let paragraph = page.split("\n\n").find(|paragraph| paragraph.contains(mark));
    let words = paragraph.expect(mark).split(|it: char| !it.is_alphanumeric());
    words.filter_map(|word| word.parse().ok()).collect()
}
