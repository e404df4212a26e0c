//! Reads the passwords from their file or variable. No error and no warning quotes them.

use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

use clap::Args;

use crate::CommandError;
use crate::secrets::read_secret;
use crate::settings::WrongSetting;

/// The password has no flag, because every user of the machine can read a command line.
pub(super) const VARIABLE: &str = "QUORATE_PASSWORD";
pub(super) const LONGEST_PASSWORD: usize = 1 << 10;
/// The old password and the new one, during a change.
pub(crate) const MOST_PASSWORDS: usize = 2;

/// What begins a comment in the languages that operators write. No password in a file begins like this.
const COMMENT_MARKS: [&str; 9] = ["#", "＃", ";", "//", "--", "—", "/*", "<!--", "<#"];
/// These begin a comment only before a space, because generated passwords often begin with them.
const COMMENT_WORDS: [&str; 6] = ["rem", "%", "!", "::", "*", "'"];
/// The beginning and the end of a comment that may have several lines.
const COMMENT_BLOCKS: [(&str, &str); 3] = [("/*", "*/"), ("<!--", "-->"), ("<#", "#>")];

/// Where the password comes from.
#[derive(Args, Clone, Default, Debug)]
pub(crate) struct PasswordSource {
    /// A file with the password for Redis clients, and for operators without certificates. During a change, a
    /// second line has the other password. Without the file, the variable QUORATE_PASSWORD counts
    #[arg(long, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
}

/// The passwords of a file or a variable. There is at least one.
pub(crate) struct PasswordText {
    /// Each as it was written, with any spaces around it.
    pub(crate) passwords: Vec<Vec<u8>>,
    /// What the author may not have meant.
    pub(super) doubts: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PasswordOrigin {
    File,
    Variable,
}

impl PasswordSource {
    pub(super) fn is_set(&self) -> bool {
        self.password_file.is_some() || std::env::var_os(VARIABLE).is_some_and(|it| !it.is_empty())
    }

    /// `None` if there is neither a file nor the variable.
    pub(crate) fn read(&self) -> Result<Option<PasswordText>, CommandError> {
        if let Some(file) = &self.password_file {
            let text = read_secret("password", file)?;
            return Ok(Some(parse(&text, &file.to_string_lossy(), PasswordOrigin::File)?));
        }

        let Some(text) = std::env::var_os(VARIABLE) else { return Ok(None) };
        let parsed = parse(&text.into_vec(), VARIABLE, PasswordOrigin::Variable);
        Ok(Some(parsed.map_err(WrongSetting)?))
    }
}

/// The password without the spaces and invisible marks around it.
pub(crate) fn trimmed(password: &[u8]) -> &[u8] {
    str::from_utf8(password).map_or(password.trim_ascii(), |it| visible(it).as_bytes())
}

fn visible(line: &str) -> &str {
    line.trim_matches(|it: char| {
        let has_no_width = matches!(it, '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}');
        it.is_whitespace() || it.is_control() || has_no_width
    })
}

fn parse(text: &[u8], source: &str, origin: PasswordOrigin) -> Result<PasswordText, String> {
    let text = without_encoding_mark(text);
    let lines = numbered_lines(&text);
    // A variable with one word is the way to keep a password that begins like a comment.
    let is_literal = origin == PasswordOrigin::Variable
        && matches!(&lines[..], [(_, line)] if !trimmed(line).iter().any(u8::is_ascii_whitespace));

    let mut found = PasswordText { passwords: Vec::new(), doubts: Vec::new() };
    let mut comments = CommentScanner::default();
    for &(number, line) in &lines {
        let shown = String::from_utf8_lossy(line);
        // The replacement character stands for a byte of another encoding, such as its no-break space.
        let shown = visible(visible(&shown).trim_start_matches(char::REPLACEMENT_CHARACTER));

        let is_comment = !is_literal && comments.is_comment(shown);
        if let Some(doubt) = doubt(line, shown, is_comment) {
            found.doubts.push(format!("{source}, line {number}: {doubt}"));
        }
        if !is_comment {
            found.passwords.push(line.to_vec());
        }
    }

    if found.passwords.is_empty() && !lines.is_empty() {
        return Err(format!(
            "{source} holds no valid password, only comments: write the password on a line of its own. \
             If it begins with a mark such as #, ; or //, give it in the variable {VARIABLE}"
        ));
    }
    let is_valid = |it: &Vec<u8>| it.len() <= LONGEST_PASSWORD && !it.contains(&0);
    let count = found.passwords.len();
    if count == 0 || !found.passwords.iter().all(is_valid) {
        return Err(format!(
            "{source} holds no valid password: write one line of 1 to {LONGEST_PASSWORD} bytes in UTF-8, \
             or two such lines during a change. Begin any other line with #"
        ));
    }
    if count > MOST_PASSWORDS {
        return Err(format!(
            "{source} has {count} passwords, but at most {MOST_PASSWORDS} are allowed: keep one, or the old \
             and the new one during a change. Begin any other line with #"
        ));
    }

    if count > 1 {
        let advice = "remove the old one once no client uses it";
        found.doubts.push(format!("{source} has two lines that are passwords: {advice}"));
    }
    Ok(found)
}

/// `shown` is what an editor shows of the line.
fn doubt(line: &[u8], shown: &str, is_comment: bool) -> Option<&'static str> {
    if is_comment {
        let is_one_word =
            !shown.contains(char::is_whitespace) && shown.contains(char::is_alphanumeric);
        is_one_word.then_some("this line is a comment, and no password")
    } else if shown.split_whitespace().skip(1).any(has_comment_mark) {
        Some("the whole line is the password: give a comment a line of its own")
    } else if trimmed(line) != line {
        Some(
            "the password begins or ends with a space, so clients may give it with or without that",
        )
    } else {
        None
    }
}

/// The text as UTF-8 if it is marked as UTF-16, as Windows PowerShell saves it. Other bytes stay.
fn without_encoding_mark(text: &[u8]) -> Vec<u8> {
    let decoded = match text {
        [0xff, 0xfe, rest @ ..] => String::from_utf16le(rest),
        [0xfe, 0xff, rest @ ..] => String::from_utf16be(rest),
        _ => return text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text).to_vec(),
    };

    // A text in two encodings holds no password.
    decoded.unwrap_or_default().into_bytes()
}

/// The lines that show something. They end with LF, CR or both.
fn numbered_lines(text: &[u8]) -> Vec<(usize, &[u8])> {
    let lines = text.split(|byte| *byte == b'\n').map(|it| it.strip_suffix(b"\r").unwrap_or(it));
    let lines = lines.flat_map(|line| line.split(|byte| *byte == b'\r'));
    (1..).zip(lines).filter(|(_, line)| !trimmed(line).is_empty()).collect()
}

fn has_comment_mark(text: &str) -> bool {
    COMMENT_MARKS.iter().any(|mark| text.starts_with(mark))
}

/// Finds the comments among the lines of a text, in their order.
#[derive(Default)]
struct CommentScanner {
    /// What ends the comment that an earlier line has begun.
    awaited_end: Option<&'static str>,
}

impl CommentScanner {
    fn is_comment(&mut self, line: &str) -> bool {
        let begun = COMMENT_BLOCKS.iter().find(|(start, _)| line.starts_with(start));
        if let Some(end) = self.awaited_end.or(begun.map(|(_, end)| *end)) {
            self.awaited_end = (!line.contains(end)).then_some(end);
            return true;
        }

        let first = line.split_whitespace().next().unwrap_or_default();
        has_comment_mark(line) || COMMENT_WORDS.iter().any(|it| first.eq_ignore_ascii_case(it))
    }
}

#[cfg(test)]
mod tests {
    use super::PasswordOrigin::{File, Variable};
    use super::*;

    fn passwords(text: impl AsRef<[u8]>, origin: PasswordOrigin) -> Result<Vec<String>, String> {
        let found = parse(text.as_ref(), "source", origin)?.passwords;
        Ok(found.iter().map(|it| String::from_utf8_lossy(trimmed(it)).into_owned()).collect())
    }

    #[test]
    fn a_comment_is_no_password_in_any_style() {
        let comments = "# old|#old|#|  #old|\u{a0}#old|\u{feff}# old|＃old|;old|//old|-- old|——old|\
                        REM old|% old|! old|:: old|/* old */|/*\nold\n*/|<!--\nold -->|<#\nold\n#>";
        for comment in comments.split('|') {
            for text in [format!("{comment}\nnew"), format!("new\r\n{comment}\r\n")] {
                for origin in [File, Variable] {
                    assert_eq!(passwords(&text, origin), Ok(vec!["new".to_owned()]), "{text:?}");
                }
            }
            let error = passwords(comment, File).expect_err(comment);
            assert!(
                error.contains("only comments") && !error.replace("holds", "").contains("old"),
                "{error}"
            );
        }
        assert_eq!(passwords(b"\xa0#old\nnew", File), Ok(vec!["new".to_owned()]));
    }

    #[test]
    fn a_password_may_contain_marks_and_only_a_variable_may_begin_with_one() {
        for word in ["a#b", "a#", "a # b", "a;b//c", "/a+b=", "-a", "%a", "!a", "remember", "grüß"]
        {
            assert_eq!(passwords(word, File), Ok(vec![word.to_owned()]));
        }
        for word in ["#a", "//a+b=", ";a", "--a", "/*a"] {
            assert_eq!(passwords(format!("{word}\n"), Variable), Ok(vec![word.to_owned()]));
        }
        assert!(passwords("# no password yet", Variable).is_err());
    }

    #[test]
    fn a_line_that_shows_nothing_is_no_password() {
        for blank in ["", " ", "\t", "\u{a0}", "\u{feff}", "\u{200b}", "\u{1a}"] {
            assert_eq!(passwords(format!("a\n{blank}"), File), Ok(vec!["a".to_owned()]));
            assert!(passwords(blank, File).is_err() && passwords(blank, Variable).is_err());
        }
    }

    #[test]
    fn utf_16_is_read_if_it_is_marked_and_whole() {
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            let text: Vec<u8> = "\u{feff}#a\r\ngrüß\r\n".encode_utf16().flat_map(unit).collect();
            assert_eq!(passwords(&text, File), Ok(vec!["grüß".to_owned()]));
            assert!(passwords(&text[2..], File).is_err());
            assert!(passwords([&text[..], b"bc\n"].concat(), File).is_err());
        }
    }

    #[test]
    fn only_a_doubtful_line_is_named() -> Result<(), String> {
        let doubts = |text: &str| parse(text.as_bytes(), "file", File).map(|it| it.doubts.concat());
        assert_eq!(doubts("# For the shop.\n#\na#b\n")?, "");
        assert!(doubts("a\r\n\r\n#b")?.starts_with("file, line 3: this line is a comment"));
        assert!(doubts("a # until May")?.starts_with("file, line 1: the whole line"));
        Ok(())
    }
}
