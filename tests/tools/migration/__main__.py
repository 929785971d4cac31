"""The command line of the migration test."""

import shutil
import sys
import tempfile
from pathlib import Path

from tests.support import jdk

from .run import run


def main() -> None:
    if tool := jdk.missing_tool():
        sys.exit(f"{tool} is not installed; this test needs it for Apache Kafka")
    folder = Path(tempfile.mkdtemp(prefix="chronik-migration-"))
    print(f"the logs are in {folder}, which is kept after a failure", flush=True)
    run(folder)
    shutil.rmtree(folder)
    print("passed: no record was lost, and the groups resumed, on chronik and back on Apache Kafka")


if __name__ == "__main__":
    main()
