"""The credentials with which histories and ``chronik.testing.Connection`` authenticate to clusters of this process."""

from collections.abc import Callable
from typing import NamedTuple
lazy import ssl

from ...errors import InvalidValueError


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


_by_address: dict[str, Callable[[str | None], Credentials]] = {}


def register(address: str, credentials_of: Callable[[str | None], Credentials]) -> None:
    """Gives new connections to the address the credentials of their user, or for None those of a super user."""
    _by_address[address] = credentials_of


def unregister(address: str) -> None:
    """Removes the credentials of an address, which another server may use from now on."""
    _by_address.pop(address, None)


def credentials_for(address: str, user: str | None = None) -> Credentials | None:
    """Returns the credentials for an address, or None if none are registered."""
    if (credentials_of := _by_address.get(address)) is not None:
        return credentials_of(user)
    if user is not None:
        raise InvalidValueError(
            f"user={user!r} cannot authenticate at {address}; pass the address of one node of a cluster that this "
            "process has started with security="
        )
    return None
