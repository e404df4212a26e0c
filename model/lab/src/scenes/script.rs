//! Defines the script of a run: the events that a person adds, with their times.

use std::fmt;

use crate::server::narrate::{joined, names};
use quorate_spec::NodeId;

/// An action by a person. Servers are named by their numbers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Deed {
    /// Cuts every link of the server in both directions.
    Isolate(usize),
    /// Cuts one direction of a link.
    Cut(usize, usize),
    /// Separates these servers from the others.
    Split(Vec<usize>),
    /// Cuts the links to the server. The other servers still hear it.
    Deafen(usize),
    /// Heals every link.
    HealAll,
    /// Heals one direction of a link.
    Heal(usize, usize),
    /// Stops the server, which loses everything that is not on its disk.
    Crash(usize),
    /// Restarts the server from its disk.
    Restart(usize),
    /// Loses a message under way on this link, counted from the oldest. If there are fewer, the next
    /// one is lost.
    Drop(usize, usize, usize),
    /// The server writes a snapshot, which takes so many milliseconds.
    Snapshot(usize, u64),
    /// Sets the server's clock to this percentage of the true speed.
    Rate(usize, u64),
    /// A client sends a command to every leader.
    Propose,
    /// A client sends a read to the server.
    Read(usize),
    /// An operator asks every leader to change the voters to these.
    Members(Vec<usize>),
    /// An operator asks every leader to hand its leadership over to this server.
    Transfer(usize),
    /// An operator asks the server to campaign.
    Campaign(usize),
}

/// A deed with its time.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Event {
    /// The time in milliseconds, from the start of the scene.
    pub at: u64,
    /// The action.
    pub deed: Deed,
}

/// The allowed speeds of a clock, in percent.
pub(crate) const RATES: std::ops::RangeInclusive<u64> = 10..=400;

/// How long a snapshot may take, in milliseconds.
const DURATIONS: std::ops::RangeInclusive<u64> = 1..=10_000;

impl Event {
    /// Parses a text such as `600.isolate.2`.
    ///
    /// # Errors
    /// What is wrong with the text, as a clause.
    pub(crate) fn parse(text: &str, servers: usize) -> Result<Event, String> {
        let mut parts = text.split('.');
        let at = parts.next().unwrap_or_default();
        let at =
            at.parse().map_err(|_| format!("it begins with {at:?}, which is no time in ms"))?;
        let verb = parts.next().unwrap_or_default();
        let numbers: Vec<&str> = parts.collect();
        let deed = Deed::parse(verb, &numbers, servers)?;
        Ok(Event { at, deed })
    }
}

impl Deed {
    fn parse(verb: &str, words: &[&str], servers: usize) -> Result<Deed, String> {
        let server = |position: usize| -> Result<usize, String> {
            let word = words.get(position).ok_or(format!("{verb} needs a server"))?;
            let number = word.parse().ok().filter(|number| *number < servers);
            number.ok_or_else(|| format!("there is no server {word:?} among {servers}"))
        };
        let ends = || -> Result<(usize, usize), String> {
            let (from, to) = (server(0)?, server(1)?);
            if from == to { Err(format!("{verb} needs two servers")) } else { Ok((from, to)) }
        };
        let all = || -> Result<Vec<usize>, String> {
            let ids = (0..words.len()).map(server).collect::<Result<Vec<_>, _>>()?;
            if ids.is_empty() { Err(format!("{verb} needs at least one server")) } else { Ok(ids) }
        };
        let (deed, takes) = match verb {
            "isolate" => (Deed::Isolate(server(0)?), 1),
            "cut" => ends().map(|(from, to)| (Deed::Cut(from, to), 2))?,
            "split" => (Deed::Split(all()?), words.len()),
            "deafen" => (Deed::Deafen(server(0)?), 1),
            "heal" if words.is_empty() => (Deed::HealAll, 0),
            "heal" => ends().map(|(from, to)| (Deed::Heal(from, to), 2))?,
            "crash" => (Deed::Crash(server(0)?), 1),
            "restart" => (Deed::Restart(server(0)?), 1),
            "drop" => {
                let (from, to) = ends()?;
                (Deed::Drop(from, to, position(words.get(2))?), 3)
            }
            "snapshot" => (Deed::Snapshot(server(0)?, duration(words.get(1))?), 2),
            "rate" => (Deed::Rate(server(0)?, percent(words.get(1))?), 2),
            "propose" => (Deed::Propose, 0),
            "read" => (Deed::Read(server(0)?), 1),
            "members" => (Deed::Members(all()?), words.len()),
            "transfer" => (Deed::Transfer(server(0)?), 1),
            "campaign" => (Deed::Campaign(server(0)?), 1),
            _ => return Err(format!("{verb:?} is no known action")),
        };
        if words.len() > takes {
            return Err(format!("{verb} takes no more than {takes} numbers"));
        }
        Ok(deed)
    }

    /// Whether the deed cuts (`true`) or heals (`false`) this direction of a link. `None` if it
    /// does neither.
    pub(crate) fn cuts(&self, from: usize, to: usize) -> Option<bool> {
        let (is_cut, concerns) = match self {
            Deed::Isolate(id) => (true, *id == from || *id == to),
            Deed::Cut(a, b) => (true, (*a, *b) == (from, to)),
            Deed::Split(ids) => (true, ids.contains(&from) != ids.contains(&to)),
            Deed::Deafen(id) => (true, *id == to),
            Deed::HealAll => (false, true),
            Deed::Heal(a, b) => (false, (*a, *b) == (from, to)),
            _ => return None,
        };
        concerns.then_some(is_cut)
    }

    /// The deed in a sentence.
    pub(crate) fn words(&self) -> String {
        match self {
            Deed::Isolate(id) => {
                format!("n{id} loses its network.")
            }
            Deed::Cut(from, to) => {
                format!("The link from n{from} to n{to} breaks, in this direction only.")
            }
            Deed::Split(ids) => {
                format!("The network splits: {} are separated from the others.", names(ids, " "))
            }
            Deed::Deafen(id) => {
                format!("n{id} receives nothing any more, but the others still hear n{id}.")
            }
            Deed::HealAll => "All links work again.".to_owned(),
            Deed::Heal(from, to) => format!("The link from n{from} to n{to} works again."),
            Deed::Crash(id) => format!("n{id} crashes."),
            Deed::Restart(id) => format!("n{id} restarts from its disk."),
            Deed::Drop(from, to, _) => format!("A message from n{from} to n{to} is lost."),
            Deed::Rate(id, 100) => format!("The clock of n{id} runs at the correct speed again."),
            Deed::Rate(id, rate) if *rate < 100 => {
                format!("The clock of n{id} runs slow, at {rate} %.")
            }
            Deed::Rate(id, rate) => {
                format!("The clock of n{id} runs fast, at {rate} %.")
            }
            Deed::Snapshot(id, _) => format!("n{id} writes a snapshot of its data."),
            Deed::Propose => "A client writes.".to_owned(),
            Deed::Read(id) => format!("A client reads from n{id}."),
            Deed::Members(ids) => {
                format!("An operator changes the members to {}.", names(ids, " "))
            }
            Deed::Transfer(id) => {
                format!("An operator asks the leader to transfer its leadership to n{id}.")
            }
            Deed::Campaign(id) => format!("An operator asks n{id} to call an election."),
        }
    }
}

/// The position of a message on its link. The oldest one has position 0.
fn position(word: Option<&&str>) -> Result<usize, String> {
    let Some(word) = word else { return Ok(0) };
    word.parse().map_err(|_| format!("{word:?} is no position of a message"))
}

fn duration(word: Option<&&str>) -> Result<u64, String> {
    let word = word.ok_or("snapshot needs a duration in ms")?;
    let takes = word.parse().ok().filter(|takes| DURATIONS.contains(takes));
    let (least, most) = (DURATIONS.start(), DURATIONS.end());
    takes.ok_or_else(|| format!("a snapshot takes {least} to {most} ms, not {word:?}"))
}

fn percent(word: Option<&&str>) -> Result<u64, String> {
    let word = word.ok_or("rate needs a percentage")?;
    let number = word.parse().ok().filter(|number| RATES.contains(number));
    let (least, most) = (RATES.start(), RATES.end());
    number.ok_or_else(|| format!("a clock runs at {least} to {most} percent, not {word:?}"))
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.", self.at)?;
        match &self.deed {
            Deed::Isolate(id) => write!(f, "isolate.{id}"),
            Deed::Cut(from, to) => write!(f, "cut.{from}.{to}"),
            Deed::Split(ids) => write!(f, "split.{}", joined(ids, ".")),
            Deed::Deafen(id) => write!(f, "deafen.{id}"),
            Deed::HealAll => f.write_str("heal"),
            Deed::Heal(from, to) => write!(f, "heal.{from}.{to}"),
            Deed::Crash(id) => write!(f, "crash.{id}"),
            Deed::Restart(id) => write!(f, "restart.{id}"),
            Deed::Drop(from, to, 0) => write!(f, "drop.{from}.{to}"),
            Deed::Drop(from, to, position) => write!(f, "drop.{from}.{to}.{position}"),
            Deed::Snapshot(id, takes) => write!(f, "snapshot.{id}.{takes}"),
            Deed::Rate(id, rate) => write!(f, "rate.{id}.{rate}"),
            Deed::Propose => f.write_str("propose"),
            Deed::Read(id) => write!(f, "read.{id}"),
            Deed::Members(ids) => write!(f, "members.{}", joined(ids, ".")),
            Deed::Transfer(id) => write!(f, "transfer.{id}"),
            Deed::Campaign(id) => write!(f, "campaign.{id}"),
        }
    }
}

/// The id of the server with this number.
pub(crate) fn node(number: usize) -> NodeId {
    NodeId(number as u64)
}
