"""The extension module, a thin binding of the Rust cluster. Applications use `chronik.Cluster` instead."""

import os
from collections.abc import Sequence
from typing import Any, final

from ._cluster.intercept_options import InterceptOptions
from .record import Record

__all__ = [
    "CertifiedKey",
    "CheckResult",
    "Cluster",
    "HeldRequest",
    "InterceptedRequest",
    "Interception",
    "KafkaNames",
    "LogRecord",
    "Membership",
    "NodeInfo",
    "PartitionLeader",
    "PendingResponse",
    "RequestHolder",
    "Schema",
    "Snapshot",
    "SnapshotFile",
    "__version__",
    "broker_variables",
    "check_history",
    "decode_membership",
    "decode_records",
    "decode_response",
    "describe_cluster",
    "elect",
    "encode_batch",
    "encode_columns",
    "encode_records",
    "encode_request",
    "error_name",
    "first_response",
    "format_size",
    "format_tasks",
    "install_fork_handlers",
    "kafka_names",
    "listener_protocol",
    "log_lines_dropped",
    "mark_interpreter_exiting",
    "murmur2",
    "next_log_lines",
    "parse_listeners",
    "parse_properties",
    "read_schema_id",
    "read_snapshot",
    "rebalance",
    "records_from_columns",
    "reset_after_fork",
    "run_configs",
    "run_server",
    "setting_name",
    "subscribe_logs",
    "timeline_page",
    "translate_settings",
    "unsubscribe_logs",
]

__version__: str

@final
class Snapshot:
    """The state of all nodes of a cluster at one instant, as returned by ``Cluster.snapshot``."""

    def save(self, path: str | os.PathLike[str]) -> None:
        """Writes the snapshot to a file, which ``Cluster.open`` can read in this and every later release.

        Args:
            path: The file to write.

        Raises:
            SystemRefusedError: The file cannot be written.

        Example:
            cluster.snapshot().save("orders.chronik")
        """

@final
class CertifiedKey:
    """A certificate and its private key, both in PEM format."""

    @property
    def certificate(self) -> str: ...
    @property
    def key(self) -> str: ...

@final
class CheckResult:
    """The result of a consistency check: the number of events, the violations by rule, and a report."""

    @property
    def events(self) -> int: ...
    @property
    def anomalies(self) -> dict[str, int]: ...
    @property
    def report(self) -> str: ...

@final
class InterceptedRequest:
    """A request that an interception has matched. `at_ms` is in milliseconds since the Unix epoch."""

    @property
    def api(self) -> str: ...
    @property
    def version(self) -> int: ...
    @property
    def client_id(self) -> str | None: ...
    @property
    def topics(self) -> list[str]: ...
    @property
    def node(self) -> int: ...
    @property
    def at_ms(self) -> int: ...

@final
class KafkaNames:
    """The names of Kafka's APIs and errors."""

    @property
    def apis(self) -> list[str]: ...
    @property
    def errors(self) -> list[str]: ...

@final
class LogRecord:
    """A log line and its origin. `at_ms` is in milliseconds since the Unix epoch."""

    @property
    def at_ms(self) -> int: ...
    @property
    def cluster(self) -> str: ...
    @property
    def node(self) -> int | None: ...
    @property
    def level(self) -> str: ...
    @property
    def target(self) -> str: ...
    @property
    def text(self) -> str: ...

@final
class Membership:
    """The subscribed topics and the assigned partitions, by topic, of a member of a classic consumer group."""

    @property
    def subscription(self) -> list[str]: ...
    @property
    def assignment(self) -> list[tuple[str, list[int]]]: ...

@final
class NodeInfo:
    """The addresses of a node, and its state at the time of the call."""

    @property
    def id(self) -> int: ...
    @property
    def rack(self) -> str: ...
    @property
    def host(self) -> str: ...
    @property
    def port(self) -> int: ...
    @property
    def pinned_port(self) -> int: ...
    @property
    def schema_registry_url(self) -> str | None: ...
    @property
    def is_running(self) -> bool: ...
    @property
    def has_vote(self) -> bool: ...

@final
class PartitionLeader:
    """A partition and the ID of its leader, if one is known."""

    @property
    def topic(self) -> str: ...
    @property
    def partition(self) -> int: ...
    @property
    def leader(self) -> int | None: ...

@final
class SnapshotFile:
    """The contents of a snapshot file."""

    @property
    def snapshot(self) -> Snapshot: ...
    @property
    def node_count(self) -> int: ...

def setting_name(name: str) -> str:
    """Returns the dotted name of a ``KAFKA_*`` variable. Any other name is returned unchanged."""

def translate_settings(
    given: list[tuple[str, str]], listener: str, volumes: dict[str, str]
) -> tuple[dict[str, str], dict[str, str], dict[str, str], list[str]]:
    """Returns the settings by dotted name, those that a broker ignores, the user's spelling of names, and warnings."""

def parse_listeners(config: dict[str, str], key: str) -> list[tuple[str, str, int, str]]:
    """Returns the name, host, port and security protocol of each listener for clients in the setting ``key``."""

def broker_variables() -> dict[str, str]:
    """Returns the environment variables that set a broker setting, each with the name of that setting."""

def parse_properties(data: bytes, literal: list[str]) -> list[tuple[str, str]]:
    """Returns the entries of a properties file in order. The values of the names in ``literal`` have no escapes."""

def listener_protocol(name: str, protocol_map: str) -> str:
    """Returns the security protocol of a listener: its first entry in the map, or else its name, or else PLAINTEXT."""

def describe_cluster(host: object) -> tuple[str, list[str]]:
    """Returns the state of a cluster as JSON and as lines. ``host`` is a `_cli.admin_host.Host`, here and below."""

def format_tasks(host: object, tasks: str, total: int) -> list[str]:
    """Returns the table of the first of ``total`` tasks. Raises ValueError unless ``tasks`` is their JSON array."""

def rebalance(host: object, options: object) -> None:
    """Runs `chronik cluster rebalance` with the parsed options."""

def elect(host: object, options: object) -> None:
    """Runs `chronik cluster elect` with the parsed options."""

def run_configs(host: object, action: str, options: object) -> None:
    """Runs an action of `chronik configs` with the parsed options."""

def format_size(bytes: int) -> str:
    """Formats a number of bytes in a binary unit, such as `1.5 MiB`."""

def read_snapshot(path: str | os.PathLike[str]) -> SnapshotFile:
    """Reads a file that `Snapshot.save` wrote."""

def kafka_names() -> KafkaNames:
    """Returns the names that an interception accepts."""

@final
class HeldRequest:
    """A client request that waits for ``release``, before or after it is served."""

    @property
    def id(self) -> int:
        """Identifies the request within its cluster, at both stages. Later requests have higher IDs."""

    @property
    def connection(self) -> tuple[int, int]:
        """The node, and its number for the connection."""

    @property
    def is_pinned(self) -> bool:
        """Whether the client has connected to the node's pinned address."""

    @property
    def client_port(self) -> int:
        """The client's end of the connection."""

    @property
    def client_id(self) -> str:
        """The client ID, or ``""``."""

    @property
    def api(self) -> str:
        """Kafka's name of the API."""

    @property
    def version(self) -> int:
        """The version of the API."""

    @property
    def is_served(self) -> bool:
        """Whether the broker has served the request."""

    def request(self) -> dict[str, Any]:
        """Decodes the request."""

    def response(self) -> dict[str, Any] | None:
        """Decodes the response, if there is one."""

    def topic_name(self, id: str) -> str | None:
        """Returns the name of the topic with this ID."""

    def release(
        self,
        *,
        error: tuple[int, bool, str | None, int | None] | None = None,
        selection: tuple[Interception, list[tuple[str, int]]] | None = None,
        drops_response: bool = False,
        fetch_ends: list[tuple[str, int, int]] = ...,
    ) -> None:
        """Lets the request continue. Later calls do nothing.

        Before the request is served, ``error`` is a code, whether to serve it nevertheless, a topic and a partition.
        Afterwards, the response can be dropped, or lose its records from a topic, partition and offset on.
        """

@final
class RequestHolder:
    """Receives the requests that the brokers hold."""

    def next(self, limit_ms: int) -> HeldRequest | None:
        """Waits for the next request."""

    def close(self) -> None:
        """Releases the requests that ``next`` has not returned, and holds no more."""

@final
class Interception:
    """The handle of an interception."""

    def api(self) -> str | None:
        """Returns Kafka's name of the intercepted API, or None if the interception matches every API."""

    def count(self) -> int:
        """Returns the number of requests that have been intercepted."""

    def requests(self) -> list[InterceptedRequest]:
        """Returns the most recently intercepted requests, oldest first."""

    def used_up_after_us(self) -> int | None:
        """Returns how many microseconds the interception lasted if it has intercepted ``times`` requests."""

    def is_active(self) -> bool:
        """Returns True until the interception is removed or has intercepted `times` requests."""

    def remove(self) -> None:
        """Removes the interception. Calling this again has no effect."""

@final
class PendingResponse:
    """An in-process request in flight. Dropping it cancels the request."""

def first_response(requests: list[PendingResponse], limit_ms: int) -> bytes | None:
    """Waits up to `limit_ms` for the first response to these requests, and returns it without its length prefix."""

@final
class Cluster:
    """A running cluster. Every call that waits has a timeout, and releases the GIL while it waits."""

    @staticmethod
    def start(
        *,
        nodes: int,
        racks: list[str] | None,
        ports: list[int] | None,
        host: str,
        data_dir: str | None,
        durability: str,
        transport: str,
        shards: int,
        config: dict[str, str],
        first_node_id: int,
        name: str | None,
        read_gate: bool,
        security: str | None,
        users: dict[str, str],
        acls: list[tuple[int, str, bool, str, str, int, bool]] | None,
        timeline: bool,
        http: int | None,
        schema_registry: int | None,
        snapshot: Snapshot | None,
    ) -> Cluster:
        """Starts the nodes, and returns when the metadata of every node lists all nodes."""

    def stop(self) -> None:
        """Stops all nodes. Does nothing if they are already stopped."""

    def stop_in_background(self) -> None:
        """Stops all nodes on a detached thread, for finalizers."""

    def name(self) -> str:
        """Returns the cluster's name."""

    def warnings(self) -> list[str]:
        """Returns warnings about settings that were accepted but have no effect."""

    def bootstrap_servers(self) -> str:
        """Returns the addresses of all nodes, separated by commas."""

    def http_url(self) -> str | None:
        """Returns the URL of the web UI, if it is enabled."""

    def schema_registry_url(self) -> str | None:
        """Returns the URL of the Schema Registry, if it is enabled."""

    def node_ids(self) -> list[int]:
        """Returns the IDs of all nodes."""

    def node(self, id: int) -> NodeInfo:
        """Returns the addresses and the current state of a node."""

    def leaders(self) -> list[PartitionLeader]:
        """Returns the currently known leader of every partition, without waiting."""

    def leader(self, topic: str, partition: int) -> int:
        """Returns the node ID of the partition's leader. Waits, with a timeout, until there is a leader."""

    def followers(self, topic: str, partition: int) -> list[int]:
        """Returns the node IDs of the partition's replicas, except the leader."""

    def controller(self) -> int:
        """Returns the ID of the node that leads the metadata quorum. Waits, with a timeout, until there is one."""

    def preferred_node(self) -> int:
        """Returns the best node for a cluster-wide request, without waiting.

        This is the controller if it is running and not frozen, and otherwise the first node that is.
        """

    def known_leaders(self, topic: str) -> list[int] | None:
        """Returns the leader of each partition of a topic, or None unless all are known. Does not wait."""

    def topics_spelt_like(self, name: str) -> list[str]:
        """Returns the other topics whose names differ from `name` only in case and separators."""

    def topics_changed_since(self, position: int) -> tuple[int, list[str] | None]:
        """Returns a new position, and the topics that have changed since `position`, or None if any may have."""

    def broker_time_ms(self) -> int:
        """Returns the broker clock, in milliseconds since the Unix epoch."""

    def send_request(self, node: int, frame: bytes) -> PendingResponse:
        """Starts to execute a request frame, without its length prefix, at a node."""

    def registry_request(self, method: str, target: str, body: bytes) -> tuple[int, bytes]:
        """Executes a Schema Registry request in process, and returns the status and the body of the response."""

    def watch_for_topic(self, topic: str, limit_ms: int) -> PendingResponse:
        """Starts a wait that ends when a node knows the topic, or after `limit_ms`."""

    def create_topic(self, name: str, partitions: int, replication_factor: int | None, config: dict[str, str]) -> None:
        """Creates a topic, and returns when every running, unfrozen node knows the leader of each partition."""

    def delete_topic(self, name: str) -> None:
        """Deletes a topic, and returns when it is gone from the metadata of every running, unfrozen node."""

    def set_password(self, user: str, password: str | None) -> None:
        """Sets a user's password, or deletes the user if it is None."""

    def add_acls(self, entries: list[tuple[int, str, bool, str, str, int, bool]]) -> None:
        """Adds access control entries."""

    def remove_acls(self, entries: list[tuple[int, str, bool, str, str, int, bool]]) -> None:
        """Removes access control entries."""

    def use_certificate(self, kind: str) -> None:
        """Changes the certificate that the nodes present to new connections."""

    def trusted_certificate(self) -> str:
        """Returns the CA certificate in PEM format."""

    def revocation_list(self) -> str:
        """Returns the CA's revocation list in PEM format."""

    def client_certificate(self, user: str, kind: str) -> CertifiedKey:
        """Issues a client certificate."""

    def token(self, user: str, lifetime_ms: int) -> str:
        """Returns a signed token for ``user``."""

    def begin_timeline(self) -> None:
        """Starts a new timeline."""

    def timeline_events(self) -> str | None:
        """Returns the timeline's events as JSON lines, or None if the cluster does not record a timeline."""

    def snapshot(self) -> Snapshot:
        """Captures the state of all nodes."""

    def restore(self, snapshot: Snapshot) -> None:
        """Restores a snapshot of this cluster."""

    def reset(self) -> None:
        """Restores the state right after the start."""

    def await_acknowledged_writes(self) -> bool:
        """Waits for the commit of the writes that were acknowledged with ``acks=1``. Returns False after a timeout."""

    def advance(self, by_ms: int) -> str | None:
        """Advances the broker clock and waits until the cluster reflects the new time. Returns any unfinished step."""

    def coordinator(self, group: str) -> int:
        """Returns the ID of the node that coordinates a group."""

    def group_topics(self, group: str) -> list[str]:
        """Returns the topics that a group subscribes to, or subscribed to when it last had members."""

    def rebalance(self, group: str) -> None:
        """Starts a rebalance of a consumer group."""

    def evict(self, group: str, client_id: str | None) -> None:
        """Removes members of a group as if their sessions had expired."""

    def evict_member(self, group: str, member_id: str) -> None:
        """Removes one member from a group, unless it has left already."""

    def coordinator_partition(self, group: str) -> int:
        """Returns the partition of ``__consumer_offsets`` whose leader coordinates a group."""

    def compact(self, topic: str) -> None:
        """Compacts a topic and waits for its replicas."""

    def set_quota(self, client_id: str | None, user: str | None, rates: dict[str, float | None]) -> None:
        """Sets or removes client quotas."""

    def end_throttling(self, client_id: str | None, user: str | None) -> None:
        """Refills the quotas of clients, and closes their throttled connections."""

    def stop_node(self, node: int) -> None:
        """Shuts a node down in an orderly way."""

    def intercept(self, options: InterceptOptions) -> Interception:
        """Intercepts requests of clients from now on."""

    def hold_requests(self, before_serving: list[str], after_serving: list[str]) -> RequestHolder:
        """Starts to hold the client requests of these APIs."""

    def block_client(self, client_id: str | None) -> Interception:
        """Closes a connection whenever this client, or any client, sends a request on it."""

    def disconnect(self, client_id: str | None) -> int:
        """Closes the connections of one client or of all, and returns their number."""

    def client_ids(self) -> list[str]:
        """Returns the IDs of the clients that have connected."""

    def transfer_leader(self, topic: str, partition: int, to: int) -> None:
        """Moves leadership, and waits until every running, unfrozen node reports the new leader."""

    def set_links_cut(self, links: list[tuple[int, int]], is_cut: bool) -> None:
        """Cuts or restores links, each given as its sender and its receiver."""

    def delay(self, a: int, b: int, ms: int) -> None:
        """Delays the messages between two nodes."""

    def drop_ratio(self, a: int, b: int, ratio: float) -> None:
        """Drops a fraction of the messages between two nodes."""

    def limit_bandwidth(self, a: int, b: int, bytes_per_second: int | None) -> None:
        """Limits the bandwidth between two nodes. ``None`` removes the limit."""

    def delay_syncs(self, node: int, us: int | None) -> None:
        """Makes each sync of a node take ``us`` microseconds longer. With ``None``, no sync returns."""

    def recover(self) -> None:
        """Heals all links."""

    def power_cut(self) -> None:
        """Crashes all nodes, and restarts those that were running. In-memory disks lose their unsynced bytes."""

    def add_node(self, rack: str | None, port: int | None) -> int:
        """Adds a node and returns its ID."""

    def remove_node(self, node: int) -> list[str]:
        """Moves a node's replicas elsewhere and removes it permanently. Returns warnings."""

    def cancel_removal(self, node: int) -> None:
        """Cancels a removal that has not finished."""

    def readmit(self, node: int) -> str | None:
        """Makes a wiped and restarted node a voter again. Returns a warning if partitions were lost."""

    def kill(self, node: int) -> None:
        """Stops a node like `kill -9`; writes in the OS page cache survive."""

    def crash(self, node: int, unsynced: str) -> None:
        """Stops a node and drops, tears or keeps its unsynced bytes."""

    def wipe(self, node: int) -> None:
        """Erases a node's disk, and stops the node if it is running."""

    def restart(self, node: int) -> None:
        """Starts a stopped node again on its address."""

    def freeze(self, node: int) -> None:
        """Pauses a node; its sockets stay open."""

    def thaw(self, node: int) -> None:
        """Resumes a frozen node."""

    def node_stats(self, node: int) -> dict[str, int]:
        """Returns the node's counters by name."""

    def node_logs(self, node: int, since_ms: int = 0) -> list[LogRecord]:
        """Returns the node's most recent log lines from `since_ms` on, oldest first."""

    def clear_logs(self) -> None:
        """Discards the log lines of all nodes."""

def encode_batch(values: list[bytes], key: bytes | None, producer: tuple[int, int, int], timestamp_ms: int) -> bytes:
    """Encodes one uncompressed batch. `producer` is the producer ID, the epoch and the base sequence number."""

def encode_columns(
    keys: list[bytes | None], values: list[bytes | None], producer: tuple[int, int, int], timestamp_ms: int
) -> bytes:
    """Encodes one uncompressed batch from lists of keys and values. All records get the same timestamp."""

def encode_records(
    records: list[tuple[int, bytes | None, bytes | None, list[tuple[str, bytes | None]]]],
    producer: tuple[int, int, int],
    compression: str,
    is_transactional: bool = False,
) -> bytes:
    """Encodes one batch. Each record is a tuple of its timestamp in milliseconds, key, value and headers."""

def error_name(code: int) -> str:
    """Returns Kafka's name of an error code, or the number as a string if the code is unknown."""

def decode_records(data: bytes, topic: str, partition: int) -> list[Record]:
    """Decodes the records of all complete batches, and ignores a truncated batch at the end."""

def records_from_columns(
    topic: str,
    partition: int,
    base_offset: int,
    timestamp_ms: int,
    keys: list[bytes | None],
    values: list[bytes | None],
) -> list[Record]:
    """Returns the records of a batch from ``encode_columns`` that was appended at ``base_offset``."""

def murmur2(key: bytes) -> int:
    """Returns the hash with which Kafka's Java producer chooses the partition of a key, without its sign bit."""

def encode_request(api: str, version: int, fields: dict[str, object]) -> tuple[int, bytes]:
    """Encodes a request. Returns the API key, and the part of the frame that follows the client ID."""

def decode_response(api: str, version: int, body: bytes) -> dict[str, Any]:
    """Decodes the part of a response that follows the correlation ID."""

def decode_membership(metadata: bytes, assignment: bytes) -> Membership:
    """Decodes the subscription and the assignment of a member of a classic consumer group."""

def install_fork_handlers() -> None:
    """Installs the extension's fork handlers. Must be called before the first cluster starts."""

def reset_after_fork() -> None:
    """Closes the sockets and files that the child of a fork has inherited from its parent's clusters."""

def mark_interpreter_exiting() -> None:
    """Called at interpreter exit. From then on, dropping a cluster does not stop it; it ends with the process."""

def subscribe_logs() -> None:
    """Starts to collect the log lines of all nodes in this process in a bounded queue, for `next_log_lines`."""

def unsubscribe_logs() -> None:
    """Closes the log queue. `next_log_lines` returns None once the remaining lines have been read."""

def next_log_lines(timeout_ms: int) -> list[LogRecord] | None:
    """Returns the queued lines, an empty list after the timeout, or None if the queue is closed and empty."""

def log_lines_dropped() -> int:
    """Returns the number of lines that were dropped because the queue was full."""

@final
class Schema:
    """A parsed Avro, Protobuf or JSON schema."""

    def __new__(cls, format: str, text: str, dependencies: Sequence[tuple[str, str]]) -> Schema:
        """Parses a schema. `dependencies` are the names and texts of its references, each after its own."""

    def decode(self, header: bytes | None, data: bytes) -> Any:
        """Decodes a framed key or value. `header` is the record's schema id header, if it has one."""

    def decode_as_json(self, header: bytes | None, data: bytes) -> str:
        """Like `decode`, but returns JSON text."""

    def encode(self, value: object, message: str | None, is_json: bool) -> tuple[list[int], bytes]:
        """Returns the Protobuf message indexes and the payload. With `is_json`, bytes may be Base64 text."""

    def prefix(self, id: int, indexes: Sequence[int]) -> bytes:
        """Returns the prefix of a payload that `encode` has returned."""

def read_schema_id(header: bytes | None, data: bytes) -> tuple[bool, str]:
    """Returns whether a key or value names its schema by a guid, and that id or guid as text."""

def check_history(lines: bytes) -> CheckResult:
    """Checks a client history, given as JSON lines, against the consistency guarantees."""

def timeline_page(events: str, histories: list[tuple[bytes, int]]) -> str:
    """Renders a timeline as an HTML page.

    Each history is paired with the start time of the timeline, in nanoseconds on the clock of that history.
    """

def run_server(args: list[str]) -> int:
    """Runs `chronik-server` with these arguments until it exits, and returns the exit code."""
