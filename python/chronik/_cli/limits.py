"""The timeouts and buffer sizes of the commands. Those of the Kafka client are in ``_kafka.limits``."""

# The default of --timeout: how long a command retries without making progress.
TIMEOUT_SECONDS = 30.0
TIMEOUT_SECONDS_MAX = 86_400.0
# How long shell completion waits for each response.
COMPLETION_SECONDS = 2.0
WATCH_SECONDS = 1.0
# No progress bar is shown for work that finishes sooner.
PROGRESS_DELAY_SECONDS = 0.5
PROGRESS_REDRAW_SECONDS = 0.1

# The default and the maximum of --concurrency in `chronik schemas export` and `import`.
TRANSFER_REQUESTS = 8
TRANSFER_REQUESTS_MAX = 64
# The interval between their progress messages if standard error is not a terminal.
TRANSFER_NOTICE_SECONDS = 5.0

# `chronik cluster compare` prints one line for a setting that differs in the same way in more topics than this.
COMPARE_TOPICS_NAMED_MAX = 3
# The size of the largest file that `chronik acls import` reads.
ACL_FILE_BYTES_MAX = 64 << 20

HTTP_BODY_BYTES_MAX = 1 << 20
REGISTRY_BODY_BYTES_MAX = 64 << 20
# How long `consume` reports the same error for a schema that it could not fetch, before it requests the schema again.
SCHEMA_RETRY_SECONDS = 10.0

# Keys, values and header values are truncated to this size in a terminal and with --verbose, but never with --json.
SHOWN_BYTES_MAX = 4096
