//! Laws of the changes that models make to a node: a step commutes with shifting the clock,
//! renumbering the writes and the rounds of reads, and renaming the servers.
#![allow(clippy::unwrap_used, missing_docs)]

use crate::common::dice::{Dice, check};
use crate::common::play::{Outcome, play};
use crate::common::script::{Move, SERVERS, Start, Turn};
use crate::common::*;
use quickcheck::{Arbitrary, Gen};
use quorate_spec::{
    Body, Configuration, Envelope, Index, Input, Instant, Message, NodeId, Outgoing, ReadView,
    Rename, Stamp, Term, WriteId,
};

/// Shifts the times of a move. Only replies carry times of the receiver's clock.
fn rebased(mut chosen: Move, now: Instant, to: Instant) -> Move {
    if let Some(message) = chosen.message_mut()
        && !message.body.kind().is_request()
    {
        message.rebase(now, to);
    }
    chosen
}

/// Shifts the times of a view. A lease that has ended becomes none.
fn rebased_view(view: ReadView, now: Instant, to: Instant) -> ReadView {
    let for_ever = Instant(u64::MAX);
    let moved = |until: Instant| Instant(to.0 + (until.0 - now.0));
    let moved = |until| if until == for_ever { for_ever } else { moved(until) };
    ReadView { lease_until: view.lease_until.filter(|until| now < *until).map(moved), ..view }
}

/// Plays the move at this server and at a copy whose clock is shifted to `to`, and compares the results.
/// `seen` is the last view that the server has published.
fn assert_shift_commutes(
    server: &mut Server,
    seen: &mut ReadView,
    (chosen, draw): (Move, u64),
    to: Instant,
) {
    let params = server.protocol.params;
    let now = Instant(server.now);
    let mut moved = server.clone();
    moved.now = to.0;
    moved.node.rebase(&params, now, to);

    let deadline = |server: &Server| match server.next_deadline() {
        u64::MAX => None,
        at => Some(at.saturating_sub(server.now)),
    };
    assert_eq!(deadline(&moved), deadline(server), "{:?}", server.node);
    let horizon = |s: &Server| s.protocol.horizon(&s.node, Instant(s.now)).0 - s.now;
    assert_eq!(horizon(&moved), horizon(server));

    let moved_move = rebased(chosen.clone(), now, to);
    let mut moved_outcome = play(&mut moved, (moved_move, draw));
    let mut outcome = play(server, (chosen.clone(), draw));
    if let Some(request) = &mut outcome.request {
        request.message.rebase(now, to);
    }

    // Readers use the last view that was published.
    let moved_seen = moved_outcome.effects.publish.take().unwrap_or(rebased_view(*seen, now, to));
    *seen = outcome.effects.publish.take().unwrap_or(*seen);
    assert_eq!(
        rebased_view(moved_seen, Instant(moved.now), to),
        rebased_view(*seen, Instant(server.now), to)
    );
    assert_eq!(moved_outcome, outcome);

    // A failed snapshot becomes a probe, and only the copy has forgotten that its last request has left.
    // The next request must be the same anyway, and ends that difference.
    let mut real = server.clone();
    if let Move::Input(Input::SnapshotFailed { peer, .. }) = chosen {
        let mut request = real.poll(peer.0);
        request.iter_mut().for_each(|request| request.message.rebase(now, to));
        assert_eq!(moved.poll(peer.0), request);
    }

    // A step may leave something that `rebase` would forget, so both sides are shifted once more.
    real.node.rebase(&params, Instant(real.now), to);
    moved.node.rebase(&params, Instant(moved.now), to);
    assert_eq!(real.node, moved.node);
}

/// The law of `Node::rebase`: it makes no difference whether the step or the shift comes first.
///
/// `to` must be later than every span that the node still remembers.
#[test]
fn prop_a_step_commutes_with_shifting_the_clock() {
    fn law<const IS_HELPED: bool>(start: Start, script: Vec<Turn>, to: u16) {
        let mut server = start.server();
        let mut seen = server.read_view();
        let to = Instant(400 * E + u64::from(to) * 4);

        for turn in script {
            let chosen = turn.resolve_any(IS_HELPED, &server);
            assert_shift_commutes(&mut server, &mut seen, chosen, to);
        }
    }
    check(5_000, law::<false> as fn(Start, Vec<Turn>, u16));
    check(2_000, law::<true> as fn(Start, Vec<Turn>, u16));
}

#[test]
fn a_failed_snapshot_is_sent_again_even_if_the_shift_has_forgotten_when_it_left() {
    let mut server = Setup { log: vec![1], ..Setup::default() }.lead(&[2]);
    let term = server.term();
    server.sync();
    server.receive(2, term, accepted(2));
    server.step(Input::SnapshotTaken { index: Index(2) });

    let is_snapshot = |sent: Outgoing| matches!(sent.message.body, Body::InstallSnapshot { .. });
    assert!(server.poll(3).is_some_and(is_snapshot));
    server.now += HEARTBEAT;

    let failure = Move::Input(Input::SnapshotFailed { peer: n(3), index: Index(2) });
    let mut seen = server.read_view();
    assert_shift_commutes(&mut server, &mut seen, (failure, 0), Instant(400 * E));

    assert!(server.poll(3).is_some_and(is_snapshot));
}

/// The second shift has nothing left to forget.
#[test]
fn prop_shifting_the_clock_twice_equals_shifting_it_once() {
    fn law(start: Start, script: Vec<Turn>) {
        let mut server = start.server();
        let params = server.protocol.params;
        for turn in script {
            let chosen = turn.resolve(&server.node);
            play(&mut server, chosen);
            let (now, far, to) = (Instant(server.now), Instant(500 * E), Instant(900 * E));
            let (mut once, mut twice) = (server.node.clone(), server.node.clone());
            once.rebase(&params, now, to);
            twice.rebase(&params, now, far);
            twice.rebase(&params, far, to);
            assert_eq!(once, twice, "at {now:?}");
        }
    }
    check(500, law as fn(Start, Vec<Turn>));
}

/// The law of `Node::renumber_writes`: only the order of the numbers matters.
#[test]
fn prop_a_step_commutes_with_renumbering_the_writes() {
    fn law<const IS_HELPED: bool>(start: Start, script: Vec<Turn>) {
        let mut server = start.server();
        for turn in script {
            let (chosen, draw) = turn.resolve_any(IS_HELPED, &server);
            let mut moved = server.clone();
            let by = moved.node.renumber_writes();
            let less = |id: WriteId| WriteId(id.0.saturating_sub(by));
            let moved_move = match &chosen {
                Move::Input(Input::Persisted(id)) => Move::Input(Input::Persisted(less(*id))),
                Move::Input(_) | Move::Wait(_) | Move::Poll(..) => chosen.clone(),
            };
            let moved_outcome = play(&mut moved, (moved_move, draw));
            let mut outcome = play(&mut server, (chosen, draw));
            let Outcome { effects, request } = &mut outcome;
            effects.persist.iter_mut().for_each(|persist| persist.id = less(persist.id));
            let outgoing = effects.send.iter_mut().chain(request);
            outgoing.for_each(|outgoing| outgoing.needs = less(outgoing.needs));
            assert_eq!(moved_outcome, outcome);
            let mut node = server.node.clone();
            assert_eq!(node.renumber_writes(), by + moved.node.renumber_writes());
            assert_eq!(node, moved.node);
        }
    }
    check(2_000, law::<false> as fn(Start, Vec<Turn>));
    check(1_000, law::<true> as fn(Start, Vec<Turn>));
}

/// Plays the same moves on two servers. One keeps its real rounds of reads. The other is renumbered
/// after every move, as in a search.
struct RoundTwins {
    real: Server,
    renumbered: Server,
    /// The sum of all renumberings of the present leadership.
    lowered_by: u64,
}

impl RoundTwins {
    fn of(server: Server) -> RoundTwins {
        RoundTwins { real: server.clone(), renumbered: server, lowered_by: 0 }
    }

    /// Checks that the move has the same results at both servers, apart from the numbers of rounds.
    fn play(&mut self, (chosen, draw): (Move, u64)) {
        let term = self.real.term();

        let mut lowered_move = chosen.clone();
        if let Some(message) = lowered_move.message_mut()
            && matches!(message.body, Body::AppendEntriesReply(_))
        {
            self.lower(&mut message.stamp.round);
        }

        let mut outcome = play(&mut self.real, (chosen, draw));
        if let Some(request) = &mut outcome.request {
            self.lower(&mut request.message.stamp.round);
        }
        assert_eq!(play(&mut self.renumbered, (lowered_move, draw)), outcome);

        // Each leadership counts its rounds anew.
        if !self.real.node.is_leader() || self.real.term() != term {
            self.lowered_by = 0;
        }
        self.lowered_by += self.renumbered.node.renumber_rounds();
        self.assert_only_rounds_differ();
    }

    fn lower(&self, round: &mut u64) {
        *round = round.saturating_sub(self.lowered_by);
    }

    fn assert_only_rounds_differ(&self) {
        if self.lowered_by == 0 {
            return assert_eq!(self.renumbered.node, self.real.node);
        }

        let mut lowered = self.real.leadership().clone();
        self.lower(&mut lowered.round);
        for read in &mut lowered.reads {
            self.lower(&mut read.round);
        }
        for peer in lowered.peers.values_mut() {
            self.lower(&mut peer.asked);
            self.lower(&mut peer.heard.round);
        }
        assert_eq!(*self.renumbered.leadership(), lowered);

        // Many old rounds become round 0. So no read may wait for that round, or join it later.
        let avoids_round_0 = lowered.round > 0 && lowered.reads.iter().all(|read| read.round > 0);
        assert!(avoids_round_0, "{lowered:?}");

        // A test cannot build a node with another leadership, so this compares the rest as text.
        let rest = |server: &Server| {
            let leadership = format!("{:?}", server.leadership());
            format!("{:?}", server.node).replace(&leadership, "")
        };
        assert_eq!(rest(&self.renumbered), rest(&self.real));
    }
}

/// The law of `Node::renumber_rounds`: a server that is renumbered after every step acts like one
/// that never is. The rounds in its state and in its messages are lower, all by the same amount.
///
/// Two servers that act alike need not get the same numbers. That costs a search some states, and
/// loses no run.
#[test]
fn prop_a_step_commutes_with_renumbering_read_rounds() {
    fn law<const IS_HELPED: bool>(start: Start, script: Vec<Turn>) {
        let mut twins = RoundTwins::of(start.server());
        for turn in script {
            twins.play(turn.resolve_any(IS_HELPED, &twins.real));
        }
    }
    check(5_000, law::<false> as fn(Start, Vec<Turn>));
    check(2_000, law::<true> as fn(Start, Vec<Turn>));
}

/// The only voter serves a read without a request. The next read joins that read's round, which
/// renumbering has already lowered.
#[test]
fn a_read_may_join_a_renumbered_round_that_no_request_has_carried() {
    let mut leader = Setup { configuration: voters(&[1]), ..Setup::default() }.start();
    leader.time_out();
    leader.sync();
    let mut twins = RoundTwins::of(leader);

    // A request carries round 1, and none carries round 2.
    twins.play((Move::Input(ask_for(&[2], &[1, 3])), 0));
    twins.play((Move::Input(read(1)), 0));
    twins.play((Move::Poll(n(3), ALL), 0));
    twins.play((Move::Input(read(2)), 0));

    // n2 catches up and becomes a voter, so the next read has to wait.
    twins.play((Move::Input(Input::Persisted(twins.real.node.last_write())), 0));
    twins.play((Move::Input(message_from(2, 1, accepted(2))), 0));
    twins.play((Move::Input(read(3)), 0));

    // Renumbering leaves both numbers as they are, so a search keeps two states for one.
    let round_of_read = |server: &Server| server.leadership().reads[0].round;
    assert_eq!(round_of_read(&twins.real), 2);
    assert_eq!(round_of_read(&twins.renumbered), 1);
    assert_eq!(twins.real.node.clone().renumber_rounds(), 0);

    // At both servers, only an answer of the read's own round confirms it.
    twins.play((Move::Poll(n(2), ALL), 0));
    for (round, waiting_reads) in [(1, 1), (2, 0)] {
        let stamp = Stamp { round, sent: None };
        let message = Message { stamp, ..Message::new(Term(1), accepted(2)) };
        let answer = Envelope { from: n(2), to: n(1), message };
        twins.play((Move::Input(Input::Receive(answer)), 0));

        assert_eq!(twins.renumbered.leadership().reads.len(), waiting_reads);
    }
}

/// The numbers must not grow without limit while a leader serves reads.
#[test]
fn renumbered_read_rounds_stay_small() {
    let mut server = Setup::default().lead(&[2]);
    for token in 0..50 {
        server.step(read(token));
        let request = server.poll(2).unwrap().message;
        let answer = Message { stamp: request.stamp, ..Message::new(Term(1), accepted(1)) };
        server.step(Input::Receive(Envelope { from: n(2), to: n(1), message: answer }));
        assert_eq!(server.leadership().reads, []);
        let by = server.node.renumber_rounds();
        assert_eq!((server.leadership().round, by), (1, u64::from(token > 0)));
    }
}

/// Distinct new names for the servers of a script, from all 64 bits.
#[derive(Clone, Debug)]
struct Names(Vec<NodeId>);

impl Arbitrary for Names {
    fn arbitrary(g: &mut Gen) -> Names {
        let mut dice = Dice::of(g);

        // Code that keeps only some bits of an id confuses two names that agree in those bits.
        // Independent names hardly ever agree, so all names share the bits outside a mask. A mask
        // has at least three bits, which is room for five names.
        let shift = dice.below(62);
        let high_bits = u64::MAX << shift;
        let low_bits = u64::MAX >> shift;
        let mask = dice.pick(&[u64::MAX, high_bits, high_bits, low_bits, 0b111 << shift]);

        let any = dice.next();
        let shared = dice.pick(&[any, any, 0, u64::MAX]) & !mask;

        let mut names = Vec::new();
        while names.len() < SERVERS {
            let name = NodeId(shared | (dice.next() & mask));
            if !names.contains(&name) {
                names.push(name);
            }
        }
        Names(names)
    }
}

type NewName<'a> = &'a dyn Fn(NodeId) -> NodeId;

fn renamed_server(server: &Server, new_name: NewName<'_>) -> Server {
    let mut renamed = server.clone();
    renamed.node.rename(new_name);
    renamed
}

fn renamed_move(mut chosen: Move, new_name: NewName<'_>) -> Move {
    match &mut chosen {
        Move::Input(Input::Receive(envelope) | Input::ReceiveWithoutSnapshot(envelope)) => {
            envelope.rename(new_name)
        }
        Move::Input(Input::ChangeMembers(target)) => target.rename(new_name),
        Move::Poll(peer, _)
        | Move::Input(
            Input::SnapshotFailed { peer, .. }
            | Input::TransferLeadership(peer)
            | Input::LeaderLost { leader: peer, .. }
            | Input::SendSnapshot { to: peer, .. },
        ) => {
            peer.rename(new_name);
        }
        Move::Wait(_)
        | Move::Input(
            Input::Tick
            | Input::Persisted(_)
            | Input::Propose { .. }
            | Input::SnapshotTaken { .. }
            | Input::Campaign
            | Input::Read(_)
            | Input::Committed { .. },
        ) => {}
    }
    chosen
}

fn renamed_outcome(mut outcome: Outcome, new_name: NewName<'_>) -> Outcome {
    let Outcome { effects, request } = &mut outcome;
    effects.persist.iter_mut().for_each(|persist| persist.write.rename(new_name));
    effects.install.iter_mut().for_each(|snapshot| snapshot.rename(new_name));
    effects.publish.iter_mut().for_each(|view| view.leader.rename(new_name));

    for Outgoing { to, message, .. } in effects.send.iter_mut().chain(request) {
        to.rename(new_name);
        message.rename(new_name);
    }
    outcome
}

/// Clears the reasons for refusals. Messages to different receivers have no order, so this sorts them by
/// receiver. The messages to one receiver keep their order.
fn comparable(mut outcome: Outcome) -> Outcome {
    outcome.effects.refused.clear();
    outcome.effects.send.sort_by_key(|outgoing| outgoing.to);
    outcome
}

/// Plays the move at this server and at a renamed copy, and compares the results.
fn assert_move_commutes(server: &mut Server, (chosen, draw): (Move, u64), new_name: NewName<'_>) {
    let mut twin = renamed_server(server, new_name);
    let twin_outcome = play(&mut twin, (renamed_move(chosen.clone(), new_name), draw));

    let takes_turns = matches!(chosen, Move::Input(Input::LeaderLost { .. }));
    let outcome = renamed_outcome(play(server, (chosen, draw)), new_name);

    // Rule L15 moves the election timer by the order of the ids. The models that rename servers forget
    // that timer, or have a heartbeat interval whose tenth is 0.
    if takes_turns {
        server.node.forget_election_timer(server.node.promised_until());
        twin.node.forget_election_timer(twin.node.promised_until());
    }

    assert_eq!(renamed_server(server, new_name).node, twin.node);
    assert_eq!(comparable(outcome), comparable(twin_outcome));
}

/// The law of `Rename`: apart from rule L15, the rules only ask whether two ids are equal.
#[test]
fn prop_a_step_commutes_with_renaming_the_servers() {
    fn law<const IS_HELPED: bool>(start: Start, script: Vec<Turn>, Names(names): Names) {
        let new_name = |id: NodeId| names[id.0 as usize - 1];
        let mut server = start.server();

        for turn in script {
            let chosen = turn.resolve_any(IS_HELPED, &server);
            assert_move_commutes(&mut server, chosen, &new_name);
        }
    }
    check(2_000, law::<false> as fn(Start, Vec<Turn>, Names));
    check(1_000, law::<true> as fn(Start, Vec<Turn>, Names));
}

#[test]
fn a_learner_asks_the_same_members_whatever_the_order_of_their_names() {
    let configuration = Configuration { learners: voters(&[1]).voters, ..voters(&[2, 3]) };
    let mut learner = Setup { configuration, ..Setup::default() }.start();
    learner.now = learner.node.election_deadline().0;

    let inquiries = learner.clone().step(Input::Tick).send;
    assert!(
        inquiries.iter().all(|sent| sent.message.body == Body::RemovalInquiry),
        "{inquiries:?}"
    );
    assert_eq!(Vec::from_iter(inquiries.iter().map(|sent| sent.to)), [n(2), n(3)]);

    let reversed = |id: NodeId| NodeId(9 - id.0);
    assert_move_commutes(&mut learner, (Move::Input(Input::Tick), 0), &reversed);
}
