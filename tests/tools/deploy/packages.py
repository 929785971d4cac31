"""Installs the programs that the deployment tests need, unless they are already installed."""

import os
import shutil
import subprocess
from pathlib import Path

from tests.support.paths import ROOT

WORK = ROOT / "target" / "deploy"
"""The folder for downloads, root file systems and container storage."""

INSTALL_SECONDS = 900


def is_installed(package: str) -> bool:
    query = ["dpkg-query", "--show", "--showformat", "${db:Status-Status}", package]
    return subprocess.run(query, capture_output=True, text=True, check=False).stdout == "installed"


def install_debian(*packages: str) -> None:
    assert shutil.which("apt-get"), f"apt-get is needed to install {', '.join(packages)}; use Debian"
    if missing := [package for package in packages if not is_installed(package)]:
        apt = ["apt-get", "--quiet", "--option", f"DPkg::Lock::Timeout={INSTALL_SECONDS}"]
        environment = os.environ | {"DEBIAN_FRONTEND": "noninteractive"}
        for arguments in (["update"], ["install", "--yes", "--no-install-recommends", *missing]):
            subprocess.run([*apt, *arguments], env=environment, timeout=INSTALL_SECONDS, check=True)


def install_conda(*packages: str) -> Path:
    """Installs packages (`name` or `name=version`) from conda-forge, and returns the folder of their binaries."""
    prefix = WORK / "conda" / "+".join(sorted(packages)).replace("=", "-")
    ready = prefix / ".ready"
    if not ready.exists():
        assert shutil.which("micromamba"), f"micromamba is needed to install {', '.join(packages)}; add it to PATH"
        shutil.rmtree(prefix, ignore_errors=True)
        create = ["micromamba", "create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge"]
        subprocess.run([*create, "--prefix", str(prefix), *packages], timeout=INSTALL_SECONDS, check=True)
        ready.touch()
    return prefix / "bin"
