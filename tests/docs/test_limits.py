"""The values in docs/reference/limits.md and rust/LIMITS.md are those of the constants in the Rust source."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
UNITS = {"": 1, "bytes": 1, "ms": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30}

# Maps each row of the pages to the location of a `limits.rs` (`crate` or `crate/module`) and an expression over its
# constants.
ROWS = {
    "Nodes": "metadata BROKERS_MAX",
    "Named listeners of a node": "metadata LISTENERS_PER_BROKER_MAX",
    "Topics": "metadata TOPICS_MAX",
    "Partitions": "metadata PARTITIONS_MAX",
    "Distinct replica sets in [pending deletions](../docs/operating/recovery.md#pending-deletion)": (
        "metadata PENDING_QUORUMS_MAX"
    ),
    "Partitions of a topic": "metadata PARTITIONS_PER_TOPIC_MAX",
    "Replicas of a partition": "metadata REPLICAS_MAX",
    "Topic name": "metadata TOPIC_NAME_BYTES_MAX",
    "Overrides of one topic, broker or group": "metadata CONFIGS_PER_RESOURCE_MAX",
    "Configuration value": "metadata CONFIG_VALUE_BYTES_MAX",
    "Groups with overrides": "metadata CONFIGURED_GROUPS_MAX",
    "ACLs": "metadata ACLS_MAX",
    "Entities with quotas": "metadata QUOTA_ENTITIES_MAX",
    "SCRAM credentials": "metadata SCRAM_CREDENTIALS_MAX",
    "Delegation tokens": "metadata DELEGATION_TOKENS_MAX",
    "Principals of a delegation token together": "metadata DELEGATION_TOKEN_PRINCIPAL_BYTES_MAX",
    "Client connections of a process": "node CONNECTIONS_MAX",
    "HTTP connections of the web UI or metrics port": "node HTTP_CONNECTIONS_MAX",
    "HTTP connections of a Schema Registry port": "node REGISTRY_CONNECTIONS_MAX",
    "Request bodies that an HTTP port holds": "http BODIES_BYTES_MAX",
    "Request bodies of one client": "http BODIES_BYTES_PER_CLIENT_MAX",
    "Unsent responses of an HTTP port": "http RESPONSES_BYTES_MAX",
    "Unsent responses of one client": "http RESPONSES_BYTES_PER_CLIENT_MAX",
    "HTTP body or response that these limits do not count": "http UNCOUNTED_BYTES_MAX",
    "Request before authentication": "wire MAX_SASL_FRAME_BYTES",
    "Produce requests and commits in flight on a connection": "transport REQUESTS_EXECUTING_MAX",
    "Partitions in a request": "broker REQUEST_PARTITIONS_MAX",
    "Partitions in a fetch or fetch session": "broker FETCH_PARTITIONS_MAX",
    "Topics in a metadata request": "broker METADATA_TOPICS_MAX",
    "Groups in a request": "broker REQUEST_GROUPS_MAX",
    "Items in an admin request": "metadata ITEMS_PER_COMMAND_MAX",
    "Changes in an admin request together": "metadata COMMAND_BYTES_MAX",
    "String in an admin request": "wire STRING_BYTES_MAX",
    "Records in a fetch response": "broker FETCH_RESPONSE_BYTES_MAX",
    "Fetch sessions of a shard": "broker FETCH_SESSIONS_MAX",
    "Wait of a fetch": "broker FETCH_WAIT_MS_MAX",
    "Timeout of a produce or admin request": "broker REQUEST_TIMEOUT_MS_MAX",
    "Wait for a coordinator": "broker COORDINATOR_REPLY_MS",
    "Message between nodes": "transport PEER_FRAME_BYTES_MAX",
    "Queued bytes from which a connection counts as full": "transport PEER_CONGESTED_BYTES",
    "Queue of a connection": "transport PEER_QUEUE_BYTES_MAX",
    "Reserve in that queue for quiet partitions": "transport LIGHT_FLOWS_RESERVE_BYTES",
    "Connections that the shards of a node open to its peers": "node PEER_LANES_MAX",
    "Record batch, whatever `max.message.bytes` allows": "broker BATCH_BYTES_MAX",
    "Decompressed batch": "wire MAX_STREAMED_BYTES",
    "Decompressed record in a topic with schema validation": "wire MAX_DECOMPRESSED_BYTES",
    "Segment": "log SEGMENT_BYTES_MAX",
    "Idempotent producers": "replica PRODUCERS_MAX",
    "Open transactions": "replica OPEN_TRANSACTIONS_MAX",
    "Aborted transactions in the retained log": "replica ABORTED_TRANSACTIONS_MAX",
    "Groups of a coordinator": "coordinator/groups GROUPS_MAX",
    "Group id": "coordinator/groups NAME_BYTES_MAX",
    "Client id, instance id or rack of a member": "coordinator/groups CLIENT_BYTES_MAX",
    "Subscription of a member": "coordinator/groups MEMBER_METADATA_BYTES_MAX",
    "Protocols of a classic member": "coordinator/groups PROTOCOLS_PER_MEMBER_MAX",
    "Subscriptions of a classic group": "coordinator/groups GROUP_METADATA_BYTES_MAX",
    "Stored members and assignments of a classic group": "coordinator/groups RECORD_BYTES_MAX",
    "Offsets of a group": "coordinator/groups OFFSETS_PER_GROUP_MAX",
    "Open transactions with offsets of a group": "coordinator/groups OPEN_TRANSACTIONS_PER_GROUP_MAX",
    "Subtopologies of a streams group": "coordinator/groups SUBTOPOLOGIES_MAX",
    "Tasks of a streams group": "coordinator/groups TASKS_PER_GROUP_MAX",
    "Transactional ids of a coordinator": "coordinator/transactions TRANSACTIONAL_IDS_MAX",
    "Transactional id": "coordinator/transactions TRANSACTIONAL_ID_BYTES_MAX",
    "Partitions of a transaction": "coordinator/transactions PARTITIONS_PER_TRANSACTION_MAX",
    "Topic names of a transaction, counted per partition": "coordinator/transactions PARTITIONS_BYTES_MAX",
    "Share-partitions of a coordinator": "coordinator/share SHARE_PARTITIONS_MAX",
    "Ranges of delivery states in a share-partition": "coordinator/share RUNS_MAX",
    "Share sessions of a node": "broker SHARE_SESSIONS_MAX",
    "Partitions of a share session": "broker SHARE_SESSION_PARTITIONS_MAX",
    "Overrides, ACLs, quotas, credentials and tokens together": "metadata SETTINGS_BYTES_MAX",
    "State of a coordinator": "coordinator STATE_BYTES_MAX",
    "State of a coordinator, for running applications": "coordinator STATE_BYTES_MAX * EXISTING_STATE_FACTOR",
    "Stored snapshot": "wire MAX_STORED_STATE_BYTES",
    "Snapshot chunk": "replica SNAPSHOT_CHUNK_BYTES_MAX",
    "Snapshots that a shard sends at a time, and that it receives": "replica SNAPSHOT_TRANSFER_BYTES_MAX",
    "Body of a registry request": "registry BODY_BYTES_MAX",
    "Query parameters of a registry request": "registry PARAMETERS_MAX",
    "Stored version of a subject, as JSON": "coordinator/registry RECORD_BYTES_MAX",
    "All versions and settings together, as JSON": "coordinator/registry STATE_BYTES_MAX",
    "Subject with its context": "coordinator/registry SUBJECT_BYTES_MAX",
    "Schemas that a schema refers to, directly or indirectly": "coordinator/registry DEPENDENCIES_MAX",
    "Size of those schemas together": "coordinator/registry DEPENDENCY_BYTES_MAX",
    "Name, namespace or id of an associated topic": "registry RESOURCE_NAME_BYTES_MAX",
    "Wait of a registry request for a majority": "registry REQUEST_TIMEOUT_MS",
    "Parsed schemas that a node caches, with their compiled patterns": "broker PARSED_SCHEMA_BYTES_MAX",
    "Parsed references that a node caches for further schemas": "schema MAX_CACHED_IMPORT_BYTES",
    "Whole registry request, including its check and its waits": "http REGISTRY_TIMEOUT_MS",
    "Requests that a registry port runs at a time, except reads of one schema or setting": "http WORKERS_MAX",
    "Concurrent registry requests of one client": "http WORKERS_PER_CLIENT_MAX",
    "Concurrent registry requests of one client for the subjects of one topic": "http WORKERS_PER_TOPIC_MAX",
    "Batches that a shard validates concurrently, per queue": "broker VALIDATIONS_MAX",
    "Batches of one topic that a shard validates concurrently": "broker VALIDATIONS_PER_TOPIC_MAX",
    "Imported id": "coordinator/registry UNRESERVED_ID_MAX",
    "Contexts, including deleted ones": "coordinator/registry UNRESERVED_CONTEXTS_MAX",
    "Size of the registry up to which any topic may grow": "coordinator/registry UNRESERVED_BYTES_MAX",
    "Versions, settings and associations of a topic, in a registry of 48 MiB or more": (
        "coordinator/registry SMALL_TOPIC_BYTES_MAX"
    ),
    "Steps of a compatibility check": "schema MAX_COMPARISON_STEPS",
    "Nesting that a compatibility check follows": "schema MAX_COMPARISON_DEPTH",
    "Incompatibilities reported by a check": "schema MAX_INCOMPATIBILITIES",
    "Values in a record": "schema MAX_RECORD_VALUES",
    "Precision of an Avro decimal": "schema MAX_AVRO_DECIMAL_DIGITS",
    "Nesting of JSON text": "schema MAX_JSON_DEPTH",
    "Nesting of a record": "schema MAX_RECORD_DEPTH",
    "Avro name with its namespace": "schema MAX_AVRO_NAME_BYTES",
    "Values in the defaults of an Avro schema, expanded": "schema MAX_AVRO_DEFAULT_STEPS",
    "Values in an Avro record per byte, after the first 1,000": "schema MAX_AVRO_VALUES_PER_BYTE",
    "Declarations of a Protobuf schema with its imports": "schema MAX_PROTOBUF_DECLARATIONS",
    "Extension fields of a Protobuf schema with its imports": "schema MAX_PROTOBUF_EXTENSIONS",
    "Files that a Protobuf schema imports": "schema MAX_PROTOBUF_FILES",
    "Nesting of Protobuf imports, options and package names": "schema MAX_PROTOBUF_DEPTH",
    "Nesting of Protobuf messages": "schema MAX_PROTOBUF_DEPTH - 1",
    "Full Protobuf name, or path of an import": "schema MAX_PROTOBUF_NAME_BYTES",
    "Reserved and extension ranges of a Protobuf message or enum": "schema MAX_PROTOBUF_RANGES",
    "Subschemas of a JSON Schema and its references": "schema MAX_JSON_SUBSCHEMAS",
    "URI in `$id` or in the name of a reference": "schema MAX_JSON_URI_BYTES",
    "Text of a pattern": "schema MAX_PATTERN_BYTES",
    "Nesting of groups in a pattern": "schema MAX_PATTERN_DEPTH",
    "Compiled patterns of a schema, at least 32 KiB each": "schema MAX_COMPILED_PATTERNS_BYTES",
    "Backtracking steps of a pattern that cannot be matched in linear time": "schema MAX_PATTERN_BACKTRACKS",
    "JSON record that is validated or decoded": "schema MAX_JSON_RECORD_BYTES",
    "Validation steps of any JSON record": "schema JSON_VALIDATION_STEPS_PER_RECORD",
    "Further validation steps per byte of the record": "schema JSON_VALIDATION_STEPS_PER_BYTE",
    "Nesting of subschemas during validation": "schema MAX_JSON_VALIDATION_DEPTH",
    "Nodes of a `chronik.Cluster`": "node NODES_MAX",
    "Data of all nodes in a [snapshot file](../testing/snapshots.md#snapshot-files)": "node SNAPSHOT_FILE_BYTES_MAX",
    "Log lines kept per node": "node LOG_LINES_PER_NODE",
    "Active interceptions": "broker INTERCEPTIONS_MAX",
}


def evaluate(folder: str, expression: str) -> int:
    """Evaluates a Rust integer expression over the constants in the `limits.rs` of `folder`.

    An unqualified constant that the file does not define is looked up in the wire crate.
    """
    crate, _, module = folder.partition("/")
    source = (ROOT / "rust" / f"chronik-{crate}" / "src" / module / "limits.rs").read_text()
    constants = dict(re.findall(r"const (\w+): \w+ =\s+([^;]+);", source))

    def resolve_constant(match: re.Match[str]) -> str:
        other_crate, name = match.groups()
        if other_crate is None and name in constants:
            return str(evaluate(folder, constants[name]))
        assert folder != "wire", f"no constant {name}"
        return str(evaluate(other_crate or "wire", name))

    arithmetic = re.sub(r"(?:chronik_(\w+)::limits::)?\b([A-Z][A-Z_]+)", resolve_constant, expression)
    return int(eval(arithmetic.replace("/", "//")))


def test_documented_limits_match_the_rust_constants():
    # The last two sections, for the web UI and the timeline, have no entries in `ROWS`.
    internal = (ROOT / "rust/LIMITS.md").read_text().partition("## Web UI")[0]
    pages = (ROOT / "docs/reference/limits.md").read_text() + internal
    rows = re.findall(r"^\| (.+?) \| (\d[\d,]*) ?(\w*) \|", pages, re.MULTILINE)
    documented = [(name, int(number.replace(",", "")) * UNITS[unit]) for name, number, unit in rows]
    assert sorted(documented) == sorted((name, evaluate(*source.split(" ", 1))) for name, source in ROWS.items())
