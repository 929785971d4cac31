"""The bounds of the Schema Registry client."""

# The maximum number of schemas that one schema refers to, directly or indirectly.
REFERENCES_MAX = 1_000
# How many parsed schemas the process keeps, and how many ids one decoder keeps.
PARSED_SCHEMAS_MAX = 64
DECODER_IDS_MAX = 1_024
# The delay before a request is repeated after a 5xx response.
RETRY_SECONDS = 0.1
