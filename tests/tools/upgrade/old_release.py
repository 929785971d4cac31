"""Builds the server of an earlier release from the git history, once."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

from tests.support.paths import ROOT

# The last commit of each earlier release.
COMMITS = {
    "0.1": "ccd64b2",
    "0.2": "fb99f0eb",
    "0.3": "5f852401",
    "0.4": "3495496d",
    "0.5": "412bf0ed",
    "0.6": "a2f86052",
}
CACHE = ROOT / "target" / "upgrade"


def build(release: str) -> Path:
    """Returns the path of the binary. Only the binary is kept."""
    commit = COMMITS[release]
    binary, source = CACHE / commit / "chronik-server", CACHE / commit / "source"
    if binary.exists():
        return binary
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode != 0:
        raise SystemExit(
            f"cannot read commit {commit}: {archive.stderr.decode().strip()}; "
            f"run `git fetch --unshallow`, or name a binary of release {release} with --old"
        )
    print(f"building commit {commit} in {source}", flush=True)
    source.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x"], cwd=source, input=archive.stdout, check=True)
    cargo = ["cargo", "build", "--locked", "--quiet", "--target-dir", "target", "-p", "chronik-server"]
    subprocess.run(cargo, cwd=source, check=True)
    (source / "target" / "debug" / "chronik-server").rename(binary)
    shutil.rmtree(source)
    return binary
