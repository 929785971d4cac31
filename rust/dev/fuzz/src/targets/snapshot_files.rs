//! Fuzzes the reader for the cluster snapshot file that `snapshot.save()` writes in Python. Any input must
//! yield a snapshot or an error that names the file, and a snapshot that was read can be saved and read
//! again.

use std::io::Read;
use std::{fs, iter};

use chronik_node::Snapshot;

use crate::FuzzOutcome;
use crate::input::Input;
use crate::memory::with_memory_limit;

const RELEASED: &[u8] = include_bytes!("../../../../../tests/data/format-1/snapshot.chronik");
/// The length of the magic bytes and the version.
const HEADER_BYTES: usize = 18;
/// The mode in which the rest of the input is the file itself.
const RAW: u8 = 0;
/// The mode in which the target compresses the rest of the input and adds a header. It is needed because
/// mutations of compressed bytes rarely pass the checksum.
const CONTENT: u8 = 1;
/// The memory allowance per decompressed byte. It is high because even a tiny file in the snapshot needs a
/// directory entry and a chunk.
const BYTES_PER_CONTENT_BYTE: usize = 256;
const SLACK_BYTES: usize = 4 << 20;

/// Reads the input as a snapshot file. The first byte selects the mode, and the rest is the file or its
/// uncompressed content.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let mut input = Input::new(data);
    let is_raw = input.byte() % 2 == RAW;
    let rest = input.rest();
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path().join("snapshot");
    let file = if is_raw {
        rest.to_vec()
    } else {
        // Unlike the streaming encoder, this one declares the size, as the reader requires.
        [&RELEASED[..HEADER_BYTES], &zstd::bulk::compress(rest, 1).expect("compression in memory")].concat()
    };
    fs::write(&path, &file).expect("the file is written");
    let allowed = BYTES_PER_CONTENT_BYTE * count_content_bytes(&file) + SLACK_BYTES;
    let read = with_memory_limit("reading a snapshot file", allowed, || Snapshot::read(&path));
    match read {
        Ok(snapshot) => {
            snapshot.save(&path).expect("a snapshot that was read can be saved");
            let saved = fs::read(&path).expect("the file is there");
            Snapshot::read(&path)
                .expect("a saved snapshot can be read")
                .save(&path)
                .expect("it can be saved again");
            assert!(saved == fs::read(&path).expect("the file is there"), "saving again changes the file");
            FuzzOutcome::Accepted
        }
        Err(error) => {
            assert!(error.to_string().contains(&*path.to_string_lossy()), "{error}");
            FuzzOutcome::Rejected
        }
    }
}

/// Returns how many bytes a file decompresses to before it ends or turns out to be corrupt.
fn count_content_bytes(file: &[u8]) -> usize {
    let mut decoder = zstd::Decoder::new(file.get(HEADER_BYTES..).unwrap_or_default()).expect("a decoder");
    let mut buffer = [0; 4096];
    iter::from_fn(|| decoder.read(&mut buffer).ok().filter(|count| *count > 0)).sum()
}

/// Returns the snapshot file of release 0.1, in both modes.
pub fn seeds() -> Vec<Vec<u8>> {
    let content = zstd::decode_all(&RELEASED[HEADER_BYTES..]).expect("the released file is intact");
    vec![[&[RAW], RELEASED].concat(), [&[CONTENT], content.as_slice()].concat()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_modes_reach_the_decoder() {
        assert!(seeds().iter().all(|seed| run(seed) == FuzzOutcome::Accepted));
    }
}
