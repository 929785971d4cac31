"""Virtual environments with other package versions, cached under `target`. They get chronik through PYTHONPATH."""

import importlib.metadata
import os
import shutil
import subprocess
import sys
import venv
from pathlib import Path

import pytest

import chronik
from tests.support.locks import locked
from tests.support.paths import ROOT

PLUGINS = Path(__file__).with_name("plugins")
# Runs pytest inside a test. With the default base directory, that run would end by deleting the directories of earlier
# runs, which can take minutes.
NESTED_PYTEST = ("-m", "pytest", "--basetemp=.tmp")
# Options that shorten the start of a nested run, and the value of PYTHONPATH that they need. anyio is installed only as
# a dependency of other packages, and its plugin imports asyncio and ssl in every run.
FROZEN_IMPORTS = ("-p", "frozen_imports")
QUICK_START = (*FROZEN_IMPORTS, "-p", "no:anyio")
PLUGIN_PATH = os.pathsep.join(filter(None, [str(PLUGINS), os.getenv("PYTHONPATH")]))


def ensure_environment(requirements: list[str], name: str) -> Path:
    """Returns the interpreter of the environment `target/<name>`, creating it if it is missing or outdated."""
    fingerprint = f"{sys.base_prefix} {sys.version} {' '.join(requirements)}"
    folder = ROOT / "target" / name
    stamp = folder / ".made-of"
    with locked(name.replace("/", "-")):
        if not stamp.is_file() or stamp.read_text() != fingerprint:
            shutil.rmtree(folder, ignore_errors=True)
            venv.create(folder, symlinks=True)
            _install(folder, requirements)
            stamp.write_text(fingerprint)
    return folder / "bin" / "python"


def framework_environment() -> Path:
    """Returns the interpreter of the environment that has the frameworks of the manual."""
    lines = (ROOT / "tests" / "frameworks.txt").read_text().splitlines()
    return ensure_environment([line for line in lines if not line.startswith("#")], "frameworks")


def _install(folder: Path, requirements: list[str]) -> None:
    (packages,) = folder.glob("lib/python*/site-packages")
    # The tests import few of the installed modules, and Python compiles those on first use.
    command = [
        sys.executable,
        "-m",
        "pip",
        "install",
        "--quiet",
        "--no-deps",
        "--no-compile",
        "--target",
        str(packages),
    ]
    done = subprocess.run([*command, *requirements], capture_output=True, text=True, check=False)
    if done.returncode != 0 and "after connection broken by" in done.stderr:
        pytest.skip(f"no network to install {requirements[0]} from")
    assert done.returncode == 0, done.stdout + done.stderr


def link_chronik(folder: Path) -> Path:
    """Creates `folder` with symlinks to the chronik package and its dist-info, which declares the pytest plugin.

    With this folder on PYTHONPATH, another environment can import chronik and use `FROZEN_IMPORTS`, but none of our
    other packages.
    """
    folder.mkdir()
    dist_info = importlib.metadata.distribution("chronik").locate_file(f"chronik-{chronik.__version__}.dist-info")
    for path in (Path(chronik.__file__).parent, Path(str(dist_info)), PLUGINS / "frozen_imports.py"):
        (folder / path.name).symlink_to(path)
    return folder
