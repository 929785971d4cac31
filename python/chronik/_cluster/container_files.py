"""Finds the files that a Kafka container's settings name, such as key stores, among its volumes and copied files."""

from __future__ import annotations

import tempfile
from collections.abc import Mapping
from pathlib import Path, PurePosixPath

from .. import _chronik
from ..errors import SystemRefusedError
from .options import ConfigValue
from .variables import setting_name

# pytest shows the arguments of frames that are not hidden, and settings may contain passwords.
__tracebackhide__ = True


class ContainerFiles:
    """The files that a test has put into a container, by their paths there."""

    def __init__(self) -> None:
        """Starts without files."""
        self._sources: dict[PurePosixPath, Path | bytes] = {}
        self._folder: tempfile.TemporaryDirectory[str] | None = None

    def add(self, source: Path | bytes, destination: str) -> None:
        """Makes a file or directory of the host, or these bytes, appear at a path of the container."""
        self._sources[PurePosixPath("/", destination)] = source if isinstance(source, bytes) else source.absolute()

    def translate(self, variables: Mapping[str, ConfigValue], listener: str) -> dict[str, ConfigValue]:
        """Returns the variables with host paths, and with settings in place of the files that contain them.

        A variable whose file was not added stays unchanged, so that the cluster warns about it or reports its path.
        """
        translated: dict[str, ConfigValue] = {}
        file_variables = _chronik.file_variables()
        for variable, value in variables.items():
            text = str(value)
            directory, target, is_contents = file_variables.get(variable, ("", "", False))
            if target and (path := self._host_path(PurePosixPath(directory, text))):
                translated[target] = _read(variable, path).rstrip("\r\n") if is_contents else str(path)
            elif setting_name(variable).endswith((".location", ".crl")) and (path := self._host_path(text)):
                translated[variable] = str(path)
            elif (option := _chronik.find_jaas_option(text)) and (path := self._host_path(option[1])):
                # As in Kafka, the setting takes precedence over the file.
                if users := _chronik.plain_users_setting(_read(variable, path), listener):
                    translated = {users[0]: users[1], **translated}
                if others := text.replace(option[0], "").strip():
                    translated[variable] = others
            else:
                translated[variable] = value
        return translated

    def remove_copies(self) -> None:
        """Deletes the temporary files that hold added bytes."""
        if self._folder is not None:
            self._folder.cleanup()
            self._folder = None

    def _host_path(self, container_path: str | PurePosixPath) -> Path | None:
        path = PurePosixPath(container_path)
        for destination in (path, *path.parents):
            source = self._sources.get(destination)
            if isinstance(source, Path):
                return source / path.relative_to(destination)
            if source is not None and destination == path:
                self._folder = self._folder or tempfile.TemporaryDirectory(prefix="chronik-")
                copy = Path(tempfile.mkdtemp(dir=self._folder.name), path.name)
                copy.write_bytes(source)
                return copy
        return None


def _read(variable: str, path: Path) -> str:
    try:
        return path.read_text(encoding="utf-8-sig", errors="replace")
    except OSError as error:
        raise SystemRefusedError(f"{variable}: cannot read {path}: {error.strerror}; check the volume") from None
