//! Entries as raft carries them and as the log keeps them, and the control entries of this crate.
//!
//! A raft entry without data is a new leader's no-op, one whose context is the control mark is a control entry, one
//! with the members mark changes who belongs to the group, every other is exactly one record batch. Raft itself never
//! sees a change of members as one: it would read it with a codec that is not fit for bytes from elsewhere. Control
//! entries are how facts that must be the same on every replica enter the state: a new log start, the time that
//! producers are aged by, a decision to compact. Apply never looks at a clock.

use bytes::{BufMut, Bytes, BytesMut};
use chronik_log::compaction::CompactionPlan;
use chronik_log::{Entry as LogEntry, EntryKind, Index, Term};
use chronik_wire::codec::{DecodeError, Reader, put_varlong};
use chronik_wire::types::Offset;
use raft::eraftpb::Entry;

use crate::compaction::{decode_plan, encode_plan};
use crate::members::MemberChange;

const CONTROL_MARK: &[u8] = b"c";
const MEMBER_CHANGE_MARK: &[u8] = b"m";
const LOG_START: u8 = 1;
const PRODUCER_CLOCK: u8 = 2;
const COMPACT: u8 = 3;
const RESTART_CHECKSUM: u8 = 4;

/// Whether a raft entry is a control entry.
pub(crate) fn is_control(entry: &Entry) -> bool {
    entry.context.as_ref() == CONTROL_MARK
}

/// Makes a raft entry a control entry.
pub(crate) fn mark_control(entry: &mut Entry) {
    entry.context = Bytes::from_static(CONTROL_MARK);
}

/// Whether a raft entry changes the members of the group.
pub(crate) fn is_member_change(entry: &Entry) -> bool {
    entry.context.as_ref() == MEMBER_CHANGE_MARK
}

/// Makes a raft entry a change of members.
pub(crate) fn mark_member_change(entry: &mut Entry) {
    entry.context = Bytes::from_static(MEMBER_CHANGE_MARK);
}

/// The offset of the first record, if the entry is a batch.
pub(crate) fn base_offset(entry: &Entry) -> Option<Offset> {
    let bytes = entry.data.first_chunk().filter(|_| entry.context.is_empty())?;
    Some(Offset(i64::from_be_bytes(*bytes)))
}

/// A raft entry as the log keeps it. Shares the bytes.
pub(crate) fn to_log(entry: &Entry) -> LogEntry {
    let kind = match entry {
        entry if is_member_change(entry) => EntryKind::ConfigChange,
        entry if is_control(entry) => EntryKind::Control,
        entry if entry.data.is_empty() => EntryKind::Noop,
        _ => EntryKind::Batch,
    };
    LogEntry::new(Index(entry.index), Term(entry.term), kind, entry.data.clone())
}

/// A log entry as raft wants it. Shares the bytes.
pub(crate) fn to_raft(entry: LogEntry) -> Entry {
    let mut out = Entry { index: entry.index.0, term: entry.term.0, data: entry.data, ..Entry::default() };
    match entry.kind {
        EntryKind::Noop | EntryKind::Batch => {}
        EntryKind::Control => mark_control(&mut out),
        EntryKind::ConfigChange => mark_member_change(&mut out),
    }
    out
}

/// A fact every replica learns at the same index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Control {
    /// Records below this offset may be dropped and are no longer readable.
    LogStart(Offset),
    /// The leader's wall clock, and the time before which unused producers are forgotten, in milliseconds.
    ProducerClock {
        /// Now.
        now_ms: i64,
        /// Producers last used before this are forgotten.
        forget_before_ms: i64,
    },
    /// The log is to be compacted.
    Compact {
        /// How far, and which tombstones go.
        plan: CompactionPlan,
        /// The leader's wall clock, in milliseconds: what was compacted now may be forgotten in time.
        now_ms: i64,
    },
    /// The log checksum begins again from zero, because a replica does not know it. Requires level 2.
    RestartChecksum,
}

impl Control {
    /// The entry's data.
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
            Control::RestartChecksum => out.put_u8(RESTART_CHECKSUM),
        }
        out.freeze()
    }

    /// Reads an entry's data. An unknown control entry stops the replica: to skip it would let replicas differ.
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
            RESTART_CHECKSUM => Control::RestartChecksum,
            other => return Err(DecodeError::unknown("control entry", other)),
        };
        reader.finish()?;
        Ok(control)
    }
}

/// What an entry says that is no batch, for people who look into a log.
///
/// # Errors
/// Its data does not decode.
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
        for control in [Control::LogStart(Offset(12)), clock, compact, Control::RestartChecksum] {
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
