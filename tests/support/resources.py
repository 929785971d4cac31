"""The threads, file descriptors and memory of the current process, as Linux reports them."""

import os
import re
import sys
import threading
from pathlib import Path


def os_thread_count() -> int:
    """Returns the number of threads in this process. Only on Linux does it include those started by Rust."""
    return len(os.listdir("/proc/self/task")) if sys.platform == "linux" else threading.active_count()


def open_descriptors() -> int:
    return len(os.listdir("/proc/self/fd"))


def resident_kib() -> int:
    match = re.search(r"VmRSS:\s+(\d+)", Path("/proc/self/status").read_text())
    assert match
    return int(match.group(1))
