//! The scenes of the lab: a person controls clusters in a browser, side by side under the same faults.
//!
//! ```text
//!   address ──▶ SceneSetup ──▶ a LaneCluster for each Lane ──▶ spec's Protocol, one server at a time
//!   (scene, seed, script)           │  events in simulated time
//!                                   └──▶ LaneRecord: states, messages, notes, claims ──▶ JSON ──▶ the page
//! ```
//!
//! Nothing is kept between two runs. A URL describes the whole run, and the same URL
//! always returns the same bytes. Each action of a person adds an event to the script, and the run
//! is computed again.
//!
//! | file | subject |
//! |---|---|
//! | `scene`, `setup`, `address` | the scenes; the settings of a run; the settings as a URL |
//! | `script`, `lane` | the events of a run; the rules of a lane |
//! | `cluster`, `server`, `network` | a cluster in simulated time; a server; the network |
//! | `interventions` | the effect of each event of the script |
//! | `requests`, `client` | the clients' actions; what clients know and wait for |
//! | `record`, `view`, `words` | what the page shows; a server on the page; events in plain words |
//! | `story`, `conclusion` | what the script's events did; the result of a scene, in one sentence |
//! | `run` | all lanes of a run |

mod address;
mod client;
mod cluster;
mod conclusion;
mod interventions;
mod lane;
mod network;
mod record;
mod requests;
mod run;
mod scene;
mod script;
mod server;
mod setup;
mod story;
mod view;
mod words;

pub use address::QueryError;
pub use conclusion::Conclusion;
pub use lane::Lane;
pub use record::{
    BrokenClaim, CommitRecord, LaneRecord, LaneTotals, MessageRecord, Note, ReadRecord, Reign,
    ServerEvent, Tone,
};
pub use run::{Cut, Quiz, SceneRun, ScriptLine, answer, apart, fingerprint, run};
pub use scene::{SCENES, Scene, Texts};
pub use script::{Intervention, ScriptEvent};
pub use setup::SceneSetup;
pub use story::StoryLine;
pub use view::{MembersView, ServerView};
pub use words::message;
