//! The scenes of the lab: a person controls clusters in a browser, side by side under the same faults.
//!
//! ```text
//!   address ──▶ Setup ──▶ a World for each Lane ──▶ spec's Protocol, one server at a time
//!   (scene, seed, script)      │  events in simulated time
//!                              └──▶ Record: states, messages, notes, claims ──▶ JSON ──▶ the page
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
//! | `world`, `host`, `wire` | a cluster in simulated time; a server; the network |
//! | `deeds` | the effect of each event of the script |
//! | `work`, `client` | the clients' actions; what clients know and wait for |
//! | `record`, `view`, `words` | what the page shows; a server on the page; events in plain words |
//! | `verdict` | the result of a scene, in one sentence |
//! | `run` | all lanes of a run |

mod address;
mod client;
mod deeds;
mod host;
mod lane;
mod record;
mod run;
mod scene;
mod script;
mod setup;
mod verdict;
mod view;
mod wire;
mod words;
mod work;
mod world;

pub use address::AddressError;
pub use lane::Lane;
pub use record::{
    Broken, Commit, Counts, Happened, LaneRecord, Note, ReadRecord, Reign, Sent, Tone,
};
pub use run::{Cut, Question, Run, Told, apart, fingerprint, run};
pub use scene::{SCENES, Scene, Texts};
pub use script::{Deed, Event};
pub use setup::Setup;
pub use verdict::Verdict;
pub use view::{HostView, Members};
pub use words::message;
