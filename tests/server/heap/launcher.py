"""Runs `chronik-server`, and delays the exit of the process until the server's threads have ended.

The exit handler of `libmemusage.so` stops removing the library's header from freed blocks, and then prints the heap
peak. A thread that is still freeing memory at that time would abort the process.
"""

import os
import sys

from chronik.cli import server

THREAD_EXIT_SECONDS = 30.0

if __name__ == "__main__":
    status = server()
    # An earlier import would count toward the heap peak.
    from chronik.testing import wait_for

    wait_for(lambda: len(os.listdir("/proc/self/task")) == 1, THREAD_EXIT_SECONDS, "the server's threads to end")
    sys.exit(status)
