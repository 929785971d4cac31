"""The workload for profile-guided optimization, which otherwise runs only when a release is built."""

import subprocess
import sys

import pytest

from tests.support.paths import ROOT
from tests.support.tiers import long

TIMEOUT_SECONDS = 600


@long("moves hundreds of megabytes")
@pytest.mark.timeout(TIMEOUT_SECONDS)
def test_workload_delivers_and_receives_all_its_records():
    # The workload raises an error for a record that is rejected or does not arrive.
    command = [sys.executable, ROOT / "packaging" / "pgo_workload.py"]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
