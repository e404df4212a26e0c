//! Prints lines and tables that fit the terminal and never break inside a word.

use std::fmt;
use std::io::{ErrorKind, Write, stderr, stdout};
use std::sync::atomic::{AtomicBool, Ordering};

use comfy_table::{CellAlignment, ColumnConstraint, ContentArrangement, Row, Table, presets};
use indicatif::ProgressBar;
pub(super) use quorate_testbed::server::narrate::grouped;

/// The width if the output is no terminal.
const WIDTH: u16 = 100;
/// A narrower terminal is treated as this wide, because the names alone need the space.
const LEAST_WIDTH: u16 = 60;

/// The exit code that a shell reports for a process that SIGPIPE has ended.
const BROKEN_PIPE: u8 = 141;

/// Whether a document has standard output for itself. All other lines then go to standard error.
static RESERVED: AtomicBool = AtomicBool::new(false);

/// Reserves standard output for a document. Returns `false` if another document has it.
pub(super) fn reserve_output() -> bool {
    !RESERVED.swap(true, Ordering::Relaxed)
}

pub(super) fn print_document(text: &str) {
    write_line(stdout().lock(), format_args!("{text}"));
}

/// Writes a line, for `say!`.
pub(crate) fn print_line(text: fmt::Arguments<'_>) {
    if RESERVED.load(Ordering::Relaxed) {
        write_line(stderr().lock(), text);
    } else {
        write_line(stdout().lock(), text);
    }
}

fn write_line(mut out: impl Write, text: fmt::Arguments<'_>) {
    let Err(error) = writeln!(out, "{text}").and_then(|()| out.flush()) else { return };
    if error.kind() != ErrorKind::BrokenPipe {
        eprintln!("quorate-model: cannot write the results: {error}");
    }
    std::process::exit(i32::from(BROKEN_PIPE));
}

/// The number of columns of the terminal.
fn width() -> u16 {
    let terminal = terminal_size::terminal_size_of(stdout());
    terminal.map_or(WIDTH, |(width, _)| width.0.max(LEAST_WIDTH))
}

/// Breaks long lines between words. The other lines of a paragraph are indented deeper.
pub(super) fn folded(text: &str) -> String {
    fold(text, usize::from(width()))
}

fn fold(text: &str, width: usize) -> String {
    let mut lines = Vec::new();
    for line in text.lines() {
        let start = line.len() - line.trim_start().len();
        let mut words = line[start..].split(' ');
        let mut folded = " ".repeat(start) + words.next().unwrap_or_default();

        for word in words {
            if folded.chars().count() + 1 + word.chars().count() > width {
                lines.push(folded.trim_end().to_owned());
                folded = " ".repeat(start + 2);
            } else {
                folded.push(' ');
            }
            folded.push_str(word);
        }
        lines.push(folded.trim_end().to_owned());
    }
    lines.join("\n")
}

/// A table without a frame. The columns at the positions in `numbers` are aligned to the right.
pub(super) fn table(
    header: &[&str],
    numbers: &[usize],
    rows: impl IntoIterator<Item: Into<Row>>,
) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(header.to_vec()).add_rows(rows);
    for column in table.column_iter_mut().filter(|column| numbers.contains(&column.index)) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    table.trim_fmt()
}

/// A progress line on a terminal. It disappears when it is dropped.
pub(super) fn spinner() -> ProgressBar {
    let bar = ProgressBar::new_spinner();
    bar.enable_steady_tick(std::time::Duration::from_millis(200));
    bar
}

/// A table without a header, in which the last column has sentences. They are broken between words.
pub(super) fn sentences<const N: usize>(rows: impl IntoIterator<Item = [String; N]>) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_width(width());
    table.set_content_arrangement(ContentArrangement::Dynamic);
    table.add_rows(rows);
    for column in table.column_iter_mut().take(N - 1) {
        column.set_constraint(ColumnConstraint::ContentWidth);
    }
    table.trim_fmt()
}

/// The columns of a table whose rows are printed one at a time. Each column has its header, and a
/// width; numbers are aligned to the right.
pub(super) struct Columns<const N: usize>(pub(super) [(&'static str, Align); N]);

/// The width and the alignment of a column.
#[derive(Clone, Copy)]
pub(super) enum Align {
    Text(usize),
    Number(usize),
}

impl<const N: usize> Columns<N> {
    pub(super) fn print_header(&self) {
        self.print(self.0.map(|(name, _)| name.to_owned()));
    }

    pub(super) fn print(&self, cells: [String; N]) {
        let mut line = String::new();
        for ((_, align), cell) in self.0.iter().zip(cells) {
            line += &match align {
                Align::Text(width) => format!(" {cell:<width$} "),
                Align::Number(width) => format!(" {cell:>width$} "),
            };
        }
        say!("{}", line.trim_end());
    }
}

/// The length of the longest name.
pub(super) fn longest<'a>(names: impl IntoIterator<Item = &'a str>) -> usize {
    names.into_iter().map(|name| name.chars().count()).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::fold;

    #[test]
    fn a_long_line_breaks_between_words_and_keeps_its_indentation() {
        let text = "   1. one two  three\n\n⇢ four";
        assert_eq!(fold(text, 100), text);
        assert_eq!(fold(text, 12), "   1. one\n     two\n     three\n\n⇢ four");
        assert_eq!(fold("alongword another", 4), "alongword\n  another");
    }
}
