"""The waits look for a debugger in the stacks of other threads, which must not crash the interpreter."""

import subprocess
import sys

from chronik._common import clock

PROGRAM = """
import gc, threading, time
from chronik._common import clock

class Garbage:
    def __init__(self):
        self.cycle = self

    def __del__(self):
        time.sleep(0)

def recurse(depth):
    recurse(depth - 1) if depth else time.sleep(0)

def start_threads():
    while not done.is_set():
        thread = threading.Thread(target=recurse, args=(40,))
        thread.start()
        thread.join()

done = threading.Event()
threading.Thread(target=start_threads).start()
clock._SAMPLE_SECONDS = 0
gc.set_threshold(20)
for _ in range(3000):
    time.sleep(0)
    Garbage()
    clock.wait_time()
done.set()
assert gc.get_threshold()[0] == 20
"""


def test_a_thread_may_end_during_a_garbage_collection():
    subprocess.run([sys.executable, "-c", PROGRAM], check=True)


def test_the_clock_reads_no_frames_without_the_gil(monkeypatch):
    monkeypatch.setattr(sys, "_is_gil_enabled", lambda: False)
    monkeypatch.setattr(clock, "_SAMPLE_SECONDS", 0)
    monkeypatch.delattr(sys, "_current_frames")
    clock.wait_time()
