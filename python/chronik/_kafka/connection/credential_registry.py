"""The credentials with which histories and ``chronik.testing.Connection`` authenticate to clusters of this process."""

from typing import NamedTuple
lazy import ssl


class Credentials(NamedTuple):
    """The user name, password and TLS context for connections to one address."""

    user: str
    # None if the client authenticates with a certificate instead of SASL.
    password: str | None
    # None if the listener does not use TLS.
    context: "ssl.SSLContext | None"  # noqa: UP037 (a NamedTuple evaluates its annotations, which would load ssl)

    def __repr__(self) -> str:
        # The password is omitted, because failed tests print their variables and test reports may be published.
        return f"Credentials({self.user!r})"


_by_address: dict[str, Credentials] = {}


def register(address: str, credentials: Credentials) -> None:
    """Makes new connections to the address use these credentials."""
    _by_address[address] = credentials


def unregister(address: str) -> None:
    """Removes the credentials of an address, which another server may use from now on."""
    _by_address.pop(address, None)


def credentials_for(address: str) -> Credentials | None:
    """Returns the credentials for an address, or None if none are registered."""
    return _by_address.get(address)
