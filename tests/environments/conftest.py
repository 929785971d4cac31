"""Runs small pytest projects in an environment that has gevent, freezegun and the other libraries under test."""

import os
import subprocess
from pathlib import Path

import pytest

from tests.support.environments import FROZEN_IMPORTS, NESTED_PYTEST, ensure_environment, link_chronik, read_pins

REQUIREMENTS = Path(__file__).with_name("requirements.txt")
# The bugs that these tests look for are hangs, so a run that exceeds this timeout fails.
HANG_SECONDS = 120


class Project:
    """A directory with a pytest project. Only chronik's plugin is loaded, unless a run enables others with ``-p``."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._python = ensure_environment(read_pins(REQUIREMENTS), "environments")
        self._variables = {
            name: value for name, value in os.environ.items() if not name.startswith(("PYTEST", "PYTHON"))
        } | {"PYTHONPATH": str(link_chronik(folder / ".package")), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}

    def write(self, **modules: str) -> None:
        for name, source in modules.items():
            (self.folder / f"{name}.py").write_text(source)

    def python(self, *arguments: str, status: int = 0) -> str:
        result = subprocess.run(
            [self._python, *arguments],
            cwd=self.folder,
            env=self._variables,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=HANG_SECONDS,
            check=False,
        )
        assert result.returncode == status, result.stdout
        return result.stdout

    def pytest(self, *arguments: str, under: tuple[str, ...] = (), status: int = 0) -> str:
        options = ["-q", *FROZEN_IMPORTS, "-p", "chronik.pytest_plugin", "-p", "no:cacheprovider"]
        options += ["-W", "error::pytest.PytestUnhandledThreadExceptionWarning"]
        return self.python(*under, *NESTED_PYTEST, *options, *arguments, status=status)


@pytest.fixture
def project(tmp_path: Path) -> Project:
    return Project(tmp_path)
