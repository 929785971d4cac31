"""ACL management on a broker with an authorizer: which ACLs are accepted, and how filters find and delete them."""

from typing import Any

from kafka.protocol.admin import CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest

from ..broker import Broker
from ..normalize import ask_normalized

SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}
ANY, MATCH, LITERAL, PREFIXED = 1, 2, 3, 4
TOPIC, GROUP, CLUSTER = 2, 3, 4
READ, ALLOW, DENY = 3, 3, 2
BASE_ACL = {"host": "*", "principal": "User:a", "operation": READ, "permission_type": ALLOW, "resource_type": TOPIC}


def create_acls(broker: Broker) -> Any:
    changes: dict[str, dict[str, Any]] = {
        "good": {},
        "prefixed": {"resource_pattern_type": PREFIXED},
        "any_pattern": {"resource_pattern_type": ANY},
        "matching_pattern": {"resource_pattern_type": MATCH},
        "pattern_9": {"resource_pattern_type": 9},
        "all_groups": {"resource_type": GROUP, "resource_name": "*"},
        "no_name": {"resource_name": ""},
        "no_host": {"host": ""},
        "bad_host": {"host": "not a host"},
        "host_range": {"host": "127.0.0.0/8"},
        "bad_host_range": {"host": "127.0.0.0/33"},
        "no_principal": {"principal": ""},
        "principal_without_a_kind": {"principal": "a"},
        "any_operation": {"operation": 1},
        "operation_of_others": {"operation": 12},
        "operation_99": {"operation": 99},
        "any_permission": {"permission_type": 1},
        "any_resource": {"resource_type": 1},
        "resource_99": {"resource_type": 99},
        "cluster": {"resource_type": CLUSTER, "resource_name": "kafka-cluster"},
        "another_cluster": {"resource_type": CLUSTER, "resource_name": "other"},
        "bad_topic": {"resource_name": "a b"},
    }
    return {name: _create(broker, broker.unique_name(), **change) for name, change in changes.items()} | {
        "nothing": ask_normalized(broker, CreateAclsRequest, creations=[]),
        "good_in_version_1": ask_normalized(
            broker, CreateAclsRequest, 1, creations=[BASE_ACL | {"resource_name": broker.unique_name()}]
        ),
    }


def describe_acls(broker: Broker) -> Any:
    """DescribeAcls filters, with one literal ACL (created twice) and one prefixed ACL that match the same topic."""
    name = broker.unique_name()
    _create(broker, name)
    _create(broker, name)
    _create(broker, name[:-1], resource_pattern_type=PREFIXED, permission_type=DENY)
    broker.wait_for_metadata()
    changes: dict[str, dict[str, Any]] = {
        "literal": {"pattern_type_filter": LITERAL},
        "prefixed": {"pattern_type_filter": PREFIXED, "resource_name_filter": name[:-1]},
        "matching": {"pattern_type_filter": MATCH},
        "any_pattern": {"pattern_type_filter": ANY},
        "of_a_principal": {"principal_filter": "User:a"},
        "of_another_principal": {"principal_filter": "User:b"},
        "of_a_host": {"host_filter": "127.0.0.1"},
        "denied": {"pattern_type_filter": MATCH, "permission_type": DENY},
        "of_groups": {"resource_type_filter": GROUP},
        "unknown_operation": {"operation": 0},
        "unknown_pattern": {"pattern_type_filter": 0},
        "unknown_resource": {"resource_type_filter": 0},
    }
    results = {
        key: ask_normalized(broker, DescribeAclsRequest, **_filter(name) | change) for key, change in changes.items()
    }
    results["matching"]["resources"].sort(key=str)
    return results


def delete_acls(broker: Broker) -> Any:
    name = broker.unique_name()
    _create(broker, name)
    _create(broker, name, operation=4)
    broker.wait_for_metadata()

    def delete(*filters: dict[str, Any]) -> Any:
        return ask_normalized(broker, DeleteAclsRequest, filters=list(filters))

    return {
        "one": delete(_filter(name) | {"operation": READ}),
        "none": delete(_filter(broker.unique_name())),
        "two_filters": delete(_filter(name), _filter(broker.unique_name())),
        "again": delete(_filter(name)),
        "unknown_operation": delete(_filter(name) | {"operation": 0}),
        "nothing": delete(),
    }


def _create(broker: Broker, name: str, **fields: Any) -> Any:
    acl = BASE_ACL | {"resource_name": name, "resource_pattern_type": LITERAL} | fields
    return ask_normalized(broker, CreateAclsRequest, creations=[acl])


def _filter(name: str) -> dict[str, Any]:
    resource_filter = {"resource_type_filter": TOPIC, "resource_name_filter": name, "pattern_type_filter": LITERAL}
    return resource_filter | {"principal_filter": None, "host_filter": None, "operation": 1, "permission_type": 1}
