//! Tests the register of peers with its file on a real disk.

use std::assert_matches;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use quorate_spec::NodeId;

use super::device::Folder;
use super::directory::Directory;
use super::small_files::open_register;
use super::{DirectoryId, DirectoryIdentity, OpenError, Register, forget, identity};
use crate::peers::founding::{DirectoryMatch, FoundingEvent, FoundingPlan};
use crate::peers::register::{NotNoted, OnDisk};

const OWN: DirectoryIdentity =
    DirectoryIdentity { cluster: 7, node: NodeId(9), incarnation: 0xfeed };
const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);

fn directory(number: u64) -> Option<DirectoryId> {
    DirectoryId::new(number)
}

fn open(file: &Path, own: &DirectoryIdentity) -> Result<Register, OpenError> {
    open_register(&Folder::at(file.with_file_name("")), own)
}

fn fresh(folder: &Path) -> Result<(PathBuf, Register), Box<dyn std::error::Error>> {
    let path = folder.join("register");
    fs::write(&path, Register::fresh(OWN.node, OWN.incarnation, FoundingPlan::default()))?;
    let register = open(&path, &OWN)?;
    Ok((path, register))
}

#[test]
fn only_the_first_directory_of_an_id_is_ever_accepted() -> Result<(), Box<dyn std::error::Error>> {
    let folder = tempfile::tempdir()?;
    let (path, register) = fresh(folder.path())?;
    assert_eq!(register.own(), directory(OWN.incarnation));
    assert_eq!(register.judge(ONE, directory(5)), DirectoryMatch::No);
    assert_eq!(register.meet(ONE, directory(5))?, DirectoryMatch::No);
    assert_eq!(register.meet(TWO, None)?, DirectoryMatch::No);
    for register in [register, open(&path, &OWN)?] {
        assert_eq!(register.count(|_| true), 2);
        assert_eq!(register.count(|id| id == TWO), 1);
        assert_eq!(register.judge(ONE, directory(5)), DirectoryMatch::Same);
        assert_eq!(register.judge(ONE, directory(6)), DirectoryMatch::Other);
        assert_eq!(
            register.judge(ONE, None),
            DirectoryMatch::Other,
            "node 1 had a directory before"
        );
        assert_eq!(register.judge(TWO, None), DirectoryMatch::Same);
        assert_eq!(
            register.judge(TWO, directory(5)),
            DirectoryMatch::Other,
            "node 2 had no directory before"
        );
        assert_eq!(
            register.meet(ONE, directory(6))?,
            DirectoryMatch::Other,
            "the register keeps the first directory"
        );
    }
    Ok(())
}

#[test]
fn a_founder_needs_all_confirmations_again_after_a_restart()
-> Result<(), Box<dyn std::error::Error>> {
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("register");
    fs::write(
        &path,
        Register::fresh(OWN.node, OWN.incarnation, FoundingPlan::of([ONE, TWO, OWN.node])),
    )?;
    let register = open(&path, &OWN)?;
    assert_eq!(register.missing_founders(), [ONE, TWO].into());
    register.meet(ONE, directory(5))?;
    assert_eq!(register.missing_founders(), [TWO].into());
    register.meet(TWO, directory(6))?;
    let proposal = register.belonging();
    assert!(!register.step(FoundingEvent::Shown(ONE, proposal))?);
    assert_eq!(register.missing_founders(), [TWO].into());

    let register = open(&path, &OWN)?;
    assert_eq!(register.missing_founders(), [ONE, TWO].into(), "the founders must confirm again");
    assert!(!register.step(FoundingEvent::Shown(TWO, proposal))?);
    assert!(
        !register.step(FoundingEvent::Shown(TWO, proposal))?,
        "the same confirmation does not count twice"
    );
    assert!(register.step(FoundingEvent::Shown(ONE, proposal))?);
    assert_eq!(open(&path, &OWN)?.missing_founders(), BTreeSet::new());
    assert_eq!(open(&path, &OWN)?.founding(), proposal.id());
    assert_eq!(open(&path, &OWN)?.founders(), register.founders());
    Ok(())
}

#[test]
fn a_register_in_memory_remembers_peers() {
    let register = Register::default();
    assert_eq!((register.own(), register.is_on_disk()), (None, false));
    assert_matches!(register.meet(ONE, directory(5)), Ok(DirectoryMatch::No));
    assert_eq!(register.clone().judge(ONE, directory(6)), DirectoryMatch::Other);
}

#[test]
fn a_damaged_or_missing_register_is_refused() -> Result<(), Box<dyn std::error::Error>> {
    let folder = tempfile::tempdir()?;
    let (path, register) = fresh(folder.path())?;
    register.meet(ONE, directory(5))?;
    let whole = fs::read(&path)?;
    for at in 0..whole.len() {
        let mut damaged = whole.clone();
        damaged[at] ^= 1;
        for damaged in [damaged, whole[..at].to_vec()] {
            fs::write(&path, damaged)?;
            let opened = open(&path, &OWN);
            assert!(matches!(opened, Err(OpenError::Damaged { .. })), "byte {at}");
        }
    }
    fs::write(&path, &whole)?;
    open(&path, &OWN)?;
    let of_another = open(&path, &DirectoryIdentity { incarnation: 5, ..OWN });
    assert_matches!(of_another, Err(OpenError::Damaged { .. }));
    fs::remove_file(&path)?;
    let missing = open(&path, &OWN);
    assert!(missing.is_err_and(|error| error.to_string().contains("it is missing")));
    Ok(())
}

#[test]
fn a_peer_is_known_only_once_it_is_on_disk() -> Result<(), Box<dyn std::error::Error>> {
    let folder = tempfile::tempdir()?;
    let (path, register) = fresh(folder.path())?;
    register.meet(ONE, directory(5))?;
    // This folder keeps the register from writing its file.
    let in_the_way = path.with_extension("new");
    fs::create_dir(&in_the_way)?;
    assert_matches!(register.meet(TWO, directory(6)), Err(NotNoted::Disk(_)));
    assert_eq!(register.judge(TWO, directory(6)), DirectoryMatch::No);
    assert_eq!(register.judge(ONE, directory(5)), DirectoryMatch::Same);
    fs::remove_dir(&in_the_way)?;
    assert_eq!(register.meet(TWO, directory(6))?, DirectoryMatch::No);
    assert_eq!(open(&path, &OWN)?.judge(TWO, directory(6)), DirectoryMatch::Same);
    Ok(())
}

#[test]
fn a_closed_register_is_never_written_again() -> Result<(), Box<dyn std::error::Error>> {
    let folder = tempfile::tempdir()?;
    let (path, register) = fresh(folder.path())?;
    drop(OnDisk(register.clone()));
    assert_matches!(register.meet(ONE, directory(5)), Err(NotNoted::Stopped));
    assert_eq!(open(&path, &OWN)?.count(|_| true), 0);
    Ok(())
}

#[test]
fn an_operator_can_remove_an_id_while_the_node_is_stopped() -> Result<(), Box<dyn std::error::Error>>
{
    let folder = tempfile::tempdir()?;
    assert!(
        matches!(forget(folder.path(), ONE), Err(OpenError::Io { .. })),
        "the folder belongs to no node"
    );
    assert_eq!(fs::read_dir(folder.path())?.count(), 0, "the folder stays empty");
    let running = Directory::open(folder.path(), 7, TWO, None)?;
    let (path, own) = (folder.path().join("register"), running.identity);
    fs::write(&path, Register::fresh(own.node, own.incarnation, FoundingPlan::default()))?;
    identity::finish(&running.root())?;
    let register = open(&path, &own)?;
    register.meet(ONE, directory(5))?;
    register.meet(TWO, None)?;
    assert_matches!(forget(folder.path(), ONE), Err(OpenError::InUse(_)));
    drop(running);
    assert!(forget(folder.path(), ONE)?);
    assert!(!forget(folder.path(), ONE)?, "the node was already removed");
    let register = open(&path, &own)?;
    assert_eq!(register.judge(ONE, directory(6)), DirectoryMatch::No);
    assert_eq!(
        register.judge(TWO, None),
        DirectoryMatch::Same,
        "the other nodes stay in the register"
    );
    Ok(())
}

#[test]
fn removing_an_id_reports_a_damaged_identity_file() -> Result<(), Box<dyn std::error::Error>> {
    let folder = tempfile::tempdir()?;
    fs::write(folder.path().join("identity"), [0xff; 40])?;
    assert_matches!(forget(folder.path(), ONE), Err(OpenError::Damaged { .. }));
    Ok(())
}
