"""Runs `promtool`, which checks and tests the rules of Prometheus."""

import shutil
import subprocess
from pathlib import Path

import pytest


def promtool(folder: Path, *arguments: str) -> str:
    if shutil.which("promtool") is None:
        pytest.skip("no promtool on PATH; it comes with Prometheus")
    result = subprocess.run(
        ["promtool", *arguments], cwd=folder, capture_output=True, text=True, timeout=300, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout
