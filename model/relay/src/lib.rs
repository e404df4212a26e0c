//! Stands between a browser and Stateright's web server, for `quorate-actors` and `quorate-model`.
//!
//! The pages have no password. So they listen only on a loopback address, and answer only requests that
//! name this machine, unless the user gives `--allow-remote`.

mod address;
mod relay;
mod upstream;

pub use address::{ListenError, OTHER_HOST, choose, is_local_host, listen, permitted, url};
pub use relay::{Route, Router, relay};
pub use upstream::{avoid_ui_folder, request};
