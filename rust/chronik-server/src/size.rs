//! Parses byte sizes in the configuration, such as `250MB`, `64 KB`, `1.5Gi` and `1048576`.

use thiserror::Error;

/// A string that is not a valid size.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("\"{0}\" is not a valid size; expected a number of bytes, or a number followed by KB, MB or GB")]
pub struct SizeError(String);

/// Parses a size into bytes. A KB is 1,024 bytes, and a fraction of a byte is rounded down.
pub fn parse_size(text: &str) -> Result<u64, SizeError> {
    let trimmed = text.trim();
    let digits_end =
        trimmed.find(|character: char| !matches!(character, '0'..='9' | '.')).unwrap_or(trimmed.len());
    let (digits, unit) = trimmed.split_at(digits_end);
    let factor = match unit.trim_start().to_ascii_uppercase().as_str() {
        "" | "B" => 1,
        "K" | "KB" | "KI" | "KIB" => 1 << 10,
        "M" | "MB" | "MI" | "MIB" => 1 << 20,
        "G" | "GB" | "GI" | "GIB" => 1 << 30,
        _ => return Err(SizeError(text.to_owned())),
    };
    multiply_decimal(digits, factor).ok_or_else(|| SizeError(text.to_owned()))
}

fn multiply_decimal(number: &str, factor: u128) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').filter(|_| factor > 1).unwrap_or((number, ""));
    let scaled: u128 = format!("{whole}{fraction}").parse().ok()?;
    let divisor = 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
    (scaled.checked_mul(factor)? / divisor).try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_powers_of_1024() {
        assert_eq!(parse_size("1048576"), Ok(1 << 20));
        assert_eq!(parse_size("64KB"), Ok(64 << 10));
        assert_eq!(parse_size("250 mb"), Ok(250 << 20));
        assert_eq!(parse_size("1GB"), Ok(1 << 30));
        assert_eq!(parse_size("1.5Gi"), Ok(3 << 29));
        assert_eq!(parse_size("0.1K"), Ok(102));
    }

    #[test]
    fn invalid_sizes_are_rejected() {
        for text in ["", "MB", "1.5", ".G", "1.2.3G", "-1", "10TB", "99999999999GB"] {
            assert_eq!(parse_size(text), Err(SizeError(text.to_owned())), "{text}");
        }
    }
}
