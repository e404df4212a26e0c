//! Finds the blocks of a PEM file, and judges the text around them.
//!
//! A PEM parser ignores that text, but people disable a block with it. So only titles, line comments and
//! the output of OpenSSL may stand between blocks. Any other mark makes the file unusable.

use std::ops::Range;

use pem::Pem;
use tracing::warn;

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";
const LINE_COMMENTS: [&str; 3] = ["#", "//", ";"];
/// How a ruled line begins, such as the one below a title.
const RULES: [&str; 3] = ["---", "===", "***"];
/// `openssl x509 -text` prints this before and after the fields, which may have any characters.
const AROUND_FIELDS: &str = "Signature Algorithm:";
/// `openssl crl -text` begins with this.
const LIST_TITLE: &str = "Certificate Revocation List (CRL):";

/// The text from BEGIN to END, decoded.
pub(super) struct PemBlock {
    /// The line of BEGIN.
    pub(super) line: usize,
    pub(super) pem: Pem,
    is_indented: bool,
}

/// All blocks that count. A warning names `file`, and no error quotes the text.
pub(super) fn blocks(file: &str, bytes: &[u8]) -> Result<Vec<PemBlock>, String> {
    let text = encoding_rs::UTF_8.decode(bytes).0.replace("\r\n", "\n").replace('\r', "\n");
    let text = PemText(&text);
    text.check_for_binary()?;
    text.check_described_lists()?;

    let mut blocks = Vec::new();
    let mut done = 0;
    while let Some(begin) = text.find(BEGIN, done) {
        let line = text.line_number(begin);
        let line_start = text.line_start(begin);
        let lead_start = line_start.max(done);
        text.check_notes(done..lead_start)?;

        let lead = trim(&text.0[lead_start..begin]);
        let end = text.end_of_block(begin);
        if is_comment(lead) || is_comment(trim(&text.0[line_start..begin])) {
            warn!(file, line, "the PEM block at this line is commented out, and does not count");
            done = end.or_else(|| text.find("\n", begin)).unwrap_or(text.0.len());
        } else if lead.is_empty() {
            done = end.ok_or_else(|| damaged(line))?;
            let is_indented = text.is_indented(begin) || text.is_indented(done);
            blocks.push(PemBlock { line, pem: decode(&text.0[begin..done], line)?, is_indented });
        } else {
            return Err(marked(line));
        }
    }

    // The caller knows what a file without any block lacks.
    if done > 0 {
        text.check_notes(done..text.0.len())?;
    }
    check_indentation(&blocks)?;
    Ok(blocks)
}

/// A whole file, whose lines end with `\n`.
struct PemText<'a>(&'a str);

impl PemText<'_> {
    fn find(&self, mark: &str, from: usize) -> Option<usize> {
        self.0[from..].find(mark).map(|at| from + at)
    }

    fn line_start(&self, at: usize) -> usize {
        self.0[..at].rfind('\n').map_or(0, |end| end + 1)
    }

    fn line_number(&self, at: usize) -> usize {
        1 + self.0[..at].matches('\n').count()
    }

    fn is_indented(&self, at: usize) -> bool {
        self.0[self.line_start(at)..].starts_with(char::is_whitespace)
    }

    /// `None` if the file ends first, or another block begins.
    fn end_of_block(&self, begin: usize) -> Option<usize> {
        let inside = begin + BEGIN.len();
        let label = self.find(END, inside)? + END.len();
        let end = self.find(DASHES, label)? + DASHES.len();

        let is_whole = !self.0[inside..label].contains(BEGIN) && !self.0[label..end].contains('\n');
        is_whole.then_some(end)
    }

    /// DER begins with the byte of `0`, so it could pass for a title. It always has one of these bytes.
    fn check_for_binary(&self) -> Result<(), String> {
        let Some(at) = self.0.find(|it| it < '\t') else { return Ok(()) };
        Err(format!(
            "line {} has binary data, such as DER, or text in another encoding: convert that part with \
             openssl, or delete it",
            self.line_number(at)
        ))
    }

    /// With `-noout`, OpenSSL only describes a list, and that text revokes nothing.
    fn check_described_lists(&self) -> Result<(), String> {
        for (at, _) in self.0.match_indices(LIST_TITLE) {
            let description = self.0[at + LIST_TITLE.len()..].split(LIST_TITLE).next();
            let next_block = description.and_then(|it| it.split_once(BEGIN));
            if !next_block.is_some_and(|(_, block)| block.starts_with("X509 CRL")) {
                return Err(format!(
                    "line {} describes a revocation list, but its block is missing: append that block, or \
                     delete the description",
                    self.line_number(at)
                ));
            }
        }
        Ok(())
    }

    /// Checks text that lies outside all blocks.
    fn check_notes(&self, range: Range<usize>) -> Result<(), String> {
        let notes = &self.0[range.clone()];
        let fields =
            notes.find(AROUND_FIELDS).unwrap_or(0)..notes.rfind(AROUND_FIELDS).unwrap_or(0);

        let mut at = 0;
        for line in notes.split_inclusive('\n') {
            let note = trim(line);
            if is_rest_of_block(note) {
                return Err(damaged(self.line_number(range.start + at)));
            }
            if !is_harmless(note) && !fields.contains(&at) {
                return Err(marked(self.line_number(range.start + at)));
            }
            at += line.len();
        }
        Ok(())
    }
}

/// Removes spaces, and the byte order mark of a file that was appended.
fn trim(text: &str) -> &str {
    text.trim_matches(|it: char| it.is_whitespace() || it == '\u{feff}')
}

/// `#if 0` looks like a comment, but disables the lines below it.
fn is_comment(line: &str) -> bool {
    let first_word = line.split_whitespace().next().unwrap_or_default();
    LINE_COMMENTS.iter().any(|mark| line.starts_with(mark))
        && !["#if", "#ifdef", "#ifndef", "#endif"].contains(&first_word)
}

/// Whether a line between blocks cannot be meant to disable one.
fn is_harmless(line: &str) -> bool {
    let is_bracket = |word: &str| {
        ["/*", "<!--"].iter().any(|it| word.starts_with(it))
            || ["/*", "*/", "<!--", "-->"].iter().any(|it| word.ends_with(it))
    };
    let is_title =
        line.starts_with(char::is_alphanumeric) || RULES.iter().any(|rule| line.starts_with(rule));

    line.is_empty() || is_comment(line) || is_title && !line.split_whitespace().any(is_bracket)
}

/// Whether the line is left of a block that has lost its BEGIN. In base64, DER begins with `MA` to `MI`.
fn is_rest_of_block(line: &str) -> bool {
    let is_base64 = line.chars().all(|it| it.is_ascii_alphanumeric() || "+/=".contains(it));
    let is_marker = line.strip_prefix(DASHES).is_some_and(|it| it.starts_with(char::is_alphabetic));
    let is_der =
        matches!(line.as_bytes(), [b'M', b'A'..=b'I', ..]) && line.len() >= 40 && is_base64;
    is_marker || is_der
}

/// OpenSSL skips an indented block, so an indentation is a mark, unless all blocks have one.
fn check_indentation(blocks: &[PemBlock]) -> Result<(), String> {
    match blocks.iter().find(|block| block.is_indented) {
        Some(PemBlock { line, .. }) if blocks.iter().any(|block| !block.is_indented) => {
            Err(format!(
                "the block at line {line} is indented, and others are not. Delete that block to disable it, or \
             remove the indentation"
            ))
        }
        _ => Ok(()),
    }
}

/// The parser's own errors quote the text.
fn decode(block: &str, line: usize) -> Result<Pem, String> {
    if block.contains("Proc-Type:") {
        return Err(format!("the block at line {line} is encrypted: give an unencrypted key"));
    }

    // The parser would take the text before an empty line for headers.
    pem::parse(block.replace('\n', " ")).map_err(|_| damaged(line))
}

fn damaged(line: usize) -> String {
    format!("the block at line {line} is damaged or truncated: copy it again")
}

fn marked(line: usize) -> String {
    format!(
        "line {line} has a mark that may be meant to disable a block. Delete that block to disable it, or \
         else remove the mark"
    )
}
