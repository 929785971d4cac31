//! CRC32C, the checksum of record batches and of all stored formats.

use crc_fast::{CrcAlgorithm, Digest};

/// Returns the CRC32C of `bytes`.
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// Returns the CRC32C of the bytes that `crc` covers, followed by `bytes`. The CRC of no bytes is 0.
pub fn crc32c_append(crc: u32, bytes: &[u8]) -> u32 {
    // The algorithm inverts its state to get the result.
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, u64::from(!crc));
    digest.update(bytes);
    digest.finalize() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_match_another_implementation_at_every_length_and_alignment() {
        let data: Vec<u8> = (0..70_000_u32).map(|at| (at.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
        for length in (0..1_200).chain([4_096, 16_384, 65_537]) {
            let bytes = &data[length % 67..][..length];
            let (head, rest) = bytes.split_at(length / 3);
            assert_eq!(crc32c(bytes), crc32c::crc32c(bytes), "{length} bytes");
            assert_eq!(crc32c_append(crc32c(head), rest), crc32c(bytes), "{length} bytes in two parts");
        }
    }
}
