"""What rights decide besides refusals: listings, assignments, authorized operations, and which entry wins."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from kafka.protocol.admin import (
    DeleteAclsRequest,
    DeleteGroupsRequest,
    DescribeClusterRequest,
    DescribeGroupsRequest,
    DescribeTopicPartitionsRequest,
    DescribeTransactionsRequest,
    ListGroupsRequest,
    ListTransactionsRequest,
)
from kafka.protocol.consumer import OffsetFetchRequest
from kafka.protocol.metadata import FindCoordinatorRequest, MetadataRequest

from chronik.testing import wait_for

from ..broker import READY_SECONDS, Broker, code
from ..every_request import Requests
from ..groups import commit, committed
from ..members import Member
from ..messages import (
    ConsumerGroupDescribeRequest,
    DescribeShareGroupOffsetsRequest,
    ShareAcknowledgeRequest,
    ShareFetchRequest,
    ShareGroupDescribeRequest,
    StreamsGroupDescribeRequest,
    StreamsGroupHeartbeatRequest,
)
from ..normalize import normalize, reply
from ..partition import fetch, fetch_entry, fetch_topics, plain, produce, producer_id
from ..secured import BY_PASSWORD, DENY, Operation, Resource, acl, grant, user
from ..transactions import Transaction

SETTINGS = BY_PASSWORD
TOPIC, GROUP, CLUSTER = Resource.TOPIC, Resource.GROUP, Resource.CLUSTER
ALL, READ, DESCRIBE = Operation.ALL, Operation.READ, Operation.DESCRIBE


def entries(broker: Broker) -> Any:
    """What is said to Metadata, to Fetch, and to a producer that wants an id."""
    topic = broker.topic()
    everything = acl(ALL, TOPIC, topic)
    cases = {
        "literal": [everything],
        "prefixed": [acl(ALL, TOPIC, f"{topic[:-1]}*")],
        "longer_prefix": [acl(ALL, TOPIC, f"{topic}x*")],
        "wildcard": [acl(ALL, TOPIC, "*")],
        "own_host": [everything | {"host": "127.0.0.1"}],
        "another_host": [everything | {"host": "127.0.0.9"}],
        "denied_literally": [everything, everything | {"permission_type": DENY}],
        "denied_by_a_prefix": [everything, acl(ALL, TOPIC, "par*", permission_type=DENY)],
        "denied_by_the_wildcard": [everything, acl(ALL, TOPIC, "*", permission_type=DENY)],
        "denied_at_another_host": [everything, everything | {"permission_type": DENY, "host": "127.0.0.9"}],
        "read_is_denied": [everything, acl(READ, TOPIC, topic, permission_type=DENY)],
        "describe_is_denied": [everything, acl(DESCRIBE, TOPIC, topic, permission_type=DENY)],
    }
    results = {}
    for name, acls in cases.items():
        with user(broker, *acls) as client:
            described = client.ask(MetadataRequest, topics=[{"name": topic}]).topics[0]
            results[name] = [code(described), code(fetch(client, topic)), code(producer_id(client))]
    return results


def listings(broker: Broker) -> Any:
    stem, names = _shown_and_hidden(broker)
    for name in names:
        transaction = Transaction(broker, name)
        for topic in names:
            commit(broker, name, topic)
            transaction.add_partition(topic)

    def own(parts: Iterable[Any], field: str) -> list[str]:
        found = (getattr(part, field) for part in parts)
        return sorted(name.removeprefix(f"{stem}-") for name in found if name.startswith(stem))

    def visible_with(*acls: dict[str, Any]) -> Any:
        with user(broker, *acls) as client:
            states = client.ask(DescribeTransactionsRequest, transactional_ids=names[:1]).transaction_states
            return {
                "topics": own(client.ask(MetadataRequest, topics=None).topics, "name"),
                "topics_in_version_0": own(client.ask(MetadataRequest, 0, topics=[]).topics, "name"),
                "partitions": own(client.ask(DescribeTopicPartitionsRequest, topics=[], cursor=None).topics, "name"),
                "groups": own(client.ask(ListGroupsRequest).groups, "group_id"),
                "transactions": own(client.ask(ListTransactionsRequest).transaction_states, "transactional_id"),
                "topics_of_a_transaction": own(states[0].topics, "topic"),
                "offsets": own(committed(client, names[0]).topics, "name"),
                "offsets_by_id": len(committed(client, names[0], version=10).topics),
                "offsets_in_version_7": own(
                    client.ask(OffsetFetchRequest, 7, group_id=names[0], topics=None).topics, "name"
                ),
            }

    return {
        "no_rights": visible_with(),
        "one_of_each": visible_with(
            *(acl(DESCRIBE, one, names[0]) for one in (TOPIC, GROUP, Resource.TRANSACTIONAL_ID))
        ),
        "cluster": visible_with(acl(DESCRIBE, CLUSTER)),
    }


def one_group_of_two(broker: Broker) -> Any:
    names = [broker.name("denied"), broker.name("allowed")]
    with user(broker, acl(ALL, GROUP, names[1]), acl(ALL, Resource.TRANSACTIONAL_ID, names[1])) as client:
        return {
            "found": reply(client, FindCoordinatorRequest, coordinator_keys=names),
            "described": reply(client, DescribeGroupsRequest, groups=names),
            "of_consumers": reply(client, ConsumerGroupDescribeRequest, group_ids=names),
            "offsets": reply(client, OffsetFetchRequest, groups=[{"group_id": one, "topics": None} for one in names]),
            "deleted": reply(client, DeleteGroupsRequest, groups_names=names),
            "transactions": reply(client, DescribeTransactionsRequest, transactional_ids=names),
        }


def authorized_operations(broker: Broker) -> Any:
    topic, group = broker.topic(), broker.name()
    commit(broker, group, topic)
    Member(broker, f"{group}-consumer").join(topic)
    Member(broker, f"{group}-share", shares=True).join(topic)
    topics, include_operations = [{"name": topic}], {"include_authorized_operations": True}

    def of(*operations: Operation) -> Any:
        resources = ((TOPIC, topic), (GROUP, f"{group}*"), (CLUSTER,))
        with user(broker, *(acl(one, *resource) for one in operations for resource in resources)) as client:
            of_cluster = {"include_cluster_authorized_operations": True}
            metadata = client.ask(
                MetadataRequest, 10, topics=topics, include_topic_authorized_operations=True, **of_cluster
            )
            parts = {
                "topic": metadata.topics[0],
                "partitions": client.ask(DescribeTopicPartitionsRequest, topics=topics, cursor=None).topics[0],
                "cluster_in_metadata": metadata,
                "cluster": client.ask(DescribeClusterRequest, **of_cluster),
                "group": client.ask(DescribeGroupsRequest, groups=[group], **include_operations).groups[0],
                "consumers": client.ask(
                    ConsumerGroupDescribeRequest, group_ids=[f"{group}-consumer"], **include_operations
                ).groups[0],
                "shares": client.ask(
                    ShareGroupDescribeRequest, group_ids=[f"{group}-share"], **include_operations
                ).groups[0],
            }
        return {name: _operations(part) for name, part in parts.items()}

    return {"none": of()} | {
        one.name: of(one) for one in (DESCRIBE, READ, Operation.ALTER, Operation.ALTER_CONFIGS, ALL)
    }


def new_topics(broker: Broker) -> Any:
    stem = broker.name()
    creates, describes = acl(Operation.CREATE, TOPIC, f"{stem}*"), acl(DESCRIBE, TOPIC, f"{stem}*")

    def made(*acls: dict[str, Any]) -> Any:
        with user(broker, *acls) as client:
            created = client.create(broker.name(stem))
            metadata = client.ask(MetadataRequest, topics=[{"name": broker.name(stem)}], allow_auto_topic_creation=True)
        return {
            "created": normalize(created, "configs"),
            "with_configs": bool(created.configs),
            "refused_in_metadata": code(metadata.topics[0]) == "TOPIC_AUTHORIZATION_FAILED",
        }

    return {
        "describe": made(describes),
        "create": made(creates),
        "create_and_describe": made(creates, describes),
        "create_on_the_cluster_and_describe": made(acl(Operation.CREATE, CLUSTER), describes),
        "create_and_describe_configs": made(creates, acl(Operation.DESCRIBE_CONFIGS, TOPIC, f"{stem}*")),
    }


def a_pattern(broker: Broker) -> Any:
    """A member (KIP-848) is assigned the topics that it may describe, whether or not it may read them."""
    stem, group = broker.name(), broker.name()
    ids = {end: broker.topic_id(broker.topic(name=f"{stem}-{end}")) for end in ("read", "described", "hidden")}
    acls = (acl(READ, TOPIC, f"{stem}-read"), acl(DESCRIBE, TOPIC, f"{stem}-described"))
    with user(broker, acl(READ, GROUP, group), *acls) as client:
        member = Member(client, group)
        joined = code(member.join(subscribed_topic_names=None, subscribed_topic_regex=f"{stem}.*"))
        wait_for(lambda: member.beat().error_code or member.partitions, READY_SECONDS, f"partitions of {group}")
    return {"joined": joined, "assigned": [end for end, id in ids.items() if id in member.partitions]}


def groups_with_a_hidden_topic(broker: Broker) -> Any:
    stem, names = _shown_and_hidden(broker)
    for end in ("consumer", "share"):
        member = Member(broker, f"{stem}-{end}", shares=end == "share")
        member.join(*names)
        member.owns(2)
    requests = Requests(stem, {name: broker.topic_id(name) for name in names}).with_topics()
    next(request for request in requests if request.kind is StreamsGroupHeartbeatRequest).ask(broker)
    kinds = {
        "consumer": ConsumerGroupDescribeRequest,
        "share": ShareGroupDescribeRequest,
        "streams": StreamsGroupDescribeRequest,
    }
    with user(broker, acl(READ, GROUP, f"{stem}*"), acl(DESCRIBE, TOPIC, names[0])) as client:
        groups = {end: client.ask(kind, group_ids=[f"{stem}-{end}"]).groups[0] for end, kind in kinds.items()}
        offsets = client.ask(DescribeShareGroupOffsetsRequest, groups=[{"group_id": f"{stem}-share", "topics": None}])
        session = {"group_id": f"{stem}-share", "member_id": member.id}
        accepted = [{"first_offset": 0, "last_offset": 0, "acknowledge_types": [1]}]

        def shares(kind: Any, epoch: int, batches: list[Any], **fields: Any) -> Any:
            partition_entry = {"partition_index": 0, "acknowledgement_batches": batches}
            topics = [{"topic_id": broker.topic_id(names[0]), "partitions": [partition_entry]}]
            return reply(client, kind, share_session_epoch=epoch, topics=topics, **session, **fields)

        return {end: [code(group), len(group.members)] for end, group in groups.items()} | {
            "offsets_of_shares": [normalize(one, "partitions", "topic_id") for one in offsets.groups[0].topics],
            "fetched": shares(ShareFetchRequest, 0, [], max_records=1, batch_size=1),
            "acknowledged": shares(ShareAcknowledgeRequest, 1, accepted),
            "acknowledged_in_a_fetch": shares(ShareFetchRequest, 2, accepted, max_records=1, batch_size=1),
        }


def a_right_that_is_withdrawn(broker: Broker) -> Any:
    """From a fetch session, whose later requests name no topic."""
    topic = broker.topic()
    with user(broker, acl(READ, TOPIC, topic)) as client:
        session = fetch_topics(client, [fetch_entry(topic)], session_epoch=0).session_id
        of_user = {"principal_filter": f"User:{client.user}", "resource_name_filter": topic, "host_filter": None}
        broker.ask(
            DeleteAclsRequest,
            filters=[of_user | {"resource_type_filter": TOPIC, "operation": READ, "permission_type": 1}],
        )
        broker.settle()
        produce(broker, topic, plain())
        withdrawn = normalize(fetch_topics(client, [], session_id=session, session_epoch=1))
        grant(broker, client.user, acl(READ, TOPIC, topic))
        return {
            "withdrawn": withdrawn,
            "back": normalize(fetch_topics(client, [], session_id=session, session_epoch=2)),
        }


def a_right_that_comes_late(broker: Broker) -> Any:
    """For a fetch session that began with a refusal."""
    _, names = _shown_and_hidden(broker)
    produce(broker, names[1], plain())
    with user(broker, acl(READ, TOPIC, names[0])) as client:
        first = fetch_topics(client, [fetch_entry(name) for name in names], session_epoch=0)
        again = fetch_topics(client, [], session_id=first.session_id, session_epoch=1)
        grant(broker, client.user, acl(READ, TOPIC, names[1]))
        granted = fetch_topics(client, [], session_id=first.session_id, session_epoch=2)
        return {"first": normalize(first), "again": normalize(again), "granted": normalize(granted)}


def _shown_and_hidden(broker: Broker) -> tuple[str, list[str]]:
    stem = broker.name()
    return stem, [broker.topic(name=f"{stem}-{end}") for end in ("shown", "hidden")]


def _operations(part: Any) -> str:
    """kafka-python makes a set of the bits in some answers and leaves a number in others."""
    bits = next(getattr(part, name) for name in part.fields if name.endswith("authorized_operations"))
    if isinstance(bits, int):
        bits = {number for number in range(32) if bits >> number & 1}
    return "not said" if bits is None or 31 in bits else " ".join(Operation(number).name for number in sorted(bits))
