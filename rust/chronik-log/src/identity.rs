//! The identity of a disk, stored in `node/identity`: its directory id, the node that owns it, and the disks
//! that its cluster was bootstrapped with (the initial members).
//!
//! Raft requires a member to remember its votes and the entries that it has acknowledged. A node that
//! restarts on a wiped disk has forgotten both, so members are identified by their disk and not only by their
//! node id. This module only stores the record. The broker decides which disks may bootstrap a cluster and
//! what other disks may do, and the caller supplies the random directory id.
//!
//! The file holds two copies of the record, and either one is sufficient. An older copy can only lack
//! information, and a node that lacks the initial members requests them from its peers. If both copies are
//! corrupt, opening fails, because the cluster would never recognize the disk under a new id.
//!
//! The owner's node id follows the member list, where a release that predates the field ignores it. A record
//! without an owner gets one at the node's next start.
//!
//! The record also holds the cluster level. Above level 1 it has a different magic number, so release 0.1
//! rejects the disk. The levels directly follow that magic number and have their own CRC. Later releases must
//! keep this header, so that this release can report an unsupported level instead of corruption.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::coded::coded_struct;
use chronik_wire::crc::{crc32c, crc32c_append};
use chronik_wire::level::Level;
use chronik_wire::types::{DirectoryId, NodeId};

use crate::disk::{Disk, uncached_view_of};
use crate::error::LogError;
use crate::limits::IDENTITY_MEMBERS_MAX;

/// The directory id of each node that the cluster was bootstrapped with.
pub type InitialMembers = BTreeMap<NodeId, DirectoryId>;

const DIR: &str = "node";
const FILE: &str = "identity";
const TEMPORARY_FILE: &str = "identity.tmp";

const MAGIC: [u8; 8] = *b"CHRIDEN1";
/// Replaces [`MAGIC`] if the disk requires a cluster level above 1. It is followed by the levels and their
/// CRC.
const LEVELS_MAGIC: [u8; 8] = *b"CHRIDEN2";
/// Marks the start of the owner's node id in the record.
const OWNER_MAGIC: [u8; 8] = *b"CHRIOWN1";
/// Size of the owner field: magic number, CRC and node id.
const OWNER_BYTES: usize = 8 + 4 + 4;
const MEMBER_BYTES: usize = 4 + 16;
/// Size of the fixed part of a record: magic number, CRC, directory id and member count.
const HEAD_BYTES: usize = 8 + 4 + 16 + 4;
/// Distance between the two copies. It exceeds the largest record, and the copies never share a sector.
const COPY_STRIDE_BYTES: usize = 4096;
const COPIES: usize = 2;

/// The cluster level (the version of the formats that nodes may write) as stored on a disk. Neither value
/// ever decreases, and `active` never exceeds `required`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoredLevels {
    /// The level that a binary must support to open this disk, or to connect to its node.
    pub required: Level,
    /// The level whose formats the node writes. It is raised only after all nodes require the new level.
    pub active: Level,
}

coded_struct!(StoredLevels { required: Level, active: Level });

impl StoredLevels {
    /// Returns levels with both `required` and `active` set to `level`, as when no upgrade is in progress.
    pub const fn at(level: Level) -> StoredLevels {
        StoredLevels { required: level, active: level }
    }

    /// Returns the maximum of each level, with `required` raised to at least `active`.
    #[must_use]
    pub fn merged(self, other: StoredLevels) -> StoredLevels {
        let active = self.active.max(other.active);
        StoredLevels { required: self.required.max(other.required).max(active), active }
    }

    /// Checks that a binary whose highest cluster level is `supported` may use the disk.
    ///
    /// # Errors
    /// [`LogError::UnsupportedLevel`].
    pub fn check_supported(self, supported: Level) -> Result<(), LogError> {
        let required = self.required;
        if required > supported { Err(LogError::UnsupportedLevel { required, supported }) } else { Ok(()) }
    }
}

/// The identity of one node's disk.
#[derive(Debug)]
pub struct NodeIdentity {
    disk: Arc<dyn Disk>,
    record: IdentityRecord,
}

/// The contents of `node/identity`.
#[derive(Debug, Clone, PartialEq, Eq)]
struct IdentityRecord {
    directory: DirectoryId,
    members: InitialMembers,
    /// The node that owns the disk, or `None` in a record from a release that predates this field.
    owner: Option<NodeId>,
    levels: StoredLevels,
}

impl IdentityRecord {
    /// Returns the stored owner, or else the initial member that has this directory id.
    fn owner(&self) -> Option<NodeId> {
        let initial_member = || self.members.iter().find(|(_, directory)| **directory == self.directory);
        self.owner.or_else(|| initial_member().map(|(node, _)| *node))
    }
}

impl NodeIdentity {
    /// Reads the identity of the disk on which `node` starts. If there is none, durably creates one with the
    /// id `new_directory`.
    ///
    /// # Errors
    /// The disk belongs to another node, requires a level that this release does not support, or fails, or
    /// both copies of the record are corrupt.
    pub fn open(
        disk: Arc<dyn Disk>,
        new_directory: DirectoryId,
        node: NodeId,
    ) -> Result<NodeIdentity, LogError> {
        if !disk.list(DIR)?.iter().any(|name| name == FILE) {
            let levels = StoredLevels::at(Level::OLDEST);
            let record = IdentityRecord {
                directory: new_directory,
                members: InitialMembers::new(),
                owner: Some(node),
                levels,
            };
            store(&*disk, &record)?;
            return Ok(NodeIdentity { disk, record });
        }
        let mut record = load(&*disk)?;
        if let Some(owner) = record.owner().filter(|owner| *owner != node) {
            return Err(LogError::DiskOfAnotherNode { owner, node });
        }
        if record.owner.is_none() {
            record.owner = Some(node);
            match store(&*disk, &record) {
                // Storing the owner can wait until the next start. A full disk must not keep the node from
                // starting.
                Ok(()) | Err(LogError::DiskFull { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(NodeIdentity { disk, record })
    }

    /// Atomically and durably makes the disk the only initial member of a new cluster at the latest level.
    ///
    /// # Errors
    /// The disk fails.
    pub fn reset_to_new_cluster(
        disk: &dyn Disk,
        directory: DirectoryId,
        node: NodeId,
    ) -> Result<(), LogError> {
        let (members, levels) = ([(node, directory)].into(), StoredLevels::at(Level::LATEST));
        store(disk, &IdentityRecord { directory, members, owner: Some(node), levels })
    }

    /// Returns the directory id, which identifies this disk in the cluster.
    pub fn directory_id(&self) -> DirectoryId {
        self.record.directory
    }

    /// Returns the disks that the cluster was bootstrapped with. The map is empty until
    /// [`set_initial_members`](Self::set_initial_members) has been called on this disk.
    pub fn initial_members(&self) -> &InitialMembers {
        &self.record.members
    }

    pub fn levels(&self) -> StoredLevels {
        self.record.levels
    }

    /// Durably raises the stored cluster levels to at least `levels`. Writes nothing if they are that high
    /// already.
    ///
    /// # Errors
    /// The disk fails; the levels count as unchanged then.
    pub fn raise_levels(&mut self, levels: StoredLevels) -> Result<(), LogError> {
        let levels = self.record.levels.merged(levels);
        if levels == self.record.levels {
            return Ok(());
        }
        self.store_record(IdentityRecord { levels, ..self.record.clone() })
    }

    /// Durably stores the initial members, and raises the stored cluster levels to at least `levels`.
    ///
    /// # Errors
    /// The disk fails; the members count as unset then.
    ///
    /// # Panics
    /// If the initial members are already set, or there are more than [`IDENTITY_MEMBERS_MAX`].
    pub fn set_initial_members(
        &mut self,
        members: InitialMembers,
        levels: StoredLevels,
    ) -> Result<(), LogError> {
        assert!(self.record.members.is_empty(), "the initial members are already set");
        assert!(members.len() <= IDENTITY_MEMBERS_MAX, "too many initial members");
        self.store_record(IdentityRecord {
            members,
            levels: self.record.levels.merged(levels),
            ..self.record.clone()
        })
    }

    /// Durably replaces the file with the record in memory.
    ///
    /// # Errors
    /// The disk fails.
    pub fn rewrite(&self) -> Result<(), LogError> {
        store(&*self.disk, &self.record)
    }

    fn store_record(&mut self, record: IdentityRecord) -> Result<(), LogError> {
        store(&*self.disk, &record)?;
        self.record = record;
        Ok(())
    }
}

/// Reads a disk's directory id and initial members. Returns `None` if no node has started on the disk.
///
/// # Errors
/// The disk requires a level that this release does not support or fails, or both copies of the record are
/// corrupt.
pub fn read_identity(disk: &dyn Disk) -> Result<Option<(DirectoryId, InitialMembers)>, LogError> {
    Ok(load_if_present(disk)?.map(|record| (record.directory, record.members)))
}

/// Reads the cluster level from a disk. Returns `None` if no node has started on the disk.
///
/// # Errors
/// The disk requires a level that this release does not support or fails, or both copies of the record are
/// corrupt.
pub fn read_levels(disk: &dyn Disk) -> Result<Option<StoredLevels>, LogError> {
    Ok(load_if_present(disk)?.map(|record| record.levels))
}

/// Reads the id of the node that owns a disk. Returns `None` if the disk does not record it.
///
/// # Errors
/// As for [`read_identity`].
pub fn read_owner(disk: &dyn Disk) -> Result<Option<NodeId>, LogError> {
    Ok(load_if_present(disk)?.and_then(|record| record.owner()))
}

/// Reads both copies of the record from the device and verifies them.
///
/// # Errors
/// The disk fails, or a copy is corrupt or missing.
pub fn verify_identity(disk: &Arc<dyn Disk>) -> Result<(), LogError> {
    let file = uncached_view_of(disk).open(DIR, FILE)?;
    for start in (0..COPIES).map(|copy| (copy * COPY_STRIDE_BYTES) as u64) {
        let length = file.len().saturating_sub(start).min(COPY_STRIDE_BYTES as u64) as usize;
        decode(file.read_at(start, length, length)?)
            .map_err(|error| LogError::corrupt(format!("{DIR}/{FILE}"), start, error))?;
    }
    Ok(())
}

fn load_if_present(disk: &dyn Disk) -> Result<Option<IdentityRecord>, LogError> {
    let exists = disk.list(DIR)?.iter().any(|name| name == FILE);
    exists.then(|| load(disk)).transpose()
}

/// Replaces the identity file atomically and durably.
fn store(disk: &dyn Disk, record: &IdentityRecord) -> Result<(), LogError> {
    disk.create_dir(DIR)?;
    if disk.list(DIR)?.iter().any(|name| name == TEMPORARY_FILE) {
        disk.remove(DIR, TEMPORARY_FILE)?;
    }
    let file = disk.create(DIR, TEMPORARY_FILE)?;
    let record = encode(record);
    let gap = Bytes::from(vec![0; COPY_STRIDE_BYTES - record.len()]);
    file.append(&[record.clone(), gap, record])?;
    file.sync()?;
    disk.rename(DIR, TEMPORARY_FILE, FILE)?;
    disk.sync_dir(DIR)?;
    Ok(())
}

fn load(disk: &dyn Disk) -> Result<IdentityRecord, LogError> {
    let file = disk.open(DIR, FILE)?;
    let mut reason = String::new();
    for copy in 0..COPIES {
        let start = (copy * COPY_STRIDE_BYTES) as u64;
        let length = file.len().saturating_sub(start).min(COPY_STRIDE_BYTES as u64) as usize;
        let bytes = file.read_at(start.min(file.len()), length, length)?;
        // Check the level first, because a later release may have changed the rest of the record.
        if let Ok(levels) = decode_levels(&mut Reader::new(bytes.clone())) {
            levels.check_supported(Level::LATEST)?;
        }
        match decode(bytes) {
            Ok(record) => return Ok(record),
            Err(error) => reason = error.to_string(),
        }
    }
    Err(LogError::corrupt(format!("{DIR}/{FILE}"), 0, reason))
}

fn encode(record: &IdentityRecord) -> Bytes {
    let mut body = BytesMut::with_capacity(HEAD_BYTES + record.members.len() * MEMBER_BYTES);
    body.put_u128(record.directory.0);
    body.put_u32(record.members.len() as u32);
    for (node, directory) in &record.members {
        body.put_i32(node.0);
        body.put_u128(directory.0);
    }
    let mut out = BytesMut::with_capacity(HEAD_BYTES + body.len() + OWNER_BYTES);
    if record.levels.required == Level::V1 {
        out.put_slice(&MAGIC);
    } else {
        out.put_slice(&LEVELS_MAGIC);
        out.put_u16(record.levels.required.0);
        out.put_u16(record.levels.active.0);
        out.put_u32(crc32c(&out));
    }
    out.put_u32(crc32c(&body));
    out.put_slice(&body);
    if let Some(owner) = record.owner {
        out.put_slice(&OWNER_MAGIC);
        out.put_u32(crc32c(&owner.0.to_be_bytes()));
        out.put_i32(owner.0);
    }
    out.freeze()
}

/// Decodes one copy of the record and ignores the bytes after it.
fn decode(bytes: Bytes) -> Result<IdentityRecord, DecodeError> {
    let mut reader = Reader::new(bytes.clone());
    reader.set_context("identity");
    let levels = decode_levels(&mut reader)?;
    let crc = reader.read_u32()?;
    let body_start = bytes.len() - reader.remaining();
    let directory = DirectoryId(reader.read_u128()?);
    let count = reader.read_u32()? as usize;
    if count > IDENTITY_MEMBERS_MAX {
        return Err(DecodeError::inconsistent("identity file lists too many members"));
    }
    let member = |_| Ok((NodeId(reader.read_i32()?), DirectoryId(reader.read_u128()?)));
    let members = (0..count).map(member).collect::<Result<_, DecodeError>>()?;
    if crc != crc32c(&bytes[body_start..bytes.len() - reader.remaining()]) {
        return Err(DecodeError::inconsistent("identity file has a CRC mismatch"));
    }
    Ok(IdentityRecord { directory, members, owner: decode_owner(reader)?, levels })
}

/// Reads the magic number and the levels that may follow it.
fn decode_levels(reader: &mut Reader) -> Result<StoredLevels, DecodeError> {
    let magic = reader.take(MAGIC.len())?;
    if magic == MAGIC[..] {
        return Ok(StoredLevels::at(Level::V1));
    }
    if magic != LEVELS_MAGIC[..] {
        return Err(DecodeError::inconsistent("identity file has an invalid magic number"));
    }
    let levels = reader.take(4)?;
    if reader.read_u32()? != crc32c_append(crc32c(&magic), &levels) {
        return Err(DecodeError::inconsistent("cluster level in the identity file has a CRC mismatch"));
    }
    let mut levels = Reader::new(levels);
    Ok(StoredLevels { required: Level(levels.read_u16()?), active: Level(levels.read_u16()?) })
}

/// Decodes the optional owner field, which follows the member list.
fn decode_owner(mut reader: Reader) -> Result<Option<NodeId>, DecodeError> {
    let magic = reader.take(reader.remaining().min(OWNER_MAGIC.len()))?;
    // Without an owner field, the list is followed by zero padding or by the end of the file.
    if magic.iter().all(|byte| *byte == 0) {
        return Ok(None);
    }
    if magic != OWNER_MAGIC[..] {
        return Err(DecodeError::inconsistent("identity file has an invalid node id record"));
    }
    let (crc, owner) = (reader.read_u32()?, reader.read_i32()?);
    if crc != crc32c(&owner.to_be_bytes()) {
        return Err(DecodeError::inconsistent("node id record in the identity file has a CRC mismatch"));
    }
    Ok(Some(NodeId(owner)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{MemDisk, UnsyncedPolicy};

    const FRESH: DirectoryId = DirectoryId(7);

    const NODE: NodeId = NodeId(7);

    const LEVEL_1: StoredLevels = StoredLevels::at(Level::V1);

    fn open(disk: &MemDisk, new_directory: u128) -> NodeIdentity {
        open_as(disk, new_directory, NODE).unwrap()
    }

    fn open_as(disk: &MemDisk, new_directory: u128, node: NodeId) -> Result<NodeIdentity, LogError> {
        NodeIdentity::open(Arc::new(disk.clone()), DirectoryId(new_directory), node)
    }

    /// Stores a record in the format that predates the owner field.
    fn store_without_owner(disk: &MemDisk, members: InitialMembers) {
        store(disk, &IdentityRecord { directory: FRESH, members, owner: None, levels: LEVEL_1 }).unwrap();
    }

    fn members(count: usize) -> InitialMembers {
        (0..count).map(|node| (NodeId(node as i32), DirectoryId(u128::MAX - node as u128))).collect()
    }

    #[test]
    fn identity_is_created_once_and_survives_power_failure() {
        let disk = MemDisk::new();
        assert_eq!(open(&disk, 7).directory_id(), FRESH);
        disk.crash(UnsyncedPolicy::Drop);
        let mut identity = open(&disk, 8);
        assert_eq!((identity.directory_id(), identity.initial_members().len()), (FRESH, 0));
        identity.set_initial_members(members(IDENTITY_MEMBERS_MAX), LEVEL_1).unwrap();
        disk.crash(UnsyncedPolicy::Drop);
        let identity = open(&disk, 9);
        assert_eq!(
            (identity.directory_id(), identity.initial_members()),
            (FRESH, &members(IDENTITY_MEMBERS_MAX))
        );
    }

    #[test]
    fn wiped_disk_gets_a_new_identity() {
        let disk = MemDisk::new();
        open(&disk, 7).set_initial_members(members(3), LEVEL_1).unwrap();
        for dir in disk.list_dirs().unwrap() {
            disk.remove_dir(&dir).unwrap();
        }
        let identity = open(&disk, 8);
        assert_eq!((identity.directory_id(), identity.initial_members().len()), (DirectoryId(8), 0));
    }

    #[test]
    fn stale_temporary_file_is_removed_by_the_next_write() {
        let disk = MemDisk::new();
        let mut identity = open(&disk, 7);
        disk.create(DIR, TEMPORARY_FILE).unwrap();
        identity.set_initial_members(members(2), LEVEL_1).unwrap();
        assert_eq!(disk.list(DIR).unwrap(), [FILE]);
        assert_eq!(open(&disk, 8).initial_members(), &members(2));
    }

    #[test]
    fn failed_write_on_full_disk_keeps_the_previous_record() {
        let disk = MemDisk::new();
        let mut identity = open(&disk, 7);
        disk.set_quota(Some(disk.used_bytes()));
        assert!(matches!(identity.set_initial_members(members(3), LEVEL_1), Err(LogError::DiskFull { .. })));
        assert!(identity.initial_members().is_empty());
        disk.set_quota(None);
        assert_eq!(open(&disk, 8).directory_id(), FRESH);
        identity.set_initial_members(members(3), LEVEL_1).unwrap();
    }

    #[test]
    fn one_corrupt_copy_is_tolerated_but_two_are_an_error() {
        let disk = MemDisk::new();
        open(&disk, 7).set_initial_members(members(3), LEVEL_1).unwrap();
        let file = disk.open(DIR, FILE).unwrap();
        for (position, has_valid_copy) in [(20, true), (COPY_STRIDE_BYTES as u64 + 20, false)] {
            file.write_at(position, &[0xff]).unwrap();
            match open_as(&disk, 8, NODE) {
                Ok(identity) => assert!(has_valid_copy && identity.initial_members() == &members(3)),
                Err(error) => {
                    assert!(!has_valid_copy && matches!(error, LogError::Corrupt { .. }), "{error}")
                }
            }
        }
    }

    #[test]
    fn disk_can_be_opened_only_by_its_owner() {
        let disk = MemDisk::new();
        open(&disk, 7);
        let open_error = |disk: &MemDisk| open_as(disk, 8, NodeId(1)).unwrap_err().to_string();
        let expected = "the disk belongs to node 7, but this is node 1; start it as node 7, or give node 1 \
            an empty disk";
        assert_eq!(open_error(&disk), expected);
        open(&disk, 8).set_initial_members(members(3), LEVEL_1).unwrap();
        assert_eq!(open_error(&disk), expected, "also after the initial members are set");
    }

    #[test]
    fn missing_owner_is_taken_from_initial_members_or_from_the_starting_node() {
        let disk = MemDisk::new();
        store_without_owner(&disk, InitialMembers::from([(NodeId(1), DirectoryId(1)), (NODE, FRESH)]));
        assert!(open_as(&disk, 8, NodeId(1)).is_err());
        assert!(open_as(&disk, 8, NODE).is_ok());
        store_without_owner(&disk, members(3));
        disk.set_quota(Some(disk.used_bytes()));
        assert!(open_as(&disk, 8, NODE).is_ok(), "a full disk must not prevent the start");
        disk.set_quota(None);
        assert_eq!(open(&disk, 8).initial_members(), &members(3));
        disk.crash(UnsyncedPolicy::Drop);
        assert!(open_as(&disk, 8, NodeId(1)).is_err(), "the owner must have been stored durably");
    }

    #[test]
    fn levels_are_durable_never_decrease_and_lock_out_release_0_1() {
        let disk = MemDisk::new();
        let magic = || disk.open(DIR, FILE).unwrap().read_at(0, 8, 8).unwrap();
        store_without_owner(&disk, members(IDENTITY_MEMBERS_MAX));
        open(&disk, 7);
        assert_eq!(magic(), MAGIC[..]);
        for levels in [StoredLevels { required: Level::V2, ..LEVEL_1 }, StoredLevels::at(Level::V2)] {
            open(&disk, 8).raise_levels(levels).unwrap();
            disk.crash(UnsyncedPolicy::Drop);
            open(&disk, 8).raise_levels(LEVEL_1).unwrap();
            assert_eq!(read_levels(&disk).unwrap(), Some(levels));
            assert_eq!(magic(), LEVELS_MAGIC[..]);
        }
        let bytes = encode(&IdentityRecord { members: members(1), ..open(&disk, 8).record });
        for bit in 0..bytes.len() * 8 {
            let mut bad = bytes.to_vec();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(decode(Bytes::from(bad)).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn disk_of_later_release_reports_unsupported_level_not_corruption() {
        let disk = MemDisk::new();
        let later = Level(Level::LATEST.0 + 1);
        open(&disk, 7).raise_levels(StoredLevels::at(later)).unwrap();
        // Simulate a later release that uses a different layout after the levels.
        disk.open(DIR, FILE).unwrap().write_at(16, &[0xff; 32]).unwrap();
        let error = open_as(&disk, 8, NODE).unwrap_err();
        assert!(matches!(error, LogError::UnsupportedLevel { required, .. } if required == later), "{error}");
    }

    #[test]
    fn truncated_or_corrupt_record_fails_to_decode() {
        let record =
            IdentityRecord { directory: FRESH, members: members(3), owner: Some(NODE), levels: LEVEL_1 };
        let bytes = encode(&record);
        assert_eq!(decode(bytes.clone()), Ok(record.clone()));
        let without_owner = bytes.len() - OWNER_BYTES;
        // The magic numbers and CRCs pin the on-disk format.
        assert_eq!(bytes[..12], *b"CHRIDEN1\xedF3!");
        assert_eq!(bytes[without_owner..], *b"CHRIOWN1\x9c\xad/,\x00\x00\x00\x07");
        assert_eq!(decode(bytes.slice(..without_owner)), Ok(IdentityRecord { owner: None, ..record }));
        for length in (0..bytes.len()).filter(|length| *length != without_owner) {
            assert!(decode(bytes.slice(..length)).is_err(), "cut at {length}");
        }
        for bit in 0..bytes.len() * 8 {
            let mut bad = bytes.to_vec();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(decode(Bytes::from(bad)).is_err(), "bit {bit}");
        }
    }
}
