"""OAUTHBEARER authentication with unsecured JWTs (KIP-255), which Kafka accepts by default."""

import time
from typing import Any

from kafka.protocol.metadata import MetadataRequest

from ..broker import Broker, error_name
from ..sasl import (
    BEARER,
    authenticate,
    authenticate_raw,
    authentication_outcome,
    bearer_token,
    try_authentication,
    unsecured_jwt,
)
from ..secured import Operation, Resource, SaslConnection, acl, grant, listener_address, secured_settings

SETTINGS = secured_settings(BEARER) | {"chronik.sasl.oauthbearer.unsecured": "true"}


def claims(broker: Broker) -> Any:
    address, now = listener_address(broker), int(time.time())
    tokens = {
        "good": unsecured_jwt(),
        "fractions_of_seconds": unsecured_jwt(iat=now - 5.5, exp=now + 7200.5),
        "expired": unsecured_jwt(iat=now - 7200, exp=now - 3600),
        "no_expiry": unsecured_jwt(exp=None),
        "expiry_as_text": unsecured_jwt(exp="never"),
        "no_time_of_issue": unsecured_jwt(iat=None),
        "issued_in_an_hour": unsecured_jwt(iat=now + 3600),
        "no_subject": unsecured_jwt(sub=None),
        "empty_subject": unsecured_jwt(sub=""),
        "subject_as_number": unsecured_jwt(sub=7),
        "scope": unsecured_jwt(scope=["a", "b"]),
        "issuer_and_audience": unsecured_jwt(iss="anybody", aud="others"),
        "names_an_algorithm": unsecured_jwt("HS256"),
        "has_a_signature": unsecured_jwt() + "AAAA",
        "two_parts": unsecured_jwt()[:-1],
        "one_part": "noise",
        "no_json": "AAAA.AAAA.",
    }
    return {name: try_authentication(address, BEARER, bearer_token(token)) for name, token in tokens.items()}


def messages(broker: Broker) -> Any:
    """Valid and malformed OAUTHBEARER client messages that carry a valid JWT."""
    address, token = listener_address(broker), unsecured_jwt()
    sent = {
        "as_herself": bearer_token(token, header="n,a=alice,"),
        "as_another": bearer_token(token, header="n,a=bob,"),
        "no_header": bearer_token(token, header=""),
        "small_letters": bearer_token(token, scheme="bearer"),
        "another_scheme": bearer_token(token, scheme="Basic"),
        "extension": bearer_token(token, extensions="planet=earth\x01"),
        "no_end": bearer_token(token)[:-2],
        "no_token": b"n,,\x01planet=earth\x01\x01",
        "only_the_token": token.encode(),
        "empty": b"",
    }
    with Broker(address) as client:
        raw_outcome = authentication_outcome(client, authenticate_raw(client, BEARER, bearer_token(token)))
    return {name: try_authentication(address, BEARER, message) for name, message in sent.items()} | {
        "bare": raw_outcome
    }


def sessions(broker: Broker) -> Any:
    """Re-authentication. A session ends when its token expires, or earlier if the listener limits session lifetimes."""
    now = int(time.time())

    def reauthenticate(token: str, listener: str = "HOUR") -> Any:
        with Broker(listener_address(broker, listener)) as client:
            authenticate(client, BEARER, bearer_token(unsecured_jwt()))
            return authentication_outcome(client, authenticate(client, BEARER, bearer_token(token)))

    return {
        "token_lasts_longer": reauthenticate(unsecured_jwt()),
        "token_ends_earlier": reauthenticate(unsecured_jwt(exp=now + 600)),
        "listener_without_a_bound": reauthenticate(unsecured_jwt(exp=now + 3 * 3600), "SASL"),
        "another_subject": reauthenticate(unsecured_jwt(sub="bob")),
        "expired": reauthenticate(unsecured_jwt(iat=now - 7200, exp=now - 3600)),
    }


def the_subject_is_the_user(broker: Broker) -> Any:
    topic = broker.create_topic()
    grant(broker, "alice", acl(Operation.DESCRIBE, Resource.TOPIC, topic))

    def describe_as(name: str) -> str:
        with SaslConnection(listener_address(broker), name, BEARER, bearer_token(unsecured_jwt(sub=name))) as client:
            return error_name(client.ask(MetadataRequest, topics=[{"name": topic}]).topics[0])

    return {name: describe_as(name) for name in ("alice", "bob")}
