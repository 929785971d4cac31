//! Converts between decimal text and Avro's unscaled, big-endian two's-complement integers.

use crate::limits::MAX_AVRO_DECIMAL_DIGITS;

/// The text of a decimal. `None` if the bytes are empty or the number is too long to convert.
pub(super) fn to_text(bytes: &[u8], scale: usize) -> Option<String> {
    const LIMB: u64 = 1_000_000_000;

    // A byte holds more than two digits.
    if bytes.len() > MAX_AVRO_DECIMAL_DIGITS / 2 {
        return None;
    }
    let negative = *bytes.first()? >= 0x80;
    let mut magnitude = bytes.to_vec();
    if negative {
        negate(&mut magnitude);
    }
    // Base 10^9, least significant first.
    let mut limbs: Vec<u64> = Vec::new();
    for byte in magnitude {
        let mut carry = u64::from(byte);
        for limb in &mut limbs {
            carry += *limb << 8;
            (*limb, carry) = (carry % LIMB, carry / LIMB);
        }
        limbs.extend((carry > 0).then_some(carry));
    }
    let digits = limbs.iter().rev().map(|limb| format!("{limb:09}")).collect::<Vec<_>>().concat();
    let mut text = format!("{:0>1$}", digits.trim_start_matches('0'), scale + 1);
    if scale > 0 {
        text.insert(text.len() - scale, '.');
    }
    Some(if negative { format!("-{text}") } else { text })
}

/// The shortest encoding of a number such as `-1.5` or `2E+3`. `None` unless the type can hold it exactly.
pub(super) fn from_text(text: &str, precision: usize, scale: usize) -> Option<Vec<u8>> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let unsigned = mantissa.trim_prefix(['-', '+']);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let digits = [whole, fraction].concat();
    if digits.is_empty() || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    // The unscaled integer is `significant` followed by `zeros` zeros.
    let significant = digits.trim_matches('0');
    let trailing = digits.len() - digits.trim_end_matches('0').len();
    let zeros = i64::from(exponent.parse::<i32>().ok()?) + (scale + trailing) as i64 - fraction.len() as i64;
    if significant.is_empty() {
        return Some(vec![0]);
    }
    let zeros =
        usize::try_from(zeros).ok().filter(|zeros| significant.len().saturating_add(*zeros) <= precision)?;

    let mut bytes = vec![0u8; (significant.len() + zeros) / 2 + 2];
    for digit in significant.bytes().chain(std::iter::repeat_n(b'0', zeros)) {
        let mut carry = u16::from(digit - b'0');
        for byte in bytes.iter_mut().rev() {
            carry += u16::from(*byte) * 10;
            (*byte, carry) = (carry as u8, carry >> 8);
        }
    }
    if mantissa.starts_with('-') {
        negate(&mut bytes);
    }
    let redundant = bytes.array_windows().take_while(|[byte, next]| *byte == sign_byte(*next)).count();
    Some(bytes.split_off(redundant))
}

/// The byte that extends the sign of a number whose first byte is `first`.
pub(super) fn sign_byte(first: u8) -> u8 {
    if first >= 0x80 { 0xff } else { 0 }
}

fn negate(bytes: &mut [u8]) {
    let mut carry = true;
    for byte in bytes.iter_mut().rev() {
        (*byte, carry) = (!*byte).overflowing_add(u8::from(carry));
    }
}
