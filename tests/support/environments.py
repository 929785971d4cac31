"""Virtual environments with other package versions or an older Python, cached under `target`.

An environment on the current Python gets chronik through PYTHONPATH. chronik does not run on an older Python, so such
an environment holds only a client or an application, which a test starts as a process.
"""

import functools
import importlib.metadata
import os
import shutil
import subprocess
import sys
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
# The frameworks that need an older Python: the environment's folder in the manual's example, the version and the pins.
APPLICATION_ENVIRONMENTS = {
    ".venv-quix": ("3.14", "frameworks-quix"),
    ".venv-bytewax": ("3.12", "frameworks-bytewax"),
}


@functools.cache
def older_python(version: str) -> Path:
    """Returns an interpreter of a version such as "3.12". A test that calls this belongs to the extended tier.

    If PATH has none, micromamba installs one in `target/pythons`. Without micromamba, the test is skipped.
    """
    name = f"python{version}"
    for folder in os.get_exec_path():
        if program := shutil.which(name, path=folder):
            # A version manager's shim exists even if its version is not selected, and then fails.
            command = [program, "-c", "import sys; print(sys.executable)"]
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            if done.returncode == 0:
                return Path(done.stdout.strip())
    prefix = ROOT / "target" / "pythons" / version
    with locked("pythons"):
        if not (prefix / ".ready").is_file():
            if shutil.which("micromamba") is None:
                pytest.skip(f"{name} is not installed; put it or micromamba on PATH")
            shutil.rmtree(prefix, ignore_errors=True)
            options = ["--yes", "--quiet", f"--prefix={prefix}", "--override-channels", "--channel=conda-forge"]
            subprocess.run(["micromamba", "create", *options, f"python={version}"], check=True)
            (prefix / ".ready").touch()
    return prefix / "bin" / name


def ensure_environment(requirements: list[str], name: str, python_version: str | None = None) -> Path:
    """Returns the interpreter of the environment `target/<name>`, creating it if it is missing or outdated.

    `requirements` must include all indirect dependencies. `python_version` selects an older Python.
    """
    base = (older_python(python_version) if python_version else Path(sys.executable)).resolve()
    fingerprint = f"{base} {python_version or sys.version} {' '.join(requirements)}"
    folder = ROOT / "target" / name
    stamp = folder / ".made-of"
    with locked(name.replace("/", "-")):
        if not stamp.is_file() or stamp.read_text() != fingerprint:
            subprocess.run([base, "-m", "venv", "--clear", "--without-pip", folder], check=True)
            _install(folder, requirements)
            stamp.write_text(fingerprint)
    return folder / "bin" / "python"


def read_pins(file: Path) -> list[str]:
    """Returns the requirements in a file, without its comments."""
    return [pin for line in file.read_text().splitlines() if (pin := line.partition("#")[0].strip())]


def framework_environment() -> Path:
    """Returns the interpreter that runs the tests of the manual's framework examples."""
    return ensure_environment(read_pins(ROOT / "tests" / "frameworks.txt"), "frameworks")


def link_application_environments(example: str, folder: Path) -> None:
    """Creates a symlink in `folder` for each environment on an older Python that the code of an example names."""
    for link, (python_version, name) in APPLICATION_ENVIRONMENTS.items():
        if link in example:
            python = ensure_environment(read_pins(ROOT / "tests" / f"{name}.txt"), name, python_version)
            (folder / link).symlink_to(python.parents[1])


def _install(folder: Path, requirements: list[str]) -> None:
    (packages,) = folder.glob("lib/python*/site-packages")
    pip = [sys.executable, "-m", "pip", f"--python={folder}"]
    # The tests import few of the installed modules, and Python compiles those on first use.
    command = [*pip, "install", "--quiet", "--no-deps", "--no-compile", f"--target={packages}"]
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
