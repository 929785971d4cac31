"""With `allow.everyone.if.no.acl.found`, which ACLs on a resource deny access to a user without a matching ACL."""

from typing import Any

from kafka.protocol.admin import DescribeClusterRequest

from ..broker import Broker, error_name
from ..normalize import ask_normalized
from ..partition import fetch, init_producer_id
from ..secured import DENY, PASSWORD_AUTH_SETTINGS, Operation, Resource, acl, create_user, grant

SETTINGS = PASSWORD_AUTH_SETTINGS | {"allow.everyone.if.no.acl.found": "true"}


def topics(broker: Broker) -> Any:
    """The Fetch error for a topic after a single ACL is created."""

    def fetch_after_acl(name: str, operation: Operation = Operation.READ, suffix: str = "", **fields: Any) -> str:
        topic = broker.create_topic()
        grant(broker, name, acl(operation, Resource.TOPIC, topic + suffix, **fields))
        return error_name(fetch(client, topic))

    with create_user(broker) as client:
        return {
            "of_another_topic": fetch_after_acl("bob", suffix="x"),
            "of_a_group_of_that_name": fetch_after_acl("bob", resource_type=Resource.GROUP),
            "another_may": fetch_after_acl("bob"),
            "another_may_by_a_prefix": fetch_after_acl("bob", suffix="*"),
            "another_may_not": fetch_after_acl("bob", permission_type=DENY),
            "may_write": fetch_after_acl(client.user, Operation.WRITE),
            "everybody_may": fetch_after_acl("*"),
            "nobody_may": fetch_after_acl("*", permission_type=DENY),
        }


def the_cluster(broker: Broker) -> Any:
    with create_user(broker) as client:
        described = ask_normalized(client, DescribeClusterRequest, include_cluster_authorized_operations=True)
        return {"described": described, "producer_id": error_name(init_producer_id(client))}


def a_super_user_is_denied_nothing(broker: Broker) -> Any:
    topic = broker.create_topic()
    grant(broker, "ANONYMOUS", acl(Operation.ALL, Resource.TOPIC, topic, permission_type=DENY))
    return error_name(fetch(broker, topic))
