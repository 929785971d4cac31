"""Users and certificates of a cluster, and the settings with which clients authenticate."""

import contextlib
import importlib
import os
import re
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple
lazy import ssl
lazy import tempfile

from .._chronik import CertifiedKey
from .._common import clock
from .._kafka.protocol.security import OAUTHBEARER
from ..errors import InvalidValueError

# pytest shows the arguments of frames that are not hidden, and these may contain passwords.
__tracebackhide__ = True

# The token lifetime that is reported to librdkafka, regardless of when the token really expires.
_TOKEN_LIFETIME_SECONDS: Final = 1800


class ClientIdentity(NamedTuple):
    """The credentials and addresses from which a client's settings are built."""

    bootstrap_servers: str
    protocol: str
    user: str
    password: str | None
    mechanism: str
    # Returns the token for OAUTHBEARER authentication. None with other mechanisms.
    token: Callable[[], str] | None
    # The CA certificate to trust, in PEM format. None without TLS.
    ca_certificate: str | None
    # The client certificate and its private key, for mutual TLS authentication.
    certified_key: CertifiedKey | None
    # The certificate revocation list in PEM format, if the client must check the nodes' certificates against it.
    revocation_list: str | None
    # Writes a text to a temporary file and returns its path, for settings that accept only a path.
    write_file: Callable[[str], Path]

    def __repr__(self) -> str:
        return f"<login of {self.user!r} by {self.protocol}>"


def ssl_context(ca_certificate: str, certified_key: CertifiedKey | None) -> ssl.SSLContext:
    """Returns a TLS context that trusts ``ca_certificate`` and presents an optional client certificate."""
    context = ssl.create_default_context(cadata=ca_certificate)
    if certified_key is not None:
        # The `ssl` module can load a client certificate only from a file.
        with tempfile.TemporaryDirectory() as folder:
            path = os.path.join(folder, "client.pem")
            with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as file:
                file.write(certified_key.certificate + certified_key.key)
            context.load_cert_chain(path)
    return context


def unverified_ssl_context() -> ssl.SSLContext:
    """Returns a TLS context that accepts any certificate, for connections to nodes in this process."""
    context = ssl.create_default_context()
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def _librdkafka_settings(identity: ClientIdentity) -> dict[str, Any]:
    settings: dict[str, Any] = {"bootstrap.servers": identity.bootstrap_servers, "security.protocol": identity.protocol}
    if identity.password is not None:
        settings |= {
            "sasl.mechanism": identity.mechanism,
            "sasl.username": identity.user,
            "sasl.password": identity.password,
        }
    if identity.token is not None:
        token = identity.token
        # librdkafka requests a new token before the reported expiry time. That time is always in the future, because
        # librdkafka would otherwise reject the token without sending it to the broker.
        settings |= {
            "sasl.mechanism": OAUTHBEARER,
            "oauth_cb": lambda _: (token(), clock.unix_time() + _TOKEN_LIFETIME_SECONDS),
        }
    if identity.ca_certificate is not None:
        settings["ssl.ca.pem"] = identity.ca_certificate
    if identity.revocation_list is not None:
        settings["ssl.crl.location"] = str(identity.write_file(identity.revocation_list))
    if identity.certified_key is not None:
        settings["ssl.certificate.pem"] = identity.certified_key.certificate
        settings["ssl.key.pem"] = identity.certified_key.key
    return settings


def _kafka_python_settings(identity: ClientIdentity) -> dict[str, Any]:
    def provider(token: Callable[[], str]) -> object:
        return _token_provider(("kafka.net.sasl.oauth", "kafka.sasl.oauth"), lambda _: token())

    return _python_client_settings(identity, provider)


def _aiokafka_settings(identity: ClientIdentity) -> dict[str, Any]:
    def provider(token: Callable[[], str]) -> object:
        async def get_token(_: object) -> str:
            return token()

        return _token_provider(("aiokafka.abc",), get_token)

    return _python_client_settings(identity, provider)


def _token_provider(modules: Sequence[str], token: Callable[[Any], object]) -> object:
    """Returns a token provider for kafka-python or aiokafka.

    The provider must derive from the library's ``AbstractTokenProvider``. That class has moved between versions, so
    each of ``modules`` is tried in order.
    """
    for name in modules:
        with contextlib.suppress(ImportError):
            base = importlib.import_module(name).AbstractTokenProvider
            return type("TokenProvider", (base,), {"token": token})()
    raise InvalidValueError(f"cannot import {modules[0]}; install a version of the client that supports {OAUTHBEARER}")


def _python_client_settings(
    identity: ClientIdentity, provider: Callable[[Callable[[], str]], object]
) -> dict[str, Any]:
    settings: dict[str, Any] = {
        "bootstrap_servers": identity.bootstrap_servers,
        "security_protocol": identity.protocol,
    }
    if identity.password is not None:
        settings |= {
            "sasl_mechanism": identity.mechanism,
            "sasl_plain_username": identity.user,
            "sasl_plain_password": identity.password,
        }
    if identity.token is not None:
        settings |= {"sasl_mechanism": OAUTHBEARER, "sasl_oauth_token_provider": provider(identity.token)}
    if identity.ca_certificate is not None:
        settings["ssl_context"] = context = ssl_context(identity.ca_certificate, identity.certified_key)
        if identity.revocation_list is not None:
            context.load_verify_locations(identity.write_file(identity.revocation_list))
            context.verify_flags |= ssl.VERIFY_CRL_CHECK_LEAF
    return settings


def _java_settings(identity: ClientIdentity) -> dict[str, Any]:
    if identity.revocation_list is not None:
        raise InvalidValueError("client='java' has no setting for revocation lists; omit check_revocation")
    settings = {"bootstrap.servers": identity.bootstrap_servers, "security.protocol": identity.protocol}
    if identity.token is not None:
        package = "org.apache.kafka.common.security.oauthbearer"
        settings |= {
            "sasl.mechanism": OAUTHBEARER,
            "sasl.jaas.config": f"{package}.OAuthBearerLoginModule required;",
            "sasl.login.callback.handler.class": f"{package}.OAuthBearerLoginCallbackHandler",
            "sasl.oauthbearer.token.endpoint.url": identity.write_file(identity.token()).as_uri(),
        }
    if identity.password is not None:
        module = "plain.PlainLoginModule" if identity.mechanism == "PLAIN" else "scram.ScramLoginModule"
        user, password = (text.replace("\\", "\\\\").replace('"', '\\"') for text in (identity.user, identity.password))
        settings |= {
            "sasl.mechanism": identity.mechanism,
            "sasl.jaas.config": f"org.apache.kafka.common.security.{module} required "
            f'username="{user}" password="{password}";',
        }
    if identity.ca_certificate is not None:
        settings |= {"ssl.truststore.type": "PEM", "ssl.truststore.certificates": identity.ca_certificate}
    if identity.certified_key is not None:
        chain, key = identity.certified_key.certificate, identity.certified_key.key
        settings |= {"ssl.keystore.type": "PEM", "ssl.keystore.certificate.chain": chain, "ssl.keystore.key": key}
    return settings


# The user name with which this process authenticates to its own clusters.
INTERNAL_USER: Final = "chronik"
# A quoted string, a comment, or the semicolon that ends a JAAS entry.
_JAAS_TOKEN: Final = r"""(?s)(["'])(?:\\.|[^\\\r\n])*?(?:\1|[\r\n])|/\*.*?\*/|/[^\r\n]*|;"""


def with_internal_user(config: dict[str, str], protocol: str, password: str) -> dict[str, str]:
    """Returns the broker settings with an additional superuser for chronik's internal requests."""
    super_users = [user for user in config.get("super.users", "").split(";") if user]
    changed = config | {"super.users": ";".join([*super_users, f"User:{INTERNAL_USER}"])}
    if protocol.startswith("SASL_"):
        name = f"listener.name.{protocol.lower()}.plain.sasl.jaas.config"
        default = "org.apache.kafka.common.security.plain.PlainLoginModule required;"
        entry = config.get(name, default)
        end = next((token.start() for token in re.finditer(_JAAS_TOKEN, entry) if token[0] == ";"), len(entry))
        changed[name] = f'{entry[:end]}\nuser_{INTERNAL_USER}="{password}";{entry[end + 1 :]}'
    return changed


# The function that builds the settings for each client library.
CLIENTS: Final[Mapping[str, Callable[[ClientIdentity], dict[str, Any]]]] = {
    "confluent-kafka": _librdkafka_settings,
    "kafka-python": _kafka_python_settings,
    "aiokafka": _aiokafka_settings,
    "java": _java_settings,
}
