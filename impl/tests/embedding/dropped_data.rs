//! An upgrade drops stored data only if the program declares that, and no message quotes the data.

use std::assert_matches;
use std::collections::BTreeMap;

use quorate::{NodeError, Replica, StartError, State, StateMachine, TypedMachine};
use serde::{Deserialize, Serialize};

use crate::patience::PATIENCE;
use crate::rig::{Outcome, builder, site, warnings};

#[derive(Clone, Default, Serialize, Deserialize)]
struct First {
    last_id: u64,
    open: Vec<u8>,
}

impl State for First {
    type Command = u8;
    type Answer = ();

    fn apply(&mut self, job: u8) {
        self.last_id += 1;
        self.open.push(job);
    }
}

/// Has renamed `open`. With `DROPS`, it declares that the old jobs may go.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Renamed<const DROPS: bool> {
    last_id: u64,
    #[serde(default)]
    queue: Vec<u8>,
}

impl<const DROPS: bool> State for Renamed<DROPS> {
    type Command = u8;
    type Answer = ();
    const LEVEL: u32 = 1;
    const DROPPED_FIELDS: &[&str] = if DROPS { &["open"] } else { &[] };

    fn apply(&mut self, job: u8) {
        self.last_id += 1;
        self.queue.push(job);
    }
}

/// Has renamed `open` as the manual says.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Kept {
    last_id: u64,
    #[serde(default, rename = "open")]
    queue: Vec<u8>,
}

impl State for Kept {
    type Command = u8;
    type Answer = ();
    const LEVEL: u32 = 1;

    fn apply(&mut self, job: u8) {
        self.last_id += 1;
        self.queue.push(job);
    }
}

#[tokio::test]
async fn a_renamed_field_keeps_its_jobs_unless_the_program_drops_them() -> Outcome {
    let folder = tempfile::tempdir()?;
    let (first, node) = Replica::<First>::open(builder(1), site(folder.path())).await?;
    for job in 0..100 {
        first.with_timeout(PATIENCE).write(job).await?;
    }
    first.handle().snapshot().await?;
    node.shutdown().await;

    let refused = Replica::<Renamed<false>>::open(builder(1), site(folder.path())).await;
    let refused = refused.expect_err("all jobs would be gone");
    assert_matches!(refused, NodeError::Start(StartError::OtherType { .. }));
    let why = refused.to_string();
    for words in ["the field `open`", "serde(rename", "DROPPED_FIELDS"] {
        assert!(why.contains(words), "{why}");
    }

    let (kept, node) = Replica::<Kept>::open(builder(1), site(folder.path())).await?;
    assert_eq!(kept.with_timeout(PATIENCE).read(|it| it.queue.len()).await?, 100);
    node.shutdown().await;

    let (dropped, node) = Replica::<Renamed<true>>::open(builder(1), site(folder.path())).await?;
    let found = dropped.with_timeout(PATIENCE).read(|it| (it.last_id, it.queue.len())).await?;
    assert_eq!(found, (100, 0));
    node.shutdown().await;
    Ok(())
}

const SECRET: &str = "hunter2";

#[derive(Clone, Default, Serialize, Deserialize)]
struct Grant {
    user: String,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Tokens {
    tokens: BTreeMap<String, Grant>,
}

impl State for Tokens {
    type Command = ();
    type Answer = ();

    fn apply(&mut self, (): ()) {
        self.tokens.insert(SECRET.to_owned(), Grant { user: SECRET.to_owned() });
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct ScopedGrant {
    user: String,
    #[serde(default)]
    scope: Option<String>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct ScopedTokens {
    tokens: BTreeMap<String, ScopedGrant>,
}

impl State for ScopedTokens {
    type Command = ();
    type Answer = ();
    const LEVEL: u32 = 1;

    fn apply(&mut self, (): ()) {}
}

fn snapshot(machine: &impl StateMachine) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    machine.snapshot()(&mut bytes).map(|()| bytes)
}

#[test]
fn neither_a_rollback_nor_a_dropped_map_shows_the_keys_of_the_map() -> Outcome {
    let log = warnings();
    let mut old = TypedMachine::<Tokens>::default();
    old.apply(&[quorate::Command { id: quorate::EntryId::ZERO, bytes: b"QTC1\xf6" }]);
    let before = snapshot(&old)?;

    let mut new = TypedMachine::<ScopedTokens>::default();
    new.restore(&mut &before[..])?;
    old.restore(&mut &snapshot(&new)?[..])?;
    assert_eq!(snapshot(&old)?, before);
    assert!(log.has_line_with(&["Tokens", "`tokens.*.scope`"]));

    let dropped = TypedMachine::<Forgetful>::default().restore(&mut &before[..]);
    let why = dropped.expect_err("the map has data").to_string();
    // The only key of a struct looks like the only key of a map, so it has no name either.
    assert!(why.contains("would lose a field.") && !why.contains(SECRET), "{why}");
    assert!(!log.has_line_with(&[SECRET]));
    Ok(())
}

/// Has dropped the map.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Forgetful {}

impl State for Forgetful {
    type Command = ();
    type Answer = ();
    const LEVEL: u32 = 1;

    fn apply(&mut self, (): ()) {}
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Flattened {
    limit: Option<Option<u8>>,
    #[serde(flatten)]
    rest: BTreeMap<String, u8>,
}

impl State for Flattened {
    type Command = Option<u8>;
    type Answer = ();

    fn apply(&mut self, limit: Option<u8>) {
        self.limit = Some(limit);
    }
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_with_flatten_is_stored_only_if_it_decodes_as_the_same_value() -> Outcome {
    let node = Replica::<Flattened>::in_memory(1).remove(0);
    node.write(None).await?;
    let why = node.handle().snapshot().await.expect_err("`Some(None)` would change").to_string();
    assert!(why.contains("becomes `None`"), "{why}");

    node.write(Some(1)).await?;
    node.handle().snapshot().await?;
    Ok(())
}
