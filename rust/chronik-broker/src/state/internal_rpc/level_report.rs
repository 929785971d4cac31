//! The report in which a node advertises its supported and stored cluster levels to its peers (see
//! `cluster::levels`).
//!
//! The report is appended to `Heartbeat` and `VoterStatusReply` messages. Release 0.1 ignores these trailing
//! bytes and sends none, so the report can be exchanged at every level.

use bytes::BufMut;
use chronik_log::StoredLevels;
use chronik_metadata::codec::Coded;
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::level::{Level, LevelSupport};
use chronik_wire::types::DirectoryId;

/// The levels that a node supports and has stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LevelReport {
    /// The release of the node's binary and the levels that it supports.
    pub support: LevelSupport,
    /// The levels that are durable on the node's disk: the required one, which a binary must support to open
    /// the disk, and the active one, whose formats the node writes.
    pub stored: StoredLevels,
    /// The first disk in the list of initial members, which identifies the cluster. Zero before the
    /// bootstrap.
    pub origin: DirectoryId,
}

impl LevelReport {
    /// The report that is assumed for a node that sends none.
    pub const RELEASE_0_1: LevelReport = LevelReport {
        support: LevelSupport::RELEASE_0_1,
        stored: StoredLevels::at(Level::V1),
        origin: DirectoryId(0),
    };

    pub(super) fn put(&self, out: &mut Vec<u8>) {
        self.support.put(out);
        out.put_u16(self.stored.required.0);
        out.put_u16(self.stored.active.0);
        out.put_u128(self.origin.0);
    }

    /// Reads the report at the end of a message, if there is one.
    pub(super) fn read_from_message_end(reader: &mut Reader) -> Result<Option<LevelReport>, DecodeError> {
        if reader.remaining() == 0 {
            return Ok(None);
        }
        reader.set_context("level report");
        Ok(Some(LevelReport {
            support: LevelSupport::get(reader)?,
            stored: StoredLevels { required: Level(reader.read_u16()?), active: Level(reader.read_u16()?) },
            origin: DirectoryId(reader.read_u128()?),
        }))
    }
}
