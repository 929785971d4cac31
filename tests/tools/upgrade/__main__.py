"""The command line of the upgrade test."""

from __future__ import annotations

import argparse
import shutil
import tempfile
from pathlib import Path

from tests.tools.chaos.servers import SERVER_BINARY

from . import old_release
from .run import run


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m tests.tools.upgrade", description="Upgrades a three-node cluster from release 0.1 and back."
    )
    parser.add_argument(
        "--old", type=Path, help=f"an existing chronik-server of release 0.1 (default: build {old_release.COMMIT})"
    )
    old = parser.parse_args().old or old_release.build()
    folder = Path(tempfile.mkdtemp(prefix="chronik-upgrade-"))
    try:
        run(folder, old=old.absolute(), new=SERVER_BINARY)
    except BaseException:
        print(f"failed; the logs and data directories are in {folder}")
        raise
    shutil.rmtree(folder)
    print("passed")


if __name__ == "__main__":
    main()
