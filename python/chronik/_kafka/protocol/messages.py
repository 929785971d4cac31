"""The type of requests and responses, and the special values of their fields."""

from typing import Any

# A request or response structure as the extension module represents it, keyed by Kafka's field names in snake case. The
# commands use the same type for their output rows.
FieldDict = dict[str, Any]

# The timestamps with which ListOffsets requests the end and the start of a log.
LATEST = -1
EARLIEST = -2
# The isolation levels of Fetch and ListOffsets.
READ_UNCOMMITTED = 0
READ_COMMITTED = 1
