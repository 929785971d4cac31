"""The timeouts and buffer sizes of the client."""

# How long one broker may be silent before another is asked.
RESPONSE_TIMEOUT_SECONDS = 10.0
# The timeout for information that the caller can do without.
BEST_EFFORT_SECONDS = 2.0
# How long a new topic may take to appear in the metadata.
TOPIC_CREATION_SECONDS = 3.0
BACKOFF_SECONDS_MIN = 0.02
BACKOFF_SECONDS_MAX = 1.0
# How often a consumer looks for new partitions.
METADATA_REFRESH_SECONDS = 5.0

# Half of what Kafka allows a batch by default.
BATCH_BYTES = 512 << 10
# What a producer holds before it sends.
PENDING_BYTES_MAX = 2 << 20
FETCH_WAIT_MS = 500
FETCH_BYTES = 8 << 20
FETCH_PARTITION_BYTES = 1 << 20
# What is read to check whether only transaction markers remain; more than 800 of them fit.
MARKER_FETCH_BYTES = 64 << 10
# How often a wait for an in-process response lets signal handlers run, and other greenlets under gevent or eventlet.
WAIT_SLICE_MS = 20
GREEN_WAIT_SLICE_MS = 1
# Kafka allows no fewer, and more would let a broker keep the client busy for minutes.
SCRAM_ITERATIONS = range(4096, 1_000_001)
