"""Builds the servers of the earlier releases from the git history, once."""

import os
import subprocess
import tempfile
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
    "0.7": "ca21ca3a",
}
CACHE = ROOT / "target" / "upgrade"


def build_all() -> list[Path]:
    """Returns the paths of the binaries. The builds share their dependencies, and only the binaries are kept."""
    CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=CACHE) as folder:
        return [_build(release, Path(folder)) for release in COMMITS]


def _build(release: str, folder: Path) -> Path:
    commit = COMMITS[release]
    binary, source, target = CACHE / commit / "chronik-server", folder / commit, folder / "target"
    if binary.exists():
        return binary
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode != 0:
        raise SystemExit(
            f"cannot read commit {commit}: {archive.stderr.decode().strip()}; "
            f"run `git fetch --unshallow`, or name a binary of release {release} with --old"
        )
    print(f"building release {release} in {source}", flush=True)
    source.mkdir()
    # `-m` gives the files the current time. Cargo could otherwise reuse a crate of the previous release.
    subprocess.run(["tar", "-xm"], cwd=source, input=archive.stdout, check=True)
    variables = {"CARGO_TARGET_DIR": str(target), "CARGO_PROFILE_DEV_DEBUG": "false", "CARGO_INCREMENTAL": "0"}
    cargo = ["cargo", "build", "--locked", "--quiet", "-p", "chronik-server"]
    subprocess.run(cargo, cwd=source, env=os.environ | variables, check=True)
    binary.parent.mkdir(exist_ok=True)
    return (target / "debug" / "chronik-server").rename(binary)
