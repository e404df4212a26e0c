//! The scenes of the lab: each has a question, its lanes, and the events that happen in all lanes.

use serde::Serialize;

/// The texts and settings of a scene.
#[derive(PartialEq, Eq, Debug)]
pub struct Scene {
    /// The scene's name in URLs.
    pub id: &'static str,
    /// The scene's title.
    pub title: &'static str,
    /// The question that the scene answers.
    pub question: &'static str,
    /// An introduction in plain words.
    pub lead: &'static str,
    /// What the scene shows, in a sentence to remember.
    pub moral: &'static str,
    pub(crate) lanes: &'static [SceneLane],
    pub(crate) servers: u64,
    pub(crate) voters: u64,
    pub(crate) seed: u64,
    pub(crate) end: u64,
    pub(crate) election: u64,
    pub(crate) window: u64,
    pub(crate) trips: &'static [u64],
    pub(crate) writes: u64,
    pub(crate) reads: u64,
    pub(crate) script: &'static str,
    /// Whether the scene begins without a leader.
    pub(crate) begins: bool,
    /// Whether the scene explains every step of the first write.
    pub(crate) explains: bool,
    pub(crate) ask: Option<QuizTemplate>,
}

/// A lane of a scene, with its texts.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct SceneLane {
    pub(crate) switches: &'static str,
    pub(crate) title: &'static str,
    pub(crate) about: &'static str,
}

/// A question that stops the scene just before its climax.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct QuizTemplate {
    pub(crate) when: QuizTime,
    /// The server that the question is about.
    pub(crate) server: u64,
    /// The question. `{term}` stands for the server's term in the first lane.
    pub(crate) text: &'static str,
    pub(crate) answers: &'static [&'static str],
    /// The position of the right answer.
    pub(crate) right: usize,
}

/// When a question is asked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum QuizTime {
    /// At this time, in milliseconds.
    At(u64),
    /// When another leader is elected in the first lane.
    NewLeader,
}

/// The texts of a scene, as the page receives them.
#[derive(Clone, Serialize, PartialEq, Eq, Debug, Default)]
pub struct Texts {
    /// The scene's name in URLs.
    pub id: String,
    /// The scene's title.
    pub title: String,
    /// The question that the scene answers.
    pub question: String,
    /// An introduction in plain words.
    pub lead: String,
    /// What the scene shows, in a sentence to remember.
    pub moral: String,
}

impl Scene {
    /// The scene's texts.
    #[must_use]
    pub fn texts(&self) -> Texts {
        Texts {
            id: self.id.to_owned(),
            title: self.title.to_owned(),
            question: self.question.to_owned(),
            lead: self.lead.to_owned(),
            moral: self.moral.to_owned(),
        }
    }
}

/// All scenes, beginning with the one for newcomers. The last one is the sandbox.
pub static SCENES: [Scene; 9] =
    [PROLOGUE, PRE_VOTE, ONE_WAY, JITTER, LATENCY, PHANTOM, STORM, SNAPSHOT, OWN];

/// The settings that most scenes share.
const USUAL: Scene = Scene {
    id: "",
    title: "",
    question: "",
    lead: "",
    moral: "",
    lanes: &[],
    servers: 3,
    voters: 3,
    seed: 1,
    end: 4_000,
    election: 300,
    window: 10,
    trips: &[],
    writes: 100,
    reads: 0,
    script: "",
    begins: false,
    explains: false,
    ask: None,
};

const PROLOGUE: Scene = Scene {
    id: "prologue",
    title: "Raft in 40 seconds",
    question: "How do three servers agree on what to store?",
    lead: "A single server can fail and take your data with it, so three servers keep the same log. \
           They elect a leader. The leader stores each write on a majority before it answers the \
           client.",
    moral: "A majority votes, and a majority stores. Two majorities always share a server, so no new leader forgets a write.",
    lanes: &[SceneLane {
        switches: "sq",
        title: "Three servers",
        about: "The ring around a server is its election timer.",
    }],
    end: 1_000,
    writes: 0,
    script: "700.propose",
    begins: true,
    explains: true,
    ..USUAL
};

const PRE_VOTE: Scene = Scene {
    id: "pre-vote",
    title: "Pre-Vote",
    question: "A server loses its network for two seconds. Why should the others notice?",
    lead: "A server that hears no leader calls an election. Each election has a number, its term. \
           A leader that learns of a higher term must step down, even if it is healthy. Watch the term \
           of n2 while it is alone.",
    moral: "Pre-Vote keeps a server that missed writes from deposing a healthy leader.",
    lanes: &[
        SceneLane {
            switches: "0",
            title: "Without Pre-Vote",
            about: "A server that hears no leader raises its term at once.",
        },
        SceneLane {
            switches: "p",
            title: "With Pre-Vote",
            about: "It first asks whether a majority would vote for it.",
        },
    ],
    seed: 89,
    script: "500.isolate.2_2500.heal",
    ask: Some(QuizTemplate {
        when: QuizTime::At(2_500),
        server: 2,
        text: "n2 is back. Without Pre-Vote, its term is {term} now. Does n0 stay leader?",
        answers: &["Yes, in both clusters", "Only with Pre-Vote", "No, in neither"],
        right: 1,
    }),
    ..USUAL
};

const ONE_WAY: Scene = Scene {
    id: "one-way",
    title: "Check-quorum",
    question: "What if messages arrive in one direction only?",
    lead: "A link can break in one direction. In the end, the leader n0 hears no other server, but the \
           others still hear its heartbeats. A commit needs replies from a majority.",
    moral: "Check-quorum makes a leader step down that nobody answers, so that another one can work.",
    lanes: &[
        SceneLane {
            switches: "ps",
            title: "Check-quorum off",
            about: "A leader leads until it learns of a higher term.",
        },
        SceneLane {
            switches: "psq",
            title: "Check-quorum on",
            about: "A leader that hears no majority steps down.",
        },
    ],
    seed: 8,
    end: 4_600,
    script: "400.cut.2.0_1100.heal.2.0_1400.cut.0.2_2300.heal.0.2_2700.deafen.0",
    ask: Some(QuizTemplate {
        when: QuizTime::At(2_700),
        server: 0,
        text: "n0 hears no server now, but they all hear n0. Will clients be able to write again?",
        answers: &["Yes, soon", "Only if n0 steps down", "No, never"],
        right: 1,
    }),
    ..USUAL
};

const JITTER: Scene = Scene {
    id: "jitter",
    title: "Election jitter",
    question: "Why does every server wait for a random time before it calls an election?",
    lead: "The leader crashes. If all timers run out almost together, every server votes for itself and \
           nobody wins. A random wait lets one server ask first. Change the narrow window below, and \
           see when it becomes wide enough.",
    moral: "Random waits keep elections from colliding.",
    lanes: &[
        SceneLane {
            switches: "sqw",
            title: "Narrow window",
            about: "All election timers run out almost together.",
        },
        SceneLane {
            switches: "sq",
            title: "Wide window",
            about: "The timers run out at random within 300 ms, ten round trips.",
        },
    ],
    servers: 5,
    voters: 5,
    seed: 3,
    end: 1_800,
    window: 20,
    script: "400.crash.0",
    ask: Some(QuizTemplate {
        when: QuizTime::At(401),
        server: 0,
        text: "The leader has crashed. Which cluster has a new leader first?",
        answers: &["Narrow window", "Wide window", "Both at once"],
        right: 1,
    }),
    ..USUAL
};

const LATENCY: Scene = Scene {
    id: "latency",
    title: "Commit latency",
    question: "Two of five servers are far away. Do clients have to wait for them?",
    lead: "The leader n0 answers a client once three of five servers have stored the write, itself \
           included. Move the sliders: each sets how long a message takes to that server and back.",
    moral: "A write waits for the server in the middle, never for the slowest.",
    lanes: &[SceneLane {
        switches: "psq",
        title: "Five servers",
        about: "A write is committed when the third server has stored it.",
    }],
    servers: 5,
    voters: 5,
    end: 2_000,
    election: 1_000,
    explains: true,
    trips: &[0, 20, 40, 150, 300],
    writes: 500,
    ask: Some(QuizTemplate {
        when: QuizTime::At(499),
        server: 0,
        text: "n4 answers after 300 ms, n2 after 40 ms. How long will a write take?",
        answers: &["About 40 ms", "About 100 ms", "About 300 ms"],
        right: 0,
    }),
    ..USUAL
};

const PHANTOM: Scene = Scene {
    id: "phantom",
    title: "Leases",
    question: "May a leader answer reads alone, because it was the leader a moment ago?",
    lead: "Asking a majority before every read is slow. With a lease, a leader answers alone for a \
           limited time after a majority last replied. But here the clock of n0 runs slow. Then n0 \
           loses its network, and by its slow clock, its lease is still valid.",
    moral: "A lease bound makes a leader stop answering alone before the others can replace it, as long as the clocks keep the declared bound.",
    lanes: &[
        SceneLane {
            switches: "psqn",
            title: "Naive lease",
            about: "As long as the election timeout. It trusts the clocks.",
        },
        SceneLane {
            switches: "psqb",
            title: "Bounded lease",
            about: "Shorter: it tolerates clocks that are up to 50 % off.",
        },
        SceneLane {
            switches: "psq",
            title: "Read-Index",
            about: "No lease: the leader asks a majority for every read.",
        },
    ],
    seed: 12,
    end: 2_600,
    writes: 80,
    reads: 40,
    script: "300.rate.0.50_300.rate.1.150_800.isolate.0_2000.heal",
    ask: Some(QuizTemplate {
        when: QuizTime::NewLeader,
        server: 0,
        text: "A new leader accepts writes now, and n0 does not know. What does n0 answer to a read?",
        answers: &["The newest value", "With the naive lease, an old value", "Always an old value"],
        right: 1,
    }),
    ..USUAL
};

const STORM: Scene = Scene {
    id: "storm",
    title: "Joint consensus",
    question: "How can a cluster grow from three servers to five without two majorities?",
    lead: "A commit needs a majority: two of three servers, or three of five. During the change, some \
           servers still count three members, and others already count five. Here n3 and n4 join, and \
           at that moment the network splits.",
    moral: "Joint consensus keeps the old and the new members from deciding separately.",
    lanes: &[
        SceneLane {
            switches: "psq-ChangesInOneStep",
            title: "In one step",
            about: "The five members replace the three at once.",
        },
        SceneLane {
            switches: "psq",
            title: "Joint consensus",
            about: "During the change, a decision needs a majority of the three and of the five.",
        },
    ],
    servers: 5,
    seed: 6,
    end: 3_600,
    script: "500.members.0.1.2.3.4_501.split.1.2_2000.heal_2600.members.0.1.2.3.4",
    ask: Some(QuizTemplate {
        when: QuizTime::At(501),
        server: 0,
        text: "n1 and n2 are cut off from n0, n3 and n4. Can both sides commit writes?",
        answers: &["Yes, in both clusters", "Only if the change was one step", "No, never"],
        right: 1,
    }),
    ..USUAL
};

const SNAPSHOT: Scene = Scene {
    id: "snapshot",
    title: "Snapshots",
    question: "The leader writes a large snapshot to its disk. Who notices?",
    lead: "A log that only grows fills the disk, so servers replace its beginning by a snapshot of their \
           data. With 100 GB of data, that takes a minute. Here it takes one second, and an election \
           timeout is a third of that.",
    moral: "Write snapshots in the background, or the others replace the busy server.",
    lanes: &[
        SceneLane {
            switches: "psqk",
            title: "Blocking",
            about: "The server does nothing else until the snapshot is complete.",
        },
        SceneLane {
            switches: "psq",
            title: "In the background",
            about: "The server keeps answering while the snapshot is written.",
        },
    ],
    seed: 5,
    end: 2_600,
    script: "500.snapshot.0.1000",
    ask: Some(QuizTemplate {
        when: QuizTime::At(500),
        server: 0,
        text: "n0 writes its snapshot for one second. Is it still the leader afterwards?",
        answers: &["Yes, in both clusters", "Only in the background", "No, in neither"],
        right: 1,
    }),
    ..USUAL
};

const OWN: Scene = Scene {
    id: "own",
    title: "Sandbox",
    question: "What would you like to break?",
    lead: "Click a server, a link or a message. Each action happens in every cluster at the time shown. \
           The address in your browser contains the whole experiment, so you can share it.",
    lanes: &[
        SceneLane {
            switches: "0",
            title: "Naive election",
            about: "No Pre-Vote, no check-quorum. Servers vote even while they hear a leader.",
        },
        SceneLane {
            switches: "psqb",
            title: "All protections",
            about: "Production's default rules, plus a lease for reads.",
        },
    ],
    servers: 5,
    voters: 5,
    seed: 4,
    end: 6_000,
    reads: 200,
    ..USUAL
};
