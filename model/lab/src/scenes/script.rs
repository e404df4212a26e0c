//! Defines the script of a run: the events that a person adds, with their times.

use std::fmt;

use quorate_spec::NodeId;
use quorate_testbed::server::narrate::{joined, names};

/// An action by a person. Servers are named by their numbers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Intervention {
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

/// An intervention with its time.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ScriptEvent {
    /// The time in milliseconds, from the start of the scene.
    pub at: u64,
    /// The action.
    pub intervention: Intervention,
}

/// The allowed speeds of a clock, in percent.
pub(crate) const RATES: std::ops::RangeInclusive<u64> = 10..=400;

/// How long a snapshot may take, in milliseconds.
const DURATIONS: std::ops::RangeInclusive<u64> = 1..=10_000;

impl ScriptEvent {
    /// Parses a text such as `600.isolate.2`.
    ///
    /// # Errors
    /// What is wrong with the text, as a clause.
    pub(crate) fn parse(text: &str, servers: usize) -> Result<ScriptEvent, String> {
        let mut parts = text.split('.');
        let at = parts.next().unwrap_or_default();
        let at =
            at.parse().map_err(|_| format!("it begins with {at:?}, which is no time in ms"))?;
        let verb = parts.next().unwrap_or_default();
        let numbers: Vec<&str> = parts.collect();
        let intervention = Intervention::parse(verb, &numbers, servers)?;
        Ok(ScriptEvent { at, intervention })
    }
}

impl Intervention {
    fn parse(verb: &str, words: &[&str], servers: usize) -> Result<Intervention, String> {
        let server = |position: usize| -> Result<usize, String> {
            let word = words.get(position).ok_or(format!("{verb} needs a server"))?;
            let number = word.parse().ok().filter(|number| *number < servers);
            number.ok_or_else(|| format!("there is no server {word:?} among {servers}"))
        };
        let link = || -> Result<(usize, usize), String> {
            let from = server(0)?;
            let to = server(1)?;
            if from == to { Err(format!("{verb} needs two servers")) } else { Ok((from, to)) }
        };
        let all_servers = || -> Result<Vec<usize>, String> {
            let ids = (0..words.len()).map(server).collect::<Result<Vec<_>, _>>()?;
            if ids.is_empty() { Err(format!("{verb} needs at least one server")) } else { Ok(ids) }
        };

        let (intervention, takes) = match verb {
            "isolate" => (Intervention::Isolate(server(0)?), 1),
            "cut" => link().map(|(from, to)| (Intervention::Cut(from, to), 2))?,
            "split" => (Intervention::Split(all_servers()?), words.len()),
            "deafen" => (Intervention::Deafen(server(0)?), 1),
            "heal" if words.is_empty() => (Intervention::HealAll, 0),
            "heal" => link().map(|(from, to)| (Intervention::Heal(from, to), 2))?,
            "crash" => (Intervention::Crash(server(0)?), 1),
            "restart" => (Intervention::Restart(server(0)?), 1),
            "drop" => {
                let (from, to) = link()?;
                (Intervention::Drop(from, to, position(words.get(2))?), 3)
            }
            "snapshot" => (Intervention::Snapshot(server(0)?, duration(words.get(1))?), 2),
            "rate" => (Intervention::Rate(server(0)?, percent(words.get(1))?), 2),
            "propose" => (Intervention::Propose, 0),
            "read" => (Intervention::Read(server(0)?), 1),
            "members" => (Intervention::Members(all_servers()?), words.len()),
            "transfer" => (Intervention::Transfer(server(0)?), 1),
            "campaign" => (Intervention::Campaign(server(0)?), 1),
            _ => return Err(format!("{verb:?} is no known action")),
        };

        if words.len() > takes {
            return Err(format!("{verb} takes no more than {takes} numbers"));
        }
        Ok(intervention)
    }

    /// Whether the intervention cuts (`true`) or heals (`false`) this direction of a link. `None` if it
    /// does neither.
    pub(crate) fn cuts(&self, from: usize, to: usize) -> Option<bool> {
        let (is_cut, concerns) = match self {
            Intervention::Isolate(id) => (true, *id == from || *id == to),
            Intervention::Cut(a, b) => (true, (*a, *b) == (from, to)),
            Intervention::Split(ids) => (true, ids.contains(&from) != ids.contains(&to)),
            Intervention::Deafen(id) => (true, *id == to),
            Intervention::HealAll => (false, true),
            Intervention::Heal(a, b) => (false, (*a, *b) == (from, to)),
            _ => return None,
        };
        if concerns { Some(is_cut) } else { None }
    }

    /// The intervention in a sentence.
    pub(crate) fn words(&self) -> String {
        match self {
            Intervention::Isolate(id) => {
                format!("n{id} loses its network.")
            }
            Intervention::Cut(from, to) => {
                format!("The link from n{from} to n{to} breaks, in this direction only.")
            }
            Intervention::Split(ids) => {
                format!("The network splits: {} are separated from the others.", names(ids, " "))
            }
            Intervention::Deafen(id) => {
                format!("n{id} receives nothing any more, but the others still hear n{id}.")
            }
            Intervention::HealAll => "All links work again.".to_owned(),
            Intervention::Heal(from, to) => format!("The link from n{from} to n{to} works again."),
            Intervention::Crash(id) => format!("n{id} crashes."),
            Intervention::Restart(id) => format!("n{id} restarts from its disk."),
            Intervention::Drop(from, to, _) => format!("A message from n{from} to n{to} is lost."),
            Intervention::Rate(id, 100) => {
                format!("The clock of n{id} runs at the correct speed again.")
            }
            Intervention::Rate(id, rate) if *rate < 100 => {
                format!("The clock of n{id} runs slow, at {rate} %.")
            }
            Intervention::Rate(id, rate) => {
                format!("The clock of n{id} runs fast, at {rate} %.")
            }
            Intervention::Snapshot(id, _) => format!("n{id} writes a snapshot of its data."),
            Intervention::Propose => "A client writes.".to_owned(),
            Intervention::Read(id) => format!("A client reads from n{id}."),
            Intervention::Members(ids) => {
                format!("An operator changes the members to {}.", names(ids, " "))
            }
            Intervention::Transfer(id) => {
                format!("An operator asks the leader to transfer its leadership to n{id}.")
            }
            Intervention::Campaign(id) => format!("An operator asks n{id} to call an election."),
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
    let least = DURATIONS.start();
    let most = DURATIONS.end();
    takes.ok_or_else(|| format!("a snapshot takes {least} to {most} ms, not {word:?}"))
}

fn percent(word: Option<&&str>) -> Result<u64, String> {
    let word = word.ok_or("rate needs a percentage")?;
    let number = word.parse().ok().filter(|number| RATES.contains(number));
    let least = RATES.start();
    let most = RATES.end();
    number.ok_or_else(|| format!("a clock runs at {least} to {most} percent, not {word:?}"))
}

impl fmt::Display for ScriptEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.", self.at)?;
        match &self.intervention {
            Intervention::Isolate(id) => write!(f, "isolate.{id}"),
            Intervention::Cut(from, to) => write!(f, "cut.{from}.{to}"),
            Intervention::Split(ids) => write!(f, "split.{}", joined(ids, ".")),
            Intervention::Deafen(id) => write!(f, "deafen.{id}"),
            Intervention::HealAll => f.write_str("heal"),
            Intervention::Heal(from, to) => write!(f, "heal.{from}.{to}"),
            Intervention::Crash(id) => write!(f, "crash.{id}"),
            Intervention::Restart(id) => write!(f, "restart.{id}"),
            Intervention::Drop(from, to, 0) => write!(f, "drop.{from}.{to}"),
            Intervention::Drop(from, to, position) => write!(f, "drop.{from}.{to}.{position}"),
            Intervention::Snapshot(id, takes) => write!(f, "snapshot.{id}.{takes}"),
            Intervention::Rate(id, rate) => write!(f, "rate.{id}.{rate}"),
            Intervention::Propose => f.write_str("propose"),
            Intervention::Read(id) => write!(f, "read.{id}"),
            Intervention::Members(ids) => write!(f, "members.{}", joined(ids, ".")),
            Intervention::Transfer(id) => write!(f, "transfer.{id}"),
            Intervention::Campaign(id) => write!(f, "campaign.{id}"),
        }
    }
}

/// The id of the server with this number.
pub(crate) fn node(number: usize) -> NodeId {
    NodeId(number as u64)
}
