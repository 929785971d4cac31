//! The format of a backup file, which is written and read as a stream. `docs/internals/data-format.md` describes it.
//!
//! The checksum of a frame covers the kinds, lengths and payloads of all frames up to it, so it also detects frames
//! that are missing, repeated or out of order. No payload is used before its checksum is verified.

use std::io::{Read, Write};

use bytes::{BufMut, Bytes};
use chronik_broker::stored::partition_of_directory;
use chronik_log::{DiskFile, StoredLevels, is_log_file_name};
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::crc::crc32c_append;
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;

use crate::error::RecoveryError;
use crate::limits::FRAME_BYTES_MAX;
use crate::progress::Progress;

const MAGIC: &[u8] = b"chronik backup\0";
const VERSION: u8 = 2;

const HEADER: u8 = 1;
const FILE: u8 = 2;
const DATA: u8 = 3;
const END: u8 = 4;
/// The second frame, since version 2.
const WARNING: u8 = 5;

/// The first frames of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupHeader {
    /// The cluster level that the files require.
    pub level: Level,
    pub node: NodeId,
    /// The instant of the backup, in milliseconds since the Unix epoch.
    pub instant_ms: i64,
    /// The total size of the files.
    pub data_bytes: u64,
    pub cluster_id: String,
    /// Why the backup is not complete or not current. Version 1 does not record that.
    pub warning: Option<String>,
}

impl BackupHeader {
    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        out.put_u16(self.level.0);
        out.put_i32(self.node.0);
        out.put_i64(self.instant_ms);
        out.put_u64(self.data_bytes);
        out.put_slice(self.cluster_id.as_bytes());
        out
    }

    fn decode(bytes: Bytes) -> Result<BackupHeader, DecodeError> {
        let mut reader = Reader::new(bytes);
        let header = BackupHeader {
            level: Level(reader.read_u16()?),
            node: NodeId(reader.read_i32()?),
            instant_ms: reader.read_i64()?,
            data_bytes: reader.read_u64()?,
            cluster_id: reader.take_string(reader.remaining())?,
            warning: None,
        };
        if header.node.0 < 0 || !header.cluster_id.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(DecodeError::inconsistent("the node id or the cluster id is invalid"));
        }
        Ok(header)
    }
}

/// Writes a backup file.
pub(crate) struct BackupWriter<W> {
    out: W,
    crc: u32,
}

impl<W: Write> BackupWriter<W> {
    pub(crate) fn new(mut out: W, header: &BackupHeader) -> Result<Self, RecoveryError> {
        out.write_all(&[MAGIC, &[VERSION]].concat()).map_err(RecoveryError::Write)?;
        let mut writer = BackupWriter { out, crc: 0 };
        writer.write_frame(HEADER, &header.encode())?;
        let warning = header.warning.as_deref().unwrap_or_default().as_bytes();
        writer.write_frame(WARNING, warning.get(..FRAME_BYTES_MAX).unwrap_or(warning))?;
        Ok(writer)
    }

    pub(crate) fn write_file(
        &mut self,
        dir: &str,
        name: &str,
        file: &dyn DiskFile,
    ) -> Result<(), RecoveryError> {
        self.write_frame(FILE, format!("{dir}/{name}").as_bytes())?;
        for position in (0..file.len()).step_by(FRAME_BYTES_MAX) {
            let length = (file.len() - position).min(FRAME_BYTES_MAX as u64) as usize;
            self.write_frame(DATA, &file.read_at(position, length, length)?)?;
        }
        Ok(())
    }

    pub(crate) fn finish(mut self) -> Result<(), RecoveryError> {
        self.write_frame(END, &[])?;
        self.out.flush().map_err(RecoveryError::Write)
    }

    fn write_frame(&mut self, kind: u8, payload: &[u8]) -> Result<(), RecoveryError> {
        let mut head = vec![kind];
        head.put_u32(payload.len() as u32);
        self.crc = crc32c_append(crc32c_append(self.crc, &head), payload);
        let parts = [&head, payload, &self.crc.to_be_bytes()];
        parts.iter().try_for_each(|part| self.out.write_all(part)).map_err(RecoveryError::Write)
    }
}

/// A part of a backup's content.
pub(crate) enum Item {
    /// The start of a file of a log.
    File { dir: String, name: String },
    /// The next bytes of the current file.
    Data(Bytes),
}

/// Reads and verifies a backup file.
#[derive(Debug)]
pub struct BackupReader<R> {
    frames: FrameReader<R>,
    header: BackupHeader,
    /// The directory and name of the current file.
    file: Option<(String, String)>,
    data_bytes: u64,
}

impl<R: Read> BackupReader<R> {
    /// Reads the header.
    ///
    /// # Errors
    /// The input is not a backup that this release can restore.
    pub fn open(input: R) -> Result<Self, RecoveryError> {
        let mut frames = FrameReader { input, position: 0, frame_start: 0, crc: 0 };
        if frames.read_up_to(MAGIC.len())? != MAGIC {
            return Err(RecoveryError::NotABackup);
        }
        let version = frames.read_exactly(1)?[0];
        if !(1..=VERSION).contains(&version) {
            return Err(RecoveryError::UnsupportedVersion(version));
        }
        let (HEADER, payload) = frames.read_frame()? else {
            return Err(frames.corrupt("the header is missing"));
        };
        let mut header = BackupHeader::decode(payload).map_err(|error| frames.corrupt(error))?;
        StoredLevels::at(header.level).check_supported(Level::LATEST)?;
        if version > 1 {
            let (WARNING, text) = frames.read_frame()? else {
                return Err(frames.corrupt("the header is incomplete"));
            };
            // The text is printed, so it must not control the terminal.
            let text = String::from_utf8_lossy(&text)
                .replace(|found: char| found.is_control() && found != '\n', " ");
            header.warning = Some(text).filter(|text| !text.is_empty());
        }
        Ok(BackupReader { frames, header, file: None, data_bytes: 0 })
    }

    pub fn header(&self) -> &BackupHeader {
        &self.header
    }

    /// Returns the next item, or `None` at the end of a complete backup.
    pub(crate) fn next_item(&mut self, progress: &Progress) -> Result<Option<Item>, RecoveryError> {
        let remaining = self.header.data_bytes - self.data_bytes;
        match self.frames.read_frame()? {
            (FILE, path) => {
                let path = String::from_utf8_lossy(&path);
                let is_valid = |(dir, name): &(&str, &str)| {
                    partition_of_directory(dir).is_some() && is_log_file_name(name)
                };
                let Some((dir, name)) = path.split_once('/').filter(is_valid) else {
                    let shown = format!("{path:.200}");
                    return Err(self.frames.corrupt(format!("{shown:?} is not the path of a log file")));
                };
                let (dir, name) = (dir.to_owned(), name.to_owned());
                if self.file.replace((dir.clone(), name.clone())) >= self.file {
                    return Err(self.frames.corrupt("a file is repeated or out of order"));
                }
                Ok(Some(Item::File { dir, name }))
            }
            (DATA, data) if self.file.is_some() && data.len() as u64 <= remaining => {
                self.data_bytes += data.len() as u64;
                progress.advance(data.len() as u64);
                Ok(Some(Item::Data(data)))
            }
            (END, _) if remaining == 0 => match self.frames.read_up_to(1)?.is_empty() {
                true => Ok(None),
                false => Err(self.frames.corrupt("other data follows the last frame")),
            },
            (kind, _) => Err(self.frames.corrupt(format!("unexpected frame of kind {kind}"))),
        }
    }
}

#[derive(Debug)]
struct FrameReader<R> {
    input: R,
    position: u64,
    frame_start: u64,
    crc: u32,
}

impl<R: Read> FrameReader<R> {
    fn read_frame(&mut self) -> Result<(u8, Bytes), RecoveryError> {
        self.frame_start = self.position;
        let head = self.read_exactly(5)?;
        let length = u32::from_be_bytes([head[1], head[2], head[3], head[4]]) as usize;
        if length > FRAME_BYTES_MAX {
            return Err(
                self.corrupt(format!("a frame of {length} bytes exceeds the limit of {FRAME_BYTES_MAX}"))
            );
        }
        let payload = self.read_exactly(length)?;
        self.crc = crc32c_append(crc32c_append(self.crc, &head), &payload);
        if self.read_exactly(4)? != self.crc.to_be_bytes() {
            return Err(self.corrupt("checksum mismatch"));
        }
        Ok((head[0], payload.into()))
    }

    fn read_exactly(&mut self, length: usize) -> Result<Vec<u8>, RecoveryError> {
        let bytes = self.read_up_to(length)?;
        if bytes.len() < length { Err(RecoveryError::Truncated(self.position)) } else { Ok(bytes) }
    }

    fn read_up_to(&mut self, length: usize) -> Result<Vec<u8>, RecoveryError> {
        let mut bytes = Vec::with_capacity(length);
        self.input.by_ref().take(length as u64).read_to_end(&mut bytes).map_err(RecoveryError::Read)?;
        self.position += bytes.len() as u64;
        Ok(bytes)
    }

    fn corrupt(&self, reason: impl ToString) -> RecoveryError {
        RecoveryError::CorruptBackup { position: self.frame_start, reason: reason.to_string() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DIR: &str = "00000000000000000000000000000001-0";

    fn backup_of(paths: &[&str], level: Level) -> Vec<u8> {
        let (mut out, data_bytes) = (Vec::new(), 4 * paths.len() as u64);
        let header = BackupHeader {
            level,
            node: NodeId(1),
            instant_ms: 5,
            data_bytes,
            cluster_id: "id".to_owned(),
            warning: Some("old".to_owned()),
        };
        let mut writer = BackupWriter::new(&mut out, &header).unwrap();
        for path in paths {
            writer.write_frame(FILE, path.replace("DIR", DIR).as_bytes()).unwrap();
            writer.write_frame(DATA, b"data").unwrap();
        }
        writer.finish().unwrap();
        out
    }

    fn verify(bytes: &[u8]) -> Result<(), String> {
        let verified = BackupReader::open(bytes).and_then(|mut reader| {
            while reader.next_item(&Progress::default())?.is_some() {}
            Ok(())
        });
        verified.map_err(|error| error.to_string())
    }

    #[test]
    fn every_truncation_flipped_bit_and_suffix_is_rejected() {
        let intact = backup_of(&["DIR/compacted", "DIR/state"], Level::V4);
        verify(&intact).unwrap();
        for length in MAGIC.len()..intact.len() {
            assert!(
                verify(&intact[..length]).unwrap_err().contains(&format!("truncated after byte {length}"))
            );
        }
        for bit in 0..8 * intact.len() {
            let mut flipped = intact.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(verify(&flipped).is_err(), "bit {bit}");
        }
        assert!(verify(&intact.repeat(2)).unwrap_err().contains("follows the last frame"));
    }

    #[test]
    fn only_distinct_paths_of_log_files_are_accepted() {
        for path in [
            "../state",
            "/state",
            "/DIR/state",
            "DIR/../state",
            "DIR/..",
            "DIR/",
            "node/identity",
            "DIR/diverged",
        ] {
            let error = verify(&backup_of(&[path], Level::V4)).unwrap_err();
            assert!(error.contains("is not the path of a log file"), "{path}: {error}");
        }
        assert!(verify(&backup_of(&["DIR/state"; 2], Level::V4)).unwrap_err().contains("repeated"));
    }

    #[test]
    fn backup_of_a_later_release_is_rejected() {
        assert!(verify(&backup_of(&[], Level(99))).unwrap_err().contains("requires cluster level 99"));
        assert!(verify(b"chronik backup\0\x03").unwrap_err().contains("format version 3"));
    }
}
