"""Runs a server, and holds one of its threads at the entry of a function: `functions.py SOCKET-FD COMMAND...`.

A function's name on the socket sets a breakpoint there, and a zero byte resumes the held thread. A hit is reported with the
name, and removes the breakpoint (`man 2 ptrace`). The addresses come from `nm`, so the program must have its symbols.
"""

from __future__ import annotations

import ctypes
import os
import select
import signal
import socket
import struct
import subprocess
import sys

# The breakpoint, the index of the program counter among the registers, and how far that is behind the breakpoint after a hit.
BREAKPOINT, COUNTER, ADVANCE = {"x86_64": (b"\xcc", 16, 1), "aarch64": (b"\0\0\x20\xd4", 32, 0)}[os.uname().machine]
CONT, DETACH, GETREGSET, SETREGSET, SEIZE, LISTEN = 7, 17, 0x4204, 0x4205, 0x4206, 0x4208
TRACE_FORK_CLONE_EXEC, EXIT_KILL = 0x1A, 0x100000
EVENT_EXEC, EVENT_STOP, WAIT_ALL, AT_ENTRY, PARENT_DEATH_SIGNAL = 4, 128, 0x40000000, 9, 1
POLL_S = 0.001
RESUME = b"\0"
LIBC = ctypes.CDLL(None, use_errno=True)


def ptrace(request: int, thread: int, address: int = 0, data: int = 0) -> bool:
    return bool(LIBC.ptrace(request, thread, ctypes.c_void_p(address), ctypes.c_void_p(data)) == 0)


def entries(process: int, name: str) -> list[int]:
    """Returns the addresses of a function in a process. A generic one has several."""
    program = os.readlink(f"/proc/{process}/exe")
    with open(program, "rb") as file, open(f"/proc/{process}/auxv", "rb") as vector:
        bias = dict(struct.iter_unpack("QQ", vector.read()))[AT_ENTRY] - struct.unpack("24xQ", file.read(32))[0]
    listing = subprocess.run(["nm", "--demangle", "--defined-only", program], capture_output=True, text=True, check=False)
    symbols = (line.split(" ", 2) for line in listing.stdout.splitlines() if name in line and ".cold" not in line)
    return [bias + int(address, 16) for address, kind, symbol in symbols if kind in "tTwW" and name in (symbol, symbol.partition("(")[0])]


class Session:
    def __init__(self, server: int, channel: socket.socket) -> None:
        self.server, self.channel = server, channel
        self.armed = ""
        self.addresses: dict[str, list[int]] = {}
        self.originals: dict[int, bytes] = {}
        self.held: list[int] = []

    def insert(self) -> None:
        if self.armed not in self.addresses:
            self.addresses[self.armed] = entries(self.server, self.armed)
        with open(f"/proc/{self.server}/mem", "r+b", buffering=0) as memory:
            for address in self.addresses[self.armed]:
                self.originals.setdefault(address, os.pread(memory.fileno(), len(BREAKPOINT), address))
                os.pwrite(memory.fileno(), BREAKPOINT, address)

    def remove_all(self, process: int) -> None:
        with open(f"/proc/{process}/mem", "r+b", buffering=0) as memory:
            for address, original in self.originals.items():
                os.pwrite(memory.fileno(), original, address)

    def rewind(self, thread: int) -> int | None:
        """Returns the breakpoint that a thread has hit, if any, and makes the thread continue from there."""
        registers = (ctypes.c_uint64 * 34)()
        vector = (ctypes.c_uint64 * 2)(ctypes.addressof(registers), ctypes.sizeof(registers))
        ptrace(GETREGSET, thread, 1, ctypes.addressof(vector))
        registers[COUNTER] -= ADVANCE
        is_hit = registers[COUNTER] in self.originals and ptrace(SETREGSET, thread, 1, ctypes.addressof(vector))
        return int(registers[COUNTER]) if is_hit else None

    def on_stop(self, thread: int, number: int, event: int) -> None:
        if not os.path.exists(f"/proc/{self.server}/task/{thread}"):  # A child has inherited the breakpoints.
            self.remove_all(thread)
            ptrace(DETACH, thread)
        elif event == 0 and number == signal.SIGTRAP and (address := self.rewind(thread)):
            self.remove_all(self.server)
            if address in self.addresses.get(self.armed, []):
                self.channel.send(self.armed.encode())
                self.armed = ""
                self.held.append(thread)
            else:  # Another thread has hit it at the same time.
                ptrace(CONT, thread)
        else:
            if event == EVENT_EXEC:
                self.addresses, self.originals = {}, {}
                if self.armed:
                    self.insert()
            ptrace(LISTEN if event == EVENT_STOP and number != signal.SIGTRAP else CONT, thread, 0, 0 if event else number)

    def on_message(self, message: bytes) -> None:
        if not message:
            sys.exit("the script has ended")
        if message == RESUME:
            ptrace(CONT, self.held.pop())
        else:
            self.armed = message.decode()
            self.insert()

    def run(self) -> int:
        """Returns the exit code of the server."""
        while True:
            thread, status = os.waitpid(-1, os.WNOHANG | WAIT_ALL)
            if thread == self.server and not os.WIFSTOPPED(status):
                return os.waitstatus_to_exitcode(status)
            try:
                if select.select([self.channel], [], [], 0 if thread else POLL_S)[0]:
                    self.on_message(self.channel.recv(65536))
                if thread and os.WIFSTOPPED(status):
                    self.on_stop(thread, os.WSTOPSIG(status), status >> 16)
            except OSError as error:  # Usually the server has just exited.
                print(f"functions.py: {error}", file=sys.stderr)


def main() -> int:
    channel = socket.socket(fileno=int(sys.argv[1]))
    channel.set_inheritable(False)
    LIBC.prctl(PARENT_DEATH_SIGNAL, ctypes.c_ulong(signal.SIGKILL))
    proceed, permit = os.pipe()
    server = os.fork()
    if server == 0:
        os.close(permit)
        if os.read(proceed, 1):
            os.execvp(sys.argv[2], sys.argv[2:])
        os._exit(1)
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # It is sent to the whole group, and is meant for the server.
    if not ptrace(SEIZE, server, 0, TRACE_FORK_CLONE_EXEC | EXIT_KILL):
        sys.exit(f"cannot trace the server: {os.strerror(ctypes.get_errno())}")
    os.write(permit, b".")
    return Session(server, channel).run()


if __name__ == "__main__":
    sys.exit(main())
