"""Runs a program whose disk operations can be delayed: `python disk_launcher.py DELAYS OPERATIONS PROGRAM ...`.

`OPERATIONS` is a comma-separated selection of `sync`, `write` and `read`. The file `DELAYS` holds the current delay of
each. `disks.py` is the interface for tests.

The launcher installs a seccomp filter (see seccomp_unotify(2), Linux 5.5), forks a supervisor, and replaces itself with
the program, which therefore has the process id that the caller knows. The kernel suspends each selected system call
until the supervisor resumes it. A preloaded library would miss the calls, because the broker makes many without libc.

Only positioned reads and writes are selected. The broker uses those for its data files, but not for sockets or its log.
A write to a descriptor with O_DSYNC, such as a commit of the journal, also counts as a sync.
"""

import ctypes
import errno
import mmap
import os
import select
import signal
import struct
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple, NoReturn

if sys.platform == "linux":
    import fcntl

OPERATIONS = SYNC, WRITE, READ = "sync", "write", "read"
DELAYS = struct.Struct("3d")
"""The seconds by which each of `OPERATIONS` is delayed."""
RECHECK_SECONDS = 0.005

# The numbers of the system calls on x86_64 and on aarch64.
MACHINES = ("x86_64", "aarch64")
SECCOMP, FSYNC, FDATASYNC = (317, 277), (74, 82), (75, 83)
PWRITE, PWRITEV, PREAD, PREADV2 = (18, 68), (296, 70), (17, 67), (327, 286)
SYSTEM_CALLS = {SYNC: (FSYNC, FDATASYNC), WRITE: (PWRITE, PWRITEV), READ: (PREAD, PREADV2)}

# From linux/prctl.h, linux/filter.h and linux/seccomp.h.
PR_SET_PDEATHSIG, PR_SET_NO_NEW_PRIVS = 1, 38
BPF_LOAD_WORD, BPF_JUMP_IF_EQUAL, BPF_RETURN = 0x20, 0x15, 0x06
SET_MODE_FILTER, FLAG_NEW_LISTENER, FLAG_CONTINUE = 1, 8, 1
RET_ALLOW, RET_USER_NOTIF = 0x7FFF0000, 0x7FC00000
NOTIF_RECV, NOTIF_SEND = 0xC0502100, 0xC0182101
INSTRUCTION, PROGRAM = struct.Struct("HBBI"), struct.Struct("HP")
# A notification has its id, the thread, the system call, and its first argument.
NOTIFICATION, RESPONSE = struct.Struct("QI4xi12xi44x"), struct.Struct("QqiI")


class SuspendedCall(NamedTuple):
    id: int
    operations: tuple[str, ...]
    since: float

    def due(self, delays: dict[str, float]) -> float:
        return self.since + sum(delays[operation] for operation in self.operations)


def number_of(system_call: tuple[int, int]) -> int:
    return system_call[MACHINES.index(os.uname().machine)]


def install_filter(libc: ctypes.CDLL, numbers: list[int]) -> int:
    """Makes the kernel suspend the given system calls, and returns the descriptor on which it reports them."""
    instructions = [
        (BPF_LOAD_WORD, 0, 0, 0),
        *((BPF_JUMP_IF_EQUAL, len(numbers) - index, 0, number) for index, number in enumerate(numbers)),
        (BPF_RETURN, 0, 0, RET_ALLOW),
        (BPF_RETURN, 0, 0, RET_USER_NOTIF),
    ]
    code = ctypes.create_string_buffer(b"".join(INSTRUCTION.pack(*fields) for fields in instructions))
    libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    program = PROGRAM.pack(len(instructions), ctypes.addressof(code))
    listener: int = libc.syscall(number_of(SECCOMP), SET_MODE_FILTER, FLAG_NEW_LISTENER, program)
    if listener < 0:
        raise OSError(ctypes.get_errno(), f"cannot install a seccomp filter: {os.strerror(ctypes.get_errno())}")
    return listener


def is_synchronous_write(thread: int, descriptor: int) -> bool:
    try:
        status = Path(f"/proc/{thread}/fdinfo/{descriptor}").read_bytes()
    except OSError:
        # The descriptor is invalid, or the thread has exited.
        return False
    return bool(int(status.partition(b"flags:")[2].split()[0], 8) & os.O_DSYNC)


def supervise(listener: int, operations: dict[int, str], delays: mmap.mmap) -> NoReturn:
    """Resumes each call after its delay. A change of a delay also applies to the calls that are already suspended."""
    cached_read = number_of(PREADV2)
    # At most one call per thread of the program.
    suspended: list[SuspendedCall] = []

    def respond(id: int, error: int = 0) -> None:
        # A signal may have interrupted the call. The kernel then repeats it with another id.
        with suppress(FileNotFoundError):
            fcntl.ioctl(listener, NOTIF_SEND, RESPONSE.pack(id, 0, -error, 0 if error else FLAG_CONTINUE))

    timeout = None
    while True:
        has_call = select.select([listener], [], [], timeout)[0]
        now, seconds = time.monotonic(), dict(zip(OPERATIONS, DELAYS.unpack(delays), strict=True))
        if has_call:
            with suppress(FileNotFoundError):
                notification = fcntl.ioctl(listener, NOTIF_RECV, bytes(NOTIFICATION.size))
                id, thread, number, descriptor = NOTIFICATION.unpack(notification)
                if number == cached_read:
                    # The broker passes RWF_NOWAIT, so this call never blocks. It reports a cache miss instead.
                    respond(id, errno.EAGAIN if seconds[READ] else 0)
                elif seconds[SYNC] and operations[number] == WRITE and is_synchronous_write(thread, descriptor):
                    suspended.append(SuspendedCall(id, (WRITE, SYNC), now))
                else:
                    suspended.append(SuspendedCall(id, (operations[number],), now))
        for call in [call for call in suspended if call.due(seconds) <= now]:
            suspended.remove(call)
            respond(call.id)
        timeout = min((min(call.due(seconds) - now, RECHECK_SECONDS) for call in suspended), default=None)


def main() -> NoReturn:
    _, path, selection, *command = sys.argv
    operations = {number_of(call): name for name in selection.split(",") for call in SYSTEM_CALLS[name]}
    if SYNC in operations.values():
        operations[number_of(PWRITE)] = WRITE
    with Path(path).open("rb") as file:
        delays = mmap.mmap(file.fileno(), DELAYS.size, access=mmap.ACCESS_READ)
    libc, launcher = ctypes.CDLL(None, use_errno=True), os.getpid()
    listener = install_filter(libc, list(operations))
    if os.fork() == 0:
        # The supervisor inherits the filter, but makes none of the selected calls.
        libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
        # Ctrl-C reaches the whole process group. Without a supervisor, the program's last syncs would fail.
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, signal.SIG_IGN)
        if os.getppid() != launcher:
            sys.exit()
        supervise(listener, operations, delays)
    # Python ignores these signals, and the program would inherit that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    os.execv(command[0], command)


if __name__ == "__main__":
    main()
