//! Lists the fields of a modelled server that count in saved runs: see [`crate::frozen`].

use super::{Server, ServerDisk};
use crate::frozen::macros::{braced, record};
use crate::frozen::{Frozen, NumberSink};

record!(Server { node, gate, disk, last_vote });
record!(ServerDisk, "Disk", |disk| { reported: disk.reported, pending: disk.pending });
