//! Writes a number of Lua as Valkey 9 does. A script can store that text, so each character counts.

use super::digits::digits;

/// Up to this size, a whole number gets all its digits.
const LARGEST_INTEGER: f64 = (1_u64 << 62) as f64;

/// The text of an argument of `redis.call`.
pub(super) fn argument_text(number: f64) -> String {
    if number.abs() <= LARGEST_INTEGER && number.fract() == 0.0 {
        return (number as i64).to_string();
    }

    let sign = if number.is_sign_negative() { "-" } else { "" };
    match number.abs() {
        size if size.is_nan() => format!("{sign}nan"),
        f64::INFINITY => format!("{sign}inf"),
        size => format!("{sign}{}", magnitude(size)),
    }
}

/// The text of the reply `{double = number}`.
pub(super) fn reply_text(number: f64) -> String {
    match number {
        _ if number.is_nan() => "nan".to_owned(),
        0.0 if number.is_sign_negative() => "-0".to_owned(),
        _ => argument_text(number),
    }
}

/// A finite number above zero, with an exponent unless that saves little.
fn magnitude(number: f64) -> String {
    let (digits, scale) = digits(number);
    let digits = digits.to_string();
    let length = digits.len() as i32;
    let exponent = scale + length - 1;

    let zeros = |count: i32| "0".repeat(count.unsigned_abs() as usize);
    let has_point = scale < 0 && (scale > -7 || exponent.abs() < 4);
    if (0..8).contains(&scale) {
        digits + &zeros(scale)
    } else if has_point && exponent < 0 {
        format!("0.{}{digits}", zeros(exponent + 1))
    } else if has_point {
        let (whole, fraction) = digits.split_at(exponent as usize + 1);
        format!("{whole}.{fraction}")
    } else {
        let (first, rest) = digits.split_at(1);
        let point = if rest.is_empty() { "" } else { "." };
        format!("{first}{point}{rest}e{exponent:+}")
    }
}
