"""The timeouts and buffer sizes of the client."""

# How long the client waits for one broker's response before it retries or tries another broker.
RESPONSE_TIMEOUT_SECONDS = 10.0
# The timeout for information that the caller can do without. It is also the margin by which the client waits longer
# than a request allows the broker to wait.
BEST_EFFORT_SECONDS = 2.0
# How long a new topic may take to appear in the metadata.
TOPIC_CREATION_SECONDS = 3.0
BACKOFF_SECONDS_MIN = 0.02
BACKOFF_SECONDS_MAX = 1.0
# How often a consumer refreshes its metadata to find new partitions.
METADATA_REFRESH_SECONDS = 5.0

# The target size of a batch: about half of Kafka's default `max.message.bytes`.
BATCH_BYTES = 512 << 10
# How many bytes a producer buffers before it flushes.
PENDING_BYTES_MAX = 2 << 20
# The maximum number of ACLs in one CreateAcls request.
ACLS_PER_REQUEST = 500
FETCH_WAIT_MS = 500
# The default of `chronik.fetch.follower.max.wait.ms`.
GATE_WAIT_MS = 5_000
FETCH_BYTES = 8 << 20
FETCH_PARTITION_BYTES = 1 << 20
# How often a read continues after it has reached the end that a Fetch reported, before it looks up the latest offset.
END_FETCHES_MAX = 3
# The fetch size for checking whether only markers and aborted records remain. More than 800 markers fit.
MARKER_FETCH_BYTES = 64 << 10
# How often a wait for an in-process response pauses so that signal handlers can run. The second value applies under
# gevent or eventlet, where other greenlets must run too.
WAIT_SLICE_MS = 20
GREEN_WAIT_SLICE_MS = 1
# The accepted SCRAM iteration counts. The minimum is Kafka's, and the maximum prevents a broker from keeping the client
# busy for minutes.
SCRAM_ITERATIONS = range(4096, 1_000_001)
