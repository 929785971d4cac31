"""SCRAM credentials where clients log in by them: what a change does to logins, and several changes at once."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from kafka.protocol.admin import AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest

from ..broker import Broker
from ..normalize import normalize, reply
from ..sasl import SHA_256, SHA_512, attempt, is_served, scram
from ..secured import BY_PASSWORD, PASSWORD, credential, listener, set_credentials, user

SETTINGS = BY_PASSWORD


def life(broker: Broker) -> Any:
    with user(broker) as earlier:
        name, at = earlier.user, listener(broker)
        _describe(earlier, name)

        def after(*upsertions: dict[str, Any], deleted: Sequence[tuple[str, int]] = ()) -> Any:
            said = _alter(broker, *upsertions, deleted=deleted)
            broker.settle()
            attempts = [(mechanism, password) for mechanism in (SHA_256, SHA_512) for password in (PASSWORD, "new")]
            taken = [(by, secret) for by, secret in attempts if attempt(at, by, *scram(name, secret, by))["served"]]
            return {"said": said, "described": _describe(broker, name), "taken": taken, "stays": is_served(earlier)}

        return {
            "second_mechanism": after(credential(name, mechanism=SHA_512)),
            "changed": after(credential(name, "new", iterations=16384)),
            "one_deleted": after(deleted=[(name, 1)]),
            "deleted_again": after(deleted=[(name, 1)]),
            "both_deleted": after(deleted=[(name, 2)]),
            "back": after(credential(name, "new")),
        }


def several_changes(broker: Broker) -> Any:
    a, b, c, d = (broker.name(stem) for stem in "abcd")
    set_credentials(broker, credential(d), credential(d, mechanism=SHA_512))
    results = {
        "nothing": _alter(broker),
        "one_user_is_wrong": _alter(broker, credential(a), credential(b, iterations=1)),
        "both_mechanisms": _alter(broker, credential(c), credential(c, mechanism=SHA_512)),
        "twice": _alter(broker, credential(c), credential(c)),
        "both_deleted": _alter(broker, deleted=[(d, 1), (d, 2)]),
        "one_set_and_one_deleted": _alter(broker, credential(d), deleted=[(d, 2)]),
        "unknown_mechanism_deleted": _alter(broker, deleted=[(d, 0)]),
        "no_name_deleted": _alter(broker, deleted=[("", 1)]),
    }
    broker.settle()
    return results | {"left": _describe(broker, a, b, c, d)}


def odd_credentials(broker: Broker) -> Any:
    changes: dict[str, dict[str, Any]] = {
        "no_salt": {"salt": b""},
        "no_password": {"salted_password": b""},
        "short_password": {"salted_password": b"x"},
        "iterations_left_open": {"iterations": -1},
        "mechanism_0": {"mechanism": 0},
    }
    return {name: _alter(broker, credential(broker.name("user")) | change) for name, change in changes.items()}


def lists(broker: Broker) -> Any:
    name = broker.name("user")
    set_credentials(broker, credential(name))

    def listed(users: list[Any] | None) -> Any:
        found = broker.ask(DescribeUserScramCredentialsRequest, users=users).results
        return [normalize(one) for one in found if one.user in (name, "alice")]

    return {"no_list": listed(None), "empty_list": listed([]), "of_plain_and_no_name": _describe(broker, "alice", "")}


def _alter(broker: Broker, *upsertions: dict[str, Any], deleted: Sequence[tuple[str, int]] = ()) -> Any:
    deletions = [{"name": name, "mechanism": mechanism} for name, mechanism in deleted]
    return reply(broker, AlterUserScramCredentialsRequest, upsertions=upsertions, deletions=deletions)


def _describe(broker: Broker, *names: str) -> Any:
    return reply(broker, DescribeUserScramCredentialsRequest, users=[{"name": name} for name in names])
