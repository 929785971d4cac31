//! Limits on the sizes of input lines, anomaly reports and timelines.

/// The maximum length of a line in a history file. The longest lines are dumps of a whole partition.
pub const LINE_BYTES_MAX: usize = 256 << 20;

/// The maximum number of anomalies per rule that are stored with an explanation. Further anomalies are only
/// counted.
pub const ANOMALIES_KEPT_PER_RULE: usize = 20;

/// The maximum number of events that one anomaly cites.
pub const EVENTS_PER_ANOMALY_MAX: usize = 8;

/// The maximum number of records or values in the description of one event.
pub const RECORDS_DESCRIBED_MAX: usize = 4;

/// The maximum number of characters of a value in the description of an event.
pub const VALUE_CHARACTERS_DESCRIBED_MAX: usize = 40;

/// The maximum number of operations on one timeline, across all histories. Operations that an anomaly cites
/// do not count.
pub const TIMELINE_OPERATIONS_MAX: usize = 24_000;

/// The maximum number of faults, phases and leader changes that one history adds to a timeline.
pub const TIMELINE_CHANGES_MAX: usize = 10_000;

/// When a timeline is sampled, operations within this time of an event that an anomaly cites get a separate
/// share of [`TIMELINE_OPERATIONS_MAX`].
pub const TIMELINE_AROUND_ANOMALY_NS: u64 = 50_000_000;

/// How much older than two round trips the watermarks of a continuing fetch may be (P3). A node's clock counts whole
/// milliseconds, which can add one.
pub const CONTINUATION_SLACK_NS: u64 = 251_000_000;
