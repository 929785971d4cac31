"""Finds the files that a Kafka container's settings name, such as key stores, among its volumes and copied files."""

from __future__ import annotations

import re
import tempfile
from collections.abc import Mapping
from pathlib import Path, PurePosixPath
from typing import Final

from ..errors import SystemRefusedError
from .options import ConfigValue
from .variables import setting_name

# pytest shows the arguments of frames that are not hidden, and settings may contain passwords.
__tracebackhide__ = True

# The images of Confluent and Apache read the files that these variables name from this directory.
_SECRETS: Final = PurePosixPath("/etc/kafka/secrets")
_FILE_NAMES: Final = {
    "KAFKA_SSL_KEYSTORE_FILENAME": "KAFKA_SSL_KEYSTORE_LOCATION",
    "KAFKA_SSL_TRUSTSTORE_FILENAME": "KAFKA_SSL_TRUSTSTORE_LOCATION",
}
_PASSWORD_FILES: Final = {
    "KAFKA_SSL_KEYSTORE_CREDENTIALS": "KAFKA_SSL_KEYSTORE_PASSWORD",
    "KAFKA_SSL_KEY_CREDENTIALS": "KAFKA_SSL_KEY_PASSWORD",
    "KAFKA_SSL_TRUSTSTORE_CREDENTIALS": "KAFKA_SSL_TRUSTSTORE_PASSWORD",
}
_JAAS_OPTION: Final = re.compile(r"-Djava\.security\.auth\.login\.config==?(\S+)")
_QUOTED: Final = r'"(?:\\.|[^"\\])*"'
_JAAS_COMMENT: Final = re.compile(rf"({_QUOTED})|/\*.*?\*/|//[^\n]*", re.DOTALL)
_JAAS_SECTION: Final = re.compile(rf'([\w.-]+)\s*\{{((?:{_QUOTED}|[^"}}])*)\}}')
_JAAS_PLAIN_ENTRY: Final = re.compile(rf'org\.apache\.kafka\.[\w.]+\.PlainLoginModule(?:{_QUOTED}|[^";])*;')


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
        for variable, value in variables.items():
            text = str(value)
            if variable in _FILE_NAMES and (path := self._host_path(_SECRETS / text)):
                translated[_FILE_NAMES[variable]] = str(path)
            elif variable in _PASSWORD_FILES and (path := self._host_path(_SECRETS / text)):
                translated[_PASSWORD_FILES[variable]] = _read(variable, path).rstrip("\r\n")
            elif setting_name(variable).endswith((".location", ".crl")) and (path := self._host_path(text)):
                translated[variable] = str(path)
            elif (option := _JAAS_OPTION.search(text)) and (path := self._host_path(option[1])):
                # As in Kafka, the setting takes precedence over the file.
                if entry := _plain_entry(_read(variable, path), listener):
                    translated = {f"listener.name.{listener.lower()}.plain.sasl.jaas.config": entry, **translated}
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


def _plain_entry(jaas: str, listener: str) -> str | None:
    """Returns the entry with the PLAIN users of a listener, given the text of a JAAS file."""
    sections = dict(_JAAS_SECTION.findall(_JAAS_COMMENT.sub(lambda match: match[1] or " ", jaas)))
    entry = _JAAS_PLAIN_ENTRY.search(sections.get(f"{listener.lower()}.KafkaServer") or sections.get("KafkaServer", ""))
    return None if entry is None else entry[0]
