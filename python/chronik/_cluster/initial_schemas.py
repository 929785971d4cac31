"""The ``schemas=`` option: an export with which the Schema Registry starts.

The modules of an import are loaded only if the option is used, because imports dominate the first start in a process.
"""

import os

from ..errors import InvalidTypeError
lazy from .._schemas import export_file, importing
lazy from .._schemas.export_file import Export
lazy from .._schemas.registry import Registry


def read(path: object) -> Export | None:
    """Validates the option, and reads its file."""
    if path is None:
        return None
    if not isinstance(path, (str, os.PathLike)):
        raise InvalidTypeError(f"schemas={path!r} is not a path; expected a file of `chronik schemas export`")
    return export_file.read(path)


def seed(export: Export | None, registry: Registry | None) -> list[str]:
    """Imports the export, if there is one, and returns the warnings."""
    if export is None or registry is None:
        return []
    return importing.seed(registry, export)
