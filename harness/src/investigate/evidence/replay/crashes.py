"""Follows the schedule of replay.json, whose faults may wait for a file operation or a function, while clients append numbers to lists.

Between the faults, every server must be running and every list must have each acknowledged number once.
"""

from __future__ import annotations

import contextlib
import errno
import functools
import itertools
import os
import queue
import random
import re
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from functions import RESUME
from replay import (
    HERE,
    NO_ANSWER,
    PLAN,
    SERVER,
    STORE,
    Cluster,
    at,
    fill,
    is_done,
    listed,
    plain,
    send,
)
from tracer import Call, Disk

Fault = dict[str, Any]
Client = Callable[[Any], Any]
NODES: list[str] = PLAN["nodes"]
CRASHES = ("kill", "power-loss")
ERRORS = {"disk-error": errno.EIO, "disk-full": errno.ENOSPC}
APPENDS_PER_LIST = 100
MAX_RESTARTS = 4
MAX_EVENTS_SHOWN = 20
FILLER_TIMEOUT_S = 30
# Time for a call that was let through to finish, and for acknowledgements that did not wait for the disk to arrive.
GRACE_S = 0.03
# How long a thread is held at a function before its server crashes.
HOLD_S = 0.2
AT_FUNCTION = "before call "
# What `*` stands for in the name of a point: numbers, hashes, and the random parts of temporary names.
VARIABLE = r"(?:[\w-]*\d[\w-]*|[a-f]+|\w*[A-Z]\w*|(?<=tmp)\w+)"


class Violation(Exception):
    pass


@dataclass
class HeldThread(Call):
    """A thread that waits at the function `name`."""

    channel: socket.socket

    def operation(self) -> tuple[str, list[str]]:
        return "call", [self.name]

    def respond(self, error: int = 0) -> None:
        with contextlib.suppress(OSError):  # The server has died.
            self.channel.send(RESUME)


@dataclass
class Trap:
    """A fault that waits for the first of some disks to reach its point."""

    fault: Fault
    disks: list[Disk]
    passes: Counter[Disk] = field(default_factory=Counter)
    reached: queue.SimpleQueue[tuple[Disk, str]] = field(default_factory=queue.SimpleQueue)
    is_sprung: threading.Lock = field(default_factory=threading.Lock)

    def intercept(self, disk: Disk, call: Call, operation: str) -> bool:
        when, kind = self.fault["when"], self.fault["kind"]
        side, _, name = when["file"].partition(" ")
        pattern = ".*".join(VARIABLE.join(map(re.escape, part.split("*"))) for part in name.split("**"))
        is_function = isinstance(call, HeldThread)
        if disk not in self.disks or not (name == operation if is_function else re.fullmatch(pattern, operation)):
            return False
        self.passes[disk] += 1
        if self.passes[disk] <= when.get("skip", 0) or not self.is_sprung.acquire(blocking=False):
            return False
        if is_function and kind in CRASHES:
            threading.Timer(HOLD_S, self.spring, [disk, call, side, operation]).start()
        elif self.fault.get("stall_ms") and kind in CRASHES and operation.startswith("rename"):
            # The server goes on acknowledging writes while its rename waits.
            threading.Timer(self.fault["stall_ms"] / 1000, self.spring, [disk, call, side, operation]).start()
        else:
            self.spring(disk, call, side, operation)
        return True

    def spring(self, disk: Disk, call: Call, side: str, operation: str) -> None:
        when, kind = self.fault["when"], self.fault["kind"]
        if kind in ERRORS:
            call.respond(ERRORS[kind])
        elif kind == "held-operation" or kind == "disk-slow" and isinstance(call, HeldThread):
            self.fault["release"] = functools.partial(disk.perform, call)
        elif kind == "disk-slow":
            threading.Timer(self.fault["delay_ms"] / 1000, disk.perform, [call]).start()
        elif self.fault["target"] in ("leader", "follower", "others") and "on" in when:  # The fault hits another node.
            threading.Timer(2 * GRACE_S, disk.perform, [call]).start()
        else:
            disk.is_frozen = True
            if side == "after":
                group = os.getpgid(call.thread)
                disk.perform(call)
                if kind in CRASHES:  # Otherwise the server could still change its mapped files.
                    os.killpg(group, signal.SIGSTOP)
        self.reached.put((disk, f"{side} {operation}"))


class TracedCluster(Cluster):
    def __init__(self, directory: str, address_prefix: str | None = None) -> None:
        super().__init__(directory, address_prefix)
        self.trap: Trap | None = None
        self.disks = {node: Disk(self.names[node]["data"], self.intercept) for node in NODES}
        self.servers: dict[str, subprocess.Popen[bytes]] = {}
        # The socket of each node's functions.py, if a fault names a function.
        self.breakpoints: dict[str, socket.socket] = {}
        # The clients of the main thread.
        self.client_at = functools.cache(self.client)
        self.last_hit: list[str] = []
        # A server may exit once after a disk error.
        self.may_exit: set[str] = set()
        self.events: list[str] = []
        # For each list, its acknowledged numbers with the times of their requests and responses.
        self.acknowledged: dict[int, dict[str, tuple[float, float]]] = defaultdict(dict)
        self.numbers = itertools.count()
        self.is_load_paused = False
        self.is_over = threading.Event()

    def record(self, event: str) -> None:
        self.events.append(f"{self.now():.1f} s: {event}")

    def intercept(self, disk: Disk, call: Call, operation: str) -> bool:
        trap = self.trap
        return trap is not None and trap.intercept(disk, call, operation)

    def start(self, node: str) -> None:
        self.signal(node, signal.SIGKILL)
        self.disks[node].is_frozen = False
        for command in [*SERVER.get("helpers", {}).values(), SERVER["start"]]:
            ours, theirs = socket.socketpair()
            wrappers = {"tracer.py": theirs}
            if command is SERVER["start"] and AT_FUNCTION in plain(PLAN.get("schedule") or PLAN.get("scenario")):
                self.breakpoints[node], wrappers["functions.py"] = socket.socketpair(type=socket.SOCK_SEQPACKET)
                self.set_breakpoint(node)
                threading.Thread(target=self.watch_functions, args=[node, self.breakpoints[node]], daemon=True).start()
            for name, channel in wrappers.items():
                script = [word.replace("{", "{{").replace("}", "}}") for word in (sys.executable, "-S", str(HERE / name))]
                command = [*script, channel.fileno(), *command]
            self.servers[node] = self.spawn(node, command, pass_fds=[channel.fileno() for channel in wrappers.values()])
            for channel in wrappers.values():
                channel.close()
            threading.Thread(target=self.disks[node].watch, args=[ours], daemon=True).start()

    def set_breakpoint(self, node: str) -> None:
        trap = self.trap
        if trap and self.disks[node] in trap.disks and trap.fault["when"]["file"].startswith(AT_FUNCTION):
            with contextlib.suppress(OSError):  # The server is down, and gets it at its start.
                self.breakpoints[node].send(trap.fault["when"]["file"].removeprefix(AT_FUNCTION).encode())

    def watch_functions(self, node: str, channel: socket.socket) -> None:
        with contextlib.suppress(OSError):  # The server has died.
            while name := channel.recv(65536).decode():
                thread = HeldThread(0, 0, 0, name, (), channel)
                if not self.intercept(self.disks[node], thread, f"call {name}"):
                    thread.respond()

    def request(self, step: dict[str, Any], node: str, client: Client | None = None, **names: Any) -> Any:
        """Performs a step of the description: a request, a command, or a call of the client program."""
        if "command" in step:
            if self.spawn(node, step["command"], "clients").wait() != 0:
                raise ValueError(f"{step['command'][0]} has failed")
            return None
        if "client" in step:
            name, *value = (fill(word, {**self.names[node], **names}) for word in step["client"])
            result = (client or self.client_at(node))({"f": name, "key": 0, "value": value})
            response = {"json": result, "text": plain(result)}
            if not is_done(step, response, {**self.names[node], **names}):
                raise ValueError(result)
            return at(step["value"], response) if "value" in step else result
        return send(step, {**self.names[node], **names})

    def target_names(self, target: str) -> dict[str, Any]:
        """Returns the placeholders of a request about this node."""
        names = {"target": target, **{f"target.{name}": self.names[target][name] for name in ("addr", "number")}}
        for step in listed(SERVER.get("status", [])):
            if "id" in step.get("reports", {}):
                with contextlib.suppress(*NO_ANSWER):
                    names["target.id"] = self.request({**step, "value": step["reports"]["id"]}, target)
        return names

    def leader(self, among: list[str] = NODES) -> str | None:
        for node, step in itertools.product(among, listed(SERVER.get("status", []))):
            with contextlib.suppress(*NO_ANSWER):
                if "is-leader" in step:
                    self.request({**step, "ok": step["is-leader"]}, node)
                    return str(node)
        return None

    def candidates(self, target: str | list[str]) -> list[str]:
        if target in ("leader", "follower"):
            leader = self.leader()
            return [node for node in NODES if (node == leader) == (target == "leader")]
        if target in ("same", "others"):
            return [node for node in NODES if (node in self.last_hit) == (target == "same")]
        return NODES if target in ("all", "one", "matched") else listed(target)

    def arm(self, fault: Fault) -> None:
        nodes = self.candidates(fault["when"].get("on", fault["target"]))
        self.trap = Trap(fault, [self.disks[node] for node in nodes])
        for node in nodes:
            self.set_breakpoint(node)

    def await_point(self, fault: Fault) -> tuple[str, str] | None:
        """Returns the node that has reached the point, and its operation."""
        if self.trap is None:
            self.arm(fault)
        assert self.trap
        trap = self.trap
        try:
            disk, operation = trap.reached.get(timeout=fault["when"].get("within_ms", 30000) / 1000)
        except queue.Empty:
            if trap.is_sprung.acquire(blocking=False):
                return None
            disk, operation = trap.reached.get()
        finally:
            self.trap = None
        time.sleep(GRACE_S)
        return next(node for node in NODES if self.disks[node] is disk), operation

    def inject(self, fault: Fault) -> list[str]:
        """Returns the nodes that were hit."""
        kind, target, where = fault["kind"], fault["target"], ""
        matched: list[str] = []
        if "when" in fault:
            reached = self.await_point(fault)
            if reached is None:
                return []
            matched, where = [reached[0]], f" when {reached[0]} was {reached[1]}"
        is_single = target in ("matched", "one", "leader", "follower")
        if matched and (kind not in CRASHES or is_single and self.disks[matched[0]].is_frozen):
            nodes = matched
        else:
            nodes = self.candidates(target)
            nodes = random.sample(nodes, 1) if is_single and nodes else nodes
        if kind == "transfer":
            return self.transfer(nodes, fault.get("peers", "follower"))
        if kind in ERRORS:
            self.may_exit.update(nodes)
        if kind == "pause":
            for node in nodes:
                self.signal(node, signal.SIGSTOP)
        lost = []
        if kind in CRASHES:
            for node in nodes:
                self.disks[node].is_frozen = True
            for node in nodes:
                self.signal(node, signal.SIGKILL)
                lost += [f"; {node} lost {text}" for text in self.disks[node].lose_power("variant" in fault)] if kind != "kill" else []
        self.record(f"{kind} of {', '.join(nodes)}{where}{''.join(lost)}")
        self.last_hit = nodes
        if "filler" in fault:
            self.write_filler([node for node in NODES if node not in nodes], **fault["filler"])
        return nodes

    def write_filler(self, nodes: list[str], writes: int, bytes: int) -> None:
        """Makes the log of these servers grow beyond what they retain for an absent one."""
        acknowledged: list[None] = []
        deadline = time.monotonic() + FILLER_TIMEOUT_S

        def run(node: str) -> None:
            perform = self.client(node)
            while len(acknowledged) < writes and time.monotonic() < deadline:
                with contextlib.suppress(*NO_ANSWER):
                    perform({"f": "write", "key": random.randrange(8), "value": os.urandom(bytes // 2).hex()})
                    acknowledged.append(None)

        writers = [threading.Thread(target=run, args=[node]) for node in 4 * nodes]
        for writer in writers:
            writer.start()
        for writer in writers:
            writer.join()
        for node, step in itertools.product(nodes, listed(STORE.get("snapshots", {}).get("take", []))):
            with contextlib.suppress(*NO_ANSWER):
                self.request(step, node)

    def transfer(self, leaders: list[str], peers: str | list[str]) -> list[str]:
        for leader in leaders:
            for target in [node for node in self.candidates(peers) if node != leader][:1]:
                with contextlib.suppress(*NO_ANSWER):
                    self.request(SERVER["transfer"], leader, **self.target_names(target))
                    self.record(f"{leader} hands the leadership to {target}")
        return []

    def heal(self, fault: Fault, nodes: list[str]) -> None:
        if "release" in fault:
            fault["release"]()
        for node in nodes:
            if fault["kind"] == "pause":
                self.signal(node, signal.SIGCONT)
            elif self.servers[node].poll() is not None and (fault["kind"] in CRASHES or node in self.may_exit):
                self.may_exit.discard(node)
                self.start(node)

    def follow_schedule(self) -> None:
        faults: list[Fault] = PLAN["schedule"]
        starts = [(fault["start_ms"], number, False) for number, fault in enumerate(faults)]
        steps = sorted(starts + [(fault["start_ms"] + fault["duration_ms"], number, True) for number, fault in enumerate(faults)])
        in_force: dict[int, list[str]] = {}
        previous_ms = 0
        for (at_ms, number, is_end), (next_ms, following, next_is_end) in zip(steps, [*steps[1:], (sys.maxsize, 0, True)]):
            time.sleep((at_ms - previous_ms) / 1000)
            previous_ms, fault = at_ms, faults[number]
            if not is_end:
                in_force[number] = self.inject(fault)
                continue
            # A point in a recovery is armed before the restart.
            if next_ms == at_ms and not next_is_end and "when" in faults[following]:
                self.arm(faults[following])
            self.heal(fault, in_force.pop(number))
            if not in_force and next_ms > at_ms + 1:
                self.verify()
        if not self.events:
            raise OSError("no server reached a point of the schedule")

    def verify(self) -> None:
        """Waits until every server has all appends that were acknowledged so far."""
        expected = {key: dict(numbers) for key, numbers in list(self.acknowledged.items())}
        deadline = time.monotonic() + PLAN["recovery_timeout"]
        exits: Counter[str] = Counter()
        while True:
            for node in NODES:
                if self.servers[node].poll() is not None:
                    if node not in self.may_exit:
                        exits[node] += 1
                    self.may_exit.discard(node)
                    if exits[node] > MAX_RESTARTS:
                        raise Violation(f"{node} has exited {exits[node]} times without a further fault{self.log_tail(node)}")
                    self.start(node)
            problem = self.compare(expected)
            if problem is None and exits:
                raise Violation(f"{', '.join(exits)} exited unexpectedly, and recovered after a restart")
            if problem is None:
                return
            if time.monotonic() > deadline:
                raise Violation(f"after {PLAN['recovery_timeout']:.0f} s without faults, {problem}")
            time.sleep(0.2)

    def log_tail(self, node: str) -> str:
        lines = Path(self.names[node]["dir"], "log").read_text(errors="replace").splitlines()
        return ". Its log ends with:" + "".join("\n    " + line[:300] for line in lines[-25:])

    def compare(self, expected: dict[int, dict[str, tuple[float, float]]]) -> str | None:
        """Returns what time may still repair, and raises what it cannot."""
        has_own_reads = "list" in STORE.get("local-reads", STORE.get("client", {}).get("local-reads", []))
        for (key, numbers), node in itertools.product(reversed(expected.items()), NODES):
            try:
                found = list(map(plain, self.client_at(node)({"f": "list", "key": key, "value": None, "own": has_own_reads}) or []))
            except NO_ANSWER as error:
                return f"{node} cannot be read ({error}){self.log_tail(node)}"
            for number, count in Counter(found).items():
                if count > 1:
                    raise Violation(f"list {key} on {node} has {number} {count} times, although it was appended once")
            for number in numbers.keys() - found:
                text = f"list {key} on {node} lacks {number}, which was acknowledged at {numbers[number][1]:.1f} s"
                by_now = dict(self.acknowledged[key])
                for later in by_now.keys() & found:
                    if by_now[later][0] > numbers[number][1]:
                        raise Violation(f"{text}, but has {later}, which was appended afterwards")
                return text + self.log_tail(node)
        return None

    def repeat(self, node: str, pause_s: float, work: Callable[[Client], None]) -> None:
        """Starts a client that does its work again and again."""
        perform = self.client(node)

        def run() -> None:
            due = time.monotonic()
            while not self.is_over.wait(max(0, due - time.monotonic())):
                due = max(due + pause_s, time.monotonic() - pause_s)
                with contextlib.suppress(*NO_ANSWER):
                    if not self.is_load_paused:
                        work(perform)

        threading.Thread(target=run, daemon=True).start()

    def append(self, perform: Client) -> None:
        number, began = next(self.numbers), self.now()
        key = 1000 + number // APPENDS_PER_LIST
        perform({"f": "append", "key": key, "value": number})
        self.acknowledged[key][str(number)] = began, self.now()

    def play(self) -> None:
        # As with an installation long ago, the files of the first start are on the disk.
        for disk in self.disks.values():
            disk.sync_all()
        self.began = time.monotonic()

        def write(perform: Client) -> None:
            perform({"f": "write", "key": random.randrange(8), "value": os.urandom(PLAN["background"]["bytes"] // 2 + 1).hex()})

        clients = 2 * len(NODES)
        for node in 2 * NODES:
            self.repeat(node, clients / PLAN["rate"], self.append)
            if PLAN["background"]:
                self.repeat(node, clients / PLAN["background"]["rate"], write)
        self.follow_schedule()


def attempt(cluster_type: Callable[[str], TracedCluster] = TracedCluster) -> tuple[int, list[str]]:
    """Returns the number of acknowledged appends, and the violation with the faults before it, if there is one."""
    sys.setswitchinterval(0.0005)  # A server waits whenever another thread has the interpreter.
    with tempfile.TemporaryDirectory() as directory:
        cluster, found = cluster_type(directory), []
        try:
            cluster.deploy()
            cluster.play()
        except Violation as violation:
            found = ["\n  ".join([*cluster.events[-MAX_EVENTS_SHOWN:], str(violation)])]
        finally:
            cluster.is_over.set()
            for group in list(cluster.running):
                cluster.signal(group, signal.SIGKILL)
    if not cluster.acknowledged:
        raise OSError("no append succeeded")
    return sum(map(len, cluster.acknowledged.values())), found
