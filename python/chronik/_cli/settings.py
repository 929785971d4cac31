"""Where the cluster is and how to log in, from the properties of Java's client or of librdkafka.

No message here shows a value or a line: either may be a password.
"""

from __future__ import annotations

import argparse
import difflib
import os
import re
import ssl
import tempfile
from pathlib import Path
from urllib.parse import unquote, urlsplit

from .._security import BY_TOKEN, MECHANISMS, PROTOCOLS
from .failures import UsageError
from .lines import LineError, read_lines

SERVER_VARIABLE = "CHRONIK_BOOTSTRAP_SERVER"
FILE_VARIABLE = "CHRONIK_COMMAND_CONFIG"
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
_PROPERTIES = {
    *_ALIASES,
    *_ALIASES.values(),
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
# Only librdkafka has these, and in its files a backslash is itself.
_VERBATIM = ("sasl.username", "sasl.password")


class Settings:
    """What the options, the environment and the file say, in this order."""

    def __init__(self, options: argparse.Namespace) -> None:
        """Reads and checks them."""
        path = options.command_config or os.environ.get(FILE_VARIABLE)
        given = _read_properties(path) if path else []
        if servers := os.environ.get(SERVER_VARIABLE):
            given.append(("bootstrap.servers", servers))
        given += map(_property, options.properties)
        self._values = values = {_ALIASES.get(name, name): value for name, value in given}

        servers = options.bootstrap_server
        servers = values.get("bootstrap.servers", "localhost") if servers is None else servers
        self.servers = [_address(server.strip()) for server in servers.strip(", ").split(",")]
        self.timeout: float = options.timeout
        self.client_id = values.get("client.id", "chronik")
        self.is_idempotent = values.get("enable.idempotence", "").lower() != "false"
        jaas = _jaas_options(values.get("sasl.jaas.config", ""))
        self.user = values.get("sasl.username", jaas.get("username", ""))
        self.password = values.get("sasl.password", jaas.get("password", ""))
        self.is_delegation_token = jaas.get("tokenauth") == "true"

        if "security.protocol" not in values and any(name.startswith(("ssl.", "sasl.")) for name in values):
            raise UsageError("TLS or a login is set up without security.protocol; set it, for example to SASL_SSL")
        self.protocol = self._choice("security.protocol", PROTOCOLS)
        self.mechanism = self._choice("sasl.mechanism", MECHANISMS) if self.protocol.startswith("SASL") else None
        if self.mechanism not in (None, BY_TOKEN) and not (self.user and self.password):
            raise UsageError(f"{self.mechanism} needs a user and a password; set sasl.username and sasl.password")
        self.tls = self._context() if self.protocol.endswith("SSL") else None

    def token(self) -> str:
        """The bearer token. Its file is read for each login, so that another program can renew it."""
        token = self._values.get("sasl.oauthbearer.token", "")
        url = urlsplit(self._values.get("sasl.oauthbearer.token.endpoint.url", ""))
        if not token and url.scheme == "file":
            token = _read(unquote(url.path)).decode("utf-8-sig", "replace").strip()
        if not re.fullmatch("[!-~]+", token):
            raise UsageError(
                f"{BY_TOKEN} needs a token; get one from the identity provider, and set sasl.oauthbearer.token to it "
                "or sasl.oauthbearer.token.endpoint.url to file:PATH"
            )
        return token

    def _choice(self, name: str, allowed: tuple[str, ...]) -> str:
        value = self._values.get(name, allowed[0]).upper()
        if value not in allowed:
            raise UsageError(f"the value of {name} is not supported; allowed are {', '.join(allowed)}")
        return value

    def _context(self) -> ssl.SSLContext:
        authority, own, revoked = self._pem("ca"), self._pem("certificate") + self._pem("key"), self._pem("crl")
        try:
            context = ssl.create_default_context(cadata=authority or None)
            # Since 3.13 Python refuses home-made authorities that Kafka's clients accept.
            context.verify_flags &= ~ssl.VERIFY_X509_STRICT
            if revoked:
                context.load_verify_locations(os.path.expanduser(self._values["ssl.crl.location"]))
                context.verify_flags |= ssl.VERIFY_CRL_CHECK_LEAF
            if own:
                # Python reads its own certificate from files only.
                with tempfile.NamedTemporaryFile(buffering=0) as file:
                    file.write(own.encode())
                    context.load_cert_chain(file.name, password=self._values.get("ssl.key.password", ""))
        except ssl.SSLError as error:
            raise UsageError(
                f"cannot use the certificates: {error}; check that key, certificate and ssl.key.password go together"
            ) from None
        context.check_hostname = self._values.get("ssl.endpoint.identification.algorithm") not in ("", "none")
        return context

    def _pem(self, what: str) -> str:
        text, path = self._values.get(f"ssl.{what}.pem"), self._values.get(f"ssl.{what}.location")
        if path:
            text = _read(path).decode("ascii", "ignore")
        if text is None:
            return ""
        # A value that goes on over several lines of properties has lost its line ends.
        blocks = re.findall(r"(-----BEGIN [A-Z0-9 ]+-----)\s*([\t-~]*?)\s*(-----END [A-Z0-9 ]+-----)", text)
        if not blocks:
            raise UsageError(f"{path or f'ssl.{what}.pem'} is not PEM; export a JKS or PKCS #12 store to PEM first")
        return "".join(f"{part}\n" for block in blocks for part in block)


def _address(server: str) -> str:
    parts = re.fullmatch(r"(?:\w+://)?((?:[\w-]{1,63}\.)*[\w-]{0,63}|\[[\w:.%]+\])(?::(\d{1,5}))?", server, re.ASCII)
    if not parts or not parts[1] or int(parts[2] or 0) > 65_535:
        raise UsageError("a bootstrap server is no address; allowed is HOST:PORT,HOST:PORT,...")
    return f"{parts[1]}:{parts[2] or _DEFAULT_PORT}"


def _property(text: str) -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if not equals or name not in _PROPERTIES:
        (nearest,) = difflib.get_close_matches(name, _PROPERTIES, 1, 0)
        raise UsageError(f"-X is not followed by a known property and its value; the nearest is {nearest}=VALUE")
    return name, value


def _read(path: str) -> bytes:
    try:
        return Path(os.path.expanduser(path)).read_bytes()
    except OSError as error:
        shown = "PEM text as a path" if "-----" in path else path
        raise UsageError(f"cannot read {shown}: {error.strerror}; check the path") from None


def _read_properties(path: str) -> list[tuple[str, str]]:
    """Those of a file that mean something here; an application's own file has many more."""
    found = []
    lines = ((number, line.strip()) for number, line in read_lines([_read(path)]))
    try:
        for number, line in lines:
            if not line or line[0] in "#!":
                continue
            if not (parts := re.fullmatch(r"([\w.-]+)\s*[=:\s]\s*(.*)", line)):
                raise LineError(number, "this is no property; allowed is NAME=VALUE")
            name, value = parts.groups()
            if name not in _VERBATIM:
                while (len(value) - len(value.rstrip("\\"))) % 2:
                    value = value[:-1] + next(lines, (0, ""))[1]
                value = _unescape(value)
            found.append((name, value))
    except LineError as error:
        raise UsageError(f"{path}, {error}") from None
    return [(name, value) for name, value in found if name in _PROPERTIES]


def _unescape(text: str) -> str:
    def letter(escape: re.Match[str]) -> str:
        return chr(int(escape[1], 16)) if escape[1] else {"n": "\n", "r": "\r", "t": "\t"}.get(escape[2], escape[2])

    # Java escapes a character beyond 16 bits as two halves.
    return (
        re.sub(r"\\(?:u([0-9a-fA-F]{4})|(.))", letter, text)
        .encode("utf-16", "surrogatepass")
        .decode("utf-16", "replace")
    )


def _jaas_options(text: str) -> dict[str, str]:
    options = re.findall(r"""(\w+)\s*=\s*(?:"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|([^\s;]+))""", text)
    return {name: _unescape("".join(forms)) for name, *forms in options}
