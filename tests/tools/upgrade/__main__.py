"""The command line of the upgrade test."""

import argparse
import shutil
import tempfile
from pathlib import Path

from tests.support.servers import SERVER

from . import old_release
from .run import run


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m tests.tools.upgrade",
        description="Upgrades a three-node cluster from earlier releases and back.",
    )
    parser.add_argument(
        "--old", type=Path, help="an existing chronik-server of an earlier release (default: build each release)"
    )
    old = parser.parse_args().old
    for binary in [old] if old else old_release.build_all():
        upgrade_from(binary)


def upgrade_from(old: Path) -> None:
    folder = Path(tempfile.mkdtemp(prefix="chronik-upgrade-"))
    try:
        run(folder, old=old.absolute(), new=SERVER)
    except BaseException:
        print(f"failed; the logs and data directories are in {folder}")
        raise
    shutil.rmtree(folder)
    print("passed")


if __name__ == "__main__":
    main()
