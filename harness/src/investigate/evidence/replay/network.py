"""Gives each server a network namespace, and forwards, drops, delays or holds the packets between them.

Each namespace has one TUN device, whose packets this process reads. The clients run in a namespace of their own, which no fault
affects. Nothing outlives the process, and no privileges are needed where user namespaces are allowed.
"""

from __future__ import annotations

import contextlib
import ctypes
import fcntl
import os
import select
import socket
import struct
import threading
import time
from collections import defaultdict, deque
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

PREFIX = "10.77.0"
CLIENTS = f"{PREFIX}.254"
DELAY_S = 0.05
CLONE_NEWUSER, CLONE_NEWNET = 0x10000000, 0x40000000
TUNSETIFF, SIOCSIFFLAGS, SIOCSIFADDR, SIOCSIFNETMASK = 0x400454CA, 0x8914, 0x8916, 0x891C
IFF_UP, IFF_TUN, IFF_NO_PI = 1, 1, 0x1000
LIBC = ctypes.CDLL(None, use_errno=True)

Link = tuple[str, str]


@dataclass(eq=False)
class Rule:
    """A fault of some links, each from one address to another. The kind is `partition`, `hold` or `slow-link`."""

    kind: str
    links: set[Link]


def check(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), "cannot use network namespaces; allow user namespaces, or run this as root")


def gain_capabilities() -> None:
    """Enters a user namespace with unchanged ids. The process must have only one thread."""
    user, group = os.geteuid(), os.getegid()
    if user != 0:
        check(LIBC.unshare(CLONE_NEWUSER))
        for name, text in (("setgroups", "deny"), ("uid_map", f"{user} {user} 1"), ("gid_map", f"{group} {group} 1")):
            Path("/proc/self", name).write_text(text)


def enter_new_namespace(address: str) -> tuple[int, int]:
    """Moves this thread to a new namespace with this address, and returns descriptors of the namespace and its device."""
    check(LIBC.unshare(CLONE_NEWNET))
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"tun", IFF_TUN | IFF_NO_PI))
    with socket.socket() as control:
        for request, value in ((SIOCSIFADDR, address), (SIOCSIFNETMASK, "255.255.255.0")):
            fcntl.ioctl(control, request, struct.pack("16sH2x4s16x", b"tun", socket.AF_INET, socket.inet_aton(value)))
        for name in (b"lo", b"tun"):
            fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH22x", name, IFF_UP))
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY), device


class Network:
    def __init__(self, count: int) -> None:
        gain_capabilities()
        self.namespaces: dict[str, int] = {}
        self.devices: dict[str, int] = {}
        for address in [*(f"{PREFIX}.{number}" for number in range(1, count + 1)), CLIENTS]:
            self.namespaces[address], self.devices[address] = enter_new_namespace(address)
        self.rules: list[Rule] = []
        threading.Thread(target=self.forward, daemon=True).start()

    @contextlib.contextmanager
    def at(self, address: str) -> Iterator[None]:
        """Processes that this thread starts meanwhile have this address."""
        check(LIBC.setns(self.namespaces[address], CLONE_NEWNET))
        try:
            yield
        finally:
            check(LIBC.setns(self.namespaces[CLIENTS], CLONE_NEWNET))

    def has(self, kind: str, link: Link) -> bool:
        return any(rule.kind == kind and link in rule.links for rule in list(self.rules))

    def forward(self) -> None:
        waiting: dict[Link, deque[tuple[float, bytes]]] = defaultdict(deque)
        while True:
            for device in select.select(list(self.devices.values()), [], [], 0.005 if any(waiting.values()) else None)[0]:
                packet = os.read(device, 65536)
                link = socket.inet_ntoa(packet[12:16]), socket.inet_ntoa(packet[16:20])
                if packet[0] >> 4 == 4 and link[1] in self.devices and not self.has("partition", link):
                    waiting[link].append((time.monotonic() + (DELAY_S if self.has("slow-link", link) else 0), packet))
            for link, packets in waiting.items():
                while packets and packets[0][0] <= time.monotonic() and not self.has("hold", link):
                    os.write(self.devices[link[1]], packets.popleft()[1])
