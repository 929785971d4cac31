"""Files for clients that take a setting only as a path. They are private, and end with their cluster."""

from __future__ import annotations

import hashlib
import os
import shutil
import tempfile
import weakref
from pathlib import Path


class ClientFiles:
    """A temporary folder."""

    def __init__(self) -> None:
        """Makes the folder."""
        self._folder = Path(tempfile.mkdtemp(prefix="chronik-"))
        self.remove = weakref.finalize(self, _remove_directory, self._folder, os.getpid())

    def write_file(self, text: str) -> Path:
        """A file that holds this text."""
        path = self._folder / hashlib.sha256(text.encode()).hexdigest()
        if not path.exists():
            path.touch(mode=0o600)
            path.write_text(text, encoding="utf-8")
        return path


def _remove_directory(folder: Path, pid: int) -> None:
    # The child of a fork leaves its parent's files alone.
    if os.getpid() == pid:
        shutil.rmtree(folder, ignore_errors=True)
