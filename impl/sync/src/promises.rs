//! The promises that the code in this crate makes about the order of its operations.
//!
//! A test breaks one promise at a time, in the very code that production runs, and loom must find
//! the bug.

/// The promises, as constants that are true by default. The compiler removes the checks in
/// production.
pub trait Promises {
    /// Readers get a value only after it is durable.
    #[doc(hidden)]
    const SAVES_BEFORE_SHOWING: bool = true;
    /// A writer reads the old value while it keeps other writers out.
    #[doc(hidden)]
    const CHANGES_THE_LATEST_VALUE: bool = true;
    /// A change is counted while the value is locked.
    #[doc(hidden)]
    const COUNTS_UNDER_THE_LOCK: bool = true;
    /// `publish` writes the commit index before the lease.
    const WRITES_INDEX_BEFORE_LEASE: bool = true;
    /// `lease_read` reads the lease before the commit index.
    const READS_LEASE_BEFORE_INDEX: bool = true;
    /// A thread that adds an item wakes the waiting thread.
    const WAKES: bool = true;
    /// A thread that leaves wakes the thread that waits for more items.
    const WAKES_AT_THE_END: bool = true;
    /// A thread checks for new items under the lock before it starts to wait.
    const LOOKS_AGAIN: bool = true;
    /// The receiver gets all remaining items before it learns that the queue has ended.
    const EMPTIES_BEFORE_THE_END: bool = true;
    /// A group is reported only after it is durable.
    const REPORTS_WHAT_IS_DURABLE: bool = true;
    /// Readers can find the entries of a group before the group is reported.
    const SHOWS_BEFORE_REPORTING: bool = true;
    /// A shared file gets its handle under the same lock under which it is written.
    const REGISTERS_WHILE_WRITING: bool = true;
    /// All users of a shared file have the same handle.
    const SHARES_HANDLES: bool = true;
    /// A sweep checks under the lock that it may still remove a file.
    const LOOKS_BEFORE_REMOVING: bool = true;
    /// The lease clock first reads the clock that counts a suspension.
    #[doc(hidden)]
    const READS_BOOTTIME_FIRST: bool = true;
    /// A thread's estimate of the suspended time never replaces a larger one.
    #[doc(hidden)]
    const KEEPS_THE_LONGEST_SUSPENSION: bool = true;
    /// One operation counts a write, and checks that no shutdown has begun.
    #[doc(hidden)]
    const COUNTS_AND_CHECKS_AT_ONCE: bool = true;
    /// A session's number is open from the moment at which it is taken.
    #[doc(hidden)]
    const OPENS_A_NUMBER_AT_ONCE: bool = true;
    /// A session checks that a command is open under the lock under which it keeps the answer.
    #[doc(hidden)]
    const KEEPS_ONLY_OPEN_ANSWERS: bool = true;
    /// A typed value counts as used only after its first state is written.
    #[doc(hidden)]
    const WRITES_VALUE_BEFORE_STAGE: bool = true;
    /// The driver reads the state machine's progress before the applied index.
    #[doc(hidden)]
    const READS_PROGRESS_FIRST: bool = true;
    /// The health check reads the size of the state machine's call before the machine's progress.
    #[doc(hidden)]
    const READS_THE_CALL_FIRST: bool = true;
    /// A connection takes its turn while no thread can remove its seat.
    #[doc(hidden)]
    const LINES_UP_UNDER_THE_LOCK: bool = true;
    /// A file is noted in its index before any thread can check it.
    #[doc(hidden)]
    const NOTES_WHILE_WRITING: bool = true;
}

/// Keeps every promise. Production uses this type.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct KeepsPromises;

impl Promises for KeepsPromises {}
