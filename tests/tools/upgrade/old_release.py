"""Builds the servers of the earlier releases from the git history, once."""

import os
import subprocess
import tempfile
from collections.abc import Iterable
from pathlib import Path

from tests.support.paths import ROOT

# The last commit of the first release, of the last one without a rolling upgrade to this one, and of the previous one.
COMMITS = {"0.1": "ccd64b2", "0.7": "ca21ca3a", "0.8": "152f9fe1"}
CACHE = ROOT / "target" / "upgrade"


def build(releases: Iterable[str]) -> dict[str, Path]:
    """Returns the paths of the binaries. The builds share their dependencies, and only the binaries are kept."""
    CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=CACHE) as folder:
        return {release: _build(release, Path(folder)) for release in releases}


def _build(release: str, folder: Path) -> Path:
    commit = COMMITS[release]
    binary, source, target = CACHE / commit / "chronik-server", folder / commit, folder / "target"
    if binary.exists():
        return binary
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode != 0:
        raise SystemExit(f"cannot read commit {commit}: {archive.stderr.decode().strip()}; run `git fetch --unshallow`")
    print(f"building release {release} in {source}", flush=True)
    source.mkdir()
    # `-m` gives the files the current time. Cargo could otherwise reuse a crate of the previous release.
    subprocess.run(["tar", "-xm"], cwd=source, input=archive.stdout, check=True)
    variables = {"CARGO_TARGET_DIR": str(target), "CARGO_PROFILE_DEV_DEBUG": "false", "CARGO_INCREMENTAL": "0"}
    cargo = ["cargo", "build", "--locked", "--quiet", "-p", "chronik-server"]
    subprocess.run(cargo, cwd=source, env=os.environ | variables, check=True)
    binary.parent.mkdir(exist_ok=True)
    return (target / "debug" / "chronik-server").rename(binary)
