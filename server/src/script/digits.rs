//! The decimal digits of a number by Grisu2 (Loitsch, "Printing Floating-Point Numbers Quickly and Accurately with
//! Integers", 2010), with the powers of ten that Valkey uses.
//!
//! Rust's own digits are sometimes shorter than these, and the crate `dtoa` rounds some last digits differently.

/// `mantissa * 2^exponent`.
#[derive(Clone, Copy)]
struct Binary {
    mantissa: u128,
    exponent: i32,
}

impl Binary {
    /// Cuts or extends the mantissa to exactly this many bits.
    fn with_bits(self, bits: u32) -> Binary {
        let zeros = self.mantissa.leading_zeros();
        let exponent = self.exponent + (128 - bits) as i32 - zeros as i32;
        Binary { mantissa: (self.mantissa << zeros) >> (128 - bits), exponent }
    }
}

/// Ten to the power of `4 + 8 * steps`, rounded to 64 bits.
fn power_of_ten(steps: i32) -> Binary {
    const STEP: u128 = 100_000_000;
    let mut power = Binary { mantissa: 10_000, exponent: 0 };
    for _ in 0..steps.abs() {
        power = power.with_bits(if steps > 0 { 101 } else { 128 });
        power.mantissa = if steps > 0 { power.mantissa * STEP } else { power.mantissa / STEP };
    }

    let power = power.with_bits(65);
    Binary { mantissa: power.mantissa.div_ceil(2), exponent: power.exponent + 1 }
}

/// The number between the middles to its two neighbours, with their common exponent. The upper one has 64 bits.
fn interval(number: f64) -> ([u128; 3], i32) {
    const HIDDEN_BIT: u128 = 1 << 52;
    let fraction = u128::from(number.to_bits()) % HIDDEN_BIT;
    let (mantissa, exponent) = match (number.to_bits() >> 52) as i32 {
        0 => (fraction, -1074),
        biased => (fraction + HIDDEN_BIT, biased - 1075),
    };

    // Below a power of two, the numbers lie twice as close.
    let below = if mantissa == HIDDEN_BIT { 1 } else { 2 };
    let quarters = [4 * mantissa - below, 4 * mantissa, 4 * mantissa + 2];
    let shift = quarters[2].leading_zeros() - 64;
    (quarters.map(|it| it << shift), exponent - 2 - shift as i32)
}

/// The significant digits of a finite number above zero, and the power of ten of the last one.
pub(super) fn digits(number: f64) -> (u128, i32) {
    let (interval, exponent) = interval(number);

    // The least power that leaves at most 60 bits after the point.
    let too_low = (-f64::from(exponent + 87) * std::f64::consts::LOG10_2) as i32 / 8 - 2;
    let (steps, power) = (too_low..)
        .map(|steps| (steps, power_of_ten(steps)))
        .find(|(_, power)| exponent + power.exponent + 64 >= -60)
        .expect("the powers grow");

    let one = 1_u128 << -(exponent + power.exponent + 64);
    let [lower, middle, upper] = interval.map(|it| (it * power.mantissa + (1 << 63)) >> 64);

    // Each product may be wrong by one, so the interval shrinks by that much.
    let upper = upper - 1;
    let lower = lower + 1;
    let with_last_digit_at = |scale: i32| {
        let factor = 10_u128.pow(scale.min(0).unsigned_abs());
        let step = one * 10_u128.pow(scale.max(0).unsigned_abs());
        let middle = middle * factor;
        let lowest = lower * factor + u128::from(scale < 0);

        let mut digits = upper * factor / step;
        let distance = |digits: u128| (digits * step).abs_diff(middle);
        if digits * step < lowest {
            return None;
        }
        while (digits - 1) * step >= lower * factor && distance(digits - 1) < distance(digits) {
            digits -= 1;
        }
        Some((digits, scale - 4 - 8 * steps))
    };

    (-19..=9).rev().find_map(with_last_digit_at).expect("19 digits tell any two numbers apart")
}
