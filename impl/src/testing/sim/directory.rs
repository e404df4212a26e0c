//! Creates a directory on the simulated disk and changes its small files, with a power loss at every
//! operation.

use quorate_spec::{Configuration, NodeId};

use super::dice::Dice;
use super::files::Files;
use crate::disk::DirectoryIdentity;
use crate::disk::format::Format;
use crate::disk::log_storage;
use crate::disk::small_files::open_register;
use crate::peers::addresses::Addresses;
use crate::peers::founding::{DirectoryMatch, FoundingEvent};
use crate::peers::{AddressBook, DirectoryId, Register};

const OWN: DirectoryIdentity = DirectoryIdentity { cluster: 1, node: NodeId(1), incarnation: 7 };
const PEER: NodeId = NodeId(2);

fn book(register: &Register) -> AddressBook {
    AddressBook::open(OWN.node, register.clone(), &Addresses::new([] as [(NodeId, String); 0]))
}

/// Counts each step in `done` once it has returned. A node then tells others of it.
fn first_start(files: &Files, done: &mut usize) -> Option<()> {
    let (root, log) = (files.folder("root"), files.folder("log"));
    OWN.write_draft(&root).ok()?;
    OWN.complete(&root, &log, Configuration::of([OWN.node, PEER])).ok()?;
    *done += 1;
    let register = open_register(&root, &OWN).ok()?;
    register.meet(PEER, DirectoryId::new(5)).ok()?;
    *done += 1;
    register.step(FoundingEvent::Shown(PEER, register.belonging())).ok()?;
    *done += 1;
    let book = book(&register);
    book.import(PEER, "peer:1");
    book.save().ok()?;
    *done += 1;
    Some(())
}

/// How many of these steps the disk has kept.
fn kept(files: &Files) -> Result<usize, Box<dyn std::error::Error>> {
    let root = files.folder("root");
    let Some(identity) = DirectoryIdentity::read(&root)? else { return Ok(0) };
    let register = open_register(&root, &identity)?;
    log_storage::read(
        &files.folder("log"),
        files.folder("states"),
        Format { seed: OWN.incarnation },
        0,
    )?;
    let steps = [
        identity == OWN,
        register.judge(PEER, DirectoryId::new(5)) == DirectoryMatch::Same,
        register.founding().is_some(),
        book(&register).address(PEER).is_some(),
    ];
    Ok(steps.into_iter().take_while(|is_kept| *is_kept).count())
}

#[test]
fn a_power_loss_keeps_the_identity_the_register_and_the_addresses() {
    for seed in 0..20 {
        let mut done = 0;
        for crash_at in 1.. {
            let files = Files::new(Dice::new(seed, crash_at), None);
            files.crash_at(Some(crash_at));
            done = 0;
            let has_ended = first_start(&files, &mut done).is_some();
            files.lose_power();
            let kept = kept(&files).map_err(|error| error.to_string());
            assert!(
                kept.as_ref().is_ok_and(|kept| *kept >= done),
                "seed {seed}, a crash in operation {crash_at}: {done} steps were done, and {kept:?} kept"
            );
            if has_ended {
                break;
            }
        }
        assert_eq!(done, 4);
    }
}
