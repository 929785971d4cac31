"""Builds the server of release 0.1 from the git history, once."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

from tests.support.paths import ROOT

COMMIT = "ccd64b2"
CACHE = ROOT / "target" / "upgrade" / COMMIT


def build() -> Path:
    """Returns the path of the binary. Only the binary is kept."""
    binary, source = CACHE / "chronik-server", CACHE / "source"
    if binary.exists():
        return binary
    archive = subprocess.run(["git", "archive", COMMIT], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode != 0:
        raise SystemExit(
            f"cannot read commit {COMMIT}: {archive.stderr.decode().strip()}; "
            "run `git fetch --unshallow`, or name a binary of release 0.1 with --old"
        )
    print(f"building commit {COMMIT} in {source}", flush=True)
    source.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x"], cwd=source, input=archive.stdout, check=True)
    cargo = ["cargo", "build", "--locked", "--quiet", "--target-dir", "target", "-p", "chronik-server"]
    subprocess.run(cargo, cwd=source, check=True)
    (source / "target" / "debug" / "chronik-server").rename(binary)
    shutil.rmtree(source)
    return binary
