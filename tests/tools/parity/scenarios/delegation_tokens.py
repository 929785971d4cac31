"""Delegation tokens (KIP-48, KIP-373): who may make, see, renew and end them, and logins by them."""

from __future__ import annotations

import hmac
from contextlib import ExitStack
from typing import Any

from kafka.protocol.metadata import MetadataRequest

from chronik.testing import wait_for

from ..broker import READY_SECONDS, Broker, code
from ..partition import now
from ..sasl import HOUR_MS, SHA_256, SHA_512, attempt, is_served, scram
from ..secured import BY_PASSWORD, PASSWORD, Operation, Resource, Session, acl, grant, listener, user
from ..tokens import create, describe, every_request, expire, principals, renew, shown, token_scram_messages

KEY = "a key for tokens"
SETTINGS = BY_PASSWORD | {"delegation.token.secret.key": KEY}
LONGEST = 2**63 - 1


def without_a_login(broker: Broker) -> Any:
    """Although a super user asks."""
    return every_request(broker)


def creation(broker: Broker) -> Any:
    with user(broker, stem="owner") as owner:
        cases: dict[str, dict[str, Any]] = {
            "good": {},
            "in_version_1": {"version": 1},
            "in_version_2": {"version": 2},
            "for_2_hours": {"max_lifetime_ms": 2 * HOUR_MS},
            "for_48_hours": {"max_lifetime_ms": 48 * HOUR_MS},
            "for_ever": {"max_lifetime_ms": LONGEST},
            "lifetime_0": {"max_lifetime_ms": 0},
            "names_itself": {"owner": owner.user},
            "empty_owner": {"owner": ""},
            "owner_is_a_group": {"owner": owner.user, "owner_principal_type": "Group"},
            "renewer_is_a_group": {"renewers": principals("a", kind="Group")},
        }
        token = create(owner)
        signed = bytes(token.hmac) == hmac.digest(KEY.encode(), token.token_id.encode(), "sha512")
        return {name: shown(create(owner, **case)) for name, case in cases.items()} | {"hmac_is_of_the_id": signed}


def periods(broker: Broker) -> Any:
    """Of a token that may live for 48 hours."""
    periods = {"2_hours": 2 * HOUR_MS, "30_hours": 30 * HOUR_MS, "99_hours": 99 * HOUR_MS, "for_ever": LONGEST}
    with user(broker, stem="owner") as owner:
        token = _token(broker, owner, max_lifetime_ms=48 * HOUR_MS)
        results = {
            "renewed": {name: renew(owner, token.hmac, ms) for name, ms in (periods | {"-1": -1, "0": 0}).items()},
            "expires": {name: expire(owner, token.hmac, ms) for name, ms in periods.items()},
            "in_version_1": [change(owner, token.hmac, 3 * HOUR_MS, 1) for change in (renew, expire)],
            "unknown": [change(owner, b"x" * 64) for change in (renew, expire)],
            "empty": [change(owner, b"") for change in (renew, expire)],
        }
        broker.settle()
        return results | {"left": describe(owner, token.token_id)}


def descriptions(broker: Broker) -> Any:
    with user(broker, stem="owner") as owner:
        token = _token(broker, owner, renewers=principals("b", "a"))
        owners = {
            "nobody": [],
            "owner": principals(owner.user),
            "renewer": principals("a"),
            "another": principals("c"),
            "group": principals(owner.user, kind="Group"),
        }
        return {f"version_{version}": describe(owner, token.token_id, None, version) for version in (1, 2, 3)} | {
            f"of_{name}": _listed(owner, token, owner_filter) for name, owner_filter in owners.items()
        }


def for_another_owner(broker: Broker) -> Any:
    owner = broker.name("owner")
    cases = {
        "no_right": [],
        "create_tokens": [acl(Operation.CREATE_TOKENS, Resource.USER, f"User:{owner}")],
        "create_tokens_by_the_bare_name": [acl(Operation.CREATE_TOKENS, Resource.USER, owner)],
        "describe_tokens": [acl(Operation.DESCRIBE_TOKENS, Resource.USER, f"User:{owner}")],
        "all_on_all_users": [acl(Operation.ALL, Resource.USER, "*")],
        "all_on_the_cluster": [acl(Operation.ALL, Resource.CLUSTER)],
    }
    results = {}
    for name, of_requester in cases.items():
        with user(broker, *of_requester, stem="requester") as requester:
            results[name] = shown(create(requester, owner))
    return results


def who_may_do_what(broker: Broker) -> Any:
    roles = ("owner", "requester", "renewer", "stranger", "describes_tokens", "describes_the_token", "creates_tokens")
    with ExitStack() as stack:
        users = {role: stack.enter_context(user(broker, stem=role)) for role in roles}
        owner, requester = users["owner"].user, users["requester"]
        for role in ("requester", "creates_tokens"):
            grant(broker, users[role].user, acl(Operation.CREATE_TOKENS, Resource.USER, f"User:{owner}"))
        token = create(requester, owner, renewers=principals(users["renewer"].user))
        grant(broker, users["describes_tokens"].user, acl(Operation.DESCRIBE_TOKENS, Resource.USER, f"User:{owner}"))
        of_token = acl(Operation.DESCRIBE, Resource.DELEGATION_TOKEN, token.token_id)
        grant(broker, users["describes_the_token"].user, of_token)
        return {"token": describe(requester, token.token_id, principals(requester.user))} | {
            role: {
                "describes": _listed(client, token),
                "renews": renew(client, token.hmac),
                "expires": expire(client, token.hmac, HOUR_MS),
            }
            for role, client in users.items()
        }


def logins(broker: Broker) -> Any:
    at = listener(broker)
    with user(broker) as owner:
        token = _token(broker, owner)
    return {
        "sha_256": attempt(at, SHA_256, *token_scram_messages(token)),
        "sha_512": attempt(at, SHA_512, *token_scram_messages(token, SHA_512)),
        "where_sessions_last_an_hour": attempt(listener(broker, "HOUR"), SHA_256, *token_scram_messages(token)),
        "capital_letters": attempt(at, SHA_256, *token_scram_messages(token, extensions=",tokenauth=TRUE")),
        "without_the_extension": attempt(at, SHA_256, *token_scram_messages(token, extensions="")),
        "wrong_hmac": attempt(at, SHA_256, *scram(token.token_id, "wrong", extensions=",tokenauth=true")),
        "user_as_a_token": attempt(at, SHA_256, *scram(owner.user, PASSWORD, extensions=",tokenauth=true")),
    }


def a_connection_by_token(broker: Broker) -> Any:
    """It has the rights of the owner, not of the requester, and gets at no token."""
    owner, topics = broker.name("owner"), {"of_the_owner": broker.topic(), "of_the_requester": broker.topic()}
    grant(broker, owner, acl(Operation.DESCRIBE, Resource.TOPIC, topics["of_the_owner"]))
    own = acl(Operation.DESCRIBE, Resource.TOPIC, topics["of_the_requester"])
    with user(broker, own, acl(Operation.CREATE_TOKENS, Resource.USER, "*")) as requester:
        token = _token(broker, requester, owner=owner)
    with Session(listener(broker), owner, SHA_256, *token_scram_messages(token)) as client:
        return every_request(client, token.hmac) | {
            name: code(client.ask(MetadataRequest, topics=[{"name": topic}]).topics[0])
            for name, topic in topics.items()
        }


def a_token_that_was_ended(broker: Broker) -> Any:
    with user(broker) as owner:
        token = _token(broker, owner)
        with Session(listener(broker), owner.user, SHA_256, *token_scram_messages(token)) as earlier:
            earlier.ask(MetadataRequest, topics=[])
            ended = expire(owner, token.hmac)
            broker.settle()
            return {"ended": ended, "its_connection_stays": is_served(earlier)} | _used(owner, token)


def a_token_that_has_run_out(broker: Broker) -> Any:
    """Kafka removes such tokens once an hour."""
    with user(broker) as owner:
        token = _token(broker, owner, max_lifetime_ms=1)
        wait_for(lambda: now() > token.max_timestamp_ms + 1, READY_SECONDS, "the end of a token")
        return _used(owner, token)


def _used(owner: Session, token: Any) -> Any:
    return {
        "described": _listed(owner, token),
        "login": attempt(owner.address, SHA_256, *token_scram_messages(token)),
        "renewed": renew(owner, token.hmac),
        "expires_later": expire(owner, token.hmac, HOUR_MS),
        "expires_now": expire(owner, token.hmac),
    }


def _token(broker: Broker, requester: Session, **fields: Any) -> Any:
    token = create(requester, **fields)
    assert code(token) == "NONE", code(token)
    broker.settle()
    return token


def _listed(client: Broker, token: Any, owners: list[dict[str, str]] | None = None) -> str:
    found = describe(client, token.token_id, owners)
    return "listed" if isinstance(found, dict) else found
