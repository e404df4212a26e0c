//! Three servers lose their snapshots in seeded random runs (rules S13 to S16). The runs track which entries
//! each snapshot really holds, which the protocol never sees. Each rule is broken once, and a claim must fail.

use std::collections::BTreeSet;
use std::ops::Range;

use quorate_spec::Rules;
use quorate_spec::{Body, Durable, EntryId, Envelope, Index, Input, Log, Message, Params, Sound};
use quorate_test_seed::with_chosen_seeds;

use crate::common::dice::Dice;
use crate::common::{E, Server, n, params, voters};

/// The entries that a snapshot holds, from the first one on.
type State = Vec<EntryId>;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Broken {
    /// A leader can serve and send the state.
    LeaderHasState,
    /// When an entry is committed, a quorum has had it together with everything before it.
    CommitCountsWholeCopies,
    /// A snapshot holds exactly committed entries.
    StateIsCommitted,
    /// The log continues the snapshot without a gap.
    LogContinuesState,
    /// Without further faults, one whole copy of the data repairs all servers of a running quorum.
    Heals,
}

struct Member {
    server: Server,
    /// `None` if the snapshot is lost.
    state: Option<State>,
    /// Every entry that the server has had together with all earlier ones.
    had: BTreeSet<EntryId>,
}

impl Member {
    /// The snapshot and the log after it.
    fn entries(&self) -> Option<State> {
        let state = self.state.clone()?;
        let after = self.server.node.log().ids().filter(|id| id.index.0 > state.len() as u64);
        Some(state.iter().copied().chain(after).collect())
    }
}

struct Run<'r> {
    rules: &'r dyn Rules,
    members: Vec<Member>,
    committed: State,
    /// Every copy that was ever sent may still arrive.
    copies: Vec<State>,
    repairs: u64,
}

type Checked = Result<(), Broken>;

fn require(holds: bool, claim: Broken) -> Checked {
    if holds { Ok(()) } else { Err(claim) }
}

impl Run<'_> {
    fn new(rules: &dyn Rules) -> Run<'_> {
        let params = Params { pre_vote: false, stickiness: false, check_quorum: false, ..params() };
        let member = |id| Member {
            server: Server::start(id, Durable::genesis(voters(&[0, 1, 2])), params, 0),
            state: Some(Vec::new()),
            had: BTreeSet::new(),
        };
        Run {
            rules,
            members: (0..3).map(member).collect(),
            committed: Vec::new(),
            copies: Vec::new(),
            repairs: 0,
        }
    }

    fn act(&mut self, dice: &mut Dice) -> Checked {
        let at = dice.below(3) as usize;
        let other = (at + 1 + dice.below(2) as usize) % 3;
        match dice.below(16) {
            0 => self.campaign(at, &[other]),
            1 => self.step(at, Input::TransferLeadership(n(other as u64))).map(drop),
            2..=4 => self.step(at, Input::Propose { count: 1 }).map(drop),
            5..=9 => self.talk(at, other),
            10 | 11 => self.compact(at),
            12 => {
                let Member { server, state, .. } = &mut self.members[at];
                server.restart_at(server.now);
                state.take_if(|_| server.node.log().base().index > Index::ZERO);
                Ok(())
            }
            13 => self.supply(at, other),
            14 if dice.one_in(3) => {
                self.members[at].server.now += 2 * E;
                self.step(at, Input::Tick).map(drop)
            }
            _ if self.copies.is_empty() => Ok(()),
            _ => self.offer(at, dice.pick(&self.copies)),
        }
    }

    /// Feeds an input to a server as a driver does, and returns the replies.
    fn step(&mut self, at: usize, input: Input) -> Result<Vec<Message>, Broken> {
        let member = &mut self.members[at];
        if member.state.is_none() && !self.rules.takes_without_snapshot(&input) {
            return Ok(Vec::new());
        }
        let effects = member.server.step(input);
        member.server.sync();
        if let Some(snapshot) = &effects.install {
            member.state = Some(self.committed[..snapshot.last.index.0 as usize].to_vec());
        }
        let (entries, node) = (member.entries(), &member.server.node);
        require(entries.is_some() || !node.is_leader(), Broken::LeaderHasState)?;
        let commit = node.commit_index().0 as usize;
        member.had.extend(entries.iter().flatten());
        if let Some(entries) = entries.as_ref().filter(|_| commit > self.committed.len()) {
            self.committed = entries[..commit].to_vec();
            let copies = self.members.iter().filter(|it| it.had.contains(&entries[commit - 1]));
            require(copies.count() >= 2, Broken::CommitCountsWholeCopies)?;
        }
        let says =
            |body| if entries.is_some() { body } else { self.rules.says_without_snapshot(&body) };
        Ok(effects
            .send
            .into_iter()
            .map(|it| Message { body: says(it.message.body), ..it.message })
            .collect())
    }

    /// A heartbeat interval passes. One server sends its requests to another, and gets the replies.
    fn talk(&mut self, from: usize, to: usize) -> Checked {
        let input = |from: usize, to: usize, message| {
            Input::Receive(Envelope { from: n(from as u64), to: n(to as u64), message })
        };
        self.members[from].server.now += E / 10;
        while let Some(request) = self.members[from].server.poll(to as u64) {
            if let Body::InstallSnapshot { snapshot } = &request.message.body {
                // The driver reports a transfer that brings no acknowledgement.
                let (peer, index) = (n(to as u64), snapshot.last.index);
                self.step(from, Input::SnapshotFailed { peer, index })?;
            }
            for reply in self.step(to, input(from, to, request.message))? {
                self.step(from, input(to, from, reply))?;
            }
        }
        Ok(())
    }

    fn campaign(&mut self, at: usize, voters: &[usize]) -> Checked {
        self.step(at, Input::Campaign)?;
        voters.iter().try_for_each(|voter| self.talk(at, *voter))
    }

    fn compact(&mut self, at: usize) -> Checked {
        let member = &mut self.members[at];
        let index = member.server.node.commit_index();
        let (Some(mut entries), Some(state)) = (member.entries(), &mut member.state) else {
            return Ok(());
        };
        if index.0 as usize >= state.len() {
            entries.truncate(index.0 as usize);
            *state = entries;
            self.step(at, Input::SnapshotTaken { index })?;
        }
        Ok(())
    }

    /// A server takes a snapshot for a peer that has lost its own.
    fn supply(&mut self, from: usize, to: usize) -> Checked {
        let (helper, lost) = (&self.members[from], self.members[to].server.node.log().base());
        let node = &helper.server.node;
        let may =
            self.members[to].state.is_none() && self.rules.may_apply_for_peer(node.log(), lost);
        let Some(mut state) = helper.entries().filter(|_| may) else { return Ok(()) };
        state.truncate(node.commit_index().max(lost.index).0 as usize);
        require(self.committed.starts_with(&state), Broken::StateIsCommitted)?;
        self.copies.push(state.clone());
        self.offer(to, state)
    }

    fn offer(&mut self, to: usize, state: State) -> Checked {
        let (member, last) =
            (&mut self.members[to], state.last().copied().unwrap_or(EntryId::ZERO));
        let log = member.server.node.log();
        if member.state.is_none() && self.rules.replaces_lost_snapshot(log, last) {
            let known = log.known(log.base().index, log.last().index).chain([log.base()]);
            require(known.into_iter().any(|id| id == last), Broken::LogContinuesState)?;
            member.state = Some(state);
            member.had.extend(member.entries().into_iter().flatten());
            self.repairs += 1;
        }
        Ok(())
    }

    /// Ends the faults among these servers. If one of them has all that they have lost, all must be repaired.
    fn heal(&mut self, running: &[usize]) -> Checked {
        let base = |at: &usize| self.members[*at].server.node.log().base();
        let lost = running.iter().map(base).max().unwrap();
        let has_all = |it: &Member| {
            it.entries().is_some_and(|all| lost == EntryId::ZERO || all.contains(&lost))
        };
        if !running.iter().any(|at| has_all(&self.members[*at])) {
            return Ok(());
        }
        for at in running.repeat(5) {
            let others = Vec::from_iter(running.iter().copied().filter(|other| *other != at));
            self.campaign(at, &others)?;
            for other in others.repeat(2) {
                self.supply(at, other)?;
                self.compact(at)?;
                self.talk(at, other)?;
            }
        }
        require(running.iter().all(|at| has_all(&self.members[*at])), Broken::Heals)
    }
}

const USUAL_SEEDS: Range<u64> = 0..300;

/// The first claim that fails, or how many snapshots a copy has replaced.
fn check(rules: &dyn Rules, seeds: impl IntoIterator<Item = u64>) -> Result<u64, Broken> {
    seeds.into_iter().try_fold(0, |repairs, seed| {
        let (mut run, mut dice) = (Run::new(rules), Dice(seed));
        (0..250).try_for_each(|_| run.act(&mut dice))?;
        run.heal(&[0, 1, 2][seed as usize % 2..]).map(|()| repairs + run.repairs)
    })
}

#[test]
fn prop_servers_that_lose_their_snapshots_keep_every_claim() {
    let repairs = check(&Sound, with_chosen_seeds(USUAL_SEEDS)).unwrap();
    assert!(repairs > 500, "only {repairs} repairs");
}

/// The sound rules, with one guard replaced.
macro_rules! mutant {
    ($guard:item) => {{
        struct Mutant;
        impl Rules for Mutant {
            $guard
        }
        check(&Mutant, USUAL_SEEDS)
    }};
}

#[test]
fn a_server_without_its_snapshot_must_start_no_election() {
    let obeys_operators = mutant!(
        fn takes_without_snapshot(&self, input: &Input) -> bool {
            *input == Input::Campaign || Sound.takes_without_snapshot(input)
        }
    );
    let obeys_leaders = mutant!(
        fn takes_without_snapshot(&self, input: &Input) -> bool {
            !matches!(input, Input::Tick | Input::Campaign)
        }
    );
    let times_out = mutant!(
        fn takes_without_snapshot(&self, input: &Input) -> bool {
            *input == Input::Tick || Sound.takes_without_snapshot(input)
        }
    );
    assert_eq!([obeys_operators, obeys_leaders, times_out], [Err(Broken::LeaderHasState); 3]);
}

#[test]
fn a_server_without_its_snapshot_must_still_vote() {
    let abstains = mutant!(
        fn says_without_snapshot(&self, body: &Body) -> Body {
            let is_vote = matches!(body, Body::RequestVoteReply { .. });
            if is_vote {
                Body::RequestVoteReply { granted: false }
            } else {
                Sound.says_without_snapshot(body)
            }
        }
    );
    assert_eq!(abstains, Err(Broken::Heals));
}

#[test]
fn a_server_without_its_snapshot_must_acknowledge_nothing() {
    let acknowledges = mutant!(
        fn says_without_snapshot(&self, body: &Body) -> Body {
            body.clone()
        }
    );
    assert_eq!(acknowledges, Err(Broken::CommitCountsWholeCopies));
}

#[test]
fn the_log_must_continue_the_copy() {
    let takes_old = mutant!(
        fn replaces_lost_snapshot(&self, log: &Log, last: EntryId) -> bool {
            log.covers(last)
        }
    );
    let takes_new = mutant!(
        fn replaces_lost_snapshot(&self, log: &Log, last: EntryId) -> bool {
            last.index >= log.base().index
        }
    );
    assert_eq!([takes_old, takes_new], [Err(Broken::LogContinuesState); 2]);
}

#[test]
fn a_helper_must_have_the_very_entry_that_the_peer_names() {
    let by_index = mutant!(
        fn may_apply_for_peer(&self, log: &Log, lost: EntryId) -> bool {
            lost.index <= log.last().index
        }
    );
    assert_eq!(by_index, Err(Broken::StateIsCommitted));
}
