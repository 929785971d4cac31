"""An entry of a cluster's access control list (ACL)."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from ._cluster import options
from ._cluster.option_types import AclOperation
from .errors import InvalidTypeError, InvalidValueError

# The codes of ACL operations and resource types in the Kafka protocol.
_OPERATIONS: Final = {
    "all": 2,
    "read": 3,
    "write": 4,
    "create": 5,
    "delete": 6,
    "alter": 7,
    "describe": 8,
    "cluster_action": 9,
    "describe_configs": 10,
    "alter_configs": 11,
    "idempotent_write": 12,
}
_RESOURCES: Final = {"topic": 2, "group": 3, "cluster": 4, "transactional_id": 5}
_CLUSTER_NAME: Final = "kafka-cluster"

# An ACL entry as a tuple: resource type, resource name, whether the name is a prefix, user, host, operation, and
# whether the entry denies the operation.
PlainAcl = tuple[int, str, bool, str, str, int, bool]


@dataclass(frozen=True)
class Acl:
    """An ACL entry, which allows or denies a user one operation on one resource.

    Pass exactly one of ``topic``, ``group``, ``transactional_id`` and ``cluster``. A name that ends in ``*`` is a
    prefix, and ``"*"`` matches every name.

    Args:
        user: The user name without the ``User:`` prefix, or ``"*"`` for all users.
        operation: A Kafka ACL operation: all, read, write, create, delete, alter, describe, cluster_action,
            describe_configs, alter_configs or idempotent_write.
        topic: The topic that the entry applies to.
        group: The consumer group that the entry applies to.
        transactional_id: The transactional ID that the entry applies to.
        cluster: Whether the entry applies to the cluster resource.
        host: The client address that the entry applies to, or ``"*"`` for all.
        deny: Whether the entry denies the operation. A denial overrides all entries that allow it.

    Raises:
        InvalidValueError: The operation is unknown, or the entry does not name exactly one resource.

    Example:
        chronik.Acl("alice", "read", topic="orders")
        chronik.Acl("alice", "write", topic="orders-*")
        chronik.Acl("alice", "create", cluster=True)
        chronik.Acl("*", "read", topic="plans", deny=True)
    """

    user: str
    operation: AclOperation
    topic: str | None = None
    group: str | None = None
    transactional_id: str | None = None
    cluster: bool = False
    host: str = "*"
    deny: bool = False

    def __post_init__(self) -> None:
        """Checks the entry."""
        options.text("user", self.user)
        options.choice("operation", self.operation, tuple(_OPERATIONS))
        if len(self._resources()) != 1:
            raise InvalidValueError(f"{self!r} must name exactly one resource; pass one of {', '.join(_RESOURCES)}")

    def _resources(self) -> dict[str, str]:
        named = {"topic": self.topic, "group": self.group, "transactional_id": self.transactional_id}
        resources = {kind: name for kind, name in named.items() if name is not None}
        return resources | ({"cluster": _CLUSTER_NAME} if self.cluster else {})

    def plain(self) -> PlainAcl:
        """Returns the entry in the form that the extension module takes."""
        (kind, name), *_ = self._resources().items()
        is_prefix = name.endswith("*") and name != "*"
        name = name[:-1] if is_prefix else name
        operation = _OPERATIONS[self.operation]
        return (_RESOURCES[kind], name, is_prefix, self.user, self.host, operation, self.deny)


def validate_acls(argument: str, value: object) -> list[PlainAcl]:
    """Validates a list of ACL entries."""
    if isinstance(value, Acl) or not isinstance(value, Iterable):
        raise InvalidTypeError(f"{argument}={value!r} is not a list; expected a list of chronik.Acl")
    entries = list(value)
    for entry in entries:
        if not isinstance(entry, Acl):
            raise InvalidTypeError(f"{argument} contains {entry!r}; expected a list of chronik.Acl")
    return [entry.plain() for entry in entries]
