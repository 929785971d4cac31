"""The PEP 517 build backend. It checks that the build tools are installed, and then delegates to maturin.

Compiling takes minutes. Without the check, a missing tool would show up halfway through, as an obscure compiler error.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import maturin
from maturin import (
    build_editable,
    build_sdist,
    build_wheel,
    get_requires_for_build_sdist,
    prepare_metadata_for_build_editable,
    prepare_metadata_for_build_wheel,
)

__all__ = [
    "build_editable",
    "build_sdist",
    "build_wheel",
    "get_requires_for_build_editable",
    "get_requires_for_build_sdist",
    "get_requires_for_build_wheel",
    "prepare_metadata_for_build_editable",
    "prepare_metadata_for_build_wheel",
]

_CHECK_TOOLS_SCRIPT = Path(__file__).resolve().parent.parent / ".ci" / "check-tools"


def get_requires_for_build_wheel(config_settings: Mapping[str, Any] | None = None) -> list[str]:
    """Returns the extra build requirements, or exits if a build tool is missing. pip calls this hook first."""
    # If Rust is not installed, maturin installs a temporary toolchain for the build.
    installs_rust = not os.environ.get("MATURIN_NO_INSTALL_RUST") and shutil.which("cargo") is None
    # On Windows, `bash` may start WSL, which has other tools. rustc itself reports missing Visual Studio build tools.
    if sys.platform != "win32" and not installs_rust and shutil.which("bash") is not None:
        result = subprocess.run(["bash", str(_CHECK_TOOLS_SCRIPT), "build"], check=False)
        if result.returncode != 0:
            sys.exit(result.returncode)
    return list(maturin.get_requires_for_build_wheel(config_settings))


get_requires_for_build_editable = get_requires_for_build_wheel
