"""Watches the file operations of an unmodified server, stops it at one of them, and emulates a power loss.

A seccomp filter hands the server's file system calls to this process, which lets each continue, fails it, or keeps it waiting
(`man 2 seccomp_unotify`; Linux 5.5 or newer, no privileges). The files are ordinary ones.

A power loss undoes only those `write` calls that no sync has followed, and only if they are less than 30 s old. Everything else
counts as durable at once: names, truncations, allocated space, mapped memory, and writes with O_SYNC or O_DSYNC.

As a program, this file installs the filter and executes the server: `tracer.py SOCKET-FD COMMAND...`.
"""

from __future__ import annotations

import contextlib
import ctypes
import fcntl
import os
import random
import select
import signal
import socket
import struct
import sys
import threading
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass

# The number of each system call on x86-64 and on AArch64.
NUMBERS = {
    "write": (1, 64), "writev": (20, 66), "pwrite": (18, 68), "pwritev": (296, 70), "pwritev2": (328, 287),
    "fsync": (74, 82), "fdatasync": (75, 83), "sync": (162, 81), "syncfs": (306, 267), "msync": (26, 227),
    "ftruncate": (77, 46), "truncate": (76, 45), "fallocate": (285, 47),
    "sendfile": (40, 71), "copy_file_range": (326, 285), "splice": (275, 76),
    "open": (2, None), "creat": (85, None), "openat": (257, 56), "mkdir": (83, None), "mkdirat": (258, 34),
    "rename": (82, None), "renameat": (264, 38), "renameat2": (316, 276), "link": (86, None), "linkat": (265, 37),
    "unlink": (87, None), "unlinkat": (263, 35), "rmdir": (84, None), "seccomp": (317, 277),
}  # fmt: skip
COLUMN = ("x86_64", "aarch64").index(os.uname().machine)
NAMES = {numbers[COLUMN]: name for name, numbers in NUMBERS.items() if numbers[COLUMN] is not None and name != "seccomp"}
RECEIVE, SEND, CONTINUE = 0xC0502100, 0xC0182101, 1
AT_FDCWD, AT_REMOVEDIR = -100, 0x200
WRITEBACK_S = 30
SECTOR_BYTES = 512


def install_filter() -> int:
    """Makes the calls in NAMES wait for a listener, in this process and its descendants. Returns the listener."""
    load_number, jump_if_equal, finish, allow, notify = 0x20, 0x15, 0x06, 0x7FFF0000, 0x7FC00000
    rules = [(load_number, 0, 0, 0), *((jump_if_equal, len(NAMES) - at, 0, number) for at, number in enumerate(NAMES))]
    rules += [(finish, 0, 0, allow), (finish, 0, 0, notify)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))
    libc = ctypes.CDLL(None, use_errno=True)
    parent_death_signal, no_new_privileges, set_filter, new_listener, not_interruptible = 1, 38, 1, 8, 32
    libc.prctl(parent_death_signal, ctypes.c_ulong(signal.SIGKILL))
    libc.prctl(no_new_privileges, *map(ctypes.c_ulong, (1, 0, 0, 0)))
    # The second flag needs Linux 5.19. Without it, a signal makes the server repeat a call.
    for flags in (new_listener | not_interruptible, new_listener):
        listener = libc.syscall(NUMBERS["seccomp"][COLUMN], set_filter, flags, struct.pack("HP", len(rules), ctypes.addressof(code)))
        if listener >= 0:
            return int(listener)
    raise OSError(ctypes.get_errno(), "cannot install a seccomp filter")


@dataclass
class Call:
    """A system call that waits for its response."""

    listener: int
    id: int
    thread: int
    name: str
    arguments: tuple[int, ...]

    def respond(self, error: int = 0) -> None:
        with contextlib.suppress(OSError):  # The caller has died.
            fcntl.ioctl(self.listener, SEND, struct.pack("QqiI", self.id, 0, -error, 0 if error else CONTINUE))

    def memory(self, address: int, count: int) -> bytes:
        with open(f"/proc/{self.thread}/mem", "rb", buffering=0) as memory:
            return os.pread(memory.fileno(), count, address)

    def descriptor(self, argument: int) -> str:
        number = ctypes.c_int(self.arguments[argument]).value
        return f"/proc/{self.thread}/" + ("cwd" if number == AT_FDCWD else f"fd/{number}")

    def path(self, index: int) -> str:
        """Returns the first (0) or second (1) path among the arguments."""
        has_directories = self.name.endswith(("at", "at2")) and self.name != "creat"
        directory = self.descriptor(2 * index) if has_directories else f"/proc/{self.thread}/cwd"
        path = os.fsdecode(self.memory(self.arguments[2 * index + 1 if has_directories else index], 4096).partition(b"\0")[0])
        return os.path.normpath(path if os.path.isabs(path) else os.path.join(os.readlink(directory), path))

    def operation(self) -> tuple[str, list[str]]:
        """Returns what the call does, and to which files. The name is empty if it changes nothing."""
        name = self.name
        if name in ("open", "openat", "creat"):
            flags = os.O_CREAT | os.O_TRUNC if name == "creat" else self.arguments[1 + (name == "openat")]
            if not flags & (os.O_CREAT | os.O_TRUNC):
                return "", []
            path = self.path(0)
            return "create" if not os.path.exists(path) else "truncate" if flags & os.O_TRUNC else "", [path]
        if name.startswith(("rename", "link")):
            return name.removesuffix("2").removesuffix("at"), [self.path(0), self.path(1)]
        if name.startswith(("mkdir", "unlink", "rmdir", "truncate")):
            name, path = "rmdir" if name == "unlinkat" and self.arguments[2] & AT_REMOVEDIR else name.removesuffix("at"), self.path(0)
            return "" if os.path.lexists(path) == (name == "mkdir") else name, [path]
        if name in ("sync", "syncfs", "msync"):
            return "sync-all", []
        path = os.readlink(self.descriptor(2 if name in ("copy_file_range", "splice") else 0))
        if name in ("fsync", "fdatasync"):
            return "sync-dir" if os.path.isdir(path) else "sync", [path]
        return {"ftruncate": "truncate", "fallocate": "fallocate"}.get(name, "write"), [path]

    def written_range(self, size: int) -> tuple[int, int] | None:
        """Returns the offset and length of a write, or None if they are unknown or the write is synchronous."""
        if self.name not in ("write", "writev", "pwrite", "pwritev"):
            return None
        with open(self.descriptor(0).replace("/fd/", "/fdinfo/")) as info:
            position, flags = int(info.readline().split()[1]), int(info.readline().split()[1], 8)
        _, address, length, offset = self.arguments[:4]
        if self.name.endswith("v"):
            length = sum(part for _, part in struct.iter_unpack("QQ", self.memory(address, 16 * length)))
        if flags & os.O_DSYNC:
            return None
        return size if flags & os.O_APPEND else offset if self.name.startswith("p") else position, length


@dataclass
class Write:
    """What is needed to undo a write."""

    time: float
    offset: int
    length: int
    old_size: int
    old_bytes: bytes


class Disk:
    """The files of one server.

    `intercept` sees each operation on them, such as `rename a.tmp -> a`. If it returns true, it is responsible for the response.
    """

    def __init__(self, directory: str, intercept: Callable[[Disk, Call, str], bool]) -> None:
        self.directory, self.intercept = os.path.realpath(directory), intercept
        self.lock = threading.RLock()
        # By inode: our own descriptor of the file, and its writes since the last sync.
        self.unsynced: dict[int, tuple[int, deque[Write]]] = {}
        # While this is set, no call gets a response.
        self.is_frozen = False

    def watch(self, channel: socket.socket) -> None:
        """Serves the calls of the server that sends its listener over the channel, until it has exited."""
        with channel:
            listeners = socket.recv_fds(channel, 1, 1)[1]
        for listener in listeners:
            poll = select.poll()
            poll.register(listener, select.POLLIN)
            while poll.poll()[0][1] != select.POLLHUP:
                notification = bytearray(80)
                with contextlib.suppress(OSError):  # The caller has died.
                    fcntl.ioctl(listener, RECEIVE, notification)
                    call_id, thread, number, *arguments = struct.unpack("QI4xi12x6Q", notification)
                    self.serve(Call(listener, call_id, thread, NAMES[number], tuple(arguments)))
            os.close(listener)

    def serve(self, call: Call) -> None:
        try:
            name, paths = call.operation()
        except (OSError, OverflowError):  # The arguments are invalid, and the kernel will say so.
            name, paths = "", []
        with self.lock:
            if name == "sync-all" and not self.is_frozen:
                self.sync_all()
            if not (name and paths and all((path + "/").startswith(self.directory + "/") for path in paths)):
                return call.respond()
            text = name + " " + " -> ".join(os.path.relpath(path, self.directory) for path in paths)
            if not self.is_frozen and not self.intercept(self, call, text):
                self.perform(call)

    def perform(self, call: Call) -> None:
        """Lets a call continue, and records what a power loss would undo."""
        with self.lock, contextlib.suppress(OSError):
            name, (path, *_) = call.operation()
            if name in ("write", "sync", "truncate", "fallocate"):
                status = os.stat(path)
                written = call.written_range(status.st_size) if name == "write" else None
                if written is None:
                    self.forget(status.st_ino)
                else:
                    if status.st_ino not in self.unsynced:
                        self.unsynced[status.st_ino] = os.open(path, os.O_RDWR), deque()
                    file, writes = self.unsynced[status.st_ino]
                    offset, length = written
                    writes.append(Write(time.monotonic(), offset, length, status.st_size, os.pread(file, length, offset)))
                    self.write_back()
        call.respond()

    def forget(self, inode: int) -> None:
        if inode in self.unsynced:
            os.close(self.unsynced.pop(inode)[0])

    def sync_all(self) -> None:
        with self.lock:
            for inode in list(self.unsynced):
                self.forget(inode)

    def write_back(self) -> None:
        """Forgets the files that the kernel would have written by now, and those that were removed."""
        for inode, (file, writes) in list(self.unsynced.items()):
            if time.monotonic() - writes[0].time > WRITEBACK_S or os.fstat(file).st_nlink == 0:
                self.forget(inode)

    def lose_power(self, is_torn: bool) -> list[str]:
        """Undoes the unsynced writes of a dead server, and describes them. With `is_torn`, their first sectors survive."""
        lost = []
        with self.lock:
            self.write_back()
            for file, writes in self.unsynced.values():
                undone = list(writes)[random.randrange(len(writes)) if is_torn else 0 :]
                first = undone[0]
                end = (first.offset + random.randrange(first.length + 1)) // SECTOR_BYTES * SECTOR_BYTES
                if is_torn and end > first.offset:
                    kept = end - first.offset
                    undone[0] = Write(first.time, end, first.length - kept, max(first.old_size, end), first.old_bytes[kept:])
                for write in reversed(undone):
                    os.pwrite(file, write.old_bytes, write.offset)
                    os.ftruncate(file, write.old_size)
                path = os.path.relpath(os.readlink(f"/proc/self/fd/{file}"), self.directory)
                lost.append(f"{sum(write.length for write in undone)} unsynced bytes of {path}")
            self.sync_all()
        return lost


if __name__ == "__main__":
    with socket.socket(fileno=int(sys.argv[1])) as parent:
        # Nobody serves the filter until it is sent, so no file may be opened in between. `socket.send_fds` may import a module.
        parent.sendmsg([b"."], [(socket.SOL_SOCKET, socket.SCM_RIGHTS, struct.pack("i", install_filter()))])
    os.execvp(sys.argv[2], sys.argv[2:])
