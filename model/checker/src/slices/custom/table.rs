//! Lists the settings of a cluster. The flags, their help and the comments of a file come from this table.

/// The kind of value that a setting takes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Form {
    /// `true` or `false`.
    Switch {
        /// Whether the switch is on by default.
        on: bool,
    },
    /// One value, with its name in the help.
    Value(&'static str),
    /// Several values, with the name of one and the character between them.
    List(&'static str, char),
}

/// A setting.
#[derive(Clone, Copy, Debug)]
pub struct SettingRow {
    /// The name of the flag and of the key in a file.
    pub name: &'static str,
    /// The kind of value.
    pub form: Form,
    /// The heading under which the help lists the setting.
    pub heading: &'static str,
    /// What the setting means.
    pub help: &'static str,
}

impl SettingRow {
    /// The setting with this name, in any letter case, and with `_` or `-`.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static SettingRow> {
        let name = name.replace('_', "-");
        SETTINGS.iter().find(|row| row.name.eq_ignore_ascii_case(&name))
    }
}

const N: Form = Form::Value("N");
const ON: Form = Form::Switch { on: true };
const OFF: Form = Form::Switch { on: false };

macro_rules! settings {
    ($($heading:literal { $($name:literal, $form:expr, $help:literal;)* })*) => {
        &[$($(SettingRow { name: $name, form: $form, heading: $heading, help: $help },)*)*]
    };
}

/// All settings, in the order of the help.
pub const SETTINGS: &[SettingRow] = settings! {
    "Servers" {
        "voters", N, "The voters at the start: n0, n1 and so on (default: 3)";
        "learners", N, "The learners at the start. Their ids follow the voters";
        "joiners", N, "The servers outside the cluster (default: as many as the changes name)";
        "led", OFF, "Whether n0 leads term 1 at the start, which skips the first election";
        "quorum", N, "How many voters form a quorum (default: a majority)";
        "election-quorum", N, "The quorum of votes and pre-votes";
        "commit-quorum", N, "The quorum of commits, reads, leases and check-quorum";
    }
    "What may happen" {
        "terms", N, "The last term (default: 2)";
        "crashes", N, "How many crashes may happen, each between any two effects";
        "commands", N, "How many commands clients propose";
        "reads", N, "How many reads clients request";
        "transfers", N, "How many transfers of leadership an operator requests";
        "snapshots", N, "How many snapshots servers take";
        "change", Form::List("IDS", '/'), "A change of members: 0,1,2, or 0,1+2 with the learner n2. Repeat it for more";
        "wipe", Form::Value("ID"), "The server that loses its disk, and never returns";
        "campaigns", OFF, "Whether an operator may ask a server to campaign";
    }
    "Network" {
        "late-messages", N, "How many messages may be delayed at a time (default: 0). `any` also duplicates them";
        "late-votes", ON, "Whether votes and pre-votes may be delayed too";
        "cut", Form::List("LINKS", ','), "Cut links: 0-1 in both directions, 0:1 from n0 to n1";
        "cutting", Form::Value("WHEN"), "When the links are cut: `always`, until it `heals`, or once it `breaks`";
    }
    "Leases and clocks" {
        "lease", OFF, "Whether leaders hold leases. The model then counts time in ticks";
        "lease-ticks", N, "The length of a lease (default: the longest one that is safe)";
        "election-timeout", N, "The election timeout in ticks (default: 3)";
        "drift", N, "How many ticks a clock may gain on another one (default with a lease: 1)";
        "skew", N, "Instead of the drift: how many ticks two clocks may be apart";
        "own-clocks", OFF, "Whether each server has its own clock, instead of one tick for all";
        "any-timer", OFF, "Whether an election timer may fire at any tick";
    }
    "Protocol and disks" {
        "pre-vote", ON, "Whether a server asks for pre-votes before it campaigns";
        "promise", ON, "Whether a server that hears a leader refuses to vote";
        "check-quorum", ON, "Whether a leader steps down if it hears no quorum";
        "node-settings", ON, "Whether servers have a node's heartbeat interval and limits";
        "catch-up-lag", N, "How many committed entries a new voter may lack (default: 1)";
        "max-uncommitted", N, "How many uncommitted entries a leader accepts (default: one for each command)";
        "window", N, "How many requests with entries may be in flight to a peer (default: 2)";
        "entries", N, "How many entries fit into a request (default: `any`)";
        "appends", ON, "Whether leaders send AppendEntries";
        "heartbeats", OFF, "Whether leaders also send heartbeats while they have entries to send";
        "pending-writes", N, "How many writes may wait for a disk (default: 1). With 0, a crash loses nothing";
        "instant-writes", ON, "Whether writes are durable at once after the last crash";
    }
    "Claims and model" {
        "only", Form::List("CLAIMS", ','), "Check these claims alone (default: all that the cluster could break)";
        "skip", Form::List("CLAIMS", ','), "Do not check these claims. `progress` names all claims about progress";
        "flaky", Form::List("IDS", ','), "Check NonDisruption: n0 leads, and only these servers time out";
        "changed", Form::Value("IDS"), "With flaky servers: the members to which n0 has already changed";
        "actors", OFF, "Whether Stateright's actors run the cluster";
        "symmetry", ON, "Whether states count as one if they differ only in the names of servers";
        "drop-dead-messages", ON, "Whether states drop messages that can have no effect";
        "forget-votes", ON, "Whether states drop votes and times that no server can use";
    }
};
