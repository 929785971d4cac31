"""Waits use the real time when a test mocks the ``time`` module. ``tests/environments`` covers freezegun."""

import subprocess
import sys
import time
from datetime import datetime

import pytest

from chronik._cluster.serialization import to_timestamp_ms
from chronik._common import clock, stacks
from chronik._formats.times import parse_timestamp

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


def test_clock_agrees_with_time_perf_counter():
    assert time.perf_counter_ns() <= clock.monotonic_ns() <= time.perf_counter_ns()
    assert time.perf_counter() <= clock.monotonic() <= time.perf_counter()


def test_local_time_on_the_first_day_of_1970_is_converted():
    expected = round(datetime(1970, 1, 5, 15).timestamp() - 4 * 86_400) * 1000
    assert parse_timestamp("1970-01-01 15:00") == to_timestamp_ms(datetime(1970, 1, 1, 15)) == expected


AT_A_BREAKPOINT = """
import os, pdb, threading
from chronik._common import clock
from chronik.testing import wait_for

at_prompt, done = threading.Event(), threading.Event()

class User:
    commands = ["wait_for(lambda: False, timeout=0.2)"]

    def readline(self):
        if self.commands:
            return self.commands.pop()
        # Stays at the prompt until the wait below has outlasted its timeout.
        at_prompt.set()
        done.wait()
        return "continue"

def application():
    pdb.Pdb(stdin=User(), stdout=open(os.devnull, "w"), nosigint=True, readrc=False).set_trace()
    return

threading.Thread(target=application, daemon=True).start()
at_prompt.wait()
began = clock.monotonic()
wait_for(lambda: clock.monotonic() - began > 0.6, timeout=0.3)
done.set()
try:
    wait_for(lambda: False, timeout=0.01)
except TimeoutError:
    print("the clock runs again")
"""


@pytest.mark.skipif(not stacks.are_safe_to_read(), reason="needs the GIL")
def test_a_wait_pauses_at_a_breakpoint_unless_it_is_typed_there():
    output = subprocess.check_output([sys.executable, "-c", AT_A_BREAKPOINT], text=True, timeout=120)
    assert output == "the clock runs again\n"
