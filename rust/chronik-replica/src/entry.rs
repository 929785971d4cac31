//! Converts between Raft entries and log entries, and defines the control entries of this crate.
//!
//! The `context` field of a Raft entry marks it as a control entry or a membership change. An unmarked entry
//! is a no-op if it has no data, and exactly one record batch otherwise. Membership changes are passed to
//! Raft as normal entries, because Raft would decode a configuration change with its protobuf codec, which is
//! not safe for bytes from the network.
//!
//! Control entries carry the decisions that must be the same on every replica: a new log start offset, the
//! time by which producers expire, a compaction plan, or a restart of the log checksum. Applying an entry
//! therefore never reads a clock.

use bytes::{BufMut, Bytes, BytesMut};
use chronik_log::compaction::CompactionPlan;
use chronik_log::{Entry as LogEntry, EntryKind, Index, Term};
use chronik_wire::codec::{DecodeError, Reader, put_varlong};
use chronik_wire::types::Offset;
use raft::eraftpb::Entry;

use crate::compaction::{TombstoneMark, decode_plan, encode_plan};
use crate::members::MemberChange;

const CONTROL_MARK: &[u8] = b"c";
const MEMBER_CHANGE_MARK: &[u8] = b"m";
const LOG_START: u8 = 1;
const PRODUCER_CLOCK: u8 = 2;
const COMPACT: u8 = 3;
const RESTART_CHECKSUM: u8 = 4;
const WRITE_TIME: u8 = 5;
const EXPIRE_PRODUCERS: u8 = 6;
const COMPACTED: u8 = 7;

pub(crate) fn is_control(entry: &Entry) -> bool {
    entry.context.as_ref() == CONTROL_MARK
}

/// Marks a Raft entry as a control entry.
pub(crate) fn mark_control(entry: &mut Entry) {
    entry.context = Bytes::from_static(CONTROL_MARK);
}

/// Whether a Raft entry is a membership change.
pub(crate) fn is_member_change(entry: &Entry) -> bool {
    entry.context.as_ref() == MEMBER_CHANGE_MARK
}

/// Marks a Raft entry as a membership change.
pub(crate) fn mark_member_change(entry: &mut Entry) {
    entry.context = Bytes::from_static(MEMBER_CHANGE_MARK);
}

/// Returns the offset of the first record, if the entry is a record batch.
pub(crate) fn base_offset(entry: &Entry) -> Option<Offset> {
    let bytes = entry.data.first_chunk().filter(|_| entry.context.is_empty())?;
    Some(Offset(i64::from_be_bytes(*bytes)))
}

/// Converts a Raft entry to a log entry without copying its data.
pub(crate) fn to_log_entry(entry: &Entry) -> LogEntry {
    let kind = match entry {
        entry if is_member_change(entry) => EntryKind::ConfigChange,
        entry if is_control(entry) => EntryKind::Control,
        entry if entry.data.is_empty() => EntryKind::Noop,
        _ => EntryKind::Batch,
    };
    LogEntry::new(Index(entry.index), Term(entry.term), kind, entry.data.clone())
}

/// Converts a log entry to a Raft entry without copying its data.
pub(crate) fn to_raft_entry(entry: LogEntry) -> Entry {
    let mut out = Entry { index: entry.index.0, term: entry.term.0, data: entry.data, ..Entry::default() };
    match entry.kind {
        EntryKind::Noop | EntryKind::Batch => {}
        EntryKind::Control => mark_control(&mut out),
        EntryKind::ConfigChange => mark_member_change(&mut out),
    }
    out
}

/// The content of a control entry: a decision of the leader that every replica applies at the same index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Control {
    /// Moves the log start offset. Records below it are no longer readable and may be deleted.
    LogStart(Offset),
    /// Advances the clock by which producer state expires.
    ProducerClock {
        /// The leader's wall-clock time, in milliseconds.
        now_ms: i64,
        /// Producers that were last used before this wall-clock time are removed.
        forget_before_ms: i64,
    },
    /// Removes up to `count` producers that were last used before this wall-clock time.
    ExpireProducers { before_ms: i64, count: u16 },
    /// Starts a compaction.
    Compact {
        /// How far to compact, and which tombstones to remove.
        plan: CompactionPlan,
        /// The leader's wall-clock time, in milliseconds.
        now_ms: i64,
    },
    /// Begins the retention period of tombstones, because the replicas have compacted them.
    Compacted(TombstoneMark),
    /// Resets the log checksum to zero on all replicas, because one of them does not know its checksum.
    RestartChecksum,
    /// Records that the offsets `below` were written by the wall-clock time `now_ms`.
    WriteTime { below: Offset, now_ms: i64 },
}

impl Control {
    /// Encodes the control entry as the data of a Raft entry.
    pub(crate) fn encode(self) -> Bytes {
        let mut out = BytesMut::with_capacity(24);
        match self {
            Control::LogStart(offset) => {
                out.put_u8(LOG_START);
                put_varlong(&mut out, offset.0);
            }
            Control::ProducerClock { now_ms, forget_before_ms } => {
                out.put_u8(PRODUCER_CLOCK);
                put_varlong(&mut out, now_ms);
                put_varlong(&mut out, forget_before_ms);
            }
            Control::Compact { plan, now_ms } => {
                out.put_u8(COMPACT);
                encode_plan(&plan, &mut out);
                put_varlong(&mut out, now_ms);
            }
            Control::Compacted(mark) => {
                out.put_u8(COMPACTED);
                mark.encode(&mut out);
            }
            Control::RestartChecksum => out.put_u8(RESTART_CHECKSUM),
            Control::ExpireProducers { before_ms, count } => {
                out.put_u8(EXPIRE_PRODUCERS);
                put_varlong(&mut out, before_ms);
                out.put_u16(count);
            }
            Control::WriteTime { below, now_ms } => {
                out.put_u8(WRITE_TIME);
                put_varlong(&mut out, below.0);
                put_varlong(&mut out, now_ms);
            }
        }
        out.freeze()
    }

    /// Decodes the data of a control entry. An unknown kind is an error that stops the replica, because
    /// skipping the entry would make the replicas' states differ.
    pub(crate) fn decode(data: Bytes) -> Result<Control, DecodeError> {
        let mut reader = Reader::new(data);
        reader.set_context("control entry");
        let control = match reader.read_u8()? {
            LOG_START => Control::LogStart(Offset(reader.read_varlong()?)),
            PRODUCER_CLOCK => Control::ProducerClock {
                now_ms: reader.read_varlong()?,
                forget_before_ms: reader.read_varlong()?,
            },
            COMPACT => Control::Compact { plan: decode_plan(&mut reader)?, now_ms: reader.read_varlong()? },
            COMPACTED => Control::Compacted(TombstoneMark::decode(&mut reader)?),
            RESTART_CHECKSUM => Control::RestartChecksum,
            EXPIRE_PRODUCERS => {
                Control::ExpireProducers { before_ms: reader.read_varlong()?, count: reader.read_u16()? }
            }
            WRITE_TIME => {
                Control::WriteTime { below: Offset(reader.read_varlong()?), now_ms: reader.read_varlong()? }
            }
            other => return Err(DecodeError::unknown("control entry", other)),
        };
        reader.finish()?;
        Ok(control)
    }
}

/// Describes an entry that is not a record batch, for tools that dump a log.
///
/// # Errors
/// The entry's data cannot be decoded.
pub fn describe_entry(entry: &LogEntry) -> Result<String, DecodeError> {
    let data = entry.data.clone();
    Ok(match entry.kind {
        EntryKind::Noop => "no-op entry of a new leader".to_owned(),
        EntryKind::ConfigChange => format!("{:?}", MemberChange::decode(data)?),
        EntryKind::Control => format!("{:?}", Control::decode(data)?),
        EntryKind::Batch => "a record batch".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_entries_round_trip() {
        let clock = Control::ProducerClock { now_ms: 1_700_000_000_000, forget_before_ms: -1 };
        let plan = CompactionPlan { up_to: Offset(90), tombstones_below: Offset(7), file_bytes: 1 << 20 };
        let compact = Control::Compact { plan, now_ms: 1_700_000_000_000 };
        let compacted = Control::Compacted(TombstoneMark { below: Offset(90), since_ms: 1_700_000_000_000 });
        for control in [Control::LogStart(Offset(12)), clock, compact, compacted, Control::RestartChecksum] {
            assert_eq!(Control::decode(control.encode()), Ok(control));
        }
        assert_eq!(compact.encode(), b"\x03\xb4\x01\x0e\x80\x80@\x80\xa0\xab\xfe\xf9b"[..]);
        assert!(Control::decode(Bytes::from_static(&[9])).is_err());
        assert!(Control::decode(Bytes::new()).is_err());
    }

    #[test]
    fn entries_without_records_are_described() {
        let entry = |kind, data| describe_entry(&LogEntry::new(Index(1), Term(1), kind, data));
        let log_start = Control::LogStart(Offset(12));
        assert_eq!(entry(EntryKind::Control, log_start.encode()).unwrap(), "LogStart(Offset(12))");
        assert_eq!(entry(EntryKind::Noop, Bytes::new()).unwrap(), "no-op entry of a new leader");
        assert!(entry(EntryKind::ConfigChange, Bytes::from_static(&[9])).is_err());
    }
}
