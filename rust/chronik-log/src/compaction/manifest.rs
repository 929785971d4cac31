//! The manifest of a compacted prefix, which lists its files, and the names of those files. A compaction
//! takes effect atomically when its manifest is renamed into place.

use bytes::{BufMut, Bytes};
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::types::Offset;

use crate::disk::Disk;
use crate::error::LogError;
use crate::limits::{COMPACTED_FILES_MAX, MANIFEST_BYTES_MAX, MANIFEST_TERMS_MAX};
use crate::segment_header::SegmentId;
use crate::terms::TermStart;
use crate::{Index, checksummed};

/// The name of the manifest in a partition's directory.
pub(crate) const MANIFEST_FILE: &str = "compacted";

const MAGIC: [u8; 8] = *b"CHRONCMP";
const VERSION: u32 = 1;
/// The format of [`VERSION`], with the id of each file before its description.
const VERSION_WITH_FILE_IDS: u32 = 2;
const NO_OFFSET: i64 = -1;
const FIXED_BYTES: usize = 56;
const FILE_METADATA_BYTES: usize = 48;
const _: () = assert!(
    FIXED_BYTES + MANIFEST_TERMS_MAX * TermStart::BYTES + COMPACTED_FILES_MAX * FILE_METADATA_BYTES
        <= MANIFEST_BYTES_MAX as usize
);
const PREFIX: &str = "compacted-";
const SUFFIX: &str = ".log";
const INDEX_SUFFIX: &str = ".index";

/// The manifest's description of one file of a compacted prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PrefixFileMetadata {
    /// With `number`, this determines the name of the file and its bytes. It is the id of the manifest, unless the
    /// prefix was installed in parts.
    pub(crate) id: PrefixId,
    pub(crate) number: u32,
    pub(crate) first_index: Index,
    pub(crate) base_offset: Offset,
    pub(crate) size_bytes: u64,
    /// The CRC32C of the whole file, checked after a transfer from another replica and by the background
    /// verification.
    pub(crate) crc: u32,
}

impl PrefixFileMetadata {
    pub(crate) fn name(&self) -> String {
        file_name(self.id, self.number)
    }

    pub(crate) fn segment_id(&self) -> SegmentId {
        segment_id(self.id, self.number)
    }

    fn decode(reader: &mut Reader, id: PrefixId) -> Result<PrefixFileMetadata, DecodeError> {
        Ok(PrefixFileMetadata {
            id,
            number: reader.read_u32()?,
            crc: reader.read_u32()?,
            first_index: Index(reader.read_u64()?),
            base_offset: Offset(reader.read_i64()?),
            size_bytes: reader.read_u64()?,
        })
    }
}

/// The bounds and the files of a compacted prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Manifest {
    pub(crate) up_to: Offset,
    pub(crate) tombstones_below: Offset,
    /// The log start offset when the manifest was written. The files hold all retained records from this
    /// offset on, and the log start is never lower.
    pub(crate) log_start: Offset,
    /// The offset of the first remaining tombstone or transaction marker.
    pub(crate) removable_from: Option<Offset>,
    /// The Raft terms that began below `up_to`, kept for leader epoch lookups.
    pub(crate) terms: Vec<TermStart>,
    /// In offset order.
    pub(crate) files: Vec<PrefixFileMetadata>,
}

/// Identifies a prefix by `(up_to, tombstones_below)`. Compaction is deterministic, so two prefixes of a
/// partition with the same id hold the same readable records.
pub(crate) type PrefixId = (Offset, Offset);

impl Manifest {
    pub(crate) fn id(&self) -> PrefixId {
        (self.up_to, self.tombstones_below)
    }

    /// Reads the manifest in the partition directory `dir`. Fails if there is none.
    pub(crate) fn read(disk: &dyn Disk, dir: &str) -> Result<Manifest, LogError> {
        let corrupt = |reason: &str| LogError::corrupt(format!("{dir}/{MANIFEST_FILE}"), 0, reason);
        let file = disk.open(dir, MANIFEST_FILE)?;
        let length = usize::try_from(file.len()).ok().filter(|_| file.len() <= MANIFEST_BYTES_MAX);
        let length = length.ok_or_else(|| corrupt("manifest exceeds the maximum size"))?;
        let decoded = Manifest::decode(&file.read_at(0, length, length)?);
        decoded.map_err(|error| corrupt(&error.to_string()))
    }

    /// Returns the name and segment id of each file, in offset order.
    pub(crate) fn files(&self) -> impl Iterator<Item = (String, SegmentId)> {
        self.files.iter().map(|file| (file.name(), file.segment_id()))
    }

    pub(crate) fn size_bytes(&self) -> u64 {
        self.files.iter().map(|file| file.size_bytes).sum()
    }

    pub(crate) fn encode(&self) -> Bytes {
        let bytes =
            FIXED_BYTES + self.files.len() * FILE_METADATA_BYTES + self.terms.len() * TermStart::BYTES;
        let mut out = checksummed::begin_blob(MAGIC, bytes);
        let has_file_ids = self.files.iter().any(|file| file.id != self.id());
        out.put_u32(if has_file_ids { VERSION_WITH_FILE_IDS } else { VERSION });
        out.put_i64(self.up_to.0);
        out.put_i64(self.tombstones_below.0);
        out.put_i64(self.log_start.0);
        out.put_i64(self.removable_from.map_or(NO_OFFSET, |offset| offset.0));
        out.put_u32(self.terms.len() as u32);
        out.put_u32(self.files.len() as u32);
        self.terms.iter().for_each(|start| start.encode(&mut out));
        for file in &self.files {
            if has_file_ids {
                out.put_i64(file.id.0.0);
                out.put_i64(file.id.1.0);
            }
            out.put_u32(file.number);
            out.put_u32(file.crc);
            out.put_u64(file.first_index.0);
            out.put_i64(file.base_offset.0);
            out.put_u64(file.size_bytes);
        }
        checksummed::fill_in_crc(&mut out);
        out.freeze()
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Manifest, DecodeError> {
        let mut reader = checksummed::verify_and_open("manifest", MAGIC, bytes)?;
        let version = reader.read_u32()?;
        if version != VERSION && version != VERSION_WITH_FILE_IDS {
            return Err(DecodeError::unknown("manifest version", version));
        }
        let (up_to, tombstones_below) = (Offset(reader.read_i64()?), Offset(reader.read_i64()?));
        let (log_start, removable_from) = (Offset(reader.read_i64()?), reader.read_i64()?);
        let (terms, files) = (reader.read_u32()? as usize, reader.read_u32()? as usize);
        if terms > MANIFEST_TERMS_MAX || files > COMPACTED_FILES_MAX {
            return Err(DecodeError::inconsistent("manifest lists too many terms or files"));
        }
        let decode_file = |reader: &mut Reader| {
            let id = match version {
                VERSION => (up_to, tombstones_below),
                _ => (Offset(reader.read_i64()?), Offset(reader.read_i64()?)),
            };
            PrefixFileMetadata::decode(reader, id)
        };
        let manifest = Manifest {
            up_to,
            tombstones_below,
            log_start,
            removable_from: (removable_from != NO_OFFSET).then_some(Offset(removable_from)),
            terms: (0..terms).map(|_| TermStart::decode(&mut reader)).collect::<Result<_, _>>()?,
            files: (0..files).map(|_| decode_file(&mut reader)).collect::<Result<_, _>>()?,
        };
        reader.finish()?;
        manifest.validate()?;
        Ok(manifest)
    }

    /// Checks that the files and terms are ordered and the offsets are in range. A manifest may come from
    /// another node, so a valid CRC is not enough.
    fn validate(&self) -> Result<(), DecodeError> {
        let ordered = self
            .files
            .is_sorted_by(|a, b| a.base_offset < b.base_offset && (a.id != b.id || a.number < b.number))
            && self.terms.is_sorted_by(|a, b| {
                a.term < b.term && a.first_index < b.first_index && a.start_offset <= b.start_offset
            });
        let in_range =
            self.files.iter().all(|file| file.base_offset >= Offset::ZERO && file.base_offset < self.up_to)
                && self.files.iter().all(|file| file.id.0.min(file.id.1) >= Offset::ZERO)
                && self.tombstones_below >= Offset::ZERO
                && self.tombstones_below <= self.up_to
                && self.log_start >= Offset::ZERO;
        if ordered && in_range { Ok(()) } else { Err(DecodeError::inconsistent("manifest is inconsistent")) }
    }
}

/// Returns the segment id of a prefix file, which is an input to the CRC of each of its entry headers. The
/// top bit of the generation is set, so it never equals the id of a real segment.
pub(crate) fn segment_id((up_to, tombstones_below): PrefixId, number: u32) -> SegmentId {
    SegmentId {
        generation: 1 << 63 | up_to.0.unsigned_abs(),
        first_index: Index(u64::from(number) << 40 ^ tombstones_below.0.unsigned_abs()),
    }
}

/// Returns the name of file `number` of a compacted prefix.
pub(crate) fn file_name((up_to, tombstones_below): PrefixId, number: u32) -> String {
    format!("{PREFIX}{:020}-{:020}-{number:08}{SUFFIX}", up_to.0, tombstones_below.0)
}

/// Parses the prefix id and file number from a file name. Returns `None` for any other file.
pub(crate) fn parse_file_name(name: &str) -> Option<(PrefixId, u32)> {
    let mut parts = name.strip_circumfix(PREFIX, SUFFIX)?.splitn(3, '-');
    let up_to = Offset(parts.next()?.parse().ok()?);
    let tombstones_below = Offset(parts.next()?.parse().ok()?);
    Some(((up_to, tombstones_below), parts.next()?.parse().ok()?))
}

/// Returns the name of the index file that belongs to the prefix file `file_name`.
pub(crate) fn index_file_name(file_name: &str) -> String {
    format!("{}{INDEX_SUFFIX}", file_name.trim_suffix(SUFFIX))
}

/// Whether `name` is a data file or an index file of a compacted prefix.
pub(crate) fn is_prefix_file_name(name: &str) -> bool {
    let data_file_name = name.strip_suffix(INDEX_SUFFIX).map(|stem| format!("{stem}{SUFFIX}"));
    parse_file_name(data_file_name.as_deref().unwrap_or(name)).is_some()
}

/// Derives the segment id from the name of a prefix file. Returns `None` for any other file.
pub(crate) fn parse_segment_id(name: &str) -> Option<SegmentId> {
    parse_file_name(name).map(|(id, number)| segment_id(id, number))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Term;

    #[test]
    fn manifest_round_trips_and_corruption_is_rejected() {
        let term = |term, first_index, offset| TermStart {
            term: Term(term),
            first_index: Index(first_index),
            start_offset: Offset(offset),
        };
        let file = |number, base_offset| PrefixFileMetadata {
            id: (Offset(40), Offset(10)),
            number,
            first_index: Index(3),
            base_offset: Offset(base_offset),
            size_bytes: 99,
            crc: 7,
        };
        let manifest = Manifest {
            up_to: Offset(40),
            tombstones_below: Offset(10),
            log_start: Offset(2),
            removable_from: Some(Offset(11)),
            terms: vec![term(1, 1, 0), term(4, 9, 20)],
            files: vec![file(0, 2), file(1, 30)],
        };
        let bytes = manifest.encode();
        assert_eq!(Manifest::decode(&bytes).unwrap(), manifest);
        assert_eq!(bytes[..12], *b"CHRONCMP43\x17Q", "the CRC pins the rest of the encoding");
        let without = Manifest { removable_from: None, ..manifest.clone() };
        assert_eq!(Manifest::decode(&without.encode()).unwrap(), without);
        for cut in 0..bytes.len() {
            assert!(Manifest::decode(&bytes.slice(..cut)).is_err());
        }
        for bit in 0..bytes.len() * 8 {
            let mut bad = bytes.to_vec();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(Manifest::decode(&Bytes::from(bad)).is_err(), "bit {bit}");
        }
        for inconsistent in [
            Manifest { files: vec![file(1, 30), file(0, 2)], ..manifest.clone() },
            Manifest { tombstones_below: Offset(41), ..manifest.clone() },
            Manifest { files: vec![file(0, 40)], ..manifest },
        ] {
            assert!(Manifest::decode(&inconsistent.encode()).is_err());
        }
    }

    #[test]
    fn file_names_round_trip() {
        let id = (Offset(40), Offset(10));
        assert_eq!(parse_file_name(&file_name(id, 7)), Some((id, 7)));
        let index = index_file_name(&file_name(id, 7));
        assert!(
            is_prefix_file_name(&file_name(id, 7))
                && is_prefix_file_name(&index)
                && parse_file_name(&index).is_none()
        );
        assert!(crate::index_file::parse_file_name(&index).is_none());
        for other in
            ["compacted", "compacted-1.log", "compacted.tmp", "state", "00000000-00000000000000000001.log"]
        {
            assert_eq!(parse_file_name(other), None, "{other}");
            assert!(!is_prefix_file_name(other), "{other}");
        }
        assert_eq!(crate::segment::parse_file_name(&file_name(id, 7)), None);
    }
}
