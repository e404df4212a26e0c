//! The sums of `INCRBYFLOAT`. They are exact to 17 decimal places, so 0.1 and 0.2 give 0.3, on any processor.
//! Beyond 10^21, a sum has the precision of `f64`.

use super::execution::StoreResult;

const DECIMALS: i32 = 17;
/// The most bytes of a number.
const LONGEST_NUMBER: usize = 5_120;

/// A number as Redis reads it. It may be infinite.
pub(crate) fn float(text: &[u8]) -> Option<f64> {
    if text.len() > LONGEST_NUMBER {
        return None;
    }

    let number: f64 = std::str::from_utf8(text).ok()?.parse().ok()?;
    if number.is_nan() { None } else { Some(number) }
}

/// The sum as text. `invalid` is the error for a summand that is no number.
pub(super) fn sum(first: &[u8], second: &[u8], invalid: &'static str) -> StoreResult<String> {
    let rough = float(first).ok_or(invalid)? + float(second).ok_or(invalid)?;
    if !rough.is_finite() {
        return Err("ERR increment would produce NaN or Infinity");
    }

    let Some(sum) = exact_sum(first, second) else { return Ok(rough.to_string()) };

    let sign = if sum < 0 { "-" } else { "" };
    let one = 10_u128.pow(DECIMALS.cast_unsigned());
    let whole = sum.unsigned_abs() / one;
    let fraction = sum.unsigned_abs() % one;
    let text = format!("{sign}{whole}.{fraction:017}");
    Ok(text.trim_end_matches('0').trim_end_matches('.').to_owned())
}

fn exact_sum(first: &[u8], second: &[u8]) -> Option<i128> {
    units(first)?.checked_add(units(second)?)
}

/// The number in units of the last decimal place, rounded. `None` if it is too large.
fn units(text: &[u8]) -> Option<i128> {
    let text = std::str::from_utf8(text).ok()?;
    let (digits, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let number: i128 = format!("{whole}{fraction}").parse().ok()?;

    let shift = exponent.parse::<i32>().ok()?.checked_add(DECIMALS - fraction.len() as i32)?;
    let power = 10_i128.checked_pow(shift.unsigned_abs());
    if shift >= 0 {
        return number.checked_mul(power?);
    }

    let Some(divisor) = power else { return Some(0) };
    let half = number.signum() * (divisor / 2);
    Some(number.checked_add(half)? / divisor)
}

#[cfg(test)]
mod tests {
    use super::sum;

    #[test]
    fn sums_are_decimal() {
        for (first, second, expected) in [
            ("0.1", "0.2", "0.3"),
            ("5.0e3", "2.0e2", "5200"),
            ("-.5", "0.5", "0"),
            ("1", "-1.25", "-0.25"),
            ("0", "6e-18", "0.00000000000000001"),
            ("1e22", "1e22", "20000000000000000000000"),
            ("1 ", "1", "invalid"),
        ] {
            let found = sum(first.as_bytes(), second.as_bytes(), "invalid");
            assert_eq!(found.unwrap_or_else(str::to_owned), expected);
        }
    }
}
