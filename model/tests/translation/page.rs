//! Names the steps of the abstract machine that a step of the code would have to be, and takes them. This
//! file only chooses values for the variables: every guard is evaluated from the page.

use std::collections::BTreeMap;

use quorate_proof::execution::Execution;
use quorate_proof::formula::Thing;
use quorate_proof::runs::AbstractMachine;
use quorate_proof::universe::UniverseSize;
use quorate_spec::role::{PendingRead, Role};
use quorate_spec::small::Set;
use quorate_spec::{
    AppendOutcome, Body, Configuration, Effects, EntryId, Envelope, Index, Input, Kind, Log, Node,
    NodeId, ReadView, Token,
};

pub(crate) const SERVERS: usize = 4;
pub(crate) const TIMEOUT: u64 = 6;
pub(crate) const LEASE: u64 = 5;
const TERMS: usize = 24;
const INSTANTS: usize = 120;
const READS: usize = 40;
const EMPTY: Thing = 0;

/// The step that the page refuses, and its conditions that do not hold.
pub(crate) type Refused = (&'static str, Vec<String>);
type Verdict = Result<(), Refused>;

/// A read at a leader: the term, the token, and the server that forwarded it.
type ReadName = (Thing, Token, Option<NodeId>);

/// The abstract machine, beside a running cluster.
pub(crate) struct Page<'m> {
    run: Execution<'m>,
    /// The log that ends with each entry.
    logs: BTreeMap<EntryId, Thing>,
    /// The log of each term's leader, and of each candidate in each term.
    whole: BTreeMap<Thing, Thing>,
    asked: BTreeMap<(Thing, Thing), Thing>,
    /// The log with which each round of pre-votes began, by its server, term and instant.
    rounds: BTreeMap<[Thing; 3], Thing>,
    /// The reads in the order in which they began.
    reads: Vec<ReadName>,
    /// How many reads had begun when the message left that arrives now.
    pub(crate) reads_before_message: usize,
    pub(crate) taken: BTreeMap<&'static str, usize>,
}

fn bits(half: &Set<NodeId>) -> u32 {
    half.iter().map(|id| 1 << id.0).sum()
}

/// A configuration's position among all pairs of sets of servers.
fn number(Configuration { voters, outgoing, .. }: &Configuration) -> usize {
    1 + (bits(voters) + (bits(outgoing) << SERVERS)) as usize
}

/// The instant at which the server's promise began, as the server itself counts.
fn promise(node: &Node) -> Thing {
    node.promised_until().0.saturating_sub(TIMEOUT) as Thing
}

/// The instant at which the server's round of pre-votes began.
fn round(node: &Node) -> Option<Thing> {
    if let Role::PreCandidate(it) = node.role() { Some(it.round.0 as Thing) } else { None }
}

fn same(what: &'static str, holds: bool) -> Verdict {
    if holds { Ok(()) } else { Err((what, Vec::new())) }
}

impl<'m> Page<'m> {
    pub(crate) fn new(machine: &'m AbstractMachine<'m>, pre_vote: bool) -> Page<'m> {
        let halves = |pair: u32| [pair % (1 << SERVERS), pair >> SERVERS];
        let all =
            (0..1 << (2 * SERVERS)).map(|it| halves(it).into_iter().filter(|it| *it > 0).collect());
        let configurations = [vec![0b111]].into_iter().chain(all).collect();
        let size = UniverseSize {
            instants: INSTANTS,
            reads: READS,
            lease: LEASE as usize,
            promise: TIMEOUT as usize,
            ..UniverseSize::timed(SERVERS, TERMS, configurations)
        };
        let (whole, asked, rounds, reads, taken) = Default::default();
        let (mut run, logs) =
            (Execution::new(machine, size), BTreeMap::from([(EntryId::ZERO, EMPTY)]));
        if pre_vote {
            run.use_pre_vote();
        }
        Page { run, logs, whole, asked, rounds, reads, reads_before_message: 0, taken }
    }

    /// Whether the small world has the terms, instants, reads and logs for another event.
    pub(crate) fn has_room(&self) -> bool {
        (0..SERVERS).all(|n| self.run.value("term", &[n]) + 2 < TERMS)
            && self.now() + 2 * (TIMEOUT as usize) < INSTANTS
            && self.reads.len() + 10 < READS
            && self.run.universe.has_room()
    }

    pub(crate) fn reads_begun(&self) -> usize {
        self.reads.len()
    }

    pub(crate) fn tick(&mut self, now: u64) -> Verdict {
        self.take("tick", &[("i", now as Thing)])
    }

    pub(crate) fn restart(&mut self, node: &Node) -> Verdict {
        self.resign(node)?;
        let e = self.prefix(self.log(node.log()), node.commit_index())?;
        self.take("restart", &[("n", node.id().0 as Thing), ("e", e), ("j", promise(node))])?;
        self.is(node)
    }

    pub(crate) fn step(
        &mut self,
        before: &Node,
        input: &Input,
        after: &Node,
        effects: &Effects,
    ) -> Verdict {
        let (n, t) = (after.id().0 as Thing, after.current_term().0 as Thing);
        let received = if let Input::Receive(envelope) = input { Some(envelope) } else { None };
        let votes = after.voted_for().filter(|_| before.hard_state() != after.hard_state());
        if matches!(input, Input::LeaderLost { .. }) && before != after {
            let j = promise(after).min(self.run.value("promise", &[n]));
            self.take("lose_leader", &[("n", n), ("j", j)])?;
        }
        self.poll(before, after, effects)?;
        if votes == Some(after.id()) {
            let own = self.run.value("log", &[n]);
            self.asked.insert((n, t), own);
            let u = received.map_or(before.current_term(), |it| it.message.term).0 as Thing;
            let is_heir = after.campaign().is_some_and(|campaign| campaign.handover);
            if !is_heir && self.run.value("polling", &[]) == 1 {
                self.tally(before)?;
            }
            self.take(
                if is_heir { "take_over" } else { "campaign" },
                &[("c", n), ("t", t), ("u", u)],
            )?;
        } else if let Some(candidate) = votes {
            let (c, t) =
                (candidate.0 as Thing, received.map_or(t, |it| it.message.term.0 as Thing));
            let l = self.asked.get(&(c, t)).copied().unwrap_or(EMPTY);
            self.take("vote", &[("n", n), ("c", c), ("t", t), ("l", l)])?;
        }
        if let Some(envelope) = received {
            self.follow(envelope, before, after, effects)?;
        }
        if self.run.value("term", &[n]) < t {
            let j = promise(after).min(self.run.value("promise", &[n]));
            self.take("raise_term", &[("n", n), ("t", t), ("j", j)])?;
        }
        let still_led = before.is_leader() && before.current_term() == after.current_term();
        if still_led || after.is_leader() {
            self.lead(before, after)?;
            self.serve(before, received, after, effects)?;
        }
        if before.is_leader() && !after.is_leader() {
            self.resign(before)?;
        }
        self.is(after)
    }

    /// The step `resign`, if the server was elected in its term.
    fn resign(&mut self, node: &Node) -> Verdict {
        let (n, t) = (node.id().0 as Thing, node.current_term().0 as Thing);
        if self.run.value("won", &[n, t]) == 1 { self.take("resign", &[("t", t)]) } else { Ok(()) }
    }

    /// The step `poll`, and `pre_vote` for another server.
    fn poll(&mut self, before: &Node, after: &Node, effects: &Effects) -> Verdict {
        if round(after).is_some() && round(after) != round(before) {
            self.begin_round(after)?;
        }
        for sent in effects.send.iter() {
            if let Body::PreVoteReply { asked_in, round, granted: true } = sent.message.body {
                let name = [sent.to.0, asked_in.0, round.0].map(|it| it as Thing);
                self.in_round("pre_vote", name, ("n", after.id().0 as Thing))?;
            }
        }
        Ok(())
    }

    fn begin_round(&mut self, node: &Node) -> Verdict {
        let (c, l) = (node.id().0 as Thing, self.log(node.log()));
        self.rounds.insert([c, node.current_term().0 as Thing, self.now()], l);
        self.take("poll", &[("c", c), ("l", l)])
    }

    /// The server's own `pre_vote`, and `tally`. A single voter begins its round in the same step.
    fn tally(&mut self, node: &Node) -> Verdict {
        if round(node).is_none() {
            self.begin_round(node)?;
        }
        let (c, t) = (node.id().0 as Thing, node.current_term().0 as Thing);
        let i = round(node).unwrap_or(self.now());
        self.in_round("pre_vote", [c, t, i], ("n", c))?;
        let quorum = self.all(|m| self.run.value("backed", &[m, c, t, i]));
        self.in_round("tally", [c, t, i], ("Q", quorum))
    }

    fn in_round(&mut self, step: &'static str, name: [Thing; 3], more: (&str, Thing)) -> Verdict {
        let ([c, t, i], l) = (name, self.rounds.get(&name).copied().unwrap_or(EMPTY));
        self.take(step, &[("c", c), ("t", t), ("i", i), ("l", l), more])
    }

    /// The steps `hear`, `confirm`, `accept` and `learn`.
    fn follow(
        &mut self,
        request: &Envelope,
        before: &Node,
        after: &Node,
        effects: &Effects,
    ) -> Verdict {
        let (n, t) = (after.id().0 as Thing, request.message.term.0 as Thing);
        let Some(l) = self.whole.get(&t).copied() else { return Ok(()) };
        let (prev, mut last, leader_commit) = match &request.message.body {
            Body::AppendEntries { prev, entries, leader_commit } => {
                (prev.index, entries.last_index(prev.index), *leader_commit)
            }
            Body::InstallSnapshot { snapshot } => {
                (Index::ZERO, snapshot.last.index, snapshot.last.index)
            }
            _ => return Ok(()),
        };
        let mut acknowledged = None;
        for reply in effects.send.iter().map(|sent| &sent.message) {
            if let Body::AppendEntriesReply(AppendOutcome::Accepted { match_index }) = reply.body {
                acknowledged = acknowledged.max(Some(match_index));
            } else if reply.body.kind() != Kind::AppendConflict {
                continue;
            }
            let (i, j) =
                (reply.stamp.sent.map_or(0, |at| at.0 as Thing), promise(after).min(self.now()));
            self.take("hear", &[("n", n), ("t", t), ("i", i), ("j", j), ("h", j)])?;
            for r in 0..self.reads_before_message {
                if self.reads[r].0 == t {
                    self.take("confirm", &[("n", n), ("r", r)])?;
                }
            }
        }
        if request.message.body.kind() == Kind::InstallSnapshot && before.commit_index() > last {
            // The answer to an old snapshot is the answer to a later one, which the leader could send too.
            last = acknowledged.unwrap_or(last).max(last).min(before.commit_index());
        }
        let (own, w, x) =
            (self.run.value("log", &[n]), self.log(after.log()), self.prefix(l, last)?);
        if acknowledged.is_some() || w != own {
            let (p, a) = (self.prefix(l, prev)?, self.prefix(l, acknowledged.unwrap_or_default())?);
            let q = self.prefix(own, prev)?;
            let values =
                [("n", n), ("t", t), ("l", l), ("x", x), ("p", p), ("q", q), ("w", w), ("a", a)];
            self.take("accept", &values)?;
        }
        if after.commit_index() > before.commit_index() {
            let (z, q) = (self.prefix(l, leader_commit)?, self.prefix(w, last)?);
            let (c, e) = (request.from.0 as Thing, self.prefix(w, after.commit_index())?);
            let values =
                [("n", n), ("c", c), ("l", l), ("x", x), ("z", z), ("q", q), ("w", w), ("e", e)];
            self.take("learn", &values)?;
        }
        Ok(())
    }

    /// The steps `elect`, `commit`, `append` and `configure`. The leader accepts its own log too.
    fn lead(&mut self, before: &Node, after: &Node) -> Verdict {
        let (n, t) = (after.id().0 as Thing, after.current_term().0 as Thing);
        let (mut l, w) = (self.run.value("log", &[n]), self.log(after.log()));
        let mut length = before.log().last().index;
        if !before.is_leader() {
            length = length.next();
            let (y, quorum) =
                (self.prefix(w, length)?, self.all(|m| self.run.value("voted", &[m, t, n])));
            self.take("elect", &[("c", n), ("t", t), ("l", l), ("y", y), ("Q", quorum)])?;
            l = y;
        }
        let p = self.prefix(w, after.commit_index())?;
        if after.commit_index() > before.commit_index() && self.run.value("committed", &[p]) == 0 {
            let quorum = self.all(|m| self.run.value("acked", &[m, p]));
            self.take("commit", &[("l", l), ("t", t), ("p", p), ("Q", quorum)])?;
        }
        while length < after.log().last().index {
            length = length.next();
            let y = self.prefix(w, length)?;
            let step = if self.run.value("config", &[y]) == y { "configure" } else { "append" };
            self.take(step, &[("l", l), ("t", t), ("y", y), ("p", p)])?;
            l = y;
        }
        if self.whole.insert(t, l) == Some(l) {
            return Ok(());
        }
        self.logs.extend(
            after
                .log()
                .ids()
                .map(|id| (id, self.run.universe.prefix(w, id.index.0 as usize)))
                .collect::<Vec<_>>(),
        );
        let from_start = [("p", EMPTY), ("q", EMPTY), ("n", n), ("t", t)];
        self.take("accept", &[from_start, ["l", "x", "w", "a"].map(|it| (it, l))].concat())
    }

    /// The steps `read` and `answer`.
    fn serve(
        &mut self,
        before: &Node,
        received: Option<&Envelope>,
        after: &Node,
        effects: &Effects,
    ) -> Verdict {
        let t = after.current_term().0 as Thing;
        let waiting =
            |node: &Node| node.leadership().map(|it| it.reads.clone()).unwrap_or_default();
        let (old, new) = (waiting(before), waiting(after));
        for PendingRead { token, forwarded_by, index, .. } in
            new.into_iter().filter(|it| !old.contains(it))
        {
            self.read(after, (t, token, forwarded_by), index)?;
        }
        if received.is_some_and(|it| it.message.body.kind() == Kind::ReadIndexReply) {
            // Another leader has answered this read.
            return Ok(());
        }
        let own = effects.reads.iter().filter_map(|it| Some((it.token, None, it.outcome.ok()?)));
        let others = effects.send.iter().filter_map(|sent| match sent.message.body {
            Body::ReadIndexReply { token, index } => Some((token, Some(sent.to), index)),
            _ => None,
        });
        for (token, asker, index) in own.chain(others) {
            if !old.iter().any(|it| (it.token, it.forwarded_by) == (token, asker)) {
                self.read(after, (t, token, asker), index)?;
            }
            let r = self.reads.iter().rposition(|name| *name == (t, token, asker)).unwrap();
            let (l, quorum) = (self.whole[&t], self.all(|m| self.run.value("confirmed", &[r, m])));
            self.take("answer", &[("r", r), ("l", l), ("Q", quorum)])?;
            same("the index of a read", self.run.value("index", &[r]) == self.prefix(l, index)?)?;
        }
        Ok(())
    }

    fn read(&mut self, leader: &Node, name: ReadName, index: Index) -> Verdict {
        let (r, l) = (self.reads.len(), self.whole[&name.0]);
        self.take("read", &[("r", r), ("l", l), ("t", name.0), ("x", self.prefix(l, index)?)])?;
        self.reads.push(name);
        self.take("confirm", &[("r", r), ("n", leader.id().0 as Thing)])
    }

    /// The step `hand_over`, and the claim to be an heir.
    pub(crate) fn sent(&mut self, messages: &[Envelope]) -> Verdict {
        for Envelope { from, message, .. } in messages {
            let (c, t) = (from.0 as Thing, message.term.0 as Thing);
            match message.body {
                Body::TimeoutNow => self.take("hand_over", &[("t", t)])?,
                Body::RequestVote { handover: true, .. } => {
                    same("heir", self.run.value("heir", &[c, t]) == 1)?
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// A read at the last instant of this view's lease, in a copy of the run.
    pub(crate) fn lease_read(&mut self, view: ReadView) -> Verdict {
        let Some(until) = view.lease_until.filter(|until| until.0 > self.now() as u64) else {
            return Ok(());
        };
        let (end, t) = (until.0.min(INSTANTS as u64 - 1) as Thing, view.term.0 as Thing);
        let (i, r, l) = (end.saturating_sub(LEASE as Thing), self.reads.len(), self.whole[&t]);
        let leader = self.run.value("leader", &[t]);
        let quorum = self.all(|m| self.run.value("heard", &[m, t, i])) | 1 << leader;
        let (x, present) = (self.prefix(l, view.commit_index)?, self.run.clone());
        self.take("tick", &[("i", end - 1)])?;
        self.take("read", &[("r", r), ("l", l), ("t", t), ("x", x)])?;
        self.take("answer_by_lease", &[("r", r), ("l", l), ("i", i), ("Q", quorum)])?;
        self.run = present;
        Ok(())
    }

    /// Whether the abstract server is this server.
    fn is(&self, node: &Node) -> Verdict {
        let (n, log) = (node.id().0 as Thing, self.log(node.log()));
        same("term", self.run.value("term", &[n]) == node.current_term().0 as Thing)?;
        same("log", self.run.value("log", &[n]) == log)?;
        same("promise", self.run.value("promise", &[n]) <= promise(node))?;
        let commit = self.prefix(log, node.commit_index())?;
        same("commit index", commit == EMPTY || self.run.value("applied", &[n, commit]) == 1)
    }

    fn take(&mut self, step: &'static str, values: &[(&str, Thing)]) -> Verdict {
        *self.taken.entry(step).or_default() += 1;
        let named = |guards: Vec<&str>| (step, guards.into_iter().map(str::to_owned).collect());
        self.run.take(step, values).map_err(named)
    }

    fn now(&self) -> Thing {
        self.run.value("now", &[])
    }

    /// The set of the servers for which `holds` is 1.
    fn all(&self, holds: impl Fn(Thing) -> Thing) -> Thing {
        (0..SERVERS).map(|n| holds(n) << n).sum()
    }

    /// The log with the entries that its snapshot has replaced.
    fn log(&self, log: &Log) -> Thing {
        log.ids().fold(self.logs.get(&log.base()).copied().unwrap_or(EMPTY), |before, id| {
            let names = log.configurations().find(|(at, _)| *at == id.index);
            self.run.universe.entry(before, id.term.0 as Thing, names.map(|(_, it)| number(it)))
        })
    }

    fn prefix(&self, log: Thing, length: Index) -> Result<Thing, Refused> {
        let length = length.0 as usize;
        same("an index within the log", length <= self.run.value("length", &[log]))?;
        Ok(self.run.universe.prefix(log, length))
    }
}
