"""Runs Python code in a new interpreter."""

import subprocess
import sys
import textwrap

from tests.support.paths import ROOT


def run_python(code: str, *, timeout: float = 60) -> subprocess.CompletedProcess[str]:
    """Runs the code in a subprocess, in Python's development mode, and captures its output."""
    command = [sys.executable, "-X", "dev", "-c", textwrap.dedent(code)]
    return subprocess.run(command, capture_output=True, text=True, timeout=timeout, check=False, cwd=ROOT)
