//! Explains a wrong read, and a lease that has outlasted its leader.

use quorate_checker::state_space::action::Action;
use quorate_spec::small::Set;
use quorate_spec::{Body, Index, NodeId, Rules, Token};
use quorate_testbed::server::PRESENT;
use quorate_testbed::server::narrate::joined;

use super::explanation::{Draft, Evidence};
use super::story::{CRASH, LAPSE, StepEvent, TICK};
use super::tally::{committed, list, ticks, won};

impl<R: Rules> Evidence<'_, R> {
    /// Explains a read that misses committed entries.
    pub(super) fn stale_read(&self, told: &mut Draft) -> Option<()> {
        let last = self.after.history.last_committed();
        let behind = self.leases.iter().find(|lease| lease.index < last);
        if let Some(lease) = behind {
            told.say(format!(
                "n{} would use its lease to serve reads at entry {}, although entry {last} is \
                 committed.",
                lease.holder, lease.index
            ));
            told.mark([lease.holder], &format!("serves reads at entry {}", lease.index));
            self.promises(told, lease.holder);
            self.cause(told, lease.holder);
        } else if self.reads_ahead() {
            let server = self.answered().map(|((server, _), _)| server).or(self.actor)?;
            told.say(format!(
                "n{server} answers a read at an entry that is not committed. The last committed one is {last}."
            ));
            told.mark([server], "answers the read");
            return Some(());
        } else if let Some(((server, token), known)) = self.answered() {
            told.say(format!(
                "n{server} answers its read {token} at an index that is too low: entry {known} \
                 was already committed when the client asked, and now entry {last} is."
            ));
            told.mark([server], "answers the read");
        } else {
            let asked = self.actor?;
            told.say(format!(
                "n{asked} answers a read in the step in which the client asks. It knows that \
                 entry {} is committed, but entry {last} is committed too.",
                self.after.server(asked).node.commit_index()
            ));
            told.mark([asked], "answers the read");
        }
        if let Some(commit) = self.commit_of(last) {
            told.say(committed(commit));
            told.mark(commit.holders.iter().copied(), &format!("counted for entry {last}"));
        }
        Some(())
    }

    /// A read that was answered in this step, with the index that was committed when the client
    /// requested it.
    fn answered(&self) -> Option<((NodeId, Token), Index)> {
        let waits = |read| self.after.history.reads.contains_key(read);
        let mut asked = self.before.history.reads.iter();
        asked.find(|(read, _)| !waits(*read)).map(|(read, known)| (*read, *known))
    }

    /// Explains a lease that is still valid while another server leads a later term, with the
    /// promises behind the lease.
    pub(super) fn two_holders(&self, told: &mut Draft) -> Option<()> {
        let term_of = |id: NodeId| self.after.server(id).node.current_term();
        let latest = self.after.history.leaders.last_key_value()?.0;
        let lease = self.leases.iter().find(|lease| term_of(lease.holder) < *latest)?;
        told.say(format!(
            "n{} holds a lease of term {} and may serve reads at entry {}.",
            lease.holder,
            term_of(lease.holder),
            lease.index
        ));
        told.mark([lease.holder], "holds a lease");
        self.promises(told, lease.holder);
        if let Some(election) = self.elections().filter(|it| it.term == *latest).last() {
            told.say(won(election));
            let says = format!("voted for n{} in term {latest}", election.leader);
            told.mark(election.voters(), &says);
        }
        self.cause(told, lease.holder);
        Some(())
    }

    /// Whether no lease and no answer of this step misses a committed entry. The read then goes too far.
    pub(super) fn reads_ahead(&self) -> bool {
        let last = self.after.history.last_committed();
        let served = self.served.filter(|_| self.leases.iter().all(|lease| lease.index >= last));
        served.is_some_and(|index| index > last)
    }

    /// Says what has let another server win while this one holds its lease, if the run shows it.
    fn cause(&self, told: &mut Draft, holder: NodeId) {
        if self.after.clocks.has_time() {
            told.say(self.clocks());
        }
        let term = self.after.server(holder).node.current_term();
        let Some(election) = self.elections().filter(|it| it.term > term).last() else { return };
        let events = || self.events.iter().flat_map(|step| step.iter());
        let hands_over = events().filter_map(StepEvent::arriving).any(|it| {
            let asks = matches!(it.message.body, Body::RequestVote { handover: true, .. });
            asks && it.message.term == election.term
        });
        let has_crashed =
            |id: &NodeId| events().any(|it| *it == StepEvent::At(*id, CRASH.to_owned()));
        let is_bound = |id: &NodeId| self.after.server(*id).node.promised_until() > PRESENT;
        let (leader, voters) = (election.leader, election.voters());
        told.say(if hands_over {
            format!(
                "The clocks are not the cause: n{leader} campaigned by handover, and a handover overrides \
                 every promise. After a leader has told a server to campaign, it must hold no lease in \
                 that term, even if it gives the transfer up."
            )
        } else if let Some(id) = voters.iter().find(|id| has_crashed(id)) {
            format!("n{id} has restarted, and has voted for n{leader}. A restart must not shorten a promise.")
        } else if let Some(id) = voters.iter().find(|id| is_bound(id)) {
            format!("n{id} has voted for n{leader}, and its promise is in force now.")
        } else {
            "A lease depends on a quorum's promises not to vote. It must end before the first of \
             these promises ends, on every server's clock."
                .to_owned()
        });
    }

    /// How far each clock has advanced in the run.
    fn clocks(&self) -> String {
        let events = || self.events.iter().flat_map(|step| step.iter());
        let count = |id: NodeId, label: &str| {
            events()
                .filter(|it| matches!(it, StepEvent::At(at, says) if *at == id && says == label))
                .count()
        };
        let ids = || self.after.servers.iter().map(|server| server.node.id());
        if self.after.clocks.are_counted() {
            let each = ids().map(|id| format!("n{id}'s by {}", ticks(count(id, TICK) as u64)));
            return format!("Since the start, the clocks have advanced: {}.", joined(each, ", "));
        }
        let all = StepEvent::Everywhere(Action::AdvanceAll.to_string());
        let passed = ticks(events().filter(|it| **it == all).count() as u64);
        match ids().filter(|id| count(*id, LAPSE) > 0).collect::<Set<_>>() {
            fast if fast.is_empty() => {
                format!("Since the start, all clocks have advanced by {passed}.")
            }
            fast => format!(
                "Since the start, the clocks have advanced by {passed}, and timers have ended early at {}.",
                list(&fast)
            ),
        }
    }

    /// Adds the promises that this server's lease depends on, and how long they still last.
    fn promises(&self, told: &mut Draft, holder: NodeId) {
        let server = self.after.server(holder);
        let Some(leadership) = server.node.leadership() else { return };
        for (id, peer) in &leadership.peers {
            let Some(sent) = peer.heard.sent else { continue };
            let left = self.after.server(*id).node.promised_until().0.saturating_sub(PRESENT.0);
            let ago = PRESENT.0.saturating_sub(sent.0);
            let mut promise = match left {
                0 => "its promise has ended by its own clock".to_owned(),
                left => format!("its promise lasts {} more by its own clock", ticks(left)),
            };
            let term = self.after.server(*id).node.current_term();
            if term > server.node.current_term() {
                promise.push_str(&format!(", and it is now in term {term}"));
            }
            told.say(format!(
                "The lease counts from a request that n{holder} sent {} ago by its own clock. \
                 n{id} answered it, and {promise}.",
                ticks(ago)
            ));
        }
    }
}
