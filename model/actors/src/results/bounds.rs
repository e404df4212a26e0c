//! The bounds of a scenario, in plain words.

use std::fmt::{Display, Formatter, Result};

use super::text::{count, wrapped};
use crate::scenarios::START;
use crate::{Group, Scenario};

/// The bounds in plain words.
impl Display for Scenario {
    fn fmt(&self, f: &mut Formatter) -> Result {
        let Scenario { name, voters, new_voters, params, .. } = self;
        let start = if self.led { "n0 leads" } else { "Nobody leads" };
        let mut text = format!("{name}: {start} the voters {voters:?}");
        if self.is_sampled() {
            text += &format!(", which may change to any of {:?}", self.servers);
        } else if voters != new_voters {
            text += &format!(", which may change to {new_voters:?}");
        }
        let terms = count(self.max_term.0, "term");
        let messages = count(self.in_flight as u64, "message");
        text += &format!(". At most {terms}, and {messages} in flight");
        text += if self.duplicates { ", which may arrive again and again. " } else { ". " };
        text += &match self.crashes {
            None => "Any number of crashes. ".into(),
            Some(0) => "No crash. ".into(),
            Some(1) => "At most 1 crash. ".into(),
            Some(most) => format!("At most {most} crashes. "),
        };
        if self.candidates < 3 {
            text += &format!("At most {} at a time. ", count(self.candidates as u64, "campaign"));
        } else if self.pre_candidates < 3 {
            text +=
                &format!("At most {} at a time. ", count(self.pre_candidates as u64, "pre-vote"));
        }
        text += &match params.lease.filter(|_| self.ticks > 0) {
            None => "No clocks and no leases.".into(),
            Some(lease) => format!(
                "Clocks go from {START} to {}, at most {} apart. Election timeout {}, lease {}.",
                self.end(),
                self.tick,
                params.election_timeout,
                lease.duration
            ),
        };
        if self.rivals != Group::ALL {
            text += &format!(" Only {:?} campaign.", self.rivals);
        }
        match self.sending.0 {
            0 => text += " No leader sends entries.",
            1 => text += " Only the first leader sends entries.",
            _ => {}
        }
        if !self.is_lossy {
            text += " A server may stay silent, but no message is lost.";
        }
        f.write_str(&wrapped(&text, "  "))
    }
}
