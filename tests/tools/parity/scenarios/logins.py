"""Logins by password: mechanisms, the order of requests, tokens that are wrong, and sessions that end (KIP-368)."""

from __future__ import annotations

import struct
from typing import Any

from kafka.protocol.admin import DescribeClusterRequest
from kafka.protocol.metadata import ApiVersionsRequest, MetadataRequest
from kafka.protocol.sasl import SaslHandshakeRequest

from chronik.testing import wait_for

from ..broker import READY_SECONDS, Broker, code
from ..sasl import PLAIN, SHA_256, SHA_512, Token, attempt, authenticate, is_served, log_in_bare, outcome, plain, scram
from ..secured import BY_PASSWORD, PASSWORD, credential, listener, set_credentials

SETTINGS = BY_PASSWORD
ALICE = plain("alice", PASSWORD)
# Kafka's `sasl.server.max.receive.size`.
LARGEST = 512 << 10
STEPS = {
    "versions": lambda client: code(client.ask(ApiVersionsRequest, 0)),
    "metadata": lambda client: "answered" if client.ask(MetadataRequest, topics=[]).brokers else "without brokers",
    "cluster": lambda client: code(client.ask(DescribeClusterRequest)),
    "handshake": lambda client: authenticate(client, PLAIN)[0],
    "unknown_handshake": lambda client: authenticate(client, "NO-SUCH")[0],
    "token": lambda client: authenticate(client, None, ALICE)[0],
    "wrong_token": lambda client: authenticate(client, None, plain("alice", "wrong"))[0],
}


def handshakes(broker: Broker) -> Any:
    def shake(mechanism: str, at: str = "SASL", version: int = 1) -> Any:
        with Broker(listener(broker, at)) as client:
            response = client.ask(SaslHandshakeRequest, version, mechanism=mechanism)
            return [code(response), *sorted(response.mechanisms)]

    return {
        "good": shake(PLAIN),
        "good_in_version_0": shake(PLAIN, version=0),
        "unknown": shake("NO-SUCH"),
        "unknown_in_version_0": shake("NO-SUCH", version=0),
        "empty": shake(""),
        "small_letters": shake("plain"),
        "disabled": shake("GSSAPI"),
        "of_another_listener": shake(SHA_256, "BRIEF"),
    }


def order(broker: Broker) -> Any:
    orders = (
        *("versions handshake token", "versions versions handshake token", "metadata", "cluster", "versions metadata"),
        *("token", "token handshake token", "handshake handshake token", "handshake versions token"),
        *("handshake metadata", "handshake cluster token", "unknown_handshake handshake token"),
        *("handshake wrong_token token", "handshake wrong_token handshake token", "handshake token token"),
        *("handshake token handshake", "handshake token unknown_handshake", "handshake token versions"),
    )
    return {steps: _in_order(listener(broker), steps) for steps in orders}


def frames_before_a_login(broker: Broker) -> Any:
    def gets_response(frame: bytes) -> bool:
        with Broker(listener(broker)) as client:
            try:
                return bool(client.exchange(frame))
            except ConnectionError:
                return False

    return {
        "above_the_largest": gets_response(struct.pack(">i", LARGEST + 1)),
        "bare_token": gets_response(struct.pack(">i", len(ALICE)) + ALICE),
        "unknown_version_of_api_versions": gets_response(struct.pack(">ihhihb", 11, 18, 99, 7, 0, 0)),
        "tls": gets_response(b"\x16\x03\x01\x02\x00"),
    }


def by_plain(broker: Broker) -> Any:
    at = listener(broker)
    tokens = {
        "good": ALICE,
        "wrong_password": plain("alice", "wrong"),
        "unknown_user": plain("nobody", PASSWORD),
        "capital_letters": plain("ALICE", PASSWORD),
        "no_password": plain("alice", ""),
        "no_user": plain("", PASSWORD),
        "as_herself": plain("alice", PASSWORD, "alice"),
        "as_another": plain("alice", PASSWORD, "bob"),
        "two_parts": ALICE[1:],
        "four_parts": ALICE + b"\0more",
        "empty": b"",
        "broken_utf8": b"\0\xff\0\xfe",
        "long": plain("alice", "x" * 20_000),
    }
    return {name: attempt(at, PLAIN, token) for name, token in tokens.items()} | {
        f"{name}_in_version_{version}": attempt(at, PLAIN, tokens[name], version=version)
        for name in ("good", "wrong_password")
        for version in (0, 1)
    }


def by_scram(broker: Broker) -> Any:
    at, name, odd = listener(broker), broker.name(), broker.name("a=b,c")
    set_credentials(broker, credential(name), credential(odd), credential(odd, mechanism=SHA_512))
    first, _ = scram(name, PASSWORD)
    tokens: dict[str, tuple[Token, ...]] = {
        "good": scram(name, PASSWORD),
        "escaped_name": scram(odd, PASSWORD),
        "wrong_password": scram(name, "wrong"),
        "unknown_user": scram("nobody", PASSWORD),
        "user_of_plain": scram("alice", PASSWORD),
        "another_hash": scram(name, PASSWORD, SHA_512),
        "as_herself": scram(name, PASSWORD, header=f"n,a={name},"),
        "as_another": scram(name, PASSWORD, header="n,a=bob,"),
        "could_bind_the_channel": scram(name, PASSWORD, header="y,,"),
        "binds_the_channel": scram(name, PASSWORD, header="p=tls-unique,,"),
        "unknown_extension": scram(name, PASSWORD, extensions=",planet=earth"),
        "says_it_is_no_token": scram(name, PASSWORD, extensions=",tokenauth=false"),
        "another_nonce": scram(name, PASSWORD, nonce="other"),
        "nonce_of_old_librdkafka": scram(name, PASSWORD, nonce="parity{}"),
        "empty": (b"",),
        "noise": (b"\xff\x00noise",),
        "no_nonce": (f"n,,n={name}".encode(),),
        "wrong_escape": (b"n,,n=a=b,r=parity",),
        "only_the_first": (first,),
        "first_twice": (first, first),
        "no_proof": (first, lambda challenge: b"c=biws," + challenge.split(b",")[0]),
    }
    return {case: attempt(at, SHA_256, *of_case) for case, of_case in tokens.items()} | {
        "sha_512": attempt(at, SHA_512, *scram(odd, PASSWORD, SHA_512)),
        "sha_512_without_its_credential": attempt(at, SHA_512, *scram(name, PASSWORD, SHA_512)),
        "same_password_by_plain": attempt(at, PLAIN, plain(name, PASSWORD)),
    }


def bare_tokens(broker: Broker) -> Any:
    name = broker.name()
    set_credentials(broker, credential(name))

    def bare(mechanism: str, *tokens: Token) -> Any:
        with Broker(listener(broker)) as client:
            return outcome(client, log_in_bare(client, mechanism, *tokens))

    return {
        "plain": bare(PLAIN, ALICE),
        "wrong_plain": bare(PLAIN, plain("alice", "wrong")),
        "scram": bare(SHA_256, *scram(name, PASSWORD)),
        "wrong_scram": bare(SHA_256, *scram(name, "wrong")),
    }


def second_logins(broker: Broker) -> Any:
    """Of alice, who has logged in by PLAIN for an hour."""
    at = listener(broker, "HOUR")

    def again(mechanism: str | None, *tokens: Token, first: bytes = ALICE) -> Any:
        with Broker(at) as client:
            authenticate(client, PLAIN, first)
            return outcome(client, authenticate(client, mechanism, *tokens))

    set_credentials(broker, credential("bob"))
    return {
        "first": attempt(at, PLAIN, ALICE),
        "first_in_version_0": attempt(at, PLAIN, ALICE, version=0),
        "first_by_scram": attempt(at, SHA_256, *scram("bob", PASSWORD)),
        "good": again(PLAIN, ALICE),
        "wrong_password": again(PLAIN, plain("alice", "wrong")),
        "another_user": again(PLAIN, plain("bob", PASSWORD)),
        "another_mechanism": again(SHA_256, *scram("bob", PASSWORD), first=plain("bob", PASSWORD)),
        "unknown_mechanism": again("NO-SUCH"),
        "no_handshake": again(None, ALICE),
        "only_the_handshake": again(PLAIN),
    }


def sessions_that_have_ended(broker: Broker) -> Any:
    at = listener(broker, "BRIEF")

    def late(step: str) -> str:
        with Broker(at) as client, Broker(at) as younger:
            assert (
                authenticate(client, PLAIN, ALICE) == authenticate(younger, PLAIN, ALICE) == ["NONE", "NONE", "for 0 h"]
            )
            wait_for(lambda: not is_served(younger), READY_SECONDS, "the end of a session")
            return ", ".join(_run_steps(client, step))

    return {steps: late(steps) for steps in ("metadata", "versions", "token", "handshake token")}


def _in_order(address: str, steps: str) -> Any:
    with Broker(address) as client:
        return outcome(client, _run_steps(client, steps))


def _run_steps(client: Broker, steps: str) -> list[str]:
    statuses = []
    for step in steps.split():
        try:
            statuses.append(STEPS[step](client))
        except ConnectionError:
            statuses.append("closed")
        if not client.is_connected():
            break
    return statuses
