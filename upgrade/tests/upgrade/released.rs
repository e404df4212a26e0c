//! Each sample has exactly the content that its release described, and its cluster goes on.

use std::path::Path;

use quorate::{Begin, ReadLevel};

use crate::patience::eventually_async;
use crate::rig::{files, recorded, recorded_after_upgrade, unpack, upgrade, upgrade_all};
use crate::sample::{self, Outcome};

#[tokio::test(flavor = "multi_thread")]
async fn format_6_opens_unchanged() -> Outcome {
    let folder = unpack("format-6");
    let before = files(folder.path());
    assert_eq!(upgrade(&folder.path().join("1")), "{\"converted\":false,\"format\":6}\n");
    assert_eq!(files(folder.path()), before);
    assert_eq!(sample::describe(folder.path()).await?, recorded("format-6"));
    goes_on(folder.path()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn format_2_opens_after_the_upgrade() -> Outcome {
    let folder = unpack("format-2");
    upgrade_all(folder.path());
    assert_eq!(sample::describe(folder.path()).await?, recorded_after_upgrade());
    goes_on(folder.path()).await
}

/// The nodes accept each other, apply every old command once, and commit a new one.
async fn goes_on(folder: &Path) -> Outcome {
    let nodes = sample::open(folder, Begin::Resume).await?;
    let first = nodes[0].0.handle();
    let session = eventually_async("a session", async || first.open_session().await.ok()).await;
    let new = session.number("new");
    eventually_async("a write", async || new.send(first).await.ok()).await;
    let expected = [sample::commands(), vec!["new".to_owned()]].concat();
    for (node, lines) in nodes.iter() {
        eventually_async("a read", async || node.handle().read(ReadLevel::ReadIndex).await.ok())
            .await;
        // The commands are too long to print.
        assert!(
            *lines.0.lock().expect("nothing has panicked") == expected,
            "{}",
            node.handle().id()
        );
    }
    for (node, _) in nodes {
        node.shutdown().await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "writes the sample of a new format: see tests/samples/README.md"]
async fn write_sample() -> Outcome {
    sample::write(Path::new(&std::env::var("QUORATE_SAMPLE")?)).await
}
