//! Estimates a probability, a mean or a quantile from a number of runs, with a 95 % confidence
//! interval.

use serde::Serialize;

/// A 95 % confidence interval extends by this many standard errors to either side.
pub const Z95: f64 = 1.959_964;

/// How many of several independent runs had some result.
#[derive(Clone, Copy, Debug)]
pub struct Proportion {
    /// The number of runs with the result.
    pub happened: usize,
    /// The number of all runs.
    pub runs: usize,
}

impl Proportion {
    /// The share of runs with the result.
    #[must_use]
    pub fn value(self) -> f64 {
        self.happened as f64 / self.runs as f64
    }

    /// Wilson's confidence interval for a normal deviate of `z`. It also works near 0 and 1, where
    /// the simple interval is empty.
    #[must_use]
    pub fn interval(self, z: f64) -> (f64, f64) {
        let share = self.value();
        let runs = self.runs as f64;
        let shrink = 1.0 + z * z / runs;
        let middle = (share + z * z / (2.0 * runs)) / shrink;
        let spread = share * (1.0 - share) / runs + z * z / (4.0 * runs * runs);
        let half = z * spread.sqrt() / shrink;
        ((middle - half).max(0.0), (middle + half).min(1.0))
    }
}

/// An estimate with its 95 % confidence interval.
#[derive(Clone, Copy, PartialEq, Debug, Serialize)]
pub struct Estimate {
    /// The estimate.
    pub value: f64,
    /// The lower end of the interval.
    pub low: f64,
    /// The upper end of the interval.
    pub high: f64,
}

impl Estimate {
    /// Estimates a probability from a share of runs.
    #[must_use]
    pub(crate) fn of_share(share: Proportion) -> Estimate {
        let (low, high) = share.interval(Z95);
        Estimate { value: share.value(), low, high }
    }

    /// Estimates the mean of these values. The interval extends by `z` standard errors to either
    /// side.
    #[must_use]
    pub fn of_mean(values: &[f64], z: f64) -> Estimate {
        let n = values.len() as f64;
        let value = values.iter().sum::<f64>() / n;
        let squares: f64 = values.iter().map(|x| (x - value) * (x - value)).sum();
        let half = z * (squares / (n - 1.0).max(1.0) / n).sqrt();
        Estimate { value, low: value - half, high: value + half }
    }

    /// Estimates the quantile `p` of these sorted values. The number of values below the true
    /// quantile has a binomial distribution, so the interval extends from one of the values to
    /// another.
    #[must_use]
    pub fn of_quantile(sorted: &[f64], p: f64) -> Estimate {
        let n = sorted.len() as f64;
        let half = Z95 * (n * p * (1.0 - p)).sqrt();
        let at = |rank: f64| sorted[(rank.max(1.0) as usize).min(sorted.len()) - 1];
        let rank = n * p;
        let low = at((rank - half).floor());
        let high = at((rank + half).ceil() + 1.0);
        Estimate { value: at(rank.ceil()), low, high }
    }

    /// The estimate in another unit.
    #[must_use]
    pub fn times(self, factor: f64) -> Estimate {
        let Estimate { value, low, high } = self;
        Estimate { value: value * factor, low: low * factor, high: high * factor }
    }

    /// Whether the interval contains this value.
    #[must_use]
    pub fn holds(self, value: f64) -> bool {
        (self.low..=self.high).contains(&value)
    }
}
