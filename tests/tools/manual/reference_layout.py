"""The pages of the Python reference, and the order in which they show the public names."""

from typing import NamedTuple

import chronik.errors


class Page(NamedTuple):
    """A page that shows names of one module. Names are separated by spaces."""

    file: str
    title: str
    introduction: str
    module: str
    names: str


class Choice(NamedTuple):
    """A task with several solutions: the one that the guides teach, and the alternatives.

    The docstring of each alternative has a section "Alternative", which contains the text `keyword`.
    """

    task: str
    preferred: str
    keyword: str
    alternatives: str


# The names that a test of a lagging follower needs, with which the reference begins.
ESSENTIALS = {
    "chronik.Cluster": "Start a cluster in a `with` block. In pytest, use the fixture `chronik_cluster`",
    "Cluster.bootstrap_servers": "Connect a client",
    "Cluster.create_topic": "Create a topic",
    "Cluster.leader": "Find the leader of a partition",
    "Cluster.followers": "Find its followers",
    "Node.pinned_bootstrap_servers": "Connect a consumer that reads from one node",
    "Node.stats": "Check which node served the reads",
    "Cluster.delay": "Make a follower lag",
    "Node.kill": "Make a node fail",
    "Cluster.produce": "Write a test's input without a client",
    "Cluster.records": "Read a test's output without a client",
    "Cluster.wait_for_records": "Wait for the output of an application that runs concurrently",
}

CHOICES = [
    Choice(
        "Read at one node",
        "A consumer at `node.pinned_bootstrap_servers`",
        "pinned_bootstrap_servers",
        "Node.client_config Node.rack Cluster.records(node=) Cluster.wait_for_records(node=) "
        "Cluster.end_offsets(node=) chronik.testing.fetch_at chronik.testing.list_offsets_at",
    ),
    Choice(
        "End a fault",
        "A `with` block, as in `with node.kill():`",
        "``with`` block",
        "Fault.remove Cluster.recover Cluster.heal Node.restart Node.thaw Node.readmit",
    ),
    Choice(
        "Get a clean state",
        "A new cluster, as `chronik_cluster` provides",
        "chronik_cluster",
        "Cluster.reset Cluster.restore Cluster.scope",
    ),
]

PAGES = [
    Page(
        "cluster.md",
        "Cluster",
        "The Python reference is generated from the docstrings, which `help()` also shows. In its examples, `cluster` "
        "is a running `Cluster`. The [fixtures and the marker](../pytest.md) have their own page.",
        "chronik",
        "Cluster AsyncCluster Application AsyncApplication Interception AsyncInterception InterceptedRequest Snapshot "
        "Acl ClusterFactory ClusterOptions OpenOptions AclOperation ApiName ClientCertificate ClientLibrary "
        "Durability Duration ErrorName KafkaVersion SaslMechanism SecurityProtocol ServerCertificate Transport",
    ),
    Page(
        "node.md",
        "Node",
        "The guide is [Node and network faults](../../testing/node-faults.md).",
        "chronik",
        "Node AsyncNode Fault AsyncFault LogLine Unsynced",
    ),
    Page(
        "records.md",
        "Records",
        "These are the arguments and results of the [methods that write and read](cluster.md#write-and-read-records).",
        "chronik",
        "Record Schema Data Headers SchemaLike",
    ),
    Page(
        "testing.md",
        "chronik.testing",
        "This module sends [single requests](../../testing/node-faults.md#see-what-one-node-responds) to one node, and "
        "[checks histories](../../testing/node-faults.md#check-consistency) of requests for consistency.",
        "chronik.testing",
        "wait_for fetch_at list_offsets_at Connection encode_batch decode_records FetchPartition FetchResult "
        "ListOffsetsResult MetadataResult ProduceResult ProducerIdentity History Recording ClusterRecording Operation "
        "Verdict",
    ),
    Page(
        "testcontainers.md",
        "chronik.testcontainers",
        "These classes [replace those of testcontainers-python](../../testing/migrating.md#from-testcontainers).",
        "chronik.testcontainers",
        "KafkaContainer RedpandaContainer kafka_config",
    ),
    Page(
        "errors.md",
        "Errors",
        "Every exception derives from `ChronikError`. Most also derive from a built-in class, such as `TimeoutError`.",
        "chronik",
        " ".join(chronik.errors.__all__),
    ),
]

# The members of the large classes, by task. Other classes list their members in alphabetical order.
TASKS = {
    "Cluster": {
        "Start and connect": "start stop as_async is_running bootstrap_servers client_config schema_registry_url "
        "schema_registry_config http_url",
        "Manage topics": "create_topic add_partitions delete_topic topics",
        "Write and read records": "produce produce_many load records end_offsets",
        "Run an application": "application",
        "Wait": "wait_for_records wait_for_members wait_for_group wait_for",
        "Inspect and control groups": "committed commit lag rebalance evict",
        "Inject client faults": "intercept unreachable disconnect set_quota",
        "Find a node": "nodes node leader followers controller coordinator",
        "Inject node and network faults": "cut isolate delay drop limit_bandwidth power_cut recover heal history",
        "Change leaders and members": "transfer_leader lagging_follower add_node remove_node cancel_removal",
        "Advance time and compact": "advance compact",
        "Isolate a test": "scope",
        "Save and restore": "snapshot restore reset open",
        "Change users and certificates": "set_password token add_acls remove_acls use_certificate",
        "Observe": "stats logs mark timeline",
    },
    "Node": {
        "Connect": "id rack host port bootstrap_servers pinned_bootstrap_servers client_config schema_registry_url",
        "Inject faults": "stop kill crash restart freeze thaw slow_disk stall_disk wipe readmit",
        "Observe": "is_running has_vote stats logs",
    },
    "Connection": {
        "Write and read": "produce start_produce finish_produce init_producer_id fetch fetch_many list_offsets",
        "Topics and metadata": "create_topic delete_topic metadata api_versions",
        "Send any request": "ask start finish call send receive",
        "Disconnect": "close abort",
    },
    "KafkaContainer": {
        "Configure": "with_env with_envs with_env_file with_bind_ports with_name with_volume_mapping "
        "with_copy_into_container",
        "Run": "start stop status cluster get_bootstrap_server get_container_host_ip get_exposed_port get_logs",
        "Ignored": "with_kraft with_kwargs with_exposed_ports with_tmpfs_mount waiting_for maybe_emulate_amd64 reload",
        "Not supported": "with_network with_network_aliases with_command with_cluster_id exec get_wrapped_container",
    },
}

# The classes whose constructor is shown.
CONSTRUCTED_BY_USERS = [
    "Acl",
    "AsyncCluster",
    "Cluster",
    "Connection",
    "FetchPartition",
    "KafkaContainer",
    "Recording",
    "RedpandaContainer",
    "Schema",
]

# Members without an underscore that only the package itself uses.
HIDDEN = ["Acl.plain"]
