"""The command line of the upgrade test."""

import argparse
import shutil
import tempfile
from pathlib import Path

from .old_release import build
from .run import SCENARIOS, run

parser = argparse.ArgumentParser(prog="python -m tests.tools.upgrade", description="Upgrades from earlier releases.")
parser.add_argument("--only", nargs="+", choices=SCENARIOS, default=SCENARIOS, help="the scenarios (default: all)")
selected = {name: SCENARIOS[name] for name in parser.parse_args().only}
binaries = build(release for _, *releases in selected.values() for release in releases)
for name, (scenario, *releases) in selected.items():
    folder = Path(tempfile.mkdtemp(prefix="chronik-upgrade-"))
    print(f"{name}: the logs and data directories are in {folder}", flush=True)
    run(folder, scenario, [binaries[release] for release in releases])
    shutil.rmtree(folder)
    print(f"{name}: passed")
