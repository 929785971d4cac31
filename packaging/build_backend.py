"""The PEP 517 build backend. It checks that the build tools are installed, and then delegates to maturin.

Compiling takes minutes. Without the check, a missing tool would show up halfway through, as an obscure compiler error.
The backend also builds the source archive outside a git checkout, which maturin cannot.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import maturin
from maturin import (
    build_editable,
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

_ROOT = Path(__file__).resolve().parent.parent
_CHECK_TOOLS_SCRIPT = _ROOT / ".ci" / "check-tools"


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


def build_sdist(sdist_directory: str, config_settings: Mapping[str, Any] | None = None) -> str:
    """Builds the source archive and returns its file name.

    maturin takes the list of files from git. Outside a checkout, as in an unpacked archive, a temporary repository
    lists every file that `.gitignore` does not exclude.
    """
    if shutil.which("git") is None:
        sys.exit("missing: git, which lists the files of the source archive; for example: sudo apt-get install git")
    if (_ROOT / ".git").exists():
        return str(maturin.build_sdist(sdist_directory, config_settings))
    environment = os.environ.copy()
    with tempfile.TemporaryDirectory() as repository:
        os.environ.update(GIT_DIR=repository, GIT_WORK_TREE=str(_ROOT))
        try:
            subprocess.run(["git", "init", "--quiet"], check=True)
            # The user's own ignore rules must not drop a source file, and maturin writes a new PKG-INFO.
            add = ["git", "-c", "core.excludesFile=", "add", "--intent-to-add", ".", ":(exclude)PKG-INFO"]
            subprocess.run(add, cwd=_ROOT, check=True)
            return str(maturin.build_sdist(sdist_directory, config_settings))
        finally:
            os.environ.clear()
            os.environ.update(environment)
