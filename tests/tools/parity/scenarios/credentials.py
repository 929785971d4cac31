"""SCRAM credentials on a broker with SASL: how changes affect authentication, and several changes in one request."""

from collections.abc import Sequence
from typing import Any

from kafka.protocol.admin import AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest

from ..broker import Broker
from ..normalize import ask_normalized, normalize
from ..sasl import SHA_256, SHA_512, is_served, scram_tokens, try_authentication
from ..secured import PASSWORD, PASSWORD_AUTH_SETTINGS, create_user, credential, listener_address, set_credentials

SETTINGS = PASSWORD_AUTH_SETTINGS


def life(broker: Broker) -> Any:
    """Adds, changes and deletes a user's credentials, checking new and existing connections after each step."""
    with create_user(broker) as existing:
        name, address = existing.user, listener_address(broker)
        _describe(existing, name)

        def alter_and_check(*upsertions: dict[str, Any], deleted: Sequence[tuple[str, int]] = ()) -> Any:
            result = _alter(broker, *upsertions, deleted=deleted)
            broker.wait_for_metadata()
            attempts = [(mechanism, password) for mechanism in (SHA_256, SHA_512) for password in (PASSWORD, "new")]
            accepted = [
                (scheme, secret)
                for scheme, secret in attempts
                if try_authentication(address, scheme, *scram_tokens(name, secret, scheme))["served"]
            ]
            return {
                "said": result,
                "described": _describe(broker, name),
                "taken": accepted,
                "stays": is_served(existing),
            }

        return {
            "second_mechanism": alter_and_check(credential(name, mechanism=SHA_512)),
            "changed": alter_and_check(credential(name, "new", iterations=16384)),
            "one_deleted": alter_and_check(deleted=[(name, 1)]),
            "deleted_again": alter_and_check(deleted=[(name, 1)]),
            "both_deleted": alter_and_check(deleted=[(name, 2)]),
            "back": alter_and_check(credential(name, "new")),
        }


def several_changes(broker: Broker) -> Any:
    a, b, c, d = (broker.unique_name(prefix) for prefix in "abcd")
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
    broker.wait_for_metadata()
    return results | {"left": _describe(broker, a, b, c, d)}


def odd_credentials(broker: Broker) -> Any:
    changes: dict[str, dict[str, Any]] = {
        "no_salt": {"salt": b""},
        "no_password": {"salted_password": b""},
        "short_password": {"salted_password": b"x"},
        "iterations_left_open": {"iterations": -1},
        "mechanism_0": {"mechanism": 0},
    }
    return {name: _alter(broker, credential(broker.unique_name("user")) | change) for name, change in changes.items()}


def lists(broker: Broker) -> Any:
    name = broker.unique_name("user")
    set_credentials(broker, credential(name))

    def describe_users(users: list[Any] | None) -> Any:
        found = broker.ask(DescribeUserScramCredentialsRequest, users=users).results
        return [normalize(result) for result in found if result.user in (name, "alice")]

    return {
        "no_list": describe_users(None),
        "empty_list": describe_users([]),
        "of_plain_and_no_name": _describe(broker, "alice", ""),
    }


def _alter(broker: Broker, *upsertions: dict[str, Any], deleted: Sequence[tuple[str, int]] = ()) -> Any:
    deletions = [{"name": name, "mechanism": mechanism} for name, mechanism in deleted]
    return ask_normalized(broker, AlterUserScramCredentialsRequest, upsertions=upsertions, deletions=deletions)


def _describe(broker: Broker, *names: str) -> Any:
    return ask_normalized(broker, DescribeUserScramCredentialsRequest, users=[{"name": name} for name in names])
