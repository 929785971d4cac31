"""The credentials with which histories and ``chronik.testing.Connection`` authenticate to clusters of this process."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    import ssl


class Credentials(NamedTuple):
    """Who to be at an address, and how."""

    user: str
    # None where the certificate says who the client is.
    password: str | None
    # None where nothing is encrypted.
    context: ssl.SSLContext | None

    def __repr__(self) -> str:
        # Failed tests print their variables, and reports are published.
        return f"Credentials({self.user!r})"


_by_address: dict[str, Credentials] = {}


def register(address: str, credentials: Credentials) -> None:
    """Connections to this address log in from now on."""
    _by_address[address] = credentials


def unregister(address: str) -> None:
    """The address may be anybody's."""
    _by_address.pop(address, None)


def credentials_for(address: str) -> Credentials | None:
    """How to log in there; None where nobody asks."""
    return _by_address.get(address)
