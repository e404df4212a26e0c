//! Falsifies one field at a time: of a real step's messages, its write, and the node's list of pending writes.
//! The monitor must reject each such step, unless `NOT_NEEDED` says why the proof does not rely on that field.

mod lies;
mod writes;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use quickcheck::{Arbitrary, Gen};
use quorate_spec::monitor::Monitor;
use quorate_spec::{
    Effects, Input, Instant, Kind, Message, Moment, Node, Outgoing, Stamp, WriteId,
};
use quorate_test_seed::chosen_seed_or;

use self::lies::{Lies, STRANGER, lie, of_body, of_install, of_proposal, of_role, of_term, within};
use self::writes::{of_node, of_persist};
use crate::common::script::{Move, Start, Turn};
use crate::common::*;

/// Each of these covers the falsifications whose names begin so.
const NOT_NEEDED: &[(&[&str], &str)] = &[
    (
        &[
            "PreVote to",
            "RequestVote to",
            "AppendEntries to",
            "InstallSnapshot to",
            "TimeoutNow to",
            "ReadIndex to",
            "SnapshotCopy to",
            "RemovalInquiry to",
        ],
        "the proof lets any server receive any request",
    ),
    (
        &["RemovalInquiryReply to", "RemovalInquiryReply stamp", "RemovalInquiryReply granted"],
        "a learner ignores this reply",
    ),
    (
        &[
            "VoteRejection to",
            "VoteRejection stamp",
            "PreVoteRejection to",
            "PreVoteRejection stamp",
            "PreVoteRejection asked_in",
            "PreVoteRejection round",
            "AppendStale to",
            "AppendStale stamp",
        ],
        "a refusal reports only its term",
    ),
    (
        &["VoteGrant stamp", "PreVoteGrant stamp", "ReadIndexReply stamp"],
        "only a reply to entries or to a snapshot confirms a stamp",
    ),
    (&["TimeoutNow stamp", "SnapshotCopy stamp"], "no reply repeats this stamp"),
    (
        &["PreVote last", "PreVoteRejection granted"],
        "the step `pre_vote` asks only for the end of the promise, which the monitor checks",
    ),
    (&["AppendConflict prev_index", "AppendConflict hint"], "these only choose the next request"),
    (
        &["node pending durable_to"],
        "DurableIndexSound judges this index in the step in which it becomes the durable index",
    ),
    (&["node pending due_by"], "this time only makes a leader with a stalled disk step down"),
];

/// The scripts of this seed produce every kind of message and each falsification.
const USUAL_SEED: u64 = 1;

/// Two tests read this result, which takes many seconds.
static USUAL: LazyLock<BTreeMap<String, Option<Step>>> = LazyLock::new(|| falsify(USUAL_SEED));

fn of_message(sent: &Outgoing, step: &Step) -> Lies<Outgoing> {
    let Outgoing { needs, to, message: Message { term, stamp, body } } = sent;
    let Stamp { round, sent: time } = *stamp;
    let with = |message| Outgoing { message, ..sent.clone() };
    let stamped = |stamp| with(Message { stamp, ..sent.message.clone() });
    let later = time.max(Some(step.moment.now)).and_then(|it| it.0.checked_add(1)).map(Instant);

    let mut lies = vec![lie("to", Outgoing { to: n(STRANGER), ..sent.clone() })];
    lies.extend(within("term", of_term(*term), |term| {
        with(Message { term, ..sent.message.clone() })
    }));
    lies.extend(
        round
            .checked_add(STRANGER)
            .map(|round| lie("stamp round", stamped(Stamp { round, sent: time }))),
    );
    lies.extend(later.map(|_| lie("stamp sent", stamped(Stamp { round, sent: later }))));

    // Only the term is sure to be missing on the disk.
    if *needs != WriteId::NONE && step.before.current_term() < *term {
        lies.push(lie("needs", Outgoing { needs: WriteId::NONE, ..sent.clone() }));
    }

    let bodies = of_body(body, *to, &step.after).into_iter();
    lies.extend(bodies.map(|(name, body)| (name, with(Message { body, ..sent.message.clone() }))));
    within(&format!("{:?}", body.kind()), lies, |it| it)
}

/// A real step. Without an input, the server has made a request.
#[derive(Clone, Debug)]
struct Step {
    moment: Moment,
    before: Node,
    input: Option<Input>,
    after: Node,
    effects: Effects,
}

impl Step {
    fn take(server: &mut Server, chosen: Move) -> Step {
        let moment = Moment { now: Instant(server.now), draw: server.draw };
        let before = server.node.clone();
        let mut effects = Effects::default();

        let input = match chosen {
            Move::Input(input) => Some(input),
            Move::Poll(peer, limit) => {
                effects.send.extend(server.protocol.poll_transmit(
                    &mut server.node,
                    peer,
                    moment.now,
                    limit,
                ));
                None
            }
            Move::Wait(time) => {
                server.now += time;
                None
            }
        };

        if let Some(input) = input.clone() {
            server.protocol.step(&mut server.node, moment, input, &mut effects);
        }
        Step { moment, before, input, after: server.node.clone(), effects }
    }

    fn is_accepted_by(&self, monitor: &mut Monitor) -> bool {
        let Step { moment, after, effects, .. } = self;
        match self.input.clone() {
            Some(input) => monitor.step(*moment, input, after, effects).is_ok(),
            None => monitor.poll(moment.now, after, effects.send.first()).is_ok(),
        }
    }

    fn lies(&self) -> Lies<Step> {
        let changed = |change: &dyn Fn(&mut Step)| {
            let mut step = self.clone();
            change(&mut step);
            step
        };

        let mut lies = Vec::new();
        for (at, sent) in self.effects.send.iter().enumerate() {
            // An early acknowledgement may grow up to what the disk has, and stay true.
            let is_early = at + 1 < self.effects.send.len();
            let is_false = |name: &str| !(is_early && name == "AppendAccepted match_index");

            for (name, other) in
                of_message(sent, self).into_iter().filter(|(name, _)| is_false(name))
            {
                lies.push((name, changed(&|it| it.effects.send[at] = other.clone())));
            }
        }

        if !self.before.is_leader() {
            lies.extend(within("role", of_role(&self.after), |body| {
                let message = Message::new(self.after.current_term(), body);
                let sent = Outgoing { needs: self.after.last_write(), to: n(2), message };
                changed(&|it| it.effects.send.insert(0, sent.clone()))
            }));
        }

        lies.extend(within("node", of_node(&self.after), |after| Step { after, ..self.clone() }));

        if self.input.is_none() {
            let message = Message::new(self.after.current_term(), accepted(0));
            let reply = Outgoing { needs: self.after.last_write(), to: n(2), message };
            lies.push(lie(
                "reply without a request",
                changed(&|it| it.effects.send = vec![reply.clone()]),
            ));
            return lies;
        }

        lies.extend(within(
            "write",
            of_persist(self.effects.persist.as_ref(), &self.after),
            |persist| changed(&|it| it.effects.persist = persist.clone()),
        ));
        lies.extend(within(
            "install",
            of_install(self.effects.install.as_ref(), &self.after),
            |install| changed(&|it| it.effects.install = install.clone()),
        ));
        lies.extend(within(
            "proposed",
            of_proposal(self.effects.proposed, &self.after),
            |proposed| changed(&|it| it.effects.proposed = proposed),
        ));
        lies
    }
}

/// For each falsification that these scripts have tried, a step with it that the monitor has accepted.
fn falsify(seed: u64) -> BTreeMap<String, Option<Step>> {
    let random = &mut Gen::from_size_and_seed(100, seed);
    let mut tried: BTreeMap<String, Option<Step>> = BTreeMap::new();

    for script in 0..1_200 {
        let mut server = Start::arbitrary(random).server();
        server.restart_at(server.now);
        let params = server.protocol.params;
        let now = Instant(server.now);
        let mut monitor = Monitor::start(params, now, server.disk.clone(), &server.node).unwrap();

        for turn in Vec::<Turn>::arbitrary(random) {
            let (chosen, _) = turn.resolve_any(script % 2 == 0, &server);
            let step = Step::take(&mut server, chosen);

            // The theorem about pre-votes needs every server to use them.
            let counts = |name: &str| params.pre_vote || !name.starts_with("PreVoteGrant");
            for (name, falsified) in step.lies().into_iter().filter(|(name, _)| counts(name)) {
                let accepted = tried.entry(name).or_default();
                if accepted.is_none() && falsified.is_accepted_by(&mut monitor.clone()) {
                    *accepted = Some(falsified);
                }
            }
            assert!(step.is_accepted_by(&mut monitor), "{step:?}");
        }
    }
    tried
}

fn excuses() -> impl Iterator<Item = &'static str> {
    NOT_NEEDED.iter().flat_map(|(names, _)| names.iter().copied())
}

fn is_covered(name: &str, excuse: &str) -> bool {
    format!("{name} ").starts_with(&format!("{excuse} "))
}

#[test]
fn prop_the_monitor_rejects_each_false_field_that_the_proof_needs() {
    let seed = chosen_seed_or(USUAL_SEED);
    let mut holes = if seed == USUAL_SEED { USUAL.clone() } else { falsify(seed) };
    holes.retain(|name, step| step.is_some() && !excuses().any(|excuse| is_covered(name, excuse)));
    assert!(holes.is_empty(), "{:#?}\nThe first: {:?}", holes.keys(), holes.values().next());
}

#[test]
fn each_kind_of_message_is_falsified_and_each_listed_field_is_really_ignored() {
    let tried = &*USUAL;

    // No step sends a SnapshotLost, so a copy is falsified into one.
    let sent = Kind::ALL.into_iter().filter(|kind| *kind != Kind::SnapshotLost);
    let kinds = Vec::from_iter(sent.map(|kind| format!("{kind:?} term")));
    let rare = [
        "AppendEntries entries configuration outgoing left out",
        "AppendEntries entries run left out",
        "AppendEntries prev index compacted",
        "InstallSnapshot snapshot configuration outgoing left out",
        "InstallSnapshot snapshot uncommitted",
        "SnapshotCopy snapshot configuration",
        "SnapshotCopy as lost",
        "install left out",
        "proposed left out",
        "write id",
        "write hard_state vote",
        "write compaction configuration",
        "write compaction with the latest configuration",
        "write compaction as an installation",
        "write installation configuration",
        "write log keep lower",
        "write log keep higher",
        "write log entries configuration outgoing left out",
        "node pending hard_state",
        "node pending swapped",
    ];
    for wanted in kinds.iter().map(String::as_str).chain(rare) {
        assert!(tried.keys().any(|name| is_covered(name, wanted)), "no script tries `{wanted}`");
    }

    for excuse in excuses() {
        assert!(!excuse.starts_with("write"), "a storage may rely on each field of a write");

        let is_used = tried.iter().any(|(name, step)| is_covered(name, excuse) && step.is_some());
        assert!(is_used, "the monitor checks `{excuse}`, so remove it from the list");
    }
}
