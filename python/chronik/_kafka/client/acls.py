"""Reads and creates the ACLs of a cluster."""

import functools
import itertools
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from .. import limits
from ..exceptions import raise_for_error
from .brokers import Brokers

# The protocol's codes, with the names that `kafka-acls.sh` prints.
NAMES = {
    "permission": {2: "DENY", 3: "ALLOW"},
    "operation": {
        2: "ALL",
        3: "READ",
        4: "WRITE",
        5: "CREATE",
        6: "DELETE",
        7: "ALTER",
        8: "DESCRIBE",
        9: "CLUSTER_ACTION",
        10: "DESCRIBE_CONFIGS",
        11: "ALTER_CONFIGS",
        12: "IDEMPOTENT_WRITE",
        13: "CREATE_TOKENS",
        14: "DESCRIBE_TOKENS",
        15: "TWO_PHASE_COMMIT",
    },
    "resource_type": {2: "TOPIC", 3: "GROUP", 4: "CLUSTER", 5: "TRANSACTIONAL_ID", 6: "DELEGATION_TOKEN", 7: "USER"},
    "pattern_type": {3: "LITERAL", 4: "PREFIXED"},
}
_CODES = {field: {name: code for code, name in names.items()} for field, names in NAMES.items()}
# The code that matches every value in a filter.
_ANY = 1


class AclEntry(NamedTuple):
    """An ACL. The fields in ``NAMES`` hold a name, or the code as text if it is unknown."""

    resource_type: str
    resource_name: str
    pattern_type: str
    principal: str
    host: str
    operation: str
    permission: str

    def __str__(self) -> str:
        resource = f"{self.resource_type} {'prefix ' if self.pattern_type == 'PREFIXED' else ''}{self.resource_name}"
        origin = "" if self.host == "*" else f" from {self.host}"
        return f"{self.permission} {self.principal}{origin} to {self.operation} {resource}"


def read_acls(brokers: Brokers) -> list[AclEntry]:
    """Returns all ACLs, sorted. Raises KafkaError with ``SECURITY_DISABLED`` if the cluster has no authorizer."""
    everything = dict.fromkeys(("resource_type_filter", "pattern_type_filter", "operation", "permission_type"), _ANY)

    def name(field: str, code: int) -> str:
        return NAMES[field].get(code, str(code))

    def attempt() -> list[AclEntry]:
        response = brokers.request_any("DescribeAcls", **everything)
        raise_for_error(response["error_code"], "reading the ACLs")
        return sorted(
            AclEntry(
                name("resource_type", resource["resource_type"]),
                resource["resource_name"],
                name("pattern_type", resource["pattern_type"]),
                acl["principal"],
                acl["host"],
                name("operation", acl["operation"]),
                name("permission", acl["permission_type"]),
            )
            for resource in response["resources"]
            for acl in resource["acls"]
        )

    return brokers.retry(attempt)


def create_acls(brokers: Brokers, entries: Sequence[AclEntry]) -> None:
    """Creates ACLs whose names are all in ``NAMES``. Creating an ACL that exists is not an error."""

    def attempt(batch: Sequence[AclEntry]) -> None:
        results = brokers.request_any("CreateAcls", creations=list(map(_to_creation, batch)))["results"]
        for entry, result in zip(batch, results, strict=True):
            raise_for_error(result["error_code"], f"creating the ACL {str(entry)!r}", result["error_message"])

    for batch in itertools.batched(entries, limits.ACLS_PER_REQUEST, strict=False):
        brokers.retry(functools.partial(attempt, batch))


def _to_creation(entry: AclEntry) -> Mapping[str, object]:
    return {
        "resource_type": _CODES["resource_type"][entry.resource_type],
        "resource_name": entry.resource_name,
        "resource_pattern_type": _CODES["pattern_type"][entry.pattern_type],
        "principal": entry.principal,
        "host": entry.host,
        "operation": _CODES["operation"][entry.operation],
        "permission_type": _CODES["permission"][entry.permission],
    }
