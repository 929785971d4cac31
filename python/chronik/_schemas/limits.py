"""The bounds of the Schema Registry client."""

# The maximum number of schemas that one schema refers to, directly or indirectly.
REFERENCES_MAX = 1_000
# How many parsed schemas the process keeps, and how many ids one decoder keeps.
PARSED_SCHEMAS_MAX = 64
DECODER_IDS_MAX = 1_024
# The first delay before a request is repeated. It doubles up to the maximum.
RETRY_SECONDS = 0.1
RETRY_SECONDS_MAX = 1.0

# The maximum size of an export, which is held in memory, and the size of the reads from its file.
EXPORT_BYTES_MAX = 256 << 20
EXPORT_CHUNK_BYTES = 1 << 20
# The maximum size of a registration, in the registries of chronik and Confluent.
REQUEST_BYTES_MAX = 1 << 20
# The maximum size of a subject with its context, and of the name of a reference, in chronik's registry.
NAME_BYTES_MAX = 1_024
# A list with at least this many entries may be one page of several.
PAGE_ITEMS = 100
# The maximum number of subjects of a registry, and of versions of a subject.
LIST_ITEMS_MAX = 1_000_000
# The maximum number of conflicts that an exception names.
NAMED_MAX = 5
INTERRUPT_POLL_SECONDS = 0.2
