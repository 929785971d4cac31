"""`allow.everyone.if.no.acl.found`: which entries close a resource to a user who has none."""

from __future__ import annotations

from typing import Any

from kafka.protocol.admin import DescribeClusterRequest

from ..broker import Broker, code
from ..normalize import reply
from ..partition import fetch, producer_id
from ..secured import BY_PASSWORD, DENY, Operation, Resource, acl, grant, user

SETTINGS = BY_PASSWORD | {"allow.everyone.if.no.acl.found": "true"}


def topics(broker: Broker) -> Any:
    """What is said to a fetch after one entry."""

    def read(name: str, operation: Operation = Operation.READ, end: str = "", **fields: Any) -> str:
        topic = broker.topic()
        grant(broker, name, acl(operation, Resource.TOPIC, topic + end, **fields))
        return code(fetch(client, topic))

    with user(broker) as client:
        return {
            "of_another_topic": read("bob", end="x"),
            "of_a_group_of_that_name": read("bob", resource_type=Resource.GROUP),
            "another_may": read("bob"),
            "another_may_by_a_prefix": read("bob", end="*"),
            "another_may_not": read("bob", permission_type=DENY),
            "may_write": read(client.user, Operation.WRITE),
            "everybody_may": read("*"),
            "nobody_may": read("*", permission_type=DENY),
        }


def the_cluster(broker: Broker) -> Any:
    with user(broker) as client:
        described = reply(client, DescribeClusterRequest, include_cluster_authorized_operations=True)
        return {"described": described, "producer_id": code(producer_id(client))}


def a_super_user_is_denied_nothing(broker: Broker) -> Any:
    topic = broker.topic()
    grant(broker, "ANONYMOUS", acl(Operation.ALL, Resource.TOPIC, topic, permission_type=DENY))
    return code(fetch(broker, topic))
