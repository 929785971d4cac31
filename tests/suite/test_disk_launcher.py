"""The slow disks of the tests and benchmarks recognize every write that is also a sync."""

from __future__ import annotations

import os
import struct

import pytest

from tests.support.disk_launcher import NOTIFICATION, PWRITE, PWRITEV2, is_synchronous_write, number_of
from tests.support.disks import NO_DISK_FAULTS, can_delay_disks


def test_a_write_is_a_sync_by_its_own_flags_or_by_those_of_its_descriptor(tmp_path):
    if not can_delay_disks():
        pytest.skip(NO_DISK_FAULTS)

    def is_sync(call, open_flags, last_argument):
        with open(os.open(tmp_path / "file", os.O_CREAT | os.O_WRONLY | open_flags), "wb") as file:
            # `struct seccomp_notif` of linux/seccomp.h.
            arguments = (file.fileno(), 0, 0, 0, 0, last_argument)
            notification = struct.pack("QIIiIQ6Q", 1, os.getpid(), 0, number_of(call), 0, 0, *arguments)
            return is_synchronous_write(*NOTIFICATION.unpack(notification)[1:])

    assert is_sync(PWRITE, os.O_DSYNC, 0)
    assert is_sync(PWRITEV2, 0, os.RWF_DSYNC)
    assert not is_sync(PWRITEV2, 0, 0)
    # `pwrite` has no sixth argument, so that register can hold anything.
    assert not is_sync(PWRITE, 0, os.RWF_DSYNC)
