"""Logins by OAUTHBEARER with tokens that nobody has signed (KIP-255), which Kafka takes unless it is told otherwise."""

from __future__ import annotations

import time
from typing import Any

from kafka.protocol.metadata import MetadataRequest

from ..broker import Broker, code
from ..sasl import BEARER, attempt, authenticate, bearer, log_in_bare, outcome, unsecured
from ..secured import Operation, Resource, Session, acl, grant, listener, secured

SETTINGS = secured(BEARER) | {"chronik.sasl.oauthbearer.unsecured": "true"}


def claims(broker: Broker) -> Any:
    at, now = listener(broker), int(time.time())
    tokens = {
        "good": unsecured(),
        "fractions_of_seconds": unsecured(iat=now - 5.5, exp=now + 7200.5),
        "expired": unsecured(iat=now - 7200, exp=now - 3600),
        "no_expiry": unsecured(exp=None),
        "expiry_as_text": unsecured(exp="never"),
        "no_time_of_issue": unsecured(iat=None),
        "issued_in_an_hour": unsecured(iat=now + 3600),
        "no_subject": unsecured(sub=None),
        "empty_subject": unsecured(sub=""),
        "subject_as_number": unsecured(sub=7),
        "scope": unsecured(scope=["a", "b"]),
        "issuer_and_audience": unsecured(iss="anybody", aud="others"),
        "names_an_algorithm": unsecured("HS256"),
        "has_a_signature": unsecured() + "AAAA",
        "two_parts": unsecured()[:-1],
        "one_part": "noise",
        "no_json": "AAAA.AAAA.",
    }
    return {name: attempt(at, BEARER, bearer(token)) for name, token in tokens.items()}


def messages(broker: Broker) -> Any:
    at, token = listener(broker), unsecured()
    sent = {
        "as_herself": bearer(token, header="n,a=alice,"),
        "as_another": bearer(token, header="n,a=bob,"),
        "no_header": bearer(token, header=""),
        "small_letters": bearer(token, scheme="bearer"),
        "another_scheme": bearer(token, scheme="Basic"),
        "extension": bearer(token, extensions="planet=earth\x01"),
        "no_end": bearer(token)[:-2],
        "no_token": b"n,,\x01planet=earth\x01\x01",
        "only_the_token": token.encode(),
        "empty": b"",
    }
    with Broker(at) as client:
        bare = outcome(client, log_in_bare(client, BEARER, bearer(token)))
    return {name: attempt(at, BEARER, message) for name, message in sent.items()} | {"bare": bare}


def sessions(broker: Broker) -> Any:
    """A session ends with its token, or earlier where the listener says so."""
    now = int(time.time())

    def again(token: str, at: str = "HOUR") -> Any:
        with Broker(listener(broker, at)) as client:
            authenticate(client, BEARER, bearer(unsecured()))
            return outcome(client, authenticate(client, BEARER, bearer(token)))

    return {
        "token_lasts_longer": again(unsecured()),
        "token_ends_earlier": again(unsecured(exp=now + 600)),
        "listener_without_a_bound": again(unsecured(exp=now + 3 * 3600), "SASL"),
        "another_subject": again(unsecured(sub="bob")),
        "expired": again(unsecured(iat=now - 7200, exp=now - 3600)),
    }


def the_subject_is_the_user(broker: Broker) -> Any:
    topic = broker.topic()
    grant(broker, "alice", acl(Operation.DESCRIBE, Resource.TOPIC, topic))

    def described(name: str) -> str:
        with Session(listener(broker), name, BEARER, bearer(unsecured(sub=name))) as client:
            return code(client.ask(MetadataRequest, topics=[{"name": topic}]).topics[0])

    return {name: described(name) for name in ("alice", "bob")}
