//! Checks that all subscribers heard one order of messages, without a gap on any connection.

use std::collections::{BTreeMap, BTreeSet};

/// Each list has what one connection heard. No message is published twice. One that begins with `NUMBER:` was
/// published together with the increment of a counter to that number.
///
/// # Errors
/// Says what no single order explains.
pub fn check_order(connections: &[Vec<String>]) -> Result<(), String> {
    let (mut after, mut before, mut numbered) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    for heard in connections {
        let (mut known, mut last) = (BTreeSet::new(), None);
        for message in heard {
            if !known.insert(message) {
                return Err(format!("a connection heard {message} twice"));
            }
            let number = message.split_once(':').and_then(|(it, _)| it.parse::<u64>().ok());
            let Some(number) = number else { continue };
            if let Some(last) = last.replace(number).filter(|last| last + 1 != number) {
                return Err(format!("a connection heard number {number} after number {last}"));
            }
            if let Some(other) = numbered.insert(number, message).filter(|it| *it != message) {
                return Err(format!("{message} and {other} have one number, so a write was lost"));
            }
        }
        for (first, second) in heard.iter().zip(heard.iter().skip(1)) {
            if let Some(other) = after.insert(first, second).filter(|it| *it != second) {
                return Err(format!(
                    "after {first}, one connection heard {second}, another {other}"
                ));
            }
            if let Some(other) = before.insert(second, first).filter(|it| *it != first) {
                return Err(format!(
                    "before {second}, one connection heard {first}, another {other}"
                ));
            }
        }
    }
    Ok(())
}
