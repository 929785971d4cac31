//! Zigzag varints, which encode Avro's integers and Protobuf's message indexes.

/// Reads a number and advances `input`. `None` if it is truncated or has more than 64 bits.
#[inline]
pub(crate) fn read(input: &mut &[u8]) -> Option<i64> {
    let mut zigzag = 0u64;
    for (index, &byte) in input.iter().enumerate() {
        if index == 9 && byte > 1 {
            return None;
        }
        zigzag |= u64::from(byte & 0x7f) << (7 * index);
        if byte < 0x80 {
            *input = &input[index + 1..];
            return Some((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
        }
    }
    None
}

pub(crate) fn write(output: &mut Vec<u8>, number: i64) {
    let mut zigzag = ((number << 1) ^ (number >> 63)) as u64;
    while zigzag >= 0x80 {
        output.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    output.push(zigzag as u8);
}
