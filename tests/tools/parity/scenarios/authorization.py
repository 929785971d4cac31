"""Effects of ACLs besides rejections: filtered listings, assignments, authorized operations and precedence."""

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

from ..broker import READY_SECONDS, Broker, error_name
from ..every_request import RequestCatalog
from ..groups import commit, fetch_offsets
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
from ..normalize import ask_normalized, normalize
from ..partition import fetch, fetch_entry, fetch_topics, init_producer_id, produce, valid_batch
from ..secured import DENY, PASSWORD_AUTH_SETTINGS, Operation, Resource, acl, create_user, grant
from ..transactions import TransactionalProducer

SETTINGS = PASSWORD_AUTH_SETTINGS
TOPIC, GROUP, CLUSTER = Resource.TOPIC, Resource.GROUP, Resource.CLUSTER
ALL, READ, DESCRIBE = Operation.ALL, Operation.READ, Operation.DESCRIBE


def entries(broker: Broker) -> Any:
    """ACL matching and precedence, as seen in the errors of Metadata, Fetch and InitProducerId."""
    topic = broker.create_topic()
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
        with create_user(broker, *acls) as client:
            described = client.ask(MetadataRequest, topics=[{"name": topic}]).topics[0]
            results[name] = [
                error_name(described),
                error_name(fetch(client, topic)),
                error_name(init_producer_id(client)),
            ]
    return results


def listings(broker: Broker) -> Any:
    """Listings include only the topics, groups and transactions that the user may describe."""
    prefix, names = _create_shown_and_hidden_topics(broker)
    for name in names:
        transaction = TransactionalProducer(broker, name)
        for topic in names:
            commit(broker, name, topic)
            transaction.add_partition(topic)

    def own_names(parts: Iterable[Any], field: str) -> list[str]:
        found = (getattr(part, field) for part in parts)
        return sorted(name.removeprefix(f"{prefix}-") for name in found if name.startswith(prefix))

    def visible_with(*acls: dict[str, Any]) -> Any:
        with create_user(broker, *acls) as client:
            states = client.ask(DescribeTransactionsRequest, transactional_ids=names[:1]).transaction_states
            return {
                "topics": own_names(client.ask(MetadataRequest, topics=None).topics, "name"),
                "topics_in_version_0": own_names(client.ask(MetadataRequest, 0, topics=[]).topics, "name"),
                "partitions": own_names(
                    client.ask(DescribeTopicPartitionsRequest, topics=[], cursor=None).topics, "name"
                ),
                "groups": own_names(client.ask(ListGroupsRequest).groups, "group_id"),
                "transactions": own_names(client.ask(ListTransactionsRequest).transaction_states, "transactional_id"),
                "topics_of_a_transaction": own_names(states[0].topics, "topic"),
                "offsets": own_names(fetch_offsets(client, names[0]).topics, "name"),
                "offsets_by_id": len(fetch_offsets(client, names[0], version=10).topics),
                "offsets_in_version_7": own_names(
                    client.ask(OffsetFetchRequest, 7, group_id=names[0], topics=None).topics, "name"
                ),
            }

    return {
        "no_rights": visible_with(),
        "one_of_each": visible_with(
            *(acl(DESCRIBE, resource, names[0]) for resource in (TOPIC, GROUP, Resource.TRANSACTIONAL_ID))
        ),
        "cluster": visible_with(acl(DESCRIBE, CLUSTER)),
    }


def one_group_of_two(broker: Broker) -> Any:
    """Batched requests for two groups or transactional ids, of which the user may access only one."""
    names = [broker.unique_name("denied"), broker.unique_name("allowed")]
    with create_user(broker, acl(ALL, GROUP, names[1]), acl(ALL, Resource.TRANSACTIONAL_ID, names[1])) as client:
        return {
            "found": ask_normalized(client, FindCoordinatorRequest, coordinator_keys=names),
            "described": ask_normalized(client, DescribeGroupsRequest, groups=names),
            "of_consumers": ask_normalized(client, ConsumerGroupDescribeRequest, group_ids=names),
            "offsets": ask_normalized(
                client, OffsetFetchRequest, groups=[{"group_id": name, "topics": None} for name in names]
            ),
            "deleted": ask_normalized(client, DeleteGroupsRequest, groups_names=names),
            "transactions": ask_normalized(client, DescribeTransactionsRequest, transactional_ids=names),
        }


def authorized_operations(broker: Broker) -> Any:
    topic, group = broker.create_topic(), broker.unique_name()
    commit(broker, group, topic)
    Member(broker, f"{group}-consumer").join(topic)
    Member(broker, f"{group}-share", in_share_group=True).join(topic)
    topics, include_operations = [{"name": topic}], {"include_authorized_operations": True}

    def operations_with(*operations: Operation) -> Any:
        resources = ((TOPIC, topic), (GROUP, f"{group}*"), (CLUSTER,))
        with create_user(
            broker, *(acl(operation, *resource) for operation in operations for resource in resources)
        ) as client:
            include_cluster = {"include_cluster_authorized_operations": True}
            metadata = client.ask(
                MetadataRequest, 10, topics=topics, include_topic_authorized_operations=True, **include_cluster
            )
            parts = {
                "topic": metadata.topics[0],
                "partitions": client.ask(DescribeTopicPartitionsRequest, topics=topics, cursor=None).topics[0],
                "cluster_in_metadata": metadata,
                "cluster": client.ask(DescribeClusterRequest, **include_cluster),
                "group": client.ask(DescribeGroupsRequest, groups=[group], **include_operations).groups[0],
                "consumers": client.ask(
                    ConsumerGroupDescribeRequest, group_ids=[f"{group}-consumer"], **include_operations
                ).groups[0],
                "shares": client.ask(
                    ShareGroupDescribeRequest, group_ids=[f"{group}-share"], **include_operations
                ).groups[0],
            }
        return {name: _operation_names(part) for name, part in parts.items()}

    return {"none": operations_with()} | {
        operation.name: operations_with(operation)
        for operation in (DESCRIBE, READ, Operation.ALTER, Operation.ALTER_CONFIGS, ALL)
    }


def new_topics(broker: Broker) -> Any:
    prefix = broker.unique_name()
    create_acl, describe_acl = acl(Operation.CREATE, TOPIC, f"{prefix}*"), acl(DESCRIBE, TOPIC, f"{prefix}*")

    def create_with(*acls: dict[str, Any]) -> Any:
        with create_user(broker, *acls) as client:
            created = client.try_create_topic(broker.unique_name(prefix))
            metadata = client.ask(
                MetadataRequest, topics=[{"name": broker.unique_name(prefix)}], allow_auto_topic_creation=True
            )
        return {
            "created": normalize(created, "configs"),
            "with_configs": bool(created.configs),
            "refused_in_metadata": error_name(metadata.topics[0]) == "TOPIC_AUTHORIZATION_FAILED",
        }

    return {
        "describe": create_with(describe_acl),
        "create": create_with(create_acl),
        "create_and_describe": create_with(create_acl, describe_acl),
        "create_on_the_cluster_and_describe": create_with(acl(Operation.CREATE, CLUSTER), describe_acl),
        "create_and_describe_configs": create_with(create_acl, acl(Operation.DESCRIBE_CONFIGS, TOPIC, f"{prefix}*")),
    }


def a_pattern(broker: Broker) -> Any:
    """A regex subscription (KIP-848) matches the topics that the user may describe, even without READ on them."""
    prefix, group = broker.unique_name(), broker.unique_name()
    ids = {
        suffix: broker.topic_id(broker.create_topic(name=f"{prefix}-{suffix}"))
        for suffix in ("read", "described", "hidden")
    }
    acls = (acl(READ, TOPIC, f"{prefix}-read"), acl(DESCRIBE, TOPIC, f"{prefix}-described"))
    with create_user(broker, acl(READ, GROUP, group), *acls) as client:
        member = Member(client, group)
        join_error = error_name(member.join(subscribed_topic_names=None, subscribed_topic_regex=f"{prefix}.*"))
        wait_for(lambda: member.heartbeat().error_code or member.partitions, READY_SECONDS, f"partitions of {group}")
    return {"joined": join_error, "assigned": [suffix for suffix, id in ids.items() if id in member.partitions]}


def groups_with_a_hidden_topic(broker: Broker) -> Any:
    prefix, names = _create_shown_and_hidden_topics(broker)
    for suffix in ("consumer", "share"):
        member = Member(broker, f"{prefix}-{suffix}", in_share_group=suffix == "share")
        member.join(*names)
        member.wait_for_partitions(2)
    requests = RequestCatalog(prefix, {name: broker.topic_id(name) for name in names}).with_topics()
    next(request for request in requests if request.kind is StreamsGroupHeartbeatRequest).ask(broker)
    kinds = {
        "consumer": ConsumerGroupDescribeRequest,
        "share": ShareGroupDescribeRequest,
        "streams": StreamsGroupDescribeRequest,
    }
    with create_user(broker, acl(READ, GROUP, f"{prefix}*"), acl(DESCRIBE, TOPIC, names[0])) as client:
        groups = {
            suffix: client.ask(kind, group_ids=[f"{prefix}-{suffix}"]).groups[0] for suffix, kind in kinds.items()
        }
        offsets = client.ask(DescribeShareGroupOffsetsRequest, groups=[{"group_id": f"{prefix}-share", "topics": None}])
        session = {"group_id": f"{prefix}-share", "member_id": member.id}
        accepted = [{"first_offset": 0, "last_offset": 0, "acknowledge_types": [1]}]

        def share_request(kind: Any, epoch: int, batches: list[Any], **fields: Any) -> Any:
            partition_entry = {"partition_index": 0, "acknowledgement_batches": batches}
            topics = [{"topic_id": broker.topic_id(names[0]), "partitions": [partition_entry]}]
            return ask_normalized(client, kind, share_session_epoch=epoch, topics=topics, **session, **fields)

        return {suffix: [error_name(group), len(group.members)] for suffix, group in groups.items()} | {
            "offsets_of_shares": [normalize(topic, "partitions", "topic_id") for topic in offsets.groups[0].topics],
            "fetched": share_request(ShareFetchRequest, 0, [], max_records=1, batch_size=1),
            "acknowledged": share_request(ShareAcknowledgeRequest, 1, accepted),
            "acknowledged_in_a_fetch": share_request(ShareFetchRequest, 2, accepted, max_records=1, batch_size=1),
        }


def a_right_that_is_withdrawn(broker: Broker) -> Any:
    """Revokes and restores READ during a fetch session, whose incremental requests do not name the topic."""
    topic = broker.create_topic()
    with create_user(broker, acl(READ, TOPIC, topic)) as client:
        session = fetch_topics(client, [fetch_entry(topic)], session_epoch=0).session_id
        user_filter = {"principal_filter": f"User:{client.user}", "resource_name_filter": topic, "host_filter": None}
        broker.ask(
            DeleteAclsRequest,
            filters=[user_filter | {"resource_type_filter": TOPIC, "operation": READ, "permission_type": 1}],
        )
        broker.wait_for_metadata()
        produce(broker, topic, valid_batch())
        withdrawn = normalize(fetch_topics(client, [], session_id=session, session_epoch=1))
        grant(broker, client.user, acl(READ, TOPIC, topic))
        return {
            "withdrawn": withdrawn,
            "back": normalize(fetch_topics(client, [], session_id=session, session_epoch=2)),
        }


def a_right_that_comes_late(broker: Broker) -> Any:
    """Grants READ on a topic that the first request of a fetch session was not authorized for."""
    _, names = _create_shown_and_hidden_topics(broker)
    produce(broker, names[1], valid_batch())
    with create_user(broker, acl(READ, TOPIC, names[0])) as client:
        first = fetch_topics(client, [fetch_entry(name) for name in names], session_epoch=0)
        second = fetch_topics(client, [], session_id=first.session_id, session_epoch=1)
        grant(broker, client.user, acl(READ, TOPIC, names[1]))
        granted = fetch_topics(client, [], session_id=first.session_id, session_epoch=2)
        return {"first": normalize(first), "again": normalize(second), "granted": normalize(granted)}


def _create_shown_and_hidden_topics(broker: Broker) -> tuple[str, list[str]]:
    prefix = broker.unique_name()
    return prefix, [broker.create_topic(name=f"{prefix}-{suffix}") for suffix in ("shown", "hidden")]


def _operation_names(part: Any) -> str:
    """Returns the authorized operations as names. kafka-python decodes the bits to a set only in some responses."""
    bits = next(getattr(part, name) for name in part.fields if name.endswith("authorized_operations"))
    if isinstance(bits, int):
        bits = {number for number in range(32) if bits >> number & 1}
    return "not said" if bits is None or 31 in bits else " ".join(Operation(number).name for number in sorted(bits))
