//! Numbers and paragraphs for a terminal.

use quorate_testbed::server::narrate;

/// The columns of a terminal.
pub const WIDTH: usize = 80;

/// The number with its noun, such as "1 term" or "2 terms".
pub fn count(number: u64, noun: &str) -> String {
    narrate::counted(number, noun)
}

/// Like [`count`], with commas between the thousands: "1,110 states".
pub fn amount(number: usize, noun: &str) -> String {
    narrate::counted(grouped(number), noun)
}

/// The items in a sentence, such as "4, 7 and 13".
pub fn listed(items: &[String]) -> String {
    match items {
        [earlier @ .., last] if !earlier.is_empty() => format!("{} and {last}", earlier.join(", ")),
        _ => items.concat(),
    }
}

/// The text in lines of at most 80 columns. Each line after the first begins with `indent`.
pub fn wrapped(text: &str, indent: &str) -> String {
    wrapped_at(WIDTH, text, indent)
}

/// Like [`wrapped`], with so many columns.
pub fn wrapped_at(width: usize, text: &str, indent: &str) -> String {
    if let Some((first, rest)) = text.split_once('\n') {
        let rest = wrapped_at(width, &format!("{indent}{rest}"), indent);
        return format!("{}\n{rest}", wrapped_at(width, first, indent));
    }

    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            None => lines.push(word.into()),
            Some(line) if line.len() + word.len() < width => *line += &format!(" {word}"),
            Some(_) => lines.push(format!("{indent}{word}")),
        }
    }
    lines.join("\n")
}

/// The number with a comma between its thousands.
pub fn grouped(number: usize) -> String {
    narrate::grouped(number as u64)
}
