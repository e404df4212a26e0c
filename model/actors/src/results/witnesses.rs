//! Says what the last state of a run shows, for each built-in witness.

const EVENTS: &[(&str, &str)] = &[
    ("RivalInLeadersTerm", "a server is a candidate for a term that another server has led"),
    (
        "MajoritiesCouldMiss",
        "two servers could each win an election, and only joint consensus makes their quorums overlap",
    ),
    ("RivalDuringLease", "a server campaigns for a later term while the leader holds a lease"),
    ("RivalOfHeardLeader", "a server campaigns against a leader that a quorum still hears"),
    ("LeaderLags", "a leader that may get a read does not know of a committed entry"),
    ("RivalLacksCommit", "a server campaigns, although its disk lacks a committed entry"),
    ("SnapshotOvertaken", "a snapshot is on its way to a server that has a later committed entry"),
    ("RefusalAheadOfDisk", "a follower's refusal names an entry that its disk lacks"),
    ("LogsConflict", "a server's last entry differs from the committed entry at that index"),
    ("WinnersDisagree", "two servers with different voters could each win an election"),
    ("LeaderInherits", "a leader must keep an entry that was committed in an earlier term"),
    ("LeaderChanged", "two servers have led, each in its own term"),
    ("LeaderDeposed", "a leader has been deposed"),
    ("ThirdTermLed", "a server has led term 3"),
    ("CommandCommitted", "a leader has committed a client's command"),
    ("RestartedVoter", "a restarted server has waited until it may vote again"),
    ("LedAfterBlackout", "all servers have restarted, and one of them leads"),
    ("LeaseWhileJoint", "a leader holds a lease in a joint configuration"),
    ("ElectedWhileJoint", "a leader was elected in the joint configuration of an earlier leader"),
    ("ChangeCompleted", "the new voters are committed, so the change is complete"),
    ("VoteAwaitsDisk", "a server has granted a vote, which may not leave until its disk has it"),
    ("LeaderLostEntry", "a leader has sent an entry, and has crashed before its own disk had it"),
    ("ReadConfirmed", "a leader has confirmed a read that a follower has forwarded"),
    ("LateVote", "a vote is on its way to a candidate that has begun a later term"),
    ("RepeatedVote", "a vote is on its way to a candidate that has already counted it"),
    ("TiedVote", "two candidates of one term each have the votes of half of the voters"),
    (
        "LostVoterAsked",
        "a server has lost its disk, and is asked to vote in a term that had a leader",
    ),
    ("HandoverMeetsVote", "the target of a handover asks a server that has voted for a rival"),
    ("HandoverGivenUp", "a leader has told its successor to campaign, and has then given up"),
    ("ChangeAwaitsVoter", "a change of voters waits until a new voter has caught up"),
    ("NewcomerVotes", "a server has voted, although its own log does not make it a voter yet"),
    (
        "OldEntryOnQuorum",
        "a leader knows that a quorum has an uncommitted entry of an earlier term",
    ),
    (
        "LeaderLostChange",
        "a leader has sent a change of voters, and has crashed before its disk had it",
    ),
    ("OnlyVoterWaits", "a candidate needs only its own vote, which its disk does not have yet"),
    ("SnapshotMeetsVote", "a server must install a snapshot of an earlier term, and keep its vote"),
    ("SnapshotHasChange", "a server must learn of new voters from a snapshot"),
    ("ChangeReloaded", "a server has restarted from a snapshot that has a change of voters"),
    ("SecondReadRound", "a read has come too late for the first round of confirmation"),
    ("ReadAfterLease", "a read waits at a leader whose lease has expired"),
    ("WinsEarly", "a rival wins before the promises to the first leader would have ended"),
    (
        "LossDuringLease",
        "a follower believes that its leader is gone, while that leader holds a lease",
    ),
];

/// The sentence on a run that reaches this witness. A user's own witness has only its name.
pub(super) fn sentence(witness: &str) -> String {
    match EVENTS.iter().find(|(name, _)| *name == witness) {
        Some((_, event)) => format!("At the end of this run, {event}."),
        None => format!("The last state of this run decides {witness}."),
    }
}
