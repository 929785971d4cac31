"""The addresses and security settings of a client, from properties named as in Kafka's Java client or librdkafka.

Apart from file paths, error messages never quote an invalid property value, because it may contain a password.
"""

import os
import re
from collections.abc import Iterable
from pathlib import Path
from urllib.parse import urlsplit

# Lazy, because they are slow to load, and gevent must patch `ssl` before its first import.
lazy import ssl
lazy import tempfile
lazy from urllib.request import url2pathname

from .. import limits
from ..exceptions import Hints, SettingsError
from ..protocol.security import MECHANISMS, OAUTHBEARER, PROTOCOLS

_DEFAULT_PORT = 9092
_ALIASES = {
    "metadata.broker.list": "bootstrap.servers",
    "sasl.mechanisms": "sasl.mechanism",
    "ssl.keystore.certificate.chain": "ssl.certificate.pem",
    "ssl.keystore.key": "ssl.key.pem",
    "ssl.keystore.location": "ssl.certificate.location",
    "ssl.truststore.certificates": "ssl.ca.pem",
    "ssl.truststore.location": "ssl.ca.location",
}
PROPERTIES = {
    *_ALIASES,
    *_ALIASES.values(),
    "basic.auth.user.info",
    "client.id",
    "enable.idempotence",
    "sasl.jaas.config",
    "sasl.oauthbearer.token",
    "sasl.oauthbearer.token.endpoint.url",
    "sasl.password",
    "sasl.username",
    "security.protocol",
    "ssl.crl.location",
    "ssl.endpoint.identification.algorithm",
    "ssl.key.location",
    "ssl.key.password",
    "ssl.keystore.type",
    "ssl.truststore.type",
}


class Settings:
    """The validated configuration of a client."""

    def __init__(self, properties: Iterable[tuple[str, str]], timeout: float, hints: Hints) -> None:
        """Raises SettingsError for invalid properties. If a property is repeated, its last value is used.

        ``timeout`` is how many seconds an operation is retried without progress.
        """
        self._values = values = {_ALIASES.get(name, name): value for name, value in properties}

        servers = values.get("bootstrap.servers", "localhost")
        self.servers = [_parse_server(server.strip()) for server in servers.strip(", ").split(",")]
        self.timeout = timeout
        self.response_timeout = min(timeout, limits.RESPONSE_TIMEOUT_SECONDS)
        self.hints = hints
        self.client_id = values.get("client.id", "chronik")
        self.is_idempotent = values.get("enable.idempotence", "").lower() != "false"
        jaas = _parse_jaas_options(values.get("sasl.jaas.config", ""))
        self.user = values.get("sasl.username", jaas.get("username", ""))
        self.password = values.get("sasl.password", jaas.get("password", ""))
        self.registry_user_info = values.get("basic.auth.user.info", "")
        self.is_delegation_token = jaas.get("tokenauth") == "true"

        if "security.protocol" not in values and any(name.startswith(("ssl.", "sasl.")) for name in values):
            raise SettingsError("ssl.* or sasl.* properties require security.protocol; set it, for example to SASL_SSL")
        self.protocol = self._get_choice("security.protocol", PROTOCOLS)
        self.mechanism = self._get_choice("sasl.mechanism", MECHANISMS) if self.protocol.startswith("SASL") else None
        if self.mechanism not in (None, OAUTHBEARER) and not (self.user and self.password):
            raise SettingsError(f"{self.mechanism} needs a user and a password; set sasl.username and sasl.password")
        self.tls = self._build_tls_context() if self.protocol.endswith("SSL") else None

    def token(self) -> str:
        """Returns the bearer token. A token file is read for each authentication, so another program can renew it."""
        token = self._values.get("sasl.oauthbearer.token", "")
        url = urlsplit(self._values.get("sasl.oauthbearer.token.endpoint.url", ""))
        if not token and url.scheme == "file":
            token = read_file(url2pathname(url.path)).decode("utf-8-sig", "replace").strip()
        if not re.fullmatch("[!-~]+", token):
            raise SettingsError(
                f"{OAUTHBEARER} needs a token; get one from the identity provider, "
                "and set sasl.oauthbearer.token to it "
                "or sasl.oauthbearer.token.endpoint.url to file:PATH"
            )
        return token

    def _get_choice(self, name: str, allowed: tuple[str, ...]) -> str:
        value = self._values.get(name, allowed[0]).upper()
        if value not in allowed:
            raise SettingsError(f"the value of {name} is not supported; expected one of {', '.join(allowed)}")
        return value

    def _build_tls_context(self) -> ssl.SSLContext:
        ca_pem, client_pem, crl_pem = (
            self._load_pem("ca"),
            self._load_pem("certificate") + self._load_pem("key"),
            self._load_pem("crl"),
        )
        try:
            context = ssl.create_default_context(cadata=ca_pem or None)
            # Python's strict verification rejects self-made CA certificates that Kafka's clients accept.
            context.verify_flags &= ~ssl.VERIFY_X509_STRICT
            if crl_pem:
                context.load_verify_locations(os.path.expanduser(self._values["ssl.crl.location"]))
                context.verify_flags |= ssl.VERIFY_CRL_CHECK_LEAF
            if client_pem:
                # The `ssl` module can load a client certificate only from a file, which must be closed on Windows.
                with tempfile.TemporaryDirectory() as folder:
                    path = Path(folder, "client.pem")
                    path.write_bytes(client_pem.encode())
                    context.load_cert_chain(path, password=self._values.get("ssl.key.password", ""))
        except ssl.SSLError as error:
            raise SettingsError(
                f"cannot use the certificates: {error}; check that key, certificate and ssl.key.password match"
            ) from None
        context.check_hostname = self._values.get("ssl.endpoint.identification.algorithm") not in ("", "none")
        return context

    def _load_pem(self, kind: str) -> str:
        text, path = self._values.get(f"ssl.{kind}.pem"), self._values.get(f"ssl.{kind}.location")
        if path:
            text = read_file(path).decode("ascii", "ignore")
        if text is None:
            return ""
        # A property value that is continued over several lines has lost its line breaks, so the PEM blocks are rebuilt.
        blocks = re.findall(r"(-----BEGIN [A-Z0-9 ]+-----)\s*([\t-~]*?)\s*(-----END [A-Z0-9 ]+-----)", text)
        if not blocks:
            raise SettingsError(f"{path or f'ssl.{kind}.pem'} is not PEM; export a JKS or PKCS #12 store to PEM first")
        return "".join(f"{part}\n" for block in blocks for part in block)


def _parse_server(server: str) -> str:
    parts = re.fullmatch(r"(?:\w+://)?((?:[\w-]{1,63}\.)*[\w-]{0,63}|\[[\w:.%]+\])(?::(\d{1,5}))?", server, re.ASCII)
    if not parts or not parts[1] or int(parts[2] or 0) > 65_535:
        raise SettingsError("invalid bootstrap server address; expected HOST:PORT,HOST:PORT,...")
    return f"{parts[1]}:{parts[2] or _DEFAULT_PORT}"


def read_file(path: str) -> bytes:
    """Returns the contents of a file that a setting names. Raises SettingsError if it cannot be read."""
    try:
        return Path(os.path.expanduser(path)).read_bytes()
    except OSError as error:
        shown = "PEM text as a path" if "-----" in path else path
        raise SettingsError(f"cannot read {shown}: {error.strerror}; check the path") from None


def unescape(text: str) -> str:
    """Decodes the backslash escapes of Java properties and JAAS options."""

    def decode_escape(escape: re.Match[str]) -> str:
        return chr(int(escape[1], 16)) if escape[1] else {"n": "\n", "r": "\r", "t": "\t"}.get(escape[2], escape[2])

    # Java escapes a character above U+FFFF as a surrogate pair, which the round trip through UTF-16 combines.
    return (
        re.sub(r"\\(?:u([0-9a-fA-F]{4})|(.))", decode_escape, text)
        .encode("utf-16", "surrogatepass")
        .decode("utf-16", "replace")
    )


def _parse_jaas_options(text: str) -> dict[str, str]:
    options = re.findall(r"""(\w+)\s*=\s*(?:"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|([^\s;]+))""", text)
    return {name: unescape("".join(forms)) for name, *forms in options}
