//! The texts in which a node stores its [`PeerRecords`]: the files `register` and `founding`.
//!
//! Only an adopted id stands in `founding`. So release 17 can still read the register, and says that it needs an
//! upgrade. If that file is lost, the node finds the id in its log or its snapshot again.

use std::fmt::Write;

use quorate_spec::NodeId;

use super::files::sealed;
use super::founding::{FoundingId, PeerRecords, Stage};
use super::register::DirectoryId;

/// The word before the list of founders: until an operator's word, until the cluster has begun, and afterwards.
const WAITING: &str = "waiting";
const FOUNDING: &str = "founding";
const FOUNDED: &str = "founded";
const BORROWED: &str = "borrowed state";

pub(super) fn print(records: &PeerRecords) -> String {
    let PeerRecords { plan, stage, .. } = records;
    // The first line contains the directory's number, so the file of another directory is invalid here.
    let mut text = format!("quorate register of {:016x}\n", DirectoryId::number(records.directory));
    if !plan.founders.is_empty() {
        text += match stage {
            Stage::Founding(_) if plan.needs_init => WAITING,
            Stage::Founding(_) => FOUNDING,
            _ => FOUNDED,
        };
        for id in &plan.founders {
            // Writing to a string cannot fail.
            let _ = write!(text, " {id}");
        }
        text.push('\n');
    }

    if let Stage::Member(Some(id)) = stage
        && !id.is_adopted()
    {
        text += &format!("id {id}\n");
    }
    if let Some(state) = plan.state {
        text += &format!("state {state:016x}\n");
    }
    if records.is_borrowed {
        text += &format!("{BORROWED}\n");
    }

    for (id, directory) in &records.met {
        text += &format!("node {id} directory {:016x}\n", DirectoryId::number(*directory));
    }
    sealed(text)
}

/// The text of the file `founding`, if there should be one.
pub(super) fn print_adopted(records: &PeerRecords) -> Option<String> {
    let id = records.belonging().id().filter(|id| id.is_adopted())?;
    Some(sealed(format!("quorate founding 1\nid {id}\n")))
}

/// The records in these two files. `None` if the register is damaged, or belongs to another directory.
pub(crate) fn parse(
    me: NodeId,
    directory: u64,
    register: &str,
    adopted: Option<&str>,
) -> Option<PeerRecords> {
    if owner_of(register)? != directory {
        return None;
    }

    let directory = DirectoryId::new(directory);
    let mut records =
        PeerRecords { me, directory, stage: Stage::Member(None), ..PeerRecords::default() };
    let adopted = adopted.and_then(unsealed).unwrap_or_default().lines().skip(1);
    for line in unsealed(register)?.lines().skip(1).chain(adopted) {
        let (word, rest) = line.split_once(' ')?;
        match word {
            WAITING | FOUNDING | FOUNDED => {
                let ids = rest.split(' ').map(|id| id.parse().ok().map(NodeId));
                records.plan.founders = ids.collect::<Option<_>>()?;
                records.plan.needs_init = word == WAITING;
                if word != FOUNDED {
                    records.stage = Stage::Founding([me].into());
                }
            }
            "id" => records.stage = Stage::Member(Some(FoundingId::from_number(hex(rest)?)?)),
            "state" => records.plan.state = Some(hex(rest)?),
            // Up to release 17, a founder noted here that it would take another founder's state.
            "choosing" => {}
            _ if line == BORROWED => records.is_borrowed = true,
            "node" => {
                let (id, directory) = rest.split_once(" directory ")?;
                records.met.insert(NodeId(id.parse().ok()?), DirectoryId::new(hex(directory)?));
            }
            _ => return None,
        }
    }
    Some(records)
}

/// The id of the directory to which the text of a register belongs. `None` if the text is damaged.
pub(crate) fn owner_of(register: &str) -> Option<u64> {
    hex(unsealed(register)?.lines().next()?.strip_prefix("quorate register of ")?)
}

/// The text before its checksum, if that is right.
fn unsealed(text: &str) -> Option<&str> {
    let body = &text[..text.rfind("checksum ")?];
    (sealed(body.to_owned()) == text).then_some(body)
}

fn hex(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::founding::{Belonging, FoundingEvent};

    fn read(lines: &str, adopted: Option<&str>) -> (String, PeerRecords) {
        let text = sealed(format!("quorate register of 000000000000feed\n{lines}"));
        let records = parse(NodeId(1), 0xfeed, &text, adopted).expect("it is intact");
        (text, records)
    }

    #[test]
    fn the_register_of_a_founder_of_release_5_opens_while_it_chooses_its_state() {
        let lines = "founding 1 2 3\nstate 0000000000000abc\nchoosing 4 5 600\nborrowed state\n\
                     node 2 directory 0000000000000022\n";
        let (_, records) = read(lines, None);
        assert_eq!(records.plan.state, Some(0xabc));
        assert!(records.is_borrowed && records.is_founding());
        assert_eq!(records.met, [(NodeId(2), DirectoryId::new(0x22))].into());
    }

    #[test]
    fn the_lines_of_a_founding_never_change() {
        let (text, waiting) = read("waiting 1 2\n", None);
        assert!(waiting.plan.needs_init && waiting.is_founding());
        assert_eq!(print(&waiting), text);

        let (text, member) = read("founded 1 2\nid 00000000000000a2\n", None);
        assert_eq!(member.belonging(), Belonging::Member(FoundingId::from_number(0xa2)));
        assert_eq!((print(&member), print_adopted(&member)), (text, None));
    }

    #[test]
    fn an_adopted_id_leaves_the_register_as_release_17_wrote_it() {
        let (text, old) = read("founded 1 2\n", None);
        let adopted = old.step(FoundingEvent::Logged(FoundingId::of_old_cluster(0xa3)));
        let file = sealed("quorate founding 1\nid 00000000000000a3\n".to_owned());
        assert_eq!((print(&adopted), print_adopted(&adopted)), (text, Some(file.clone())));

        assert_eq!(read("founded 1 2\n", Some(&file)).1, adopted);
        assert_eq!(read("founded 1 2\n", Some(&file.replace("a3", "a5"))).1, old);
    }
}
