"""The size limits for input files."""

READ_BYTES = 256 << 10
# The maximum size of a record in bytes, and of a line or of one JSON value in characters. It is below the brokers'
# default request limit of 100 MiB.
RECORD_BYTES_MAX = 90 << 20
# How much of a console's export is sorted by offset at a time. Data counts at its size in Base64.
SORTED_BYTES_MAX = 128 << 20
# How much of the first line is examined to recognize a header row.
HEADER_ROW_BYTES_MAX = 4096
