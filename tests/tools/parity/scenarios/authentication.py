"""Password authentication: mechanisms, request order, invalid tokens, session expiry and re-authentication."""

import struct
from typing import Any

from kafka.protocol.admin import DescribeClusterRequest
from kafka.protocol.metadata import ApiVersionsRequest, MetadataRequest
from kafka.protocol.sasl import SaslHandshakeRequest

from chronik.testing import wait_for

from ..broker import READY_SECONDS, Broker, error_name
from ..sasl import (
    PLAIN,
    SHA_256,
    SHA_512,
    Token,
    authenticate,
    authenticate_raw,
    authentication_outcome,
    is_served,
    plain_token,
    scram_tokens,
    try_authentication,
)
from ..secured import PASSWORD, PASSWORD_AUTH_SETTINGS, credential, listener_address, set_credentials

SETTINGS = PASSWORD_AUTH_SETTINGS
ALICE = plain_token("alice", PASSWORD)
# The default of Kafka's `sasl.server.max.receive.size`.
SASL_FRAME_BYTES_MAX = 512 << 10
STEPS = {
    "versions": lambda client: error_name(client.ask(ApiVersionsRequest, 0)),
    "metadata": lambda client: "answered" if client.ask(MetadataRequest, topics=[]).brokers else "without brokers",
    "cluster": lambda client: error_name(client.ask(DescribeClusterRequest)),
    "handshake": lambda client: authenticate(client, PLAIN)[0],
    "unknown_handshake": lambda client: authenticate(client, "NO-SUCH")[0],
    "token": lambda client: authenticate(client, None, ALICE)[0],
    "wrong_token": lambda client: authenticate(client, None, plain_token("alice", "wrong"))[0],
}


def handshakes(broker: Broker) -> Any:
    def handshake(mechanism: str, listener: str = "SASL", version: int = 1) -> Any:
        with Broker(listener_address(broker, listener)) as client:
            response = client.ask(SaslHandshakeRequest, version, mechanism=mechanism)
            return [error_name(response), *sorted(response.mechanisms)]

    return {
        "good": handshake(PLAIN),
        "good_in_version_0": handshake(PLAIN, version=0),
        "unknown": handshake("NO-SUCH"),
        "unknown_in_version_0": handshake("NO-SUCH", version=0),
        "empty": handshake(""),
        "small_letters": handshake("plain"),
        "disabled": handshake("GSSAPI"),
        "of_another_listener": handshake(SHA_256, "BRIEF"),
    }


def request_order(broker: Broker) -> Any:
    """Sends the requests in `STEPS` in valid and invalid orders, each sequence on a new connection."""
    orders = (
        *("versions handshake token", "versions versions handshake token", "metadata", "cluster", "versions metadata"),
        *("token", "token handshake token", "handshake handshake token", "handshake versions token"),
        *("handshake metadata", "handshake cluster token", "unknown_handshake handshake token"),
        *("handshake wrong_token token", "handshake wrong_token handshake token", "handshake token token"),
        *("handshake token handshake", "handshake token unknown_handshake", "handshake token versions"),
    )
    return {steps: _outcome_of_steps(listener_address(broker), steps) for steps in orders}


def frames_before_authentication(broker: Broker) -> Any:
    def gets_response(frame: bytes) -> bool:
        with Broker(listener_address(broker)) as client:
            try:
                return bool(client.exchange(frame))
            except ConnectionError:
                return False

    return {
        "above_the_largest": gets_response(struct.pack(">i", SASL_FRAME_BYTES_MAX + 1)),
        "bare_token": gets_response(struct.pack(">i", len(ALICE)) + ALICE),
        "unknown_version_of_api_versions": gets_response(struct.pack(">ihhihb", 11, 18, 99, 7, 0, 0)),
        "tls": gets_response(b"\x16\x03\x01\x02\x00"),
    }


def plain(broker: Broker) -> Any:
    address = listener_address(broker)
    tokens = {
        "good": ALICE,
        "wrong_password": plain_token("alice", "wrong"),
        "unknown_user": plain_token("nobody", PASSWORD),
        "capital_letters": plain_token("ALICE", PASSWORD),
        "no_password": plain_token("alice", ""),
        "no_user": plain_token("", PASSWORD),
        "as_herself": plain_token("alice", PASSWORD, "alice"),
        "as_another": plain_token("alice", PASSWORD, "bob"),
        "two_parts": ALICE[1:],
        "four_parts": ALICE + b"\0more",
        "empty": b"",
        "broken_utf8": b"\0\xff\0\xfe",
        "long": plain_token("alice", "x" * 20_000),
    }
    return {name: try_authentication(address, PLAIN, token) for name, token in tokens.items()} | {
        f"{name}_in_version_{version}": try_authentication(address, PLAIN, tokens[name], version=version)
        for name in ("good", "wrong_password")
        for version in (0, 1)
    }


def scram(broker: Broker) -> Any:
    address, name, escaped_name = listener_address(broker), broker.unique_name(), broker.unique_name("a=b,c")
    set_credentials(broker, credential(name), credential(escaped_name), credential(escaped_name, mechanism=SHA_512))
    first, _ = scram_tokens(name, PASSWORD)
    tokens: dict[str, tuple[Token, ...]] = {
        "good": scram_tokens(name, PASSWORD),
        "escaped_name": scram_tokens(escaped_name, PASSWORD),
        "wrong_password": scram_tokens(name, "wrong"),
        "unknown_user": scram_tokens("nobody", PASSWORD),
        "user_of_plain": scram_tokens("alice", PASSWORD),
        "another_hash": scram_tokens(name, PASSWORD, SHA_512),
        "as_herself": scram_tokens(name, PASSWORD, header=f"n,a={name},"),
        "as_another": scram_tokens(name, PASSWORD, header="n,a=bob,"),
        "could_bind_the_channel": scram_tokens(name, PASSWORD, header="y,,"),
        "binds_the_channel": scram_tokens(name, PASSWORD, header="p=tls-unique,,"),
        "unknown_extension": scram_tokens(name, PASSWORD, extensions=",planet=earth"),
        "says_it_is_no_token": scram_tokens(name, PASSWORD, extensions=",tokenauth=false"),
        "another_nonce": scram_tokens(name, PASSWORD, nonce="other"),
        "nonce_of_old_librdkafka": scram_tokens(name, PASSWORD, nonce="parity{}"),
        "empty": (b"",),
        "noise": (b"\xff\x00noise",),
        "no_nonce": (f"n,,n={name}".encode(),),
        "wrong_escape": (b"n,,n=a=b,r=parity",),
        "only_the_first": (first,),
        "first_twice": (first, first),
        "no_proof": (first, lambda challenge: b"c=biws," + challenge.split(b",")[0]),
    }
    return {case: try_authentication(address, SHA_256, *case_tokens) for case, case_tokens in tokens.items()} | {
        "sha_512": try_authentication(address, SHA_512, *scram_tokens(escaped_name, PASSWORD, SHA_512)),
        "sha_512_without_its_credential": try_authentication(address, SHA_512, *scram_tokens(name, PASSWORD, SHA_512)),
        "same_password_by_plain": try_authentication(address, PLAIN, plain_token(name, PASSWORD)),
    }


def raw_tokens(broker: Broker) -> Any:
    """Authentication after SaslHandshake version 0, where tokens are sent without a request header."""
    name = broker.unique_name()
    set_credentials(broker, credential(name))

    def try_raw(mechanism: str, *tokens: Token) -> Any:
        with Broker(listener_address(broker)) as client:
            return authentication_outcome(client, authenticate_raw(client, mechanism, *tokens))

    return {
        "plain": try_raw(PLAIN, ALICE),
        "wrong_plain": try_raw(PLAIN, plain_token("alice", "wrong")),
        "scram": try_raw(SHA_256, *scram_tokens(name, PASSWORD)),
        "wrong_scram": try_raw(SHA_256, *scram_tokens(name, "wrong")),
    }


def reauthentication(broker: Broker) -> Any:
    """Re-authentication (KIP-368) on a connection that has authenticated with PLAIN and has a one-hour session."""
    address = listener_address(broker, "HOUR")

    def reauthenticate(mechanism: str | None, *tokens: Token, first: bytes = ALICE) -> Any:
        with Broker(address) as client:
            authenticate(client, PLAIN, first)
            return authentication_outcome(client, authenticate(client, mechanism, *tokens))

    set_credentials(broker, credential("bob"))
    return {
        "first": try_authentication(address, PLAIN, ALICE),
        "first_in_version_0": try_authentication(address, PLAIN, ALICE, version=0),
        "first_by_scram": try_authentication(address, SHA_256, *scram_tokens("bob", PASSWORD)),
        "good": reauthenticate(PLAIN, ALICE),
        "wrong_password": reauthenticate(PLAIN, plain_token("alice", "wrong")),
        "another_user": reauthenticate(PLAIN, plain_token("bob", PASSWORD)),
        "another_mechanism": reauthenticate(
            SHA_256, *scram_tokens("bob", PASSWORD), first=plain_token("bob", PASSWORD)
        ),
        "unknown_mechanism": reauthenticate("NO-SUCH"),
        "no_handshake": reauthenticate(None, ALICE),
        "only_the_handshake": reauthenticate(PLAIN),
    }


def expired_sessions(broker: Broker) -> Any:
    address = listener_address(broker, "BRIEF")

    def run_after_expiry(step: str) -> str:
        with Broker(address) as client, Broker(address) as later_client:
            assert (
                authenticate(client, PLAIN, ALICE)
                == authenticate(later_client, PLAIN, ALICE)
                == ["NONE", "NONE", "for 0 h"]
            )
            wait_for(lambda: not is_served(later_client), READY_SECONDS, "the end of a session")
            return ", ".join(_run_steps(client, step))

    return {steps: run_after_expiry(steps) for steps in ("metadata", "versions", "token", "handshake token")}


def _outcome_of_steps(address: str, steps: str) -> Any:
    with Broker(address) as client:
        return authentication_outcome(client, _run_steps(client, steps))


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
