//! The format of letters: the messages with which nodes forward proposals, ask each other, and return
//! the answers. A letter begins with a byte for its kind. Numbers are little-endian.

use quorate_spec::{EntryId, Index, NodeId, Term};

use crate::machine::Applied;
use crate::machine::errors::ProposeError;
use crate::storage::record::Payload;

/// A letter.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Letter {
    /// Asks the leader to propose this entry, and to answer with the same ticket. Two lives of a
    /// node never use the same ticket.
    Forward { ticket: u64, entry: Payload },
    /// The outcome of the proposal with this ticket.
    Forwarded { ticket: u64, outcome: Result<Applied, ProposeError> },
    /// A question of the sender's program.
    Ask { ticket: u64, question: Vec<u8> },
    /// The answer to the question with this ticket, or a refusal.
    Answer { ticket: u64, answer: Option<Vec<u8>> },
    /// Asks for the newest level that the node knows. The node replies with a [`Letter::Answer`].
    AskLevel { ticket: u64 },
    /// Names the entry of the proposal with this ticket, because its outcome is slow to come.
    Logged { ticket: u64, entry: EntryId },
    /// A request of the library, such as a change of the members. The node replies with a [`Letter::Answer`].
    Errand { ticket: u64, errand: Vec<u8> },
}

const FORWARD: u8 = 1;
const APPLIED: u8 = 2;
const REFUSED: u8 = 3;
const ASK: u8 = 4;
const ANSWERED: u8 = 5;
const UNANSWERED: u8 = 6;
const ASK_LEVEL: u8 = 7;
const LOGGED: u8 = 8;
const ERRAND: u8 = 9;
// Kind 10 is reserved: release 16 takes it for a message of the protocol. `transport/founding.rs` has kind 11.

impl Letter {
    pub(crate) fn to_bytes(&self) -> Payload {
        let mut bytes = Vec::new();
        match self {
            Letter::Forward { ticket, entry } => {
                begin(&mut bytes, FORWARD, *ticket);
                bytes.extend_from_slice(entry);
            }
            Letter::Forwarded { ticket, outcome: Ok(Applied { entry, response }) } => {
                begin(&mut bytes, APPLIED, *ticket);
                put(&mut bytes, entry.term.0);
                put(&mut bytes, entry.index.0);
                bytes.extend_from_slice(response);
            }
            Letter::Forwarded { ticket, outcome: Err(error) } => {
                begin(&mut bytes, REFUSED, *ticket);
                let (code, numbers) = code(error);
                bytes.push(code);
                for number in numbers {
                    put(&mut bytes, number);
                }
            }
            Letter::Ask { ticket, question } => {
                begin(&mut bytes, ASK, *ticket);
                bytes.extend_from_slice(question);
            }
            Letter::Answer { ticket, answer } => {
                let kind = if answer.is_some() { ANSWERED } else { UNANSWERED };
                begin(&mut bytes, kind, *ticket);
                bytes.extend_from_slice(answer.as_deref().unwrap_or_default());
            }
            Letter::AskLevel { ticket } => begin(&mut bytes, ASK_LEVEL, *ticket),
            Letter::Logged { ticket, entry } => {
                begin(&mut bytes, LOGGED, *ticket);
                put(&mut bytes, entry.term.0);
                put(&mut bytes, entry.index.0);
            }
            Letter::Errand { ticket, errand } => {
                begin(&mut bytes, ERRAND, *ticket);
                bytes.extend_from_slice(errand);
            }
        }
        bytes.into()
    }

    /// Parses a letter. Returns `None` if the bytes are not a letter that this version knows.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Letter> {
        let (kind, rest) = bytes.split_first()?;
        let (ticket, rest) = number(rest)?;

        match *kind {
            FORWARD => Some(Letter::Forward { ticket, entry: rest.into() }),
            APPLIED => {
                let (entry, response) = entry(rest)?;
                let outcome = Ok(Applied { entry, response: response.to_vec() });
                Some(Letter::Forwarded { ticket, outcome })
            }
            REFUSED => {
                let (code, rest) = rest.split_first()?;
                let (first, rest) = number(rest)?;
                let (second, []) = number(rest)? else { return None };
                let error = error(*code, [first, second])?;
                Some(Letter::Forwarded { ticket, outcome: Err(error) })
            }
            ASK => Some(Letter::Ask { ticket, question: rest.to_vec() }),
            ANSWERED => Some(Letter::Answer { ticket, answer: Some(rest.to_vec()) }),
            UNANSWERED if rest.is_empty() => Some(Letter::Answer { ticket, answer: None }),
            ASK_LEVEL if rest.is_empty() => Some(Letter::AskLevel { ticket }),
            LOGGED => {
                let (entry, []) = entry(rest)? else { return None };
                Some(Letter::Logged { ticket, entry })
            }
            ERRAND => Some(Letter::Errand { ticket, errand: rest.to_vec() }),
            _ => None,
        }
    }
}

/// The code of an error, and the numbers in the error.
fn code(error: &ProposeError) -> (u8, [u64; 2]) {
    match error {
        ProposeError::NotLeader { leader: None } => (1, [0, 0]),
        ProposeError::NotLeader { leader: Some(NodeId(leader)) } => (2, [*leader, 0]),
        ProposeError::Unreachable { leader: NodeId(leader) } => (3, [*leader, 0]),
        ProposeError::HandingOver => (4, [0, 0]),
        ProposeError::Overloaded => (5, [0, 0]),
        ProposeError::TooLarge { length, limit } => (6, [*length as u64, *limit as u64]),
        // A node refuses only its own clients because its state differs.
        ProposeError::Stopped | ProposeError::StateDiffers => (7, [0, 0]),
        ProposeError::Lost => (8, [0, 0]),
        ProposeError::OutcomeUnknown => (9, [0, 0]),
        ProposeError::SessionExpired => (10, [0, 0]),
        ProposeError::Withdrawn => (11, [0, 0]),
        ProposeError::AnswerNotKept => (12, [0, 0]),
        ProposeError::TooManyOpen => (13, [0, 0]),
        ProposeError::Unreadable => (14, [0, 0]),
        ProposeError::Unsettled => (15, [0, 0]),
    }
}

fn error(code: u8, [first, second]: [u64; 2]) -> Option<ProposeError> {
    let length = |number| usize::try_from(number).ok();
    Some(match code {
        1 => ProposeError::NotLeader { leader: None },
        2 => ProposeError::NotLeader { leader: Some(NodeId(first)) },
        3 => ProposeError::Unreachable { leader: NodeId(first) },
        4 => ProposeError::HandingOver,
        5 => ProposeError::Overloaded,
        6 => ProposeError::TooLarge { length: length(first)?, limit: length(second)? },
        7 => ProposeError::Stopped,
        8 => ProposeError::Lost,
        9 => ProposeError::OutcomeUnknown,
        10 => ProposeError::SessionExpired,
        11 => ProposeError::Withdrawn,
        12 => ProposeError::AnswerNotKept,
        13 => ProposeError::TooManyOpen,
        14 => ProposeError::Unreadable,
        15 => ProposeError::Unsettled,
        _ => return None,
    })
}

fn begin(bytes: &mut Vec<u8>, kind: u8, ticket: u64) {
    bytes.push(kind);
    put(bytes, ticket);
}

fn put(bytes: &mut Vec<u8>, number: u64) {
    bytes.extend_from_slice(&number.to_le_bytes());
}

/// Splits off the id of an entry.
fn entry(bytes: &[u8]) -> Option<(EntryId, &[u8])> {
    let (term, rest) = number(bytes)?;
    let (index, rest) = number(rest)?;
    Some((EntryId { term: Term(term), index: Index(index) }, rest))
}

/// Splits off the first number.
fn number(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (number, rest) = bytes.split_first_chunk::<8>()?;
    Some((u64::from_le_bytes(*number), rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn letters() -> Vec<Letter> {
        let entry = EntryId { term: Term(7), index: Index(u64::MAX) };
        let applied = Ok(Applied { entry, response: b"yes".to_vec() });
        // Every valid code.
        let errors = (0..=u8::MAX).filter_map(|code| error(code, [3, 4])).map(Err);
        let outcomes = errors.chain([applied]);
        let told = outcomes.map(|outcome| Letter::Forwarded { ticket: 9, outcome });
        let answers = [Some(vec![5]), None].map(|answer| Letter::Answer { ticket: 1, answer });
        told.chain(answers)
            .chain([
                Letter::Forward { ticket: u64::MAX, entry: [1, 2].into() },
                Letter::Ask { ticket: 8, question: vec![3, 4] },
                Letter::AskLevel { ticket: 2 },
                Letter::Logged { ticket: 3, entry },
                Letter::Errand { ticket: 4, errand: vec![6] },
            ])
            .collect()
    }

    #[test]
    fn every_letter_survives_encoding() {
        assert_eq!(letters().len(), 23);
        for letter in letters() {
            assert_eq!(Letter::from_bytes(&letter.to_bytes()), Some(letter));
        }
    }

    #[test]
    fn truncated_and_unknown_letters_are_rejected() {
        for letter in letters() {
            let bytes = letter.to_bytes();
            // The last field of a letter may have any length.
            let head = match letter {
                Letter::Forward { .. }
                | Letter::Ask { .. }
                | Letter::Answer { .. }
                | Letter::Errand { .. } => 9,
                Letter::AskLevel { .. } | Letter::Logged { .. } => bytes.len(),
                Letter::Forwarded { outcome: Ok(_), .. } => 25,
                Letter::Forwarded { outcome: Err(_), .. } => bytes.len(),
            };
            for end in 0..head {
                assert_eq!(Letter::from_bytes(&bytes[..end]), None);
            }
        }
        assert_eq!(Letter::from_bytes(&[99; 40]), None);
    }
}
