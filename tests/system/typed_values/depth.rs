//! A value of 256 levels works on every thread, and a deeper one is refused.

use quorate::testing::{Simulation, check_upgrade};
use quorate::{
    NodeId, ReadLevel, Replica, ReplicaError, Salvage, SessionLimits, Site, State, TypedMachine,
};
use serde::{Deserialize, Serialize};

use crate::patience::PATIENCE;
use crate::rig::{Outcome, builder, site};

macro_rules! wide {
    ($($field:ident)*) => {
        /// Without optimisation, decoding each level takes a large frame of the stack.
        #[derive(Clone, Default, Serialize, Deserialize)]
        struct Wide {
            $($field: String,)*
            next: Option<Box<Wide>>,
        }
    };
}

wide!(a b c d e f g h i j k l m n o p q r s t u v w x);

impl Wide {
    fn nested(levels: usize) -> Wide {
        let wrap = |inner, _| Wide { next: Some(Box::new(inner)), ..Wide::default() };
        (1..levels).fold(Wide::default(), wrap)
    }

    fn levels(&self) -> usize {
        std::iter::successors(Some(self), |it| it.next.as_deref()).count()
    }
}

impl State for Wide {
    type Command = Wide;
    type Answer = Wide;

    fn apply(&mut self, command: Wide) -> Wide {
        self.clone_from(&command);
        command
    }
}

#[tokio::test]
async fn the_deepest_value_is_written_restored_salvaged_and_founded_from() -> Outcome {
    let folder = tempfile::tempdir()?;
    let first = site(&folder.path().join("first"));
    let (replica, node) = Replica::<Wide>::open(builder(1), first.clone()).await?;
    let replica = replica.with_timeout(PATIENCE);
    assert_eq!(replica.write(Wide::nested(256)).await?.levels(), 256);
    replica.handle().snapshot().await?;
    replica.handle().export(ReadLevel::Stale, folder.path().join("export")).await?;
    replica.write(Wide::nested(255)).await?;
    node.shutdown().await;

    let (replica, node) = Replica::<Wide>::open(builder(1), first.clone()).await?;
    assert_eq!(replica.with_timeout(PATIENCE).read(Wide::levels).await?, 255);
    node.shutdown().await;

    let machine = TypedMachine::<Wide>::default();
    let sessions = SessionLimits::default();
    let Site { directory, cluster, .. } = first;
    Salvage { directory, cluster, id: NodeId(1), sessions }.read(machine.clone()).await?;
    let second = site(&folder.path().join("second"));
    let node = builder(1).found_from_machine().open(second, machine).await?;
    assert_eq!(crate::rig::replica(node.handle()).read(Wide::levels).await?, 255);
    node.shutdown().await;
    Ok(())
}

/// The limit holds for a whole process, so the test runs itself again in another one.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_node_runs_in_a_process_without_room_for_a_large_stack() -> Outcome {
    const NAME: &str = "depth::a_node_runs_in_a_process_without_room_for_a_large_stack";
    if std::env::var_os("HAS_LITTLE_MEMORY").is_none() {
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", "ulimit -d 65536; exec \"$@\"", "sh"]).env("HAS_LITTLE_MEMORY", "1");
        let output = shell.arg(std::env::current_exe()?).args(["--exact", NAME]).output()?;
        assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
        return Ok(());
    }

    let folder = tempfile::tempdir()?;
    let (replica, node) = Replica::<Wide>::open(builder(1), site(folder.path())).await?;
    let replica = replica.with_timeout(PATIENCE);

    // Beyond 16 levels, the writer also starts a thread.
    assert_eq!(replica.write(Wide::nested(20)).await?.levels(), 20);
    replica.handle().snapshot().await?;
    node.shutdown().await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_encoder_stops_at_the_limit() -> Outcome {
    /// Has no end, as a value with a cycle.
    #[derive(Clone, Deserialize)]
    enum Endless {
        Lists,
        Options,
    }
    impl Serialize for Endless {
        fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            match self {
                Endless::Lists => to.collect_seq([self]),
                Endless::Options => to.serialize_some(self),
            }
        }
    }
    let is_too_deep = |error| matches!(error, ReplicaError::BadCommand(why) if why.contains("256"));

    let node = Replica::<Wide>::in_memory(1).remove(0);
    assert!(node.write(Wide::nested(257)).await.is_err_and(is_too_deep));
    assert_eq!(node.write(Wide::nested(256)).await?.levels(), 256);
    node.handle().snapshot().await?;

    let node = Replica::<crate::type_changes::Latest<Endless>>::in_memory(1).remove(0);
    for endless in [Endless::Lists, Endless::Options] {
        assert!(node.write(endless).await.is_err_and(is_too_deep));
    }
    Ok(())
}

#[test]
fn the_test_kits_take_the_deepest_value() {
    check_upgrade::<Wide, Wide>([Wide::nested(256)], []);

    let simulation = Simulation::new(TypedMachine::<Wide>::default, |mut client| async move {
        assert!(client.write_typed(Wide::nested(256)).await.is_none_or(|it| it.levels() == 256));
    });
    simulation.check(0..1);
}
