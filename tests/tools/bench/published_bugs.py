"""Reads the lists of bugs in `published`, and installs the releases that they pin."""

import hashlib
import subprocess
import sys
import sysconfig
import tempfile
import tomllib
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.support.environments import ensure_environment
from tests.support.paths import ROOT

PUBLISHED = Path(__file__).parent / "published"
RELEASES = ROOT / "target" / "bench-releases"
INSTALL_SECONDS_MAX = 600


class Bug(NamedTuple):
    name: str
    source: str
    before: str
    after: str
    requires: list[str]
    """All dependencies of both releases, including indirect ones."""
    trigger: str
    python: str | None = None
    """The newest Python that the releases support, if chronik does not run on it."""

    @property
    def file(self) -> Path:
        return PUBLISHED / f"test_{self.name}.py"


def read_bugs() -> list[Bug]:
    lists = (tomllib.loads(file.read_text()) for file in sorted(PUBLISHED.glob("*.toml")))
    return [Bug(name, **entry) for entries in lists for name, entry in entries.items()]


def prepare(bug: Bug, release: str) -> dict[str, str]:
    """Installs a release, and returns the environment variables that make the bug's test use it."""
    if bug.python is None:
        return {"PYTHONPATH": str(install(release, bug.requires))}
    name = f"{RELEASES.name}/{bug.name}-{release.partition('==')[2]}"
    try:
        return {"APPLICATION_PYTHON": str(ensure_environment([release, *bug.requires], name, bug.python))}
    except pytest.skip.Exception as missing:
        raise RuntimeError(f"cannot install {release}: {missing.msg}") from None


def install(release: str, requires: list[str]) -> Path:
    """Returns a cached directory for PYTHONPATH that has exactly these packages."""
    key = hashlib.sha256(repr((sysconfig.get_config_var("SOABI"), sorted(requires))).encode()).hexdigest()[:12]
    folder = RELEASES / f"{release.replace('==', '-')}-{key}"
    if not folder.exists():
        RELEASES.mkdir(parents=True, exist_ok=True)
        # The rename keeps an interrupted installation out of the cache.
        with tempfile.TemporaryDirectory(dir=RELEASES) as temporary:
            target = Path(temporary) / "packages"
            options = ["--quiet", "--disable-pip-version-check", "--no-deps", f"--target={target}"]
            command = [sys.executable, "-m", "pip", "install", *options, release, *requires]
            subprocess.run(command, check=True, stdout=sys.stderr, timeout=INSTALL_SECONDS_MAX)
            target.rename(folder)
    return folder
