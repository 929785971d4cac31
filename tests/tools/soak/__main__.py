"""Ages three servers under a memory limit. Exits with 1, and keeps their files, if a target is missed."""

import argparse
import shutil
import sys
import tempfile
from pathlib import Path

from tests.support.servers import SERVER

from .loads import LOADS
from .run import run


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.soak", description=__doc__)
    add = parser.add_argument
    add("--server", type=Path, default=SERVER, metavar="PATH", help="the chronik-server (default: the installed one)")
    add("--only", action="extend", nargs="+", choices=LOADS, metavar="LOAD", help=f"any of {', '.join(LOADS)}")
    add("--size", type=float, default=1.0, help="multiply the size of every load")
    add("--no-timings", action="store_true", help="check neither turns nor costs, and tolerate a busy machine")
    add("--dir", type=Path, help="where the servers keep their files (default: a temporary folder)")
    options = parser.parse_args()
    if options.size <= 0:
        parser.error(f"--size is {options.size}; it must be positive")
    if not options.server.is_file():
        parser.error(f"{options.server} is not a file; run `make install`, or pass the binary as --server")
    folder = Path(tempfile.mkdtemp(prefix="chronik-soak-", dir=options.dir))
    names = [name for name in LOADS if name in (options.only or LOADS)]
    failures = run(folder, names, size=options.size, timings=not options.no_timings, server=options.server.absolute())
    for failure in failures:
        print(f"soak: {failure}")
    print(f"soak: kept the logs and the data in {folder}" if failures else "soak: all targets are met")
    if not failures:
        shutil.rmtree(folder)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
