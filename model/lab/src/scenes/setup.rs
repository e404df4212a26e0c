//! The settings of a run.

use quorate_testbed::rules::released::Release;
use serde::Serialize;

use super::address::events;
use super::lane::Lane;
use super::scene::Scene;
use super::script::ScriptEvent;

/// All settings of a run. The same settings always produce the same run. Times are in milliseconds.
/// The page gets only the numbers that a person can change there.
#[derive(Clone, Serialize, PartialEq, Eq, Debug)]
pub struct SceneSetup {
    /// The scene that the run started from.
    #[serde(skip)]
    pub scene: &'static Scene,
    /// The seed for latencies and election timeouts.
    pub seed: u64,
    /// The lanes.
    #[serde(skip)]
    pub lanes: Vec<Lane>,
    /// The events of the script.
    #[serde(skip)]
    pub script: Vec<ScriptEvent>,
    /// The number of servers.
    pub servers: u64,
    /// The number of initial voters. The other servers are learners.
    #[serde(skip)]
    pub voters: u64,
    /// The end of the run.
    pub end: u64,
    /// The shortest election timeout. Without a narrow window, the longest one is twice as long.
    pub election: u64,
    /// The election timeouts of a lane with a narrow window differ by less than this.
    pub window: u64,
    /// How long a message takes to the centre of the network and back, for each server. If this is
    /// empty, all latencies are random.
    pub trips: Vec<u64>,
    /// The interval between heartbeats.
    pub heartbeat: u64,
    /// The shortest latency of a message. The longest one is twice as long.
    #[serde(skip)]
    pub latency: u64,
    /// The interval between the client's writes, or 0 for none.
    pub writes: u64,
    /// The interval between the client's reads, or 0 for none.
    pub reads: u64,
    /// The server that receives the reads.
    pub reader: u64,
    /// The release whose rules a saved link needs. `None` for the present rules.
    #[serde(skip)]
    pub release: Option<Release>,
}

/// The maximum length of a run.
pub(crate) const LONGEST: u64 = 60_000;

impl SceneSetup {
    /// The original settings of the scene.
    #[must_use]
    pub fn of(scene: &'static Scene) -> SceneSetup {
        let lanes = scene.lanes.iter().map(|lane| Lane::parse(lane.switches));
        let lanes = lanes.collect::<Result<_, _>>();

        SceneSetup {
            scene,
            seed: scene.seed,
            lanes: lanes.expect("a test reads every scene"),
            script: events(scene.script, scene.servers as usize).expect("a test reads every scene"),
            servers: scene.servers,
            voters: scene.voters,
            end: scene.end,
            election: scene.election,
            window: scene.window,
            trips: scene.trips.to_vec(),
            heartbeat: 60,
            latency: 10,
            writes: scene.writes,
            reads: scene.reads,
            reader: 0,
            release: None,
        }
    }

    /// The title of a lane and a sentence about it. A lane that the scene does not have gets a
    /// generated title.
    pub(crate) fn title(&self, position: usize) -> (String, String) {
        let lane = &self.lanes[position];
        let text = lane.to_string();
        let original = self.scene.lanes.get(position).filter(|original| original.switches == text);
        match original {
            Some(original) => (original.title.to_owned(), original.about.to_owned()),
            None => (lane.title(), String::new()),
        }
    }

    /// Whether the servers and lanes are still those of the scene. Only then can the scene's own
    /// conclusion apply.
    pub(crate) fn keeps_the_scene(&self) -> bool {
        let scene = SceneSetup::of(self.scene);
        self.lanes == scene.lanes && (self.servers, self.voters) == (scene.servers, scene.voters)
    }
}
