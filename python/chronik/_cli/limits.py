"""The bounds of every wait and buffer of the commands."""

# How long a command goes on without getting anywhere, unless --timeout says otherwise.
TIMEOUT_SECONDS = 30.0
TIMEOUT_SECONDS_MAX = 86_400.0
# How long one broker may be silent before another is asked.
ANSWER_SECONDS = 10.0
# How long a figure is tried for that a table can do without.
OPTIONAL_SECONDS = 2.0
# How long the Tab key waits for each answer of a broker.
COMPLETION_SECONDS = 2.0
# How long a new topic may take to appear in the metadata.
CREATION_SECONDS = 3.0
BACKOFF_SECONDS_MIN = 0.02
BACKOFF_SECONDS_MAX = 1.0
# How often a consumer looks for new partitions.
METADATA_SECONDS = 5.0
WATCH_SECONDS = 1.0
# Work that is over sooner shows no progress bar.
PROGRESS_DELAY_SECONDS = 0.5
PROGRESS_REDRAW_SECONDS = 0.1

READ_BYTES = 256 << 10
# Also of a line, in characters; it leaves room in the 100 MiB that brokers allow a request.
RECORD_BYTES_MAX = 90 << 20
# Half of what Kafka allows a batch by default.
BATCH_BYTES = 512 << 10
# What a producer holds before it sends.
PENDING_BYTES_MAX = 2 << 20
FETCH_WAIT_MS = 500
FETCH_BYTES = 8 << 20
FETCH_PARTITION_BYTES = 1 << 20
HTTP_BODY_BYTES_MAX = 1 << 20
# Kafka allows no fewer, and more would let a broker keep the client busy for minutes.
SCRAM_ITERATIONS = range(4096, 1_000_001)

# What a terminal is shown of a key or a value.
SHOWN_BYTES_MAX = 4096
# Of each list of `chronik cluster` in a terminal.
SHOWN_ROWS_MAX = 10
