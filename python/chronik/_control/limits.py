"""The bounds of the control API."""

from typing import Final

CONNECTIONS_MAX: Final = 512
BODY_BYTES_MAX: Final = 16 << 20
CHUNK_HEADER_BYTES_MAX: Final = 256
# How long a connection may be silent, within a request or between two.
IDLE_SECONDS: Final = 120.0
# How long the rest of a rejected request is read and discarded, so that its sender can receive the response.
DRAIN_SECONDS: Final = 2.0
DRAIN_READ_BYTES: Final = 1 << 16
MESSAGE_CHARACTERS_MAX: Final = 4000
WARNINGS_MAX: Final = 20

OPEN_HANDLES_MAX: Final = 1024
# Ended handles are kept so that their counters can still be read. The oldest one is forgotten first.
ENDED_HANDLES_MAX: Final = 1024

# The idle connections that a pytest-xdist worker keeps, and for how long. The server must not close them first.
CLIENT_IDLE_CONNECTIONS_MAX: Final = 4
CLIENT_IDLE_SECONDS: Final = IDLE_SECONDS / 2
# Every call of the engine has a shorter timeout of its own, so this one expires only if the controller hangs.
CLIENT_RESPONSE_SECONDS: Final = 900.0
