"""Waits use the real time when a test mocks the ``time`` module. ``tests/environments`` covers freezegun."""

from __future__ import annotations

import subprocess
import sys
import time

from chronik._common import clock

MOCKED_BEFORE_THE_IMPORT = """
from unittest import mock

with mock.patch("time.monotonic", return_value=0.0), mock.patch("time.sleep") as sleep:
    from chronik.testing import wait_for

    try:
        wait_for(lambda: False, 0.02)
    except TimeoutError:
        print("timed out after", sleep.call_count, "calls of the mock")
"""


def test_a_wait_times_out_although_the_clock_was_mocked_before_the_import():
    output = subprocess.check_output([sys.executable, "-c", MOCKED_BEFORE_THE_IMPORT], text=True, timeout=120)
    assert output == "timed out after 0 calls of the mock\n"


def test_clock_agrees_with_time_monotonic():
    assert time.monotonic_ns() <= clock.monotonic_ns() <= time.monotonic_ns()
    assert time.monotonic() <= clock.monotonic() <= time.monotonic()
