//! Timeouts, switches and limits of the protocol, and the check that they work together.

use core::fmt;

use crate::types::Duration;

/// Timeouts, switches and limits. They must be the same on every node of a cluster.
///
/// Pre-vote, stickiness and check-quorum can be switched off one by one, to compare them with the
/// plain election of thesis §3.4. Production accepts only values that pass [`Params::validate`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Params {
    /// The minimum election timeout, called `E` in these comments.
    ///
    /// A server that heard a leader promises for `E` neither to vote nor to campaign. A leader that
    /// hears from no quorum for `E` steps down.
    pub election_timeout: Duration,
    /// Each election timeout is drawn at random from `[E, E + jitter)`.
    pub election_jitter: Duration,
    /// How long after the last request to a peer the leader sends the next one, even if it has
    /// nothing new.
    pub heartbeat_interval: Duration,
    /// Ask for pre-votes before raising the term (thesis §9.6).
    pub pre_vote: bool,
    /// Keep the promise not to vote for `E` after hearing a leader (thesis §4.2.3).
    pub stickiness: bool,
    /// A leader that hears from no quorum for `E` steps down (thesis §6.2).
    pub check_quorum: bool,
    /// How long a leader may answer reads without a network round trip (thesis §6.4.1); none to
    /// disable lease reads.
    pub lease: Option<Lease>,
    /// How many AppendEntries with entries may be unacknowledged per peer. Models use 0: entries
    /// then leave only with a request that is due anyway, and one request waits for the answer to
    /// the last.
    pub max_in_flight: usize,
    /// How many uncommitted entries a leader's log may have. The leader refuses proposals beyond
    /// that.
    pub max_uncommitted: u64,
    /// How many committed entries a server may lack and still become a voter. With more, the joint
    /// configuration could not commit until the server had caught up (thesis §4.2.1). Models use 0.
    pub catch_up_lag: u64,
}

impl Params {
    /// Parameters with every protection on, without leases. Give both timeouts in the unit of the
    /// driver's clock.
    #[must_use]
    pub const fn new(election_timeout: Duration, heartbeat_interval: Duration) -> Params {
        Params {
            election_timeout,
            election_jitter: election_timeout,
            heartbeat_interval,
            pre_vote: true,
            stickiness: true,
            check_quorum: true,
            lease: None,
            max_in_flight: 16,
            max_uncommitted: 65_536,
            catch_up_lag: 1_024,
        }
    }

    /// The same parameters without pre-vote, stickiness, check-quorum and leases: for comparisons
    /// only.
    #[must_use]
    pub const fn naive(self) -> Params {
        Params { pre_vote: false, stickiness: false, check_quorum: false, lease: None, ..self }
    }

    /// The same parameters with the longest lease that is safe for clocks of this drift and
    /// granularity.
    #[must_use]
    pub const fn with_lease(self, drift_ppm: u32, granularity: Duration) -> Params {
        let lease = Lease::longest(self.election_timeout, drift_ppm, granularity);
        Params { lease: Some(lease), ..self }
    }

    /// Checks that the parameters are fit for production.
    ///
    /// # Errors
    /// The first parameter that does not fit. The message suggests a value.
    pub fn validate(&self) -> Result<(), ParamsError> {
        if self.heartbeat_interval.0 == 0 {
            return Err(ParamsError::ZeroHeartbeat);
        }
        if self.election_timeout.0 < self.heartbeat_interval.0.saturating_mul(2) {
            return Err(ParamsError::ElectionTimeoutTooShort {
                election_timeout: self.election_timeout,
                heartbeat_interval: self.heartbeat_interval,
            });
        }
        if self.election_jitter.0 == 0 {
            return Err(ParamsError::ZeroJitter);
        }

        if self.max_in_flight == 0 {
            return Err(ParamsError::NoWindow);
        }
        if self.max_uncommitted == 0 {
            return Err(ParamsError::NoProposals);
        }
        if self.catch_up_lag == 0 {
            return Err(ParamsError::NoCatchUpLag);
        }

        if !(self.pre_vote && self.stickiness && self.check_quorum) {
            return Err(ParamsError::NaiveElection);
        }
        self.lease.map_or(Ok(()), |lease| self.validate_lease(lease))
    }

    /// Checks that the lease ends before any voter's promise can, and outlasts a heartbeat
    /// interval.
    fn validate_lease(&self, lease: Lease) -> Result<(), ParamsError> {
        let Lease { duration, drift_ppm, granularity } = lease;
        let longest = Lease::longest(self.election_timeout, drift_ppm, granularity).duration;
        let election_timeout = self.election_timeout;
        if duration > longest {
            return Err(ParamsError::LeaseTooLong { lease, election_timeout, longest });
        }

        let heartbeat_interval = self.heartbeat_interval;
        if duration <= heartbeat_interval {
            return Err(ParamsError::LeaseTooShort { lease, heartbeat_interval, longest });
        }
        Ok(())
    }
}

/// A leader's lease: how long after a request that a quorum has answered the leader may serve reads
/// locally, without a network round trip.
///
/// No clock of the cluster may run faster than `1 + drift` or slower than `1 - drift` times real
/// time. The lease is then safe if no voter's promise can end before it (thesis §6.4.1, rules L8 to
/// L12):
///
/// ```text
/// (lease + granularity) * (1 + drift) <= (E - granularity) * (1 - drift)
/// ```
///
/// Granularity appears twice: a late clock reading shortens a voter's promise, and lengthens the
/// lease at the leader. Clocks may show different times of day, but they must count the time that a
/// machine spends suspended.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Lease {
    /// How long the lease lasts on the leader's clock, counted from the moment of the request.
    pub duration: Duration,
    /// The largest error in the rate of a clock, in parts per million.
    pub drift_ppm: u32,
    /// How late a clock reading can be: the length of the clock's tick, or 0 if it has none.
    pub granularity: Duration,
}

impl Lease {
    /// The longest lease that is safe with this election timeout.
    #[must_use]
    pub const fn longest(
        election_timeout: Duration,
        drift_ppm: u32,
        granularity: Duration,
    ) -> Lease {
        const MILLION: u128 = 1_000_000;
        let promised = election_timeout.0.saturating_sub(granularity.0) as u128;
        let drift = drift_ppm as u128;

        // The result is at most the election timeout, so it fits into 64 bits.
        let held = promised * MILLION.saturating_sub(drift) / (MILLION + drift);
        let duration = Duration((held as u64).saturating_sub(granularity.0));
        Lease { duration, drift_ppm, granularity }
    }
}

/// Why production refuses a set of parameters.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ParamsError {
    /// The heartbeat interval is zero.
    ZeroHeartbeat,
    /// The jitter is zero, so split votes would repeat for ever.
    ZeroJitter,
    /// The election timeout is shorter than two heartbeat intervals.
    ElectionTimeoutTooShort {
        /// The election timeout that was given.
        election_timeout: Duration,
        /// The heartbeat interval that was given.
        heartbeat_interval: Duration,
    },
    /// `max_in_flight` is zero, so entries would have to wait for heartbeats.
    NoWindow,
    /// `max_uncommitted` is zero, so the leader would refuse every proposal.
    NoProposals,
    /// `catch_up_lag` is zero, so no new voter would ever catch up under load.
    NoCatchUpLag,
    /// Pre-vote, stickiness or check-quorum is off. Only comparisons may do that.
    NaiveElection,
    /// The lease could outlast the promise of a voter whose clock is fast.
    LeaseTooLong {
        /// The lease that was given.
        lease: Lease,
        /// The election timeout that was given.
        election_timeout: Duration,
        /// The longest lease that is safe with this election timeout.
        longest: Duration,
    },
    /// The lease would expire between two heartbeats.
    LeaseTooShort {
        /// The lease that was given.
        lease: Lease,
        /// The heartbeat interval that was given.
        heartbeat_interval: Duration,
        /// The longest lease that is safe with the election timeout.
        longest: Duration,
    },
}

impl fmt::Display for ParamsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ParamsError::ZeroHeartbeat => f.write_str("the heartbeat interval is 0: set one"),
            ParamsError::ZeroJitter => {
                f.write_str("the election jitter is 0: set it to about the election timeout")
            }
            ParamsError::ElectionTimeoutTooShort { election_timeout, heartbeat_interval } => {
                write!(
                    f,
                    "an election timeout of {election_timeout} is shorter than two heartbeat \
                 intervals of {heartbeat_interval}: raise it or send heartbeats more often"
                )
            }
            ParamsError::NoWindow => {
                f.write_str("max_in_flight is 0: entries would wait for heartbeats; set 1 or more")
            }
            ParamsError::NoProposals => {
                f.write_str("max_uncommitted is 0: no proposal would be taken; set 1 or more")
            }
            ParamsError::NoCatchUpLag => f.write_str(
                "catch_up_lag is 0: under load no new voter would ever catch up; set 1 or more",
            ),
            ParamsError::NaiveElection => f.write_str(
                "pre-vote, stickiness and check-quorum have to be on outside comparisons",
            ),
            ParamsError::LeaseTooLong { lease, election_timeout, longest } => {
                let Lease { duration, drift_ppm, granularity } = lease;
                write!(
                    f,
                    "a lease of {duration} is longer than {longest}, which is what an election \
                     timeout of {election_timeout} and a granularity of {granularity} allow with \
                     clocks that drift by {drift_ppm} ppm: shorten it or raise the election timeout"
                )
            }
            ParamsError::LeaseTooShort { lease, heartbeat_interval, longest } => write!(
                f,
                "a lease of {} ends within a heartbeat interval of {heartbeat_interval}: send \
                 heartbeats more often, or raise it up to {longest}",
                lease.duration
            ),
        }
    }
}

impl core::error::Error for ParamsError {}
