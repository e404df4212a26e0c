//! Binomial coefficients, and the probability that some of several independent events happen.

/// The number of ways to choose `k` of `n`.
#[must_use]
pub fn choose(n: u64, k: u64) -> u64 {
    // The division is exact: a product of `i` consecutive numbers is divisible by the factorial of
    // `i`.
    if k > n { 0 } else { (0..k).fold(1, |ways, i| ways * (n - i) / (i + 1)) }
}

/// The probability that at least `k` of `n` independent events happen, each with probability `p`.
#[must_use]
pub fn at_least(k: u64, n: u64, p: f64) -> f64 {
    (k..=n).map(|count| exactly(count, n, p)).sum()
}

fn exactly(k: u64, n: u64, p: f64) -> f64 {
    let happen = p.powi(k as i32);
    let others_fail = (1.0 - p).powi((n - k) as i32);
    choose(n, k) as f64 * happen * others_fail
}

/// The probability that at least `k` of these independent events happen. The events have different
/// probabilities, so they are added one by one to the distribution of their number.
#[must_use]
pub fn at_least_of(k: usize, probabilities: &[f64]) -> f64 {
    let mut happened = vec![1.0];
    for p in probabilities {
        happened.push(0.0);
        for count in (0..happened.len()).rev() {
            let one_more = if count == 0 { 0.0 } else { happened[count - 1] * p };
            happened[count] = happened[count] * (1.0 - p) + one_more;
        }
    }
    happened.iter().skip(k).sum()
}
