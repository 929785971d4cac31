//! Saves a snapshot to a single file and reads it back; docs/internals/data-format.md describes the layout. Every later
//! release must be able to read every version of the format.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::Path;

use bytes::Bytes;
use chronik_log::{Disk, MemDisk};
use chronik_wire::codec::{Reader, Writer};
use chronik_wire::types::NodeId;

use super::error::ClusterError;
use super::saved_state::{NodeImage, Snapshot, is_portable_setting};
use crate::limits;
use crate::system::random::os_random_u64;

const MAGIC: &[u8] = b"chronik snapshot\0";
/// The current format version. It interleaves the blocks of files that have the same name on several nodes,
/// so that the replicas' copies compress well.
const VERSION: u8 = 2;
/// The previous format version. It stores each file contiguously, so copies of large files are too far apart
/// to be compressed together.
const VERSION_WHOLE_FILES: u8 = 1;
/// The base-2 logarithm of the Zstandard window, 128 MiB. Repeated data within this distance is stored once.
const WINDOW_LOG: u32 = 27;
/// The number of bytes of one file that are written before the same range of the next node's copy.
const BLOCK_BYTES: usize = 1 << 20;
const _: () = assert!(limits::NODES_MAX * BLOCK_BYTES < 1 << WINDOW_LOG);
/// The longest header of a Zstandard frame (RFC 8878, section 3.1.1).
const FRAME_HEADER_BYTES_MAX: u64 = 18;

/// Why the contents of a snapshot file cannot be encoded or decoded.
type FormatError = Box<dyn std::error::Error + Send + Sync>;

impl Snapshot {
    /// Writes the snapshot to a file atomically, through a temporary file.
    ///
    /// # Errors
    /// The file cannot be written, or would be too large to open.
    pub fn save(&self, path: &Path) -> Result<(), ClusterError> {
        let mut temporary_path = path.as_os_str().to_owned();
        temporary_path.push(format!(".{:x}.tmp", os_random_u64()));
        let saved =
            write_file(self, temporary_path.as_ref()).and_then(|()| fs::rename(&temporary_path, path));
        saved.map_err(|source| {
            // The temporary file may not have been created.
            let _ = fs::remove_file(&temporary_path);
            ClusterError::SnapshotFile { action: "write", path: path.display().to_string(), source }
        })
    }

    /// Reads a file that [`Snapshot::save`] has written.
    ///
    /// # Errors
    /// The file cannot be read, is not a snapshot, has a newer format version, is too large, or is corrupt.
    pub fn read(path: &Path) -> Result<Snapshot, ClusterError> {
        let invalid = |problem: &str| ClusterError::InvalidOption(format!("{} {problem}", path.display()));
        let mut header = Vec::new();
        let opened = File::open(path)
            .and_then(|file| (&file).take(MAGIC.len() as u64 + 1).read_to_end(&mut header).map(|_| file));
        let file = opened.map_err(|source| ClusterError::SnapshotFile {
            action: "read",
            path: path.display().to_string(),
            source,
        })?;
        match header.strip_prefix(MAGIC) {
            Some([VERSION | VERSION_WHOLE_FILES]) => decompress(file).and_then(decode).map_err(|error| {
                invalid(&match error.downcast_ref::<TooLarge>() {
                    Some(too_large) => format!("cannot be opened: {too_large}"),
                    None => format!("is corrupt ({error}); copy it again in binary mode"),
                })
            }),
            Some([version]) => Err(invalid(&format!(
                "has version {version}, and this release reads up to {VERSION}; upgrade chronik"
            ))),
            _ if header.starts_with(b"version https://") => {
                Err(invalid("is a Git LFS pointer; run git lfs pull"))
            }
            _ => Err(invalid("is not a chronik snapshot; pass a file written by snapshot.save()")),
        }
    }
}

fn write_file(snapshot: &Snapshot, path: &Path) -> io::Result<()> {
    let content = encode(snapshot).map_err(io::Error::other)?;
    let mut file = crate::platform::create_private_file(path)?;
    file.write_all(&[MAGIC, &[VERSION]].concat())?;
    let mut compressor = zstd::Encoder::new(file, zstd::DEFAULT_COMPRESSION_LEVEL)?;
    compressor.set_pledged_src_size(Some(content.len() as u64))?;
    compressor.include_checksum(true)?;
    compressor.long_distance_matching(true)?;
    compressor.window_log(WINDOW_LOG)?;
    content.finish().iter().try_for_each(|chunk| compressor.write_all(chunk))?;
    compressor.finish()?.sync_all()
}

/// Decompresses the content, after checking the size that the frame declares.
fn decompress(file: File) -> Result<Bytes, FormatError> {
    let mut header = Vec::new();
    (&file).take(FRAME_HEADER_BYTES_MAX).read_to_end(&mut header)?;
    let declared = zstd::zstd_safe::get_frame_content_size(&header).ok().flatten();
    let bytes = declared.ok_or("its Zstandard frame does not declare a size")?;
    check_size(bytes)?;
    let (size, mut content) = (usize::try_from(bytes)?, Vec::new());
    let mut decoder = zstd::Decoder::new(header.as_slice().chain(file))?;
    // A corrupt file can declare any size, so the buffer grows with the content that is really there.
    while content.len() < size {
        let step = content.len().max(BLOCK_BYTES).min(size - content.len());
        content.try_reserve_exact(step).map_err(|_| TooLarge::ForMemory(bytes))?;
        if decoder.by_ref().take(step as u64).read_to_end(&mut content)? < step {
            break;
        }
    }
    // Reading past the end verifies the checksum.
    if content.len() != size || decoder.read(&mut [0])? != 0 {
        return Err(format!("its content does not have the declared size of {bytes} bytes").into());
    }
    Ok(content.into())
}

/// Why a snapshot of the given size in bytes cannot be saved or opened.
#[derive(Debug, thiserror::Error)]
enum TooLarge {
    #[error(
        "its nodes hold {0} bytes together, but the limit is {limit} GiB; save a cluster with less data",
        limit = limits::SNAPSHOT_FILE_BYTES_MAX >> 30
    )]
    ForFormat(u64),
    #[error("its nodes hold {0} bytes together, and this process cannot allocate that much memory")]
    ForMemory(u64),
}

fn check_size(bytes: u64) -> Result<(), FormatError> {
    if bytes > limits::SNAPSHOT_FILE_BYTES_MAX { Err(TooLarge::ForFormat(bytes).into()) } else { Ok(()) }
}

fn encode(snapshot: &Snapshot) -> Result<Writer, FormatError> {
    let mut out = Writer::new();
    out.put_i32(snapshot.initial_members.0);
    out.put_unsigned_varint(snapshot.initial_members.1 as u32);
    out.put_i32(snapshot.next_node_id);
    out.put_i64(snapshot.wall_ms);
    out.put_i64(snapshot.next_producer_id);
    out.put_unsigned_varint(snapshot.config.len() as u32);
    snapshot.config.iter().flat_map(|(name, value)| [name, value]).for_each(|text| put_text(&mut out, text));
    out.put_unsigned_varint(snapshot.nodes.len() as u32);
    let (mut disks, mut blocks) = (Vec::new(), BTreeSet::new());
    for (node_index, (node, image)) in snapshot.nodes.iter().enumerate() {
        out.put_i32(node.0);
        put_text(&mut out, &image.rack);
        out.put_i8(image.was_running.into());
        let disk = MemDisk::new();
        disk.restore_image(&image.disk);
        for dir in disk.list_dirs()? {
            for name in disk.list(&dir)? {
                // An empty file has one empty block.
                let positions = (0..disk.open(&dir, &name)?.len().max(1)).step_by(BLOCK_BYTES);
                blocks.extend(positions.map(|position| (dir.clone(), name.clone(), position, node_index)));
            }
        }
        disks.push(disk);
    }
    for (dir, name, mut position, node_index) in blocks {
        let file = disks[node_index].open(&dir, &name)?;
        let end = file.len().min(position + BLOCK_BYTES as u64);
        out.put_unsigned_varint(node_index as u32);
        put_text(&mut out, &dir);
        put_text(&mut out, &name);
        out.put_i64((end - position).cast_signed());
        while position < end {
            let chunk = file.read_at(position, 1, usize::try_from(end - position)?)?;
            position += chunk.len() as u64;
            out.put_bytes(&chunk);
        }
    }
    check_size(out.len() as u64).map(|()| out)
}

fn decode(content: Bytes) -> Result<Snapshot, FormatError> {
    let mut reader = Reader::new(content);
    let reader = &mut reader;
    let initial_members = (reader.read_i32()?, reader.read_bounded_varint(limits::NODES_MAX)?);
    let (next_node_id, wall_ms, next_producer_id) =
        (reader.read_i32()?, reader.read_i64()?, reader.read_i64()?);
    let mut config = BTreeMap::new();
    for _ in 0..reader.read_unsigned_varint()? {
        config.extend(
            Some((read_text(reader)?, read_text(reader)?)).filter(|(name, _)| is_portable_setting(name)),
        );
    }
    let mut nodes = Vec::new();
    for _ in 0..reader.read_bounded_varint(limits::NODES_MAX)? {
        nodes.push((NodeId(reader.read_i32()?), read_text(reader)?, reader.read_i8()? != 0, MemDisk::new()));
    }
    let (first, count) = initial_members;
    let ids = first.max(0)..next_node_id;
    if first < 0 || !(1..=ids.len()).contains(&count) || nodes.iter().any(|(node, ..)| !ids.contains(&node.0))
    {
        return Err("its node IDs are inconsistent".into());
    }
    while reader.remaining() > 0 {
        let (.., disk) = nodes
            .get(reader.read_bounded_varint(limits::NODES_MAX)?)
            .ok_or("a file belongs to an unknown node")?;
        let (dir, name, length) =
            (read_text(reader)?, read_text(reader)?, usize::try_from(reader.read_i64()?)?);
        disk.create_dir(&dir)?;
        let file = disk.open(&dir, &name).or_else(|_| disk.create(&dir, &name))?;
        file.append(&[reader.take(length)?])?;
    }
    let nodes = nodes.into_iter().map(|(node, rack, was_running, disk)| {
        (node, NodeImage { rack, was_running, disk: disk.capture_image() })
    });
    Ok(Snapshot {
        initial_members,
        next_node_id,
        wall_ms,
        next_producer_id,
        config,
        nodes: nodes.collect(),
        subscriptions: chronik_broker::Subscriptions::default(),
    })
}

fn put_text(out: &mut Writer, text: &str) {
    out.put_unsigned_varint(text.len() as u32);
    out.put_slice(text.as_bytes());
}

fn read_text(reader: &mut Reader) -> Result<String, FormatError> {
    let length = reader.read_bounded_varint(reader.remaining())?;
    Ok(reader.take_string(length)?)
}
