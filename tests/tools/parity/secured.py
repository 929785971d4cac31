"""Settings for a broker with SASL and ACLs, and helpers that create its users.

Scenarios get a connection to the PLAINTEXT listener, where they are a super user, and use it to look up the SASL
listeners.
"""

from enum import IntEnum
from typing import Any

from kafka.protocol.admin import AlterUserScramCredentialsRequest, CreateAclsRequest

from tests.support.listeners import PROTOCOL_MAP_KEY

from . import configs
from .broker import Broker, error_name
from .sasl import BEARER, HOUR_MS, PLAIN, SHA_256, SHA_512, Token, authenticate, salt_password, scram_tokens

PASSWORD = "secret"
LOGIN_MODULES = {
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


def secured_settings(*mechanisms: str) -> dict[str, str]:
    """Returns the settings for three SASL listeners.

    Sessions are unlimited on the listener SASL, last one hour on HOUR, and last one millisecond on BRIEF.
    """
    listeners = {"SASL": mechanisms, "HOUR": mechanisms, "BRIEF": (PLAIN,)}
    settings = {
        PROTOCOL_MAP_KEY: ",".join(f"{name}:SASL_PLAINTEXT" for name in listeners),
        "listener.name.hour.connections.max.reauth.ms": str(HOUR_MS),
        "listener.name.brief.connections.max.reauth.ms": "1",
        "connection.failed.authentication.delay.ms": "0",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:ANONYMOUS",
        # With one partition each, there are fewer files to create, and no partition is still loading after the first
        # one has responded.
        "offsets.topic.num.partitions": "1",
        "transaction.state.log.num.partitions": "1",
        "share.coordinator.state.topic.num.partitions": "1",
    }
    for name, enabled in listeners.items():
        prefix = f"listener.name.{name.lower()}"
        settings[f"{prefix}.sasl.enabled.mechanisms"] = ",".join(enabled)
        for mechanism in enabled:
            settings[f"{prefix}.{mechanism.lower()}.sasl.jaas.config"] = (
                f"org.apache.kafka.common.security.{LOGIN_MODULES[mechanism]};"
            )
    return settings


PASSWORD_AUTH_SETTINGS = secured_settings(PLAIN, SHA_256, SHA_512)


def listener_address(broker: Broker, name: str = "SASL") -> str:
    """Returns the address of the broker's listener with this name."""
    listeners = configs.describe(broker, configs.BROKER, "1", ["listeners"]).configs[0].value
    return dict(entry.split("://") for entry in listeners.split(","))[name]


class SaslConnection(Broker):
    """A connection that authenticates every time it connects."""

    def __init__(self, address: str, user: str, mechanism: str, *tokens: Token) -> None:
        super().__init__(address)
        self.user, self._mechanism, self._tokens = user, mechanism, tokens

    def on_connect(self) -> None:
        statuses = authenticate(self, self._mechanism, *self._tokens)
        assert all(status.startswith(("NONE", "for ")) for status in statuses), (
            f"{self.user} failed to authenticate: {statuses}"
        )


def credential(name: str, password: str = PASSWORD, mechanism: str = SHA_256, iterations: int = 4096) -> dict[str, Any]:
    """Returns a SCRAM credential as an upsertion of AlterUserScramCredentials."""
    fields = {"name": name, "mechanism": MECHANISM_NUMBERS[mechanism], "iterations": iterations, "salt": b"salt"}
    return fields | {"salted_password": salt_password(mechanism, password, b"salt", iterations)}


def set_credentials(broker: Broker, *credentials: dict[str, Any]) -> None:
    """Sets SCRAM credentials and waits until they take effect."""
    for upsertion in credentials:
        _upsert_credential(broker, upsertion)
    broker.wait_for_metadata()


def acl(operation: Operation, resource: Resource, name: str = "kafka-cluster", **fields: Any) -> dict[str, Any]:
    """Returns an ACL without its principal. A name that ends in `*` is a prefix pattern; `*` alone is the wildcard."""
    pattern = PREFIXED if name.endswith("*") and name != "*" else LITERAL
    resource_fields = {
        "resource_type": resource,
        "resource_name": name.rstrip("*") or name,
        "resource_pattern_type": pattern,
    }
    return resource_fields | {"operation": operation, "permission_type": ALLOW, "host": "*"} | fields


def grant(broker: Broker, name: str, *acls: dict[str, Any]) -> None:
    """Creates the ACLs for a user and waits until they take effect."""
    if acls:
        response = broker.ask(CreateAclsRequest, creations=[{"principal": f"User:{name}"} | entry for entry in acls])
        assert {error_name(result) for result in response.results} == {"NONE"}, response
    broker.wait_for_metadata()


def create_user(broker: Broker, *acls: dict[str, Any], prefix: str = "user") -> SaslConnection:
    """Creates a SCRAM user with exactly these ACLs, and returns a connection that authenticates as that user."""
    name = broker.unique_name(prefix)
    _upsert_credential(broker, credential(name))
    grant(broker, name, *acls)
    return SaslConnection(listener_address(broker), name, SHA_256, *scram_tokens(name, PASSWORD))


def _upsert_credential(broker: Broker, upsertion: dict[str, Any]) -> None:
    response = broker.ask(AlterUserScramCredentialsRequest, upsertions=[upsertion], deletions=[])
    assert error_name(response.results[0]) == "NONE", response
