//! Claims about what a crash at this moment would leave of one server.

use crate::durable::Durable;
use crate::node::Node;
use crate::property::logs::agree_up_to;
use crate::property::step::restart_is_follower;

/// A server that restarts from what a crash left is a follower with a log without gaps. It has the
/// term and vote that were written. It has every durable entry that it knew to be committed, and it
/// considers committed what its snapshot covers (§3.8, rules P4, P8).
#[must_use]
pub fn restart_recovers(
    before: &Node,
    reported: &Durable,
    recovered: &Durable,
    after: &Node,
) -> bool {
    let log = after.log();
    // The commit index may be ahead of this server's disk, and a crash may lose the difference.
    let kept = before.commit_index().min(before.durable_index());

    restart_is_follower(after)
        && after.hard_state() == recovered.hard_state
        && after.current_term() >= reported.hard_state.current_term
        && *log == recovered.log
        && log.is_contiguous()
        && log.last().term <= after.current_term()
        && after.commit_index() == log.base().index
        && log.last().index >= kept
        && agree_up_to(before.log(), log, kept)
}

/// The durable index lies within the log, and up to it the disk has the same entries (§3.8, rule
/// P5). Entries that a snapshot covers, in memory or on disk, count as equal because they were
/// committed.
#[must_use]
pub fn durable_index_sound(node: &Node, reported: &Durable) -> bool {
    let durable = node.durable_index();
    durable <= node.log().last().index
        && durable <= reported.log.last().index
        && agree_up_to(node.log(), &reported.log, durable)
}
