"""Temporary files for client settings that must be paths.

Only the current user can read the files, and they are deleted when their cluster stops.
"""

import hashlib
import os
import shutil
import tempfile
import weakref
from pathlib import Path


class ClientFiles:
    """A temporary directory that is deleted by ``remove()``, on garbage collection, or at interpreter exit."""

    def __init__(self) -> None:
        """Creates the directory."""
        self._folder = Path(tempfile.mkdtemp(prefix="chronik-"))
        self.remove = weakref.finalize(self, _remove_directory, self._folder, os.getpid())

    def write_file(self, text: str) -> Path:
        """Returns the path of a file that contains ``text``. The file is written only once for the same text."""
        path = self._folder / hashlib.sha256(text.encode()).hexdigest()
        if not path.exists():
            path.touch(mode=0o600)
            path.write_text(text, encoding="utf-8")
        return path


def _remove_directory(folder: Path, pid: int) -> None:
    # The child of a fork must not delete its parent's files.
    if os.getpid() == pid:
        shutil.rmtree(folder, ignore_errors=True)
