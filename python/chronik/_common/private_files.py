"""Writes files that contain records, which other users of the machine must not read."""

import contextlib
import os
import stat

_OWNER_ONLY = 0o600


def write_private_text(path: str | os.PathLike[str], text: str) -> None:
    """Creates or overwrites a UTF-8 file with mode 0600. A device or a pipe keeps its mode."""
    with open(path, "w", encoding="utf-8", newline="\n", opener=_open_private) as file:
        if stat.S_ISREG(os.fstat(file.fileno()).st_mode):
            # The file may have existed. Some file systems have no modes.
            with contextlib.suppress(OSError):
                os.fchmod(file.fileno(), _OWNER_ONLY)
        file.write(text)


def _open_private(path: str, flags: int) -> int:
    return os.open(path, flags, _OWNER_ONLY)
