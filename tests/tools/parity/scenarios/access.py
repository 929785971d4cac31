"""Who may do what and how much: ACLs without an authorizer, client quotas, passwords, and tokens."""

from __future__ import annotations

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

from ..broker import Broker, code
from ..normalize import reply

EXACT, DEFAULT, ANY = range(3)
Entity = dict[str, str | None]


def access_control(broker: Broker) -> Any:
    """Nobody has said that there are rules."""
    rule = {"resource_type": 2, "resource_name": "a", "resource_pattern_type": 3, "host": "*"}
    rule |= {"principal": "User:a", "operation": 3, "permission_type": 3}
    acl_filter = {"resource_type_filter": 1, "pattern_type_filter": 1, "operation": 1, "permission_type": 1}
    return {
        "described": reply(broker, DescribeAclsRequest, **acl_filter),
        "created": reply(broker, CreateAclsRequest, creations=[rule]),
        "deleted": reply(broker, DeleteAclsRequest, filters=[acl_filter]),
    }


def quotas(broker: Broker) -> Any:
    """One after the other for one user; then what is left."""
    user, client = broker.name("user"), broker.name("client")
    one: Entity = {"user": user}
    steps: dict[str, tuple[Entity, dict[str, float | None]]] = {
        "set": (one, {"producer_byte_rate": 1000.0}),
        "another": (one, {"consumer_byte_rate": 2000.0}),
        "of_a_client_of_it": ({"user": user, "client-id": client}, {"request_percentage": 50.0}),
        "unknown_key": (one, {"no_such_key": 1.0}),
        "zero": (one, {"producer_byte_rate": 0.0}),
        "negative": (one, {"producer_byte_rate": -1.0}),
        "fraction": (one, {"producer_byte_rate": 1.5}),
        "removed": (one, {"consumer_byte_rate": None}),
        "removed_again": (one, {"consumer_byte_rate": None}),
        "removed_unknown": (one, {"no_such_key": None}),
        "unknown_kind": ({"planet": "earth"}, {"producer_byte_rate": 1.0}),
        "no_kind": ({}, {"producer_byte_rate": 1.0}),
        "empty_name": ({"user": ""}, {"producer_byte_rate": 1.0}),
        "address": ({"ip": "127.0.0.9"}, {"connection_creation_rate": 5.0}),
        "address_taken_back": ({"ip": "127.0.0.9"}, {"connection_creation_rate": None}),
        "no_address": ({"ip": "not an address"}, {"connection_creation_rate": 5.0}),
        "address_with_a_user": ({"ip": "127.0.0.9", "user": user}, {"connection_creation_rate": 5.0}),
        "byte_rate_of_an_address": ({"ip": "127.0.0.9"}, {"producer_byte_rate": 5.0}),
        "connections_of_a_user": (one, {"connection_creation_rate": 5.0}),
    }
    results = {name: _alter(broker, entity, values) for name, (entity, values) in steps.items()}
    broker.settle()
    return results | {"left": _describe(broker, ("user", EXACT, user)), "trial": _trial(broker, user)}


def quota_filters(broker: Broker) -> Any:
    user = broker.name("user")
    _alter(broker, {"user": user}, {"producer_byte_rate": 1000.0})
    _alter(broker, {"user": user, "client-id": "a"}, {"producer_byte_rate": 2000.0})
    broker.settle()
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
    user = broker.name("user")
    good = {"name": user, "mechanism": 1, "iterations": 4096, "salt": b"salt", "salted_password": b"x" * 32}
    changes: dict[str, dict[str, Any]] = {
        "good": {},
        "unknown_mechanism": {"mechanism": 7},
        "few_iterations": {"iterations": 4095},
        "many_iterations": {"iterations": 16385},
        "no_name": {"name": ""},
    }

    def describe(*names: str) -> Any:
        return reply(broker, DescribeUserScramCredentialsRequest, users=[{"name": name} for name in names])

    def alter(upsertions: list[dict[str, Any]], deletions: list[dict[str, Any]]) -> Any:
        return reply(broker, AlterUserScramCredentialsRequest, upsertions=upsertions, deletions=deletions)

    results = {name: alter([good | change], []) for name, change in changes.items()}
    broker.settle()
    return results | {
        "described": describe(user),
        "described_twice": describe(user, user),
        "described_unknown": describe("nobody"),
        "set_and_deleted": alter([good], [{"name": user, "mechanism": 1}]),
        "deleted": alter([], [{"name": user, "mechanism": 1}]),
        "deleted_unknown": alter([], [{"name": "nobody", "mechanism": 1}]),
    }


def logins_where_none_are_wanted(broker: Broker) -> Any:
    return {
        "handshake": reply(broker, SaslHandshakeRequest, mechanism="PLAIN"),
        "authentication": reply(broker, SaslAuthenticateRequest, auth_bytes=b"\0a\0b"),
    }


def _alter(broker: Broker, entity: Entity, values: dict[str, float | None], *, trial: bool = False) -> Any:
    operations = [{"key": key, "value": value or 0.0, "remove": value is None} for key, value in values.items()]
    of = [{"entity_type": kind, "entity_name": name} for kind, name in entity.items()]
    response = broker.ask(AlterClientQuotasRequest, entries=[{"entity": of, "ops": operations}], validate_only=trial)
    return code(response.entries[0])


def _describe(broker: Broker, *components: tuple[str, int, str | None], strict: bool = False) -> Any:
    filters = [{"entity_type": kind, "match_type": how, "match": name} for kind, how, name in components]
    response = reply(broker, DescribeClientQuotasRequest, components=filters, strict=strict)
    if isinstance(response, dict) and response["entries"]:
        response["entries"].sort(key=str)
    return response


def _trial(broker: Broker, user: str) -> Any:
    valid_result = _alter(broker, {"user": user}, {"producer_byte_rate": 7.0}, trial=True)
    return [valid_result, _alter(broker, {"user": user}, {"producer_byte_rate": -7.0}, trial=True)]
