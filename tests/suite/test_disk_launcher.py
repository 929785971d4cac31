"""The slow disks of the tests and benchmarks recognize every write that is also a sync."""

import os
import struct

import pytest

from tests.support.disk_launcher import NOTIFICATION, PWRITE, is_synchronous_write, number_of
from tests.support.disks import NO_DISK_FAULTS, can_delay_disks


def test_a_write_is_a_sync_by_the_flags_of_its_descriptor(tmp_path):
    if not can_delay_disks():
        pytest.skip(NO_DISK_FAULTS)

    def is_sync(open_flags):
        with open(os.open(tmp_path / "file", os.O_CREAT | os.O_WRONLY | open_flags), "wb") as file:
            # `struct seccomp_notif` of linux/seccomp.h.
            arguments = (file.fileno(), 0, 0, 0, 0, 0)
            notification = struct.pack("QIIiIQ6Q", 1, os.getpid(), 0, number_of(PWRITE), 0, 0, *arguments)
            _, thread, _, descriptor = NOTIFICATION.unpack(notification)
            return is_synchronous_write(thread, descriptor)

    assert is_sync(os.O_DSYNC)
    assert not is_sync(0)
