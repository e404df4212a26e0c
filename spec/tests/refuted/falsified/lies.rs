//! Makes one field of a value false.
//!
//! The patterns name every field, so a new field or message does not compile until it is falsified here.

use quorate_spec::{
    AppendOutcome, Body, Configuration, Entries, EntryId, Index, Instant, Node, NodeId, Proposed,
    RoleName, Snapshot, Target, Term, Token,
};

use crate::common::*;

/// No script has a server or a read with this number.
pub(super) const STRANGER: u64 = 77;

/// A name, and a value with that field changed. A change that leaves a statement true is left out: a lower commit
/// index, an earlier stamp, a refusal in place of a grant, fewer entries.
pub(super) type Lies<T> = Vec<(String, T)>;

pub(super) fn lie<T>(name: &str, value: T) -> (String, T) {
    (name.to_owned(), value)
}

/// The lies about a part, each put back into the whole.
pub(super) fn within<P, T>(name: &str, lies: Lies<P>, whole: impl Fn(P) -> T) -> Lies<T> {
    lies.into_iter().map(|(field, part)| (format!("{name} {field}"), whole(part))).collect()
}

pub(super) fn of_term(term: Term) -> Lies<Term> {
    let lower = term.0.checked_sub(1).map(|it| lie("lower", Term(it)));
    [lie("higher", Term(term.0.wrapping_add(1)))].into_iter().chain(lower).collect()
}

/// Another index can name another true entry, so the index moves beyond the log, or below its boundary.
fn of_entry(EntryId { term, index }: EntryId, sender: &Node) -> Lies<EntryId> {
    let mut lies = within("term", of_term(term), |term| EntryId { term, index });
    lies.push(lie("index beyond", EntryId { term, index: sender.log().last().index.next() }));

    if let Some(below) = sender.log().base().index.0.checked_sub(1) {
        lies.push(lie("index compacted", EntryId { term: term.next(), index: Index(below) }));
    }
    lies
}

fn of_configuration(true_one: &Configuration) -> Lies<Configuration> {
    let Configuration { voters, outgoing, learners, target } = true_one.clone();
    let strangers = || [NodeId(STRANGER)].into_iter().collect();
    let other_target = Some(Target { voters: strangers(), learners: strangers() });
    let same = || true_one.clone();

    let mut lies = vec![
        lie(
            "voters",
            Configuration {
                voters: voters.iter().copied().chain([n(STRANGER)]).collect(),
                ..same()
            },
        ),
        lie(
            "learners",
            Configuration {
                learners: learners.iter().copied().chain([n(STRANGER)]).collect(),
                ..same()
            },
        ),
        lie("target", Configuration { target: target.xor(other_target), ..same() }),
    ];
    lies.push(match outgoing.is_empty() {
        true => lie("outgoing added", Configuration { outgoing: strangers(), ..same() }),
        false => lie("outgoing left out", Configuration { outgoing: Default::default(), ..same() }),
    });
    lies
}

pub(super) fn of_snapshot(snapshot: &Snapshot, sender: &Node) -> Lies<Snapshot> {
    let Snapshot { last, configuration } = snapshot;

    let mut lies =
        within("last", of_entry(*last, sender), |last| Snapshot { last, ..snapshot.clone() });
    lies.extend(within("configuration", of_configuration(configuration), |it| {
        Snapshot::new(*last, it)
    }));

    let uncommitted = sender.log().snapshot_at(sender.commit_index().next());
    lies.extend(uncommitted.map(|it| lie("uncommitted", it)));
    lies
}

pub(super) fn of_entries(entries: &Entries, previous: Index, sender: &Node) -> Lies<Entries> {
    let Entries { runs, configurations } = entries;
    let changed = |change: &dyn Fn(&mut Entries)| {
        let mut entries = entries.clone();
        change(&mut entries);
        entries
    };

    let beyond = sender.log().last().index.next();
    let further = Entries::of_term(beyond.previous(), sender.current_term(), 1);
    let mut lies = vec![lie("beyond the log", changed(&|it| it.runs.extend(&further.runs)))];

    for (at, run) in runs.iter().enumerate() {
        lies.extend(within("term", of_term(run.term), |term| {
            changed(&|it| it.runs[at].term = term)
        }));
        if at + 1 < runs.len() {
            lies.push(lie("run longer", changed(&|it| it.runs[at].last = run.last.next())));
            lies.push(lie("run left out", changed(&|it| _ = it.runs.remove(at))));
        }
    }

    for (at, (index, members)) in configurations.iter().enumerate() {
        lies.push(lie("configuration left out", changed(&|it| _ = it.configurations.remove(at))));
        lies.push(lie(
            "configuration later",
            changed(&|it| it.configurations[at].0 = index.next()),
        ));
        lies.push(lie(
            "configuration earlier",
            changed(&|it| it.configurations[at].0 = index.previous()),
        ));
        lies.extend(within("configuration", of_configuration(members), |other| {
            changed(&|it| it.configurations[at].1 = other.clone())
        }));
    }

    let invented = (entries.last_index(previous), sender.log().configuration().clone());
    lies.push(lie("configuration added", changed(&|it| it.configurations.push(invented.clone()))));
    lies
}

pub(super) fn of_body(body: &Body, to: NodeId, sender: &Node) -> Lies<Body> {
    let beyond = sender.log().last().index.next();

    match body.clone() {
        Body::PreVote { last, round } => {
            let mut lies =
                within("last", of_entry(last, sender), |last| Body::PreVote { last, round });
            lies.push(lie("round", Body::PreVote { last, round: Instant(round.0 - 1) }));
            lies
        }
        Body::PreVoteReply { asked_in, round, granted } => {
            let mut lies = within("asked_in", of_term(asked_in), |asked_in| Body::PreVoteReply {
                asked_in,
                round,
                granted,
            });
            lies.push(lie(
                "round",
                Body::PreVoteReply { asked_in, round: Instant(round.0 - 1), granted },
            ));
            lies.extend(
                (!granted)
                    .then(|| lie("granted", Body::PreVoteReply { asked_in, round, granted: true })),
            );
            lies
        }
        Body::RequestVote { last, handover } => {
            let mut lies =
                within("last", of_entry(last, sender), |last| Body::RequestVote { last, handover });
            lies.extend(
                (!handover).then(|| lie("handover", Body::RequestVote { last, handover: true })),
            );
            lies
        }
        Body::RequestVoteReply { granted } => {
            let is_false = !granted && sender.voted_for() != Some(to);
            Vec::from_iter(is_false.then(|| lie("granted", vote(true))))
        }
        Body::AppendEntries { prev, entries, leader_commit } => {
            let request = |prev, entries: &Entries, leader_commit| Body::AppendEntries {
                prev,
                entries: entries.clone(),
                leader_commit,
            };

            let mut lies = within("prev", of_entry(prev, sender), |prev| {
                request(prev, &entries, leader_commit)
            });
            lies.extend(within("entries", of_entries(&entries, prev.index, sender), |it| {
                request(prev, &it, leader_commit)
            }));
            lies.push(lie("leader_commit", request(prev, &entries, leader_commit.next())));
            lies
        }
        Body::AppendEntriesReply(outcome) => of_outcome(outcome, sender),
        Body::InstallSnapshot { snapshot } => {
            within("snapshot", of_snapshot(&snapshot, sender), |snapshot| Body::InstallSnapshot {
                snapshot,
            })
        }
        Body::TimeoutNow => Vec::new(),
        Body::ReadIndex { token: _ } => {
            vec![lie("read", Body::ReadIndex { token: Token(STRANGER) })]
        }
        Body::ReadIndexReply { token, index } => vec![
            lie("read", Body::ReadIndexReply { token: Token(STRANGER), index }),
            lie("index lower", Body::ReadIndexReply { token, index: index.previous() }),
            lie("index beyond", Body::ReadIndexReply { token, index: beyond }),
        ],
        Body::RemovalInquiry => Vec::new(),
        Body::RemovalInquiryReply { asked_in, granted } => {
            vec![lie("granted", Body::RemovalInquiryReply { asked_in, granted: !granted })]
        }
        Body::SnapshotCopy(copy) => {
            let mut lies = within("snapshot", of_snapshot(&copy, sender), Body::SnapshotCopy);
            lies.extend(within("as lost", of_entry(copy.last, sender), Body::SnapshotLost));
            lies
        }
        Body::SnapshotLost(last) => within("last", of_entry(last, sender), Body::SnapshotLost),
    }
}

fn of_outcome(outcome: AppendOutcome, sender: &Node) -> Lies<Body> {
    match outcome {
        AppendOutcome::Accepted { match_index } => {
            vec![lie("match_index", accepted(match_index.0 + 1))]
        }
        AppendOutcome::Conflict { prev_index, hint } => {
            let conflict = |prev_index, hint| {
                Body::AppendEntriesReply(AppendOutcome::Conflict { prev_index, hint })
            };

            let mut lies =
                within("hint", of_entry(hint, sender), |hint| conflict(prev_index, hint));
            lies.push(lie("prev_index", conflict(prev_index.previous(), hint)));
            lies.push(lie("accepted", accepted(hint.index.0)));
            lies
        }
        AppendOutcome::Stale => vec![lie("accepted", accepted(0))],
    }
}

/// A message of a kind that the sender has no right to send, with fields that are true of its log.
pub(super) fn of_role(sender: &Node) -> Lies<Body> {
    let log = sender.log();
    let heartbeat = Body::AppendEntries {
        prev: log.last(),
        entries: Entries::default(),
        leader_commit: Index::ZERO,
    };

    let mut lies = Vec::new();
    if !sender.is_leader() {
        lies.push(lie("AppendEntries", heartbeat));
        lies.push(lie("InstallSnapshot", Body::InstallSnapshot { snapshot: log.snapshot() }));
        lies.push(lie("TimeoutNow", Body::TimeoutNow));
    }
    if sender.role().name() != RoleName::Candidate {
        lies.push(lie("RequestVote", request_vote(log.last())));
    }
    lies
}

pub(super) fn of_install(install: Option<&Snapshot>, server: &Node) -> Lies<Option<Snapshot>> {
    let Some(snapshot) = install else { return vec![lie("added", Some(server.log().snapshot()))] };

    let mut lies = within("snapshot", of_snapshot(snapshot, server), Some);
    lies.push(lie("left out", None));
    lies
}

pub(super) fn of_proposal(proposed: Option<Proposed>, server: &Node) -> Lies<Option<Proposed>> {
    let Some(Proposed { first, count }) = proposed else {
        return vec![lie("added", Some(Proposed { first: server.log().last(), count: 1 }))];
    };

    let mut lies =
        within("first", of_entry(first, server), |first| Some(Proposed { first, count }));
    lies.push(lie("count", Some(Proposed { first, count: count + 1 })));
    lies.push(lie("left out", None));
    lies
}
