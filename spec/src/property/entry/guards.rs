//! The table of the proof's guards: what each check of the claim Refines demands, in words.

use crate::property::refines::Broken;

/// The rule behind the name that Refines gives to a failure. `None` for any other name.
#[must_use]
pub fn guard_sentence(guard: &str) -> Option<&'static str> {
    SENTENCES.iter().find(|(name, _)| *name == guard).map(|(_, sentence)| *sentence)
}

/// Several checks can share a name. Its sentence must then cover each of them.
const SENTENCES: &[(Broken, &str)] = &[
    ("Drift", "A lease ends no later than any promise behind it, for all clocks within the bound."),
    ("acknowledged", "A follower acknowledges only what the leader's request has confirmed."),
    ("adopts_term", "A request for a pre-vote changes no term."),
    (
        "become_candidate",
        "A server changes its term only to that of a later message, or to the next term as a candidate that votes for itself.",
    ),
    (
        "claims_handover",
        "A candidate claims a handover only if its leader has sent it a TimeoutNow.",
    ),
    ("commit on disk", "After a restart, only the entries in the snapshot count as committed."),
    ("committed entries stay", "A server never replaces an entry that it knows to be committed."),
    (
        "confirms",
        "An answer confirms only the request that it answers: that request's term, and no later round or time.",
    ),
    ("confirms_round", "A leader answers a read only after a quorum has confirmed it."),
    (
        "conflicts",
        "A follower stores a leader's entries and snapshots exactly as they were sent, and truncates only where they contradict its log. Only a leader creates entries, and it begins its term with one. Compaction drops only the entries that the snapshot covers.",
    ),
    ("counts_answer", "A leader counts only what a follower has acknowledged in this term."),
    (
        "counts_pre_vote",
        "A pre-vote counts only if it was granted, and only in the term and the round that asked for it. The request and the grant both name that term and round.",
    ),
    ("counts_vote", "A candidate counts only votes that it has received in this term."),
    ("enter_joint", "Each quorum of a new configuration overlaps each quorum of the previous one."),
    ("entries of its term", "A leader creates only entries of its own term."),
    ("follower_commit", "A follower commits only what its leader has committed and confirmed."),
    ("follows_configuration", "A leader appends a configuration only after the last is committed."),
    (
        "hard_state_to_write",
        "A step writes every change of the term, the vote and the log. Its write gives the disk the term and the vote that are in memory.",
    ),
    ("has_committed_in_term", "A leader commits an entry of its term before it changes members."),
    ("is_addressed", "A server ignores messages for another server."),
    (
        "is_quorum",
        "An election and a commit each need a majority of the voters, and of both halves if they are joint. Only replies of the current term count. A server counts itself only where it is a voter, and only for what its disk has.",
    ),
    (
        "leader",
        "Only a leader decides at which index a read is served. A follower only passes on its leader's answer to that very read.",
    ),
    ("leader_may_vote", "A leader grants no pre-vote, not even to itself."),
    (
        "leads_after_restart",
        "Only a candidate whose vote is still for itself becomes leader, and a restart ends every campaign and leadership.",
    ),
    ("lease_end", "A lease ends at most its length after a request that a quorum has answered."),
    (
        "lease_may_rest_on",
        "A server that answers a request with a time keeps its whole promise, even if it loses its leader.",
    ),
    ("lease_start", "A request carries no later time than the time at which it was made."),
    (
        "lease_survives",
        "A leader that has sent a TimeoutNow remembers that, and has no lease again in its term.",
    ),
    ("lease_until", "Only a leader of the current term has a lease, and only if leases are on."),
    (
        "log on disk",
        "Each write gives the disk the log that the server has in memory. A server acknowledges, and restarts with, only the log on its disk.",
    ),
    (
        "log_is_up_to_date",
        "A server votes only for a log that is at least as up to date as its own.",
    ),
    ("may_answer_read", "A read is served only at a committed index."),
    (
        "may_commit",
        "A leader commits an entry by counting its copies only if that entry is of its own term.",
    ),
    ("may_compact", "A snapshot covers only committed entries."),
    ("obeys_timeout_now", "A TimeoutNow begins only the term right after its sender's term."),
    (
        "prev_matches",
        "A follower stores, acknowledges or commits on a request only if it has the entry before the request's entries.",
    ),
    (
        "promise_on_contact",
        "A server that answers a leader promises not to vote for a whole election timeout.",
    ),
    (
        "promise_on_leader_lost",
        "A server that believes its leader to be gone keeps its promise while a lease may rest on it.",
    ),
    ("promise_on_pre_vote", "A request for a pre-vote changes no promise."),
    ("promise_on_restart", "A restarted server promises not to vote for a whole election timeout."),
    (
        "promise_on_term_change",
        "Only the loss of the leader shortens a promise. A new term does not.",
    ),
    (
        "promise_permits_campaign",
        "A server campaigns only after its promise has ended, or in a handover.",
    ),
    ("promise_permits_pre_vote", "A server grants a pre-vote only after its promise has ended."),
    ("promise_permits_vote", "A server votes only after its promise has ended, or in a handover."),
    ("reached_by_quorum", "A lease needs recent answers of a quorum."),
    (
        "read_index",
        "A read covers the commit index and the first entry of the leader's term, so a lease waits for that entry's commit. A waiting read keeps its index.",
    ),
    ("reading", "A server forwards, queues and answers only a read that has arrived."),
    ("role", "A server becomes a candidate only by campaigning, and a leader only by an election."),
    (
        "round_of_read",
        "Only requests that leave after a read has arrived can confirm that read. So a read joins no round that has left, and a leader remembers each round that it sends.",
    ),
    (
        "takes_entries_of",
        "A server stores, acknowledges or commits on a request only if that request is of its current term.",
    ),
    (
        "tally_pre_votes",
        "A server begins a term only with the pre-votes of a quorum, or in a handover.",
    ),
    ("term", "A term changes only by a campaign, or by a message of a later term."),
    (
        "term on disk",
        "The disk has the term before a message of that term leaves. A server restarts with the term and the vote on its disk.",
    ),
    (
        "the candidate's log",
        "A candidate asks for votes with the last entry of its log, once its disk has that log.",
    ),
    (
        "the installed snapshot",
        "The state machine restores a snapshot exactly if that snapshot replaces the log.",
    ),
    ("the leader's commit", "A leader announces no more than it has committed."),
    ("the leader's log", "A leader sends only entries of its own log, with their configurations."),
    (
        "the leader's snapshot",
        "A leader sends only a snapshot of its own committed entries, with their configuration.",
    ),
    (
        "the pending writes",
        "A server lists exactly the writes that its disk has not reported yet, in order. It records truly which of them have the term and the vote.",
    ),
    (
        "the proposal",
        "A step names exactly the entries that it has appended for a client's commands.",
    ),
    (
        "the sender's role",
        "Only a candidate asks for votes, and only a leader sends entries or installs a snapshot.",
    ),
    ("the sender's term", "A message carries the term that its sender has at the end of the step."),
    ("the server's id", "A server keeps its id."),
    (
        "the write's number",
        "A server numbers its writes consecutively, and remembers the number of its latest write.",
    ),
    (
        "the written entries",
        "A write names the last entry that the step leaves unchanged, and has exactly the entries after that entry.",
    ),
    (
        "the written snapshot",
        "A written snapshot is the one that the log starts from, with the configuration at its last entry. The write replaces the whole log exactly if the state machine restores that snapshot.",
    ),
    (
        "vote",
        "Within a term, a server keeps its vote, and gets one only by granting a request. A later term clears the vote.",
    ),
    ("vote on disk", "The disk has a vote before that vote leaves."),
    (
        "vote_is_free",
        "A server records each vote that it grants, and votes for at most one candidate in a term.",
    ),
    ("votes_for_term", "A server votes only in its current term."),
];
