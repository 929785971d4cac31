"""Delegation tokens (KIP-48, KIP-373): who may create, describe, renew and expire them, and token authentication."""

import hmac
from contextlib import ExitStack
from typing import Any

from kafka.protocol.metadata import MetadataRequest

from chronik.testing import wait_for

from ..broker import READY_SECONDS, Broker, error_name
from ..partition import now_ms
from ..sasl import HOUR_MS, SHA_256, SHA_512, is_served, scram_tokens, try_authentication
from ..secured import (
    PASSWORD,
    PASSWORD_AUTH_SETTINGS,
    Operation,
    Resource,
    SaslConnection,
    acl,
    create_user,
    grant,
    listener_address,
)
from ..tokens import (
    create,
    describe,
    expire,
    normalize_token,
    principals,
    renew,
    send_all_token_requests,
    token_scram_messages,
)

KEY = "a key for tokens"
SETTINGS = PASSWORD_AUTH_SETTINGS | {"delegation.token.secret.key": KEY}
INT64_MAX = 2**63 - 1


def without_a_login(broker: Broker) -> Any:
    """Token requests on an unauthenticated connection are rejected, even for a super user."""
    return send_all_token_requests(broker)


def creation(broker: Broker) -> Any:
    with create_user(broker, prefix="owner") as owner:
        cases: dict[str, dict[str, Any]] = {
            "good": {},
            "in_version_1": {"version": 1},
            "in_version_2": {"version": 2},
            "for_2_hours": {"max_lifetime_ms": 2 * HOUR_MS},
            "for_48_hours": {"max_lifetime_ms": 48 * HOUR_MS},
            "for_ever": {"max_lifetime_ms": INT64_MAX},
            "lifetime_0": {"max_lifetime_ms": 0},
            "names_itself": {"owner": owner.user},
            "empty_owner": {"owner": ""},
            "owner_is_a_group": {"owner": owner.user, "owner_principal_type": "Group"},
            "renewer_is_a_group": {"renewers": principals("a", kind="Group")},
        }
        token = create(owner)
        signed = bytes(token.hmac) == hmac.digest(KEY.encode(), token.token_id.encode(), "sha512")
        return {name: normalize_token(create(owner, **case)) for name, case in cases.items()} | {
            "hmac_is_of_the_id": signed
        }


def periods(broker: Broker) -> Any:
    """Renewal and expiry periods for a token with a maximum lifetime of 48 hours."""
    periods = {"2_hours": 2 * HOUR_MS, "30_hours": 30 * HOUR_MS, "99_hours": 99 * HOUR_MS, "for_ever": INT64_MAX}
    with create_user(broker, prefix="owner") as owner:
        token = _create_token(broker, owner, max_lifetime_ms=48 * HOUR_MS)
        results = {
            "renewed": {name: renew(owner, token.hmac, ms) for name, ms in (periods | {"-1": -1, "0": 0}).items()},
            "expires": {name: expire(owner, token.hmac, ms) for name, ms in periods.items()},
            "in_version_1": [change(owner, token.hmac, 3 * HOUR_MS, 1) for change in (renew, expire)],
            "unknown": [change(owner, b"x" * 64) for change in (renew, expire)],
            "empty": [change(owner, b"") for change in (renew, expire)],
        }
        broker.wait_for_metadata()
        return results | {"left": describe(owner, token.token_id)}


def descriptions(broker: Broker) -> Any:
    with create_user(broker, prefix="owner") as owner:
        token = _create_token(broker, owner, renewers=principals("b", "a"))
        owners = {
            "nobody": [],
            "owner": principals(owner.user),
            "renewer": principals("a"),
            "another": principals("c"),
            "group": principals(owner.user, kind="Group"),
        }
        return {f"version_{version}": describe(owner, token.token_id, None, version) for version in (1, 2, 3)} | {
            f"of_{name}": _listing_status(owner, token, owner_filter) for name, owner_filter in owners.items()
        }


def for_another_owner(broker: Broker) -> Any:
    owner = broker.unique_name("owner")
    cases = {
        "no_right": [],
        "create_tokens": [acl(Operation.CREATE_TOKENS, Resource.USER, f"User:{owner}")],
        "create_tokens_by_the_bare_name": [acl(Operation.CREATE_TOKENS, Resource.USER, owner)],
        "describe_tokens": [acl(Operation.DESCRIBE_TOKENS, Resource.USER, f"User:{owner}")],
        "all_on_all_users": [acl(Operation.ALL, Resource.USER, "*")],
        "all_on_the_cluster": [acl(Operation.ALL, Resource.CLUSTER)],
    }
    results = {}
    for name, acls in cases.items():
        with create_user(broker, *acls, prefix="requester") as requester:
            results[name] = normalize_token(create(requester, owner))
    return results


def who_may_do_what(broker: Broker) -> Any:
    roles = ("owner", "requester", "renewer", "stranger", "describes_tokens", "describes_the_token", "creates_tokens")
    with ExitStack() as stack:
        users = {role: stack.enter_context(create_user(broker, prefix=role)) for role in roles}
        owner, requester = users["owner"].user, users["requester"]
        for role in ("requester", "creates_tokens"):
            grant(broker, users[role].user, acl(Operation.CREATE_TOKENS, Resource.USER, f"User:{owner}"))
        token = create(requester, owner, renewers=principals(users["renewer"].user))
        grant(broker, users["describes_tokens"].user, acl(Operation.DESCRIBE_TOKENS, Resource.USER, f"User:{owner}"))
        token_acl = acl(Operation.DESCRIBE, Resource.DELEGATION_TOKEN, token.token_id)
        grant(broker, users["describes_the_token"].user, token_acl)
        return {"token": describe(requester, token.token_id, principals(requester.user))} | {
            role: {
                "describes": _listing_status(client, token),
                "renews": renew(client, token.hmac),
                "expires": expire(client, token.hmac, HOUR_MS),
            }
            for role, client in users.items()
        }


def authentication(broker: Broker) -> Any:
    address = listener_address(broker)
    with create_user(broker) as owner:
        token = _create_token(broker, owner)
    return {
        "sha_256": try_authentication(address, SHA_256, *token_scram_messages(token)),
        "sha_512": try_authentication(address, SHA_512, *token_scram_messages(token, SHA_512)),
        "where_sessions_last_an_hour": try_authentication(
            listener_address(broker, "HOUR"), SHA_256, *token_scram_messages(token)
        ),
        "capital_letters": try_authentication(
            address, SHA_256, *token_scram_messages(token, extensions=",tokenauth=TRUE")
        ),
        "without_the_extension": try_authentication(address, SHA_256, *token_scram_messages(token, extensions="")),
        "wrong_hmac": try_authentication(
            address, SHA_256, *scram_tokens(token.token_id, "wrong", extensions=",tokenauth=true")
        ),
        "user_as_a_token": try_authentication(
            address, SHA_256, *scram_tokens(owner.user, PASSWORD, extensions=",tokenauth=true")
        ),
    }


def a_connection_by_token(broker: Broker) -> Any:
    """A token-authenticated connection has the owner's ACLs, not the requester's, and cannot manage tokens."""
    owner, topics = (
        broker.unique_name("owner"),
        {"of_the_owner": broker.create_topic(), "of_the_requester": broker.create_topic()},
    )
    grant(broker, owner, acl(Operation.DESCRIBE, Resource.TOPIC, topics["of_the_owner"]))
    requester_acl = acl(Operation.DESCRIBE, Resource.TOPIC, topics["of_the_requester"])
    with create_user(broker, requester_acl, acl(Operation.CREATE_TOKENS, Resource.USER, "*")) as requester:
        token = _create_token(broker, requester, owner=owner)
    with SaslConnection(listener_address(broker), owner, SHA_256, *token_scram_messages(token)) as client:
        return send_all_token_requests(client, token.hmac) | {
            name: error_name(client.ask(MetadataRequest, topics=[{"name": topic}]).topics[0])
            for name, topic in topics.items()
        }


def a_token_that_was_ended(broker: Broker) -> Any:
    """Uses a token after ExpireDelegationToken has expired it."""
    with create_user(broker) as owner:
        token = _create_token(broker, owner)
        with SaslConnection(listener_address(broker), owner.user, SHA_256, *token_scram_messages(token)) as existing:
            existing.ask(MetadataRequest, topics=[])
            expired = expire(owner, token.hmac)
            broker.wait_for_metadata()
            return {"ended": expired, "its_connection_stays": is_served(existing)} | _try_token_operations(owner, token)


def a_token_that_has_run_out(broker: Broker) -> Any:
    """Uses a token after its maximum lifetime. Kafka removes such tokens only once an hour, so it is still listed."""
    with create_user(broker) as owner:
        token = _create_token(broker, owner, max_lifetime_ms=1)
        wait_for(lambda: now_ms() > token.max_timestamp_ms + 1, READY_SECONDS, "the end of a token")
        return _try_token_operations(owner, token)


def _try_token_operations(owner: SaslConnection, token: Any) -> Any:
    return {
        "described": _listing_status(owner, token),
        "login": try_authentication(owner.address, SHA_256, *token_scram_messages(token)),
        "renewed": renew(owner, token.hmac),
        "expires_later": expire(owner, token.hmac, HOUR_MS),
        "expires_now": expire(owner, token.hmac),
    }


def _create_token(broker: Broker, requester: SaslConnection, **fields: Any) -> Any:
    token = create(requester, **fields)
    assert error_name(token) == "NONE", error_name(token)
    broker.wait_for_metadata()
    return token


def _listing_status(client: Broker, token: Any, owners: list[dict[str, str]] | None = None) -> str:
    found = describe(client, token.token_id, owners)
    return "listed" if isinstance(found, dict) else found
