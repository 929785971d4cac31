"""A broker with logins and rights, and its users.

Questions get a connection to its plain listener, where they may do everything, and find the others from there.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Any

from kafka.protocol.admin import AlterUserScramCredentialsRequest, CreateAclsRequest

from . import configs
from .broker import Broker, code
from .listeners import PROTOCOLS
from .sasl import BEARER, HOUR_MS, PLAIN, SHA_256, SHA_512, Token, authenticate, salted, scram

PASSWORD = "secret"
MODULES = {
    PLAIN: f'plain.PlainLoginModule required user_alice="{PASSWORD}" user_bob="{PASSWORD}"',
    SHA_256: "scram.ScramLoginModule required",
    SHA_512: "scram.ScramLoginModule required",
    BEARER: 'oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="broker"',
}
MECHANISM_NUMBERS = {SHA_256: 1, SHA_512: 2}
LITERAL, PREFIXED = 3, 4
DENY, ALLOW = 2, 3

Resource = IntEnum("Resource", "TOPIC GROUP CLUSTER TRANSACTIONAL_ID DELEGATION_TOKEN USER", start=2)
Operation = IntEnum(
    "Operation",
    "ALL READ WRITE CREATE DELETE ALTER DESCRIBE CLUSTER_ACTION DESCRIBE_CONFIGS ALTER_CONFIGS IDEMPOTENT_WRITE "
    "CREATE_TOKENS DESCRIBE_TOKENS",
    start=2,
)


def secured(*mechanisms: str) -> dict[str, str]:
    """Settings of three listeners, at which a login counts for ever, for an hour, and for a millisecond."""
    listeners = {"SASL": mechanisms, "HOUR": mechanisms, "BRIEF": (PLAIN,)}
    settings = {
        PROTOCOLS: ",".join(f"{name}:SASL_PLAINTEXT" for name in listeners),
        "listener.name.hour.connections.max.reauth.ms": str(HOUR_MS),
        "listener.name.brief.connections.max.reauth.ms": "1",
        "connection.failed.authentication.delay.ms": "0",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:ANONYMOUS",
        # Fewer files to make, and no coordinator that is still loading when another answers.
        "offsets.topic.num.partitions": "1",
        "transaction.state.log.num.partitions": "1",
        "share.coordinator.state.topic.num.partitions": "1",
    }
    for name, enabled in listeners.items():
        prefix = f"listener.name.{name.lower()}"
        settings[f"{prefix}.sasl.enabled.mechanisms"] = ",".join(enabled)
        for one in enabled:
            settings[f"{prefix}.{one.lower()}.sasl.jaas.config"] = f"org.apache.kafka.common.security.{MODULES[one]};"
    return settings


BY_PASSWORD = secured(PLAIN, SHA_256, SHA_512)


def listener(broker: Broker, name: str = "SASL") -> str:
    """The address of another listener of the same broker."""
    listeners = configs.describe(broker, configs.BROKER, "1", ["listeners"]).configs[0].value
    return dict(entry.split("://") for entry in listeners.split(","))[name]


class Session(Broker):
    """A connection that logs in whenever it is made."""

    def __init__(self, address: str, user: str, mechanism: str, *tokens: Token) -> None:
        super().__init__(address)
        self.user, self._mechanism, self._tokens = user, mechanism, tokens

    def connected(self) -> None:
        statuses = authenticate(self, self._mechanism, *self._tokens)
        assert all(one.startswith(("NONE", "for ")) for one in statuses), f"{self.user} is not let in: {statuses}"


def credential(name: str, password: str = PASSWORD, mechanism: str = SHA_256, iterations: int = 4096) -> dict[str, Any]:
    """As AlterUserScramCredentials sets it."""
    fields = {"name": name, "mechanism": MECHANISM_NUMBERS[mechanism], "iterations": iterations, "salt": b"salt"}
    return fields | {"salted_password": salted(mechanism, password, b"salt", iterations)}


def set_credentials(broker: Broker, *credentials: dict[str, Any]) -> None:
    """Returns when logins go by them."""
    for one in credentials:
        _upsert(broker, one)
    broker.settle()


def acl(operation: Operation, resource: Resource, name: str = "kafka-cluster", **fields: Any) -> dict[str, Any]:
    """An access control entry without its principal; `name*` stands for all that begin with the name."""
    pattern = PREFIXED if name.endswith("*") and name != "*" else LITERAL
    of = {"resource_type": resource, "resource_name": name.rstrip("*") or name, "resource_pattern_type": pattern}
    return of | {"operation": operation, "permission_type": ALLOW, "host": "*"} | fields


def grant(broker: Broker, name: str, *acls: dict[str, Any]) -> None:
    """Returns when the user has them."""
    if acls:
        response = broker.ask(CreateAclsRequest, creations=[{"principal": f"User:{name}"} | one for one in acls])
        assert {code(one) for one in response.results} == {"NONE"}, response
    broker.settle()


def user(broker: Broker, *acls: dict[str, Any], stem: str = "user") -> Session:
    """The connection of a new user who has these rights and no others."""
    name = broker.name(stem)
    _upsert(broker, credential(name))
    grant(broker, name, *acls)
    return Session(listener(broker), name, SHA_256, *scram(name, PASSWORD))


def _upsert(broker: Broker, upsertion: dict[str, Any]) -> None:
    response = broker.ask(AlterUserScramCredentialsRequest, upsertions=[upsertion], deletions=[])
    assert code(response.results[0]) == "NONE", response
