"""The heap stays within the memory limit for the requests of every API that have the most items."""

import struct
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import NamedTuple

import pytest

from chronik._chronik import encode_columns, encode_request
from chronik.testing import Connection, encode_batch
from tests.support.servers import PEER_SECRET, UNRESTRICTED_ACLS
from tests.support.tiers import long
from tests.tools.soak.client import TRANSACTION, Fields, produce_errors, produce_request

ITEMS_MAX = 10_000
CONNECTIONS = 4
# Item 0 of each kind is named `LARGE` and has much state: partitions, producers, offsets, subscriptions or ACLs.
LARGE = "large"
ENTRIES = 1000
LARGE_RESPONSE_BYTES = 2000
LONG_NAMES = [f"{number:0200}" for number in range(40)]
MEMBER = "m" * 22
TOPIC = 2
BATCH = encode_batch([b"value"])
SETTINGS = UNRESTRICTED_ACLS | PEER_SECRET
SETTINGS |= {
    f"group.{kind}.{bound}session.timeout.ms": 600_000
    for kind in ("consumer", "share", "streams")
    for bound in ("", "max.")
}


class Request(NamedTuple):
    """`fields` builds the request for a list of item numbers. Item 0 has a large response if `is_large` is set."""

    api: str
    version: int
    fields: Callable[[Sequence[int]], Fields]
    is_large: bool = False
    case: str = ""

    def encode(self, numbers: Sequence[int]) -> tuple[int, bytes]:
        return encode_request(self.api, self.version, self.fields(numbers))

    def encode_filled(self, size: int) -> tuple[int, bytes]:
        """Repeats the bytes of item 0 up to `size`, because encoding millions of dicts would take too long."""
        (key, one), (_, two) = self.encode([0]), self.encode([0, 0])
        if one == two:
            return key, one
        # The first difference is the last byte of the array's length. A compact array stores its length plus one.
        end = next(index for index, byte in enumerate(one) if byte != two[index]) + 1
        item = one[end:][: len(two) - len(one)]
        count = (size - len(one)) // len(item)
        head = one[: end - 1] + varint(count + 1) if one[end - 1] == 2 else one[: end - 4] + struct.pack(">i", count)
        return key, head + item * (count - 1) + one[end:]


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def name(number: int, prefix: str = "") -> str:
    return prefix + (f"item-{number}" if number else LARGE)


def items(field: str, item: Callable[[int], object] = name, /, **other: object) -> Callable[[Sequence[int]], Fields]:
    """Returns a builder of a structure whose array `field` has the items."""
    return lambda numbers: {field: [item(number) for number in numbers], **other}


def inside(
    field: str, inner: Callable[[Sequence[int]], Fields], /, **other: object
) -> Callable[[Sequence[int]], Fields]:
    """Returns a builder of a structure whose array `field` has only the structure that `inner` builds."""
    return lambda numbers: {field: [inner(numbers)], **other}


def named(field: str = "name", /, **other: object) -> Callable[[int], Fields]:
    return lambda number: {field: name(number), **other}


def indexed(field: str = "partition_index", /, **other: object) -> Callable[[int], Fields]:
    return lambda number: {field: number, **other}


def fixed(**fields: object) -> Callable[[Sequence[int]], Fields]:
    return lambda _: fields


def joining(kind: str) -> Fields:
    fields = {"group_id": name(0, kind), "member_id": MEMBER}
    tasks = {"active_tasks": [], "standby_tasks": [], "warmup_tasks": [], "process_id": "process"}
    other = {"consumer": {"topic_partitions": []}, "streams": tasks}
    return fields if kind == "share" else fields | other[kind] | {"rebalance_timeout_ms": 300_000}


def acl(number: int) -> Fields:
    resource = {"resource_type": TOPIC, "resource_name": name(number), "resource_pattern_type": 3}
    return resource | {"principal": f"User:{LARGE}", "host": "*", "operation": 3, "permission_type": 3}


def requests(topic_id: str, producer: Fields) -> list[Request]:
    """Returns the requests. Those that describe state precede those that change or delete it."""
    group, share, member = {"group_id": LARGE}, {"group_id": name(0, "share")}, {"group_id": LARGE, "member_id": MEMBER}
    session = share | {"member_id": MEMBER}
    indexes, partitions = items("partition_indexes", int, name=LARGE), items("partitions", int, name=LARGE)
    offsets = items("partitions", indexed(committed_offset=1), name=LARGE)
    states = inside("topics", items("partitions", indexed("partition"), topic_id=topic_id), **share)
    shares = items("partitions", indexed(), topic_id=topic_id)
    fetched = items("partitions", indexed("partition", partition_max_bytes=1 << 20), topic=LARGE)
    resource = named("resource_name", resource_type=TOPIC, configs=[{"name": "retention.ms", "value": "-1"}])
    any_acl = {"resource_type_filter": 1, "pattern_type_filter": 1, "operation": 1, "permission_type": 1}
    any_acl |= dict.fromkeys(("resource_name_filter", "principal_filter", "host_filter"))
    credential = named(mechanism=1, iterations=4096, salt=b"salt", salted_password=bytes(32))
    renewer = named("principal_name", principal_type="User")
    timeouts = {"session_timeout_ms": 6000, "rebalance_timeout_ms": 100}

    def quota(number: int) -> Fields:
        entity = {"entity_type": "user", "entity_name": name(number)}
        return {"entity": [entity], "ops": [{"key": "producer_byte_rate", "value": 1e9}]}

    def acl_filter(number: int) -> Fields:
        return any_acl | {"principal_filter": name(number, "User:")}

    def topology(numbers: Sequence[int]) -> Fields:
        subtopology = items("source_topics", subtopology_id="0")
        return joining("streams") | {"topology": inside("subtopologies", subtopology)(numbers)}

    return [
        Request("ApiVersions", 3, fixed(client_software_name="a" * 32_000, client_software_version="1")),
        Request("Metadata", 9, items("topics", named(), allow_auto_topic_creation=False), True),
        Request("DescribeTopicPartitions", 0, items("topics", named(), response_partition_limit=1 << 30), True),
        Request("DescribeCluster", 1, fixed()),
        Request("DescribeQuorum", 1, inside("topics", items("partitions", indexed(), topic_name="__cluster_metadata"))),
        Request(
            "DescribeConfigs",
            4,
            items(
                "resources",
                named("resource_name", resource_type=TOPIC, configuration_keys=None),
                include_synonyms=True,
                include_documentation=True,
            ),
            True,
        ),
        Request("ListConfigResources", 1, items("resource_types", lambda _: TOPIC)),
        Request("DescribeLogDirs", 4, inside("topics", items("partitions", int, topic=LARGE))),
        Request("DescribeProducers", 0, inside("topics", indexes), True),
        Request("ListPartitionReassignments", 0, inside("topics", indexes)),
        Request("Fetch", 12, inside("topics", fetched), True),
        Request("ListOffsets", 7, inside("topics", items("partitions", indexed(timestamp=0), name=LARGE))),
        Request("OffsetForLeaderEpoch", 4, inside("topics", items("partitions", indexed("partition"), topic=LARGE))),
        Request("FindCoordinator", 4, items("coordinator_keys")),
        Request("ListGroups", 5, items("states_filter")),
        Request("DescribeGroups", 5, items("groups"), True),
        Request("ConsumerGroupDescribe", 0, items("group_ids", lambda number: name(number, "consumer")), True),
        Request("ShareGroupDescribe", 1, items("group_ids", lambda number: name(number, "share")), True),
        Request("StreamsGroupDescribe", 0, items("group_ids", lambda number: name(number, "streams")), True),
        Request("OffsetFetch", 8, items("groups", named("group_id", topics=None)), True, "of groups"),
        Request("OffsetFetch", 7, inside("topics", indexes, **group), True, "of partitions"),
        Request(
            "DescribeShareGroupOffsets",
            0,
            items("groups", lambda number: {"group_id": name(number, "share"), "topics": None}),
            True,
        ),
        Request("ReadShareGroupState", 0, states),
        Request("ReadShareGroupStateSummary", 0, states),
        Request("ListTransactions", 1, items("state_filters")),
        Request("DescribeTransactions", 0, items("transactional_ids"), True),
        Request("DescribeAcls", 3, fixed(**any_acl), True),
        Request("DescribeClientQuotas", 1, items("components", named("match_name", entity_type="user"))),
        Request("DescribeUserScramCredentials", 0, items("users", named())),
        Request("DescribeDelegationToken", 3, items("owners", renewer)),
        Request("SaslHandshake", 1, fixed(mechanism="a" * 32_000)),
        Request("SaslAuthenticate", 2, fixed(auth_bytes=bytes(500_000))),
        Request(
            "Produce",
            9,
            inside(
                "topic_data",
                items("partition_data", indexed("index", records=BATCH), name=LARGE),
                acks=-1,
                timeout_ms=10_000,
            ),
        ),
        Request("ShareFetch", 1, inside("topics", shares, max_records=500, **session)),
        Request("ShareAcknowledge", 1, inside("topics", shares, share_session_epoch=1, **session)),
        Request("OffsetCommit", 8, inside("topics", offsets, group_id="other")),
        Request("AddPartitionsToTxn", 4, inside("transactions", inside("topics", partitions, **producer))),
        Request("AddOffsetsToTxn", 3, fixed(group_id="other", **producer)),
        Request("TxnOffsetCommit", 3, inside("topics", offsets, group_id="other", **producer)),
        Request("EndTxn", 3, fixed(**producer)),
        Request("WriteTxnMarkers", 1, inside("markers", inside("topics", indexes, producer_id=1 << 40))),
        Request("InitProducerId", 4, fixed(transactional_id="a" * 4096, transaction_timeout_ms=60_000)),
        Request("Heartbeat", 4, fixed(**member)),
        Request("JoinGroup", 6, items("protocols", named(), group_id="joined", protocol_type="test", **timeouts)),
        Request("SyncGroup", 4, items("assignments", named("member_id"), **member)),
        Request("LeaveGroup", 4, items("members", named("member_id"), **group)),
        Request("ConsumerGroupHeartbeat", 1, items("subscribed_topic_names", **joining("consumer"))),
        Request("ShareGroupHeartbeat", 1, items("subscribed_topic_names", **joining("share"))),
        Request("StreamsGroupHeartbeat", 0, topology),
        Request("InitializeShareGroupState", 0, states),
        Request("WriteShareGroupState", 0, states),
        Request(
            "AlterShareGroupOffsets",
            0,
            inside("topics", items("partitions", indexed(), topic_name=LARGE), group_id="empty"),
        ),
        Request(
            "CreateTopics",
            7,
            items(
                "topics",
                lambda number: {"name": name(number, "new-"), "num_partitions": 1, "replication_factor": 1},
                validate_only=True,
            ),
        ),
        Request("CreatePartitions", 3, items("topics", named(count=ITEMS_MAX, assignments=None), validate_only=True)),
        Request("AlterConfigs", 2, items("resources", resource)),
        Request("IncrementalAlterConfigs", 1, items("resources", resource)),
        Request("AlterReplicaLogDirs", 2, inside("dirs", inside("topics", partitions, path="/missing"))),
        Request(
            "AlterPartitionReassignments", 0, inside("topics", items("partitions", indexed(replicas=[1]), name=LARGE))
        ),
        Request("ElectLeaders", 2, inside("topic_partitions", items("partitions", int, topic=LARGE))),
        Request("UpdateFeatures", 1, items("feature_updates", named("feature", max_version_level=1))),
        Request("UnregisterBroker", 0, fixed(broker_id=99)),
        Request("AlterClientQuotas", 1, items("entries", quota)),
        Request("AlterUserScramCredentials", 0, items("upsertions", credential)),
        Request("CreateDelegationToken", 2, items("renewers", renewer)),
        Request("RenewDelegationToken", 2, fixed(hmac=bytes(32_000))),
        Request("ExpireDelegationToken", 2, fixed(hmac=bytes(32_000))),
        Request("DeleteAcls", 3, items("filters", acl_filter)),
        Request("CreateAcls", 3, items("creations", acl)),
        Request(
            "DeleteRecords", 2, inside("topics", items("partitions", indexed(offset=1), name=LARGE), timeout_ms=10_000)
        ),
        Request("OffsetDelete", 0, inside("topics", items("partitions", indexed(), name=LARGE), group_id="other")),
        Request("DeleteShareGroupOffsets", 0, items("topics", named("topic_name"), group_id="empty")),
        Request("DeleteShareGroupState", 0, states),
        Request("DeleteGroups", 2, items("groups_names")),
        Request("DeleteTopics", 5, items("topic_names", timeout_ms=10_000)),
    ]


def create_large_items(cluster) -> list[Request]:
    """Creates item 0 of each kind, and returns the requests that refer to it."""
    topic_id, client = cluster.create_topic(LARGE, ENTRIES, {}), cluster.connect()
    for id in range(ENTRIES):
        batch = encode_columns([None], [b"value"], (id, 0, 0), 0)
        assert produce_errors([client.ask("Produce", 7, **produce_request(LARGE, batch))]) == [0]
    client.ask("CreateAcls", 3, creations=[acl(number) for number in range(ENTRIES)])

    def ask_until_accepted(api: str, version: int, **fields: object) -> Fields:
        response: Fields = {}
        cluster.wait_until(
            lambda: response.update(client.ask(api, version, **fields)) or not response["error_code"], api
        )
        return response

    cluster.wait_for_coordinator(LARGE)
    timeouts = {"session_timeout_ms": 600_000, "rebalance_timeout_ms": 600_000}
    protocols = [{"name": "range", "metadata": bytes(30_000)}]
    joined = ask_until_accepted("JoinGroup", 3, group_id=LARGE, protocol_type="test", protocols=protocols, **timeouts)
    member = {"group_id": LARGE, "member_id": joined["member_id"]}
    ask_until_accepted("SyncGroup", 2, generation_id=joined["generation_id"], **member)
    offsets = [
        {"partition_index": index, "committed_metadata": "" if index else "m" * 4096} for index in range(ENTRIES)
    ]
    topics = [{"name": LARGE, "partitions": offsets}]
    client.ask("OffsetCommit", 8, topics=topics, generation_id_or_member_epoch=joined["generation_id"], **member)
    ask_until_accepted("ConsumerGroupHeartbeat", 1, subscribed_topic_names=[LARGE, *LONG_NAMES], **joining("consumer"))
    starts = [{"topic_name": LARGE, "partitions": [{"partition_index": index} for index in range(ENTRIES)]}]
    ask_until_accepted("AlterShareGroupOffsets", 0, group_id=name(0, "share"), topics=starts)
    ask_until_accepted("ShareGroupHeartbeat", 1, subscribed_topic_names=[LARGE, *LONG_NAMES], **joining("share"))
    topology = {"subtopologies": [{"subtopology_id": "0", "source_topics": LONG_NAMES}]}
    ask_until_accepted("StreamsGroupHeartbeat", 0, topology=topology, **joining("streams"))

    cluster.wait_for_coordinator(LARGE, TRANSACTION)
    identity = ask_until_accepted("InitProducerId", 1, transactional_id=LARGE, transaction_timeout_ms=600_000)
    producer = {"transactional_id": LARGE} | {key: identity[key] for key in ("producer_id", "producer_epoch")}
    transaction = producer | {"topics": [{"name": LARGE, "partitions": list(range(ENTRIES))}]}
    client.ask("AddPartitionsToTxn", 3, **{f"v3_and_below_{key}": value for key, value in transaction.items()})
    return requests(topic_id, producer)


def response_bytes(client: Connection, request: Request, encoded: tuple[int, bytes]) -> int:
    """Sends a request, and discards the response. Returns its length, or 0 if the node closes the connection."""
    key, body = encoded
    header, length = struct.pack(">hhih", key, request.version, 0, 0), 0
    with client, suppress(ConnectionError):
        client.socket.sendall(struct.pack(">i", len(header) + len(body)) + header)
        client.socket.sendall(body)
        with client.socket.makefile("rb") as stream:
            remaining = length = int.from_bytes(stream.read(4), "big")
            while chunk := stream.read(min(remaining, 1 << 20)):
                remaining -= len(chunk)
    return length


@long("sends the largest requests of every API")
@pytest.mark.timeout(600)
@pytest.mark.parametrize("shape", ["distinct", "repeated", "filled"])
def test_the_heap_stays_within_the_limit(cluster, shape):
    """A request has 10,000 distinct items, 10,000 times item 0, or item 0 as often as fits into the largest request."""
    cluster.start(settings=SETTINGS)
    table = create_large_items(cluster)
    assert {request.encode([0])[0] for request in table} >= set(cluster.connect().api_versions())
    for request in table:

        def is_served(request: Request = request) -> bool:
            length = response_bytes(cluster.connect(), request, request.encode([0 if request.is_large else 1]))
            return length > (LARGE_RESPONSE_BYTES if request.is_large else 0)

        cluster.wait_until(is_served, f"a response to {request.api} with one item")
        if shape == "filled":
            encoded, connections = request.encode_filled(cluster.request_bytes_max - 100), 1
        else:
            encoded, connections = (
                request.encode(range(ITEMS_MAX) if shape == "distinct" else [0] * ITEMS_MAX),
                CONNECTIONS,
            )
        with (
            cluster.step(f"{request.api} v{request.version} {request.case}".strip()),
            ThreadPoolExecutor(connections) as pool,
        ):
            for sent in [pool.submit(response_bytes, cluster.connect(), request, encoded) for _ in range(connections)]:
                sent.result()
    cluster.assert_within_budget()
