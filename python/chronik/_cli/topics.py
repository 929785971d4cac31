"""``chronik topics``: lists, describes, creates, alters and deletes topics."""

import contextlib
from argparse import Namespace

from .._common.counts import format_count
from .._kafka.client.brokers import Brokers
from .._kafka.client.offsets import list_available_offsets
from .._kafka.exceptions import kafka_error_name, raise_for_error
from .._kafka.protocol.messages import EARLIEST, LATEST, FieldDict
from ..errors import ChronikError, KafkaError, NotFoundError
from .terminal import confirm, format_table, print_result


def partition_row(partition: FieldDict) -> FieldDict:
    """Converts a partition of a Metadata response to an output row with its state, leader, replicas and ISR."""
    leader, replicas, in_sync = partition["leader_id"], partition["replica_nodes"], partition["isr_nodes"]
    return {
        "partition": partition["partition_index"],
        "state": "offline" if leader < 0 else "under-replicated" if len(in_sync) < len(replicas) else "ok",
        "leader": None if leader < 0 else leader,
        "replicas": replicas,
        "in_sync": in_sync,
    }


def list_all(brokers: Brokers, options: Namespace) -> None:
    """Prints one row per topic, with its partition count and its offline and under-replicated partitions."""
    # A node without a quorum still serves a Metadata request for no topics. Sending one first distinguishes a lost
    # quorum, where the next request times out, from a wrong address.
    brokers.metadata([])
    rows = []
    for topic in sorted(brokers.retry(brokers.metadata)["topics"], key=lambda topic: topic["name"]):
        if (options.internal or not topic["is_internal"]) and options.search in topic["name"]:
            partitions = list(map(partition_row, topic["partitions"]))
            rows.append(
                {
                    "name": topic["name"],
                    "internal": topic["is_internal"],
                    "partitions": len(partitions),
                    "replicas": min((len(row["replicas"]) for row in partitions), default=None),
                    "offline": sum(row["state"] == "offline" for row in partitions),
                    "under_replicated": sum(row["state"] == "under-replicated" for row in partitions),
                }
            )
    print_result(
        options.json, rows, format_table(rows, "name", "partitions", "replicas", "offline", "under_replicated")
    )


def describe(brokers: Brokers, options: Namespace) -> None:
    """Prints one row per partition, with its leader, replicas, ISR, and start and end offsets."""
    topic = options.topic
    rows = list(map(partition_row, brokers.partitions(topic).values()))
    with_leader = [(topic, row["partition"]) for row in rows if row["leader"] is not None]
    for column, timestamp in (("start_offset", EARLIEST), ("end_offset", LATEST)):
        offsets = list_available_offsets(brokers, with_leader, timestamp)
        for row in rows:
            row[column] = offsets.get((topic, row["partition"]))
    lines = format_table(rows, "partition", "leader", "replicas", "in_sync", "start_offset", "end_offset", "state")
    print_result(options.json, {"name": topic, "partitions": rows}, lines)


def create(brokers: Brokers, options: Namespace) -> None:
    """Creates topics, and waits until they are visible to the next command."""
    for name in options.names:
        topic = {
            "name": name,
            "num_partitions": options.partitions,
            "replication_factor": options.replication_factor,
            "configs": [{"name": key, "value": value} for key, value in options.config],
        }
        try:
            _send_admin_request(brokers, f"creating topic {name!r}", "CreateTopics", "topics", topics=[topic])
        except KafkaError as error:
            if not (options.if_not_exists and kafka_error_name(error) == "TOPIC_ALREADY_EXISTS"):
                raise
            print_result(options.json, {"name": name, "created": False}, [f"topic {name} already exists"])
            continue
        # Errors are ignored, because the topic was created even if the user is not authorized to describe it.
        with contextlib.suppress(ChronikError):
            brokers.wait_for_partitions(name)
        print_result(options.json, {"name": name, "created": True}, [f"created topic {name}"])


def alter(brokers: Brokers, options: Namespace) -> None:
    """Adds partitions to a topic."""
    name, count = options.topic, options.partitions
    brokers.partitions(name)
    topics = [{"name": name, "count": count}]
    _send_admin_request(brokers, f"adding partitions to topic {name!r}", "CreatePartitions", "results", topics=topics)
    print_result(
        options.json, {"name": name, "partitions": count}, [f"topic {name} has {format_count(count, 'partition')}"]
    )


def delete(brokers: Brokers, options: Namespace) -> None:
    """Deletes topics. If one of them does not exist, none is deleted, unless ``--if-exists`` is given."""
    names = []
    for name in dict.fromkeys(options.topics):
        try:
            brokers.partitions(name)
            names.append(name)
        except NotFoundError:
            if not options.if_exists:
                raise
    if names and not (options.yes or confirm(f"Delete {', '.join(names)} and all records?")):
        raise ChronikError("nothing was deleted")
    for name in names:
        _send_admin_request(brokers, f"deleting topic {name!r}", "DeleteTopics", "responses", topic_names=[name])
        print_result(options.json, {"name": name, "deleted": True}, [f"deleted topic {name}"])


def _send_admin_request(brokers: Brokers, action: str, api: str, results_field: str, **fields: object) -> None:
    def attempt() -> None:
        (result,) = brokers.request_controller(api, **fields)[results_field]
        raise_for_error(result["error_code"], action, result.get("error_message"))

    brokers.retry(attempt)
