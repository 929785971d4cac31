"""Security APIs on a broker without security: ACLs without an authorizer, client quotas, SCRAM credentials and SASL."""

from typing import Any

from kafka.protocol.admin import (
    AlterClientQuotasRequest,
    AlterUserScramCredentialsRequest,
    CreateAclsRequest,
    DeleteAclsRequest,
    DescribeAclsRequest,
    DescribeClientQuotasRequest,
    DescribeUserScramCredentialsRequest,
)
from kafka.protocol.sasl import SaslAuthenticateRequest, SaslHandshakeRequest

from ..broker import Broker, error_name
from ..normalize import ask_normalized

EXACT, DEFAULT, ANY = range(3)
Entity = dict[str, str | None]


def access_control(broker: Broker) -> Any:
    """ACL requests to a broker that has no authorizer."""
    acl = {"resource_type": 2, "resource_name": "a", "resource_pattern_type": 3, "host": "*"}
    acl |= {"principal": "User:a", "operation": 3, "permission_type": 3}
    acl_filter = {"resource_type_filter": 1, "pattern_type_filter": 1, "operation": 1, "permission_type": 1}
    return {
        "described": ask_normalized(broker, DescribeAclsRequest, **acl_filter),
        "created": ask_normalized(broker, CreateAclsRequest, creations=[acl]),
        "deleted": ask_normalized(broker, DeleteAclsRequest, filters=[acl_filter]),
    }


def quotas(broker: Broker) -> Any:
    """Applies a sequence of valid and invalid quota changes, then describes the user's remaining quotas."""
    user, client = broker.unique_name("user"), broker.unique_name("client")
    user_entity: Entity = {"user": user}
    steps: dict[str, tuple[Entity, dict[str, float | None]]] = {
        "set": (user_entity, {"producer_byte_rate": 1000.0}),
        "another": (user_entity, {"consumer_byte_rate": 2000.0}),
        "of_a_client_of_it": ({"user": user, "client-id": client}, {"request_percentage": 50.0}),
        "unknown_key": (user_entity, {"no_such_key": 1.0}),
        "zero": (user_entity, {"producer_byte_rate": 0.0}),
        "negative": (user_entity, {"producer_byte_rate": -1.0}),
        "fraction": (user_entity, {"producer_byte_rate": 1.5}),
        "removed": (user_entity, {"consumer_byte_rate": None}),
        "removed_again": (user_entity, {"consumer_byte_rate": None}),
        "removed_unknown": (user_entity, {"no_such_key": None}),
        "unknown_kind": ({"planet": "earth"}, {"producer_byte_rate": 1.0}),
        "no_kind": ({}, {"producer_byte_rate": 1.0}),
        "empty_name": ({"user": ""}, {"producer_byte_rate": 1.0}),
        "address": ({"ip": "127.0.0.9"}, {"connection_creation_rate": 5.0}),
        "address_taken_back": ({"ip": "127.0.0.9"}, {"connection_creation_rate": None}),
        "no_address": ({"ip": "not an address"}, {"connection_creation_rate": 5.0}),
        "address_with_a_user": ({"ip": "127.0.0.9", "user": user}, {"connection_creation_rate": 5.0}),
        "byte_rate_of_an_address": ({"ip": "127.0.0.9"}, {"producer_byte_rate": 5.0}),
        "connections_of_a_user": (user_entity, {"connection_creation_rate": 5.0}),
    }
    results = {name: _alter(broker, entity, values) for name, (entity, values) in steps.items()}
    broker.wait_for_metadata()
    return results | {"left": _describe(broker, ("user", EXACT, user)), "trial": _validate_changes(broker, user)}


def quota_filters(broker: Broker) -> Any:
    user = broker.unique_name("user")
    _alter(broker, {"user": user}, {"producer_byte_rate": 1000.0})
    _alter(broker, {"user": user, "client-id": "a"}, {"producer_byte_rate": 2000.0})
    broker.wait_for_metadata()
    return {
        "strictly": _describe(broker, ("user", EXACT, user), strict=True),
        "both": _describe(broker, ("user", EXACT, user), ("client-id", ANY, None)),
        "default_client": _describe(broker, ("user", EXACT, user), ("client-id", DEFAULT, None)),
        "unknown_kind": _describe(broker, ("planet", ANY, None)),
        "no_kind": _describe(broker, ("", ANY, None)),
        "kind_twice": _describe(broker, ("user", EXACT, user), ("user", EXACT, "b")),
        "match_7": _describe(broker, ("user", 7, user)),
        "exactly_nothing": _describe(broker, ("user", EXACT, None)),
        "any_with_a_name": _describe(broker, ("user", ANY, user)),
        "address_with_a_user": _describe(broker, ("ip", ANY, None), ("user", ANY, None)),
    }


def passwords(broker: Broker) -> Any:
    user = broker.unique_name("user")
    good = {"name": user, "mechanism": 1, "iterations": 4096, "salt": b"salt", "salted_password": b"x" * 32}
    changes: dict[str, dict[str, Any]] = {
        "good": {},
        "unknown_mechanism": {"mechanism": 7},
        "few_iterations": {"iterations": 4095},
        "many_iterations": {"iterations": 16385},
        "no_name": {"name": ""},
    }

    def describe(*names: str) -> Any:
        return ask_normalized(broker, DescribeUserScramCredentialsRequest, users=[{"name": name} for name in names])

    def alter(upsertions: list[dict[str, Any]], deletions: list[dict[str, Any]]) -> Any:
        return ask_normalized(broker, AlterUserScramCredentialsRequest, upsertions=upsertions, deletions=deletions)

    results = {name: alter([good | change], []) for name, change in changes.items()}
    broker.wait_for_metadata()
    return results | {
        "described": describe(user),
        "described_twice": describe(user, user),
        "described_unknown": describe("nobody"),
        "set_and_deleted": alter([good], [{"name": user, "mechanism": 1}]),
        "deleted": alter([], [{"name": user, "mechanism": 1}]),
        "deleted_unknown": alter([], [{"name": "nobody", "mechanism": 1}]),
    }


def logins_where_none_are_wanted(broker: Broker) -> Any:
    """SASL requests on a PLAINTEXT listener."""
    return {
        "handshake": ask_normalized(broker, SaslHandshakeRequest, mechanism="PLAIN"),
        "authentication": ask_normalized(broker, SaslAuthenticateRequest, auth_bytes=b"\0a\0b"),
    }


def _alter(broker: Broker, entity: Entity, values: dict[str, float | None], *, validate_only: bool = False) -> Any:
    operations = [{"key": key, "value": value or 0.0, "remove": value is None} for key, value in values.items()]
    entity_entries = [{"entity_type": kind, "entity_name": name} for kind, name in entity.items()]
    response = broker.ask(
        AlterClientQuotasRequest, entries=[{"entity": entity_entries, "ops": operations}], validate_only=validate_only
    )
    return error_name(response.entries[0])


def _describe(broker: Broker, *components: tuple[str, int, str | None], strict: bool = False) -> Any:
    filters = [{"entity_type": kind, "match_type": match_type, "match": name} for kind, match_type, name in components]
    response = ask_normalized(broker, DescribeClientQuotasRequest, components=filters, strict=strict)
    if isinstance(response, dict) and response["entries"]:
        response["entries"].sort(key=str)
    return response


def _validate_changes(broker: Broker, user: str) -> Any:
    valid_result = _alter(broker, {"user": user}, {"producer_byte_rate": 7.0}, validate_only=True)
    return [valid_result, _alter(broker, {"user": user}, {"producer_byte_rate": -7.0}, validate_only=True)]
