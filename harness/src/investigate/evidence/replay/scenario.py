"""Repeats the steps of the scenario in replay.json, while clients append numbers to lists.

A step that waits in vain abandons the repetition, since a store need not serve during faults. After each repetition all faults are
healed, and the servers are verified as in crashes.py. Stale reads and two leaders in one term are violations too.
"""

from __future__ import annotations

import contextlib
import functools
import itertools
import queue
import random
import signal
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeVar

import crashes
from crashes import CRASHES, NODES, Client, Fault, TracedCluster, Violation
from network import PREFIX, Network, Rule
from replay import NO_ANSWER, PLAN, SERVER, STORE, listed, plain

Fields = dict[str, Any]
T = TypeVar("T")
MAX_REPETITIONS = 20
MAX_TIME_S = 90
STEP_TIMEOUT_S = 20
# Time after which a candidate has asked for votes, although its status may not show it.
CAMPAIGN_S = 3
SETTLING_S = 15
CLIENTS_PER_SERVER = 4
# The kind of fault and the target of each action at a crash point.
ACTIONS = {
    "kill": ("kill", "matched"), "kill-all": ("kill", "all"), "kill-sender": ("kill", "leader"),
    "power-loss": ("power-loss", "matched"), "torn-write": ("power-loss", "matched"), "power-loss-all": ("power-loss", "all"),
    "eio": ("disk-error", "matched"), "enospc": ("disk-full", "matched"), "delay": ("disk-slow", "matched"),
    "hold": ("held-operation", "matched"),
}  # fmt: skip


class Abandoned(Exception):
    pass


@dataclass(eq=False)
class Active:
    """A fault that has not been healed."""

    fault: Fault
    nodes: list[str]
    rule: Rule | None = None


@functools.cache
def network() -> Network:
    return Network(len(NODES))


class ScenarioCluster(TracedCluster):
    def __init__(self, directory: str) -> None:
        self.network = network() if PLAN["has_network_faults"] else None
        super().__init__(directory, PREFIX if self.network else None)
        self.named: dict[str, list[str]] = {}
        self.active: list[Active] = []
        self.idle: dict[str, queue.SimpleQueue[Client]] = {node: queue.SimpleQueue() for node in NODES}
        self.leaders: dict[int, str] = {}
        self.stale_reads: list[str] = []

    def start(self, node: str) -> None:
        with self.network.at(self.names[node]["addr"]) if self.network else contextlib.nullcontext():
            super().start(node)

    def follow_schedule(self) -> None:
        for node in CLIENTS_PER_SERVER * NODES:
            self.idle[node].put(self.client(node))
        abandoned: list[str] = []
        for repetition in range(1, MAX_REPETITIONS + 1):
            time.sleep(1)
            self.events.clear()
            self.named.clear()
            try:
                self.run(PLAN["scenario"])
            except Abandoned as why:
                abandoned.append(str(why))
            finally:
                self.heal_faults(self.active)
            self.step_verify(None)
            if self.now() > MAX_TIME_S or repetition == MAX_REPETITIONS:
                break
        if len(abandoned) == repetition:
            raise OSError(f"the scenario never ran to its end: {abandoned[-1]}")

    def run(self, steps: list[Fields]) -> None:
        for step in steps:
            ((name, fields),) = step.items()
            getattr(self, "step_" + name.replace("-", "_"))(fields)

    def until(self, condition: Callable[[], T | None], what: str, timeout_s: float = STEP_TIMEOUT_S) -> T:
        """Returns the first true result of the condition. Servers that exit after a disk error are restarted meanwhile."""
        deadline = time.monotonic() + timeout_s
        while not (result := condition()):
            if time.monotonic() > deadline:
                raise Abandoned(f"no {what} within {timeout_s} s")
            self.heal({"kind": "disk-error"}, self.responsive(list(self.may_exit)))
            time.sleep(0.01)
        return result

    def responsive(self, nodes: list[str]) -> list[str]:
        return [node for node in nodes if not any(node in active.nodes and not active.rule for active in self.active)]

    def reported(self, field: str, nodes: list[str], only_leaders: bool = False) -> list[int]:
        """Returns a field of the status of those of these servers that report it."""
        values = []
        for node, step in itertools.product(self.responsive(nodes), listed(SERVER.get("status", []))):
            with contextlib.suppress(*NO_ANSWER, KeyError, TypeError):
                condition = {"ok": step["is-leader"]} if only_leaders else {}
                values.append(int(self.request({**step, **condition, "value": step["reports"][field]}, node)))
        return values

    def await_leader(self, among: list[str]) -> str:
        if not any("is-leader" in step for step in listed(SERVER.get("status", []))):
            return among[0]
        leader = self.until(lambda: self.leader(self.responsive(among)), f"leader among {', '.join(among)}")
        for term in self.reported("term", [leader], only_leaders=True):
            if PLAN["checks_terms"] and self.leaders.setdefault(term, leader) != leader:
                raise Violation(f"both {self.leaders[term]} and {leader} have led in term {term}")
        return leader

    def resolve(self, names: str | list[str]) -> list[str]:
        named = {"all": NODES, **{node: [node] for node in NODES}, **self.named}
        if {"leader", "followers"} & set(listed(names)):
            leader = self.await_leader(NODES)
            named.update(leader=[leader], followers=[node for node in NODES if node != leader])
        return [node for node in NODES if any(node in named.get(name, []) for name in listed(names))]

    def step_choose(self, alternatives: list[list[Fields]]) -> None:
        self.run(random.choice(alternatives))

    def step_name(self, step: Fields) -> None:
        chosen = self.resolve(step.get("with", []))
        excluded = chosen + self.resolve(step.get("except", []))
        free = [node for node in self.resolve(step.get("from", "all")) if node not in excluded]
        random.shuffle(free)
        count = {"one": 1, "minority": (len(NODES) - 1) // 2, "all": len(NODES)}[step.get("count", "one")]
        self.named[step["as"]] = chosen + free[: max(0, count - len(chosen))]

    def step_fault(self, fault: Fault) -> None:
        kind, nodes = fault["kind"], self.resolve(fault.get("target", "leader"))
        peers = self.resolve(fault.get("peers", "all"))
        if not nodes:
            return
        if kind == "transfer":
            self.transfer(nodes if "transfer" in SERVER else [], peers)
        elif kind in (*CRASHES, "pause"):
            self.active.append(Active(fault, self.inject({**fault, "target": nodes})))
        else:
            assert self.network
            peers = peers if kind == "slow-link" else [peer for peer in peers if peer not in nodes]
            outgoing = {(self.names[node]["addr"], self.names[peer]["addr"]) for node in nodes for peer in peers}
            incoming = {(receiver, sender) for sender, receiver in outgoing}
            rule = Rule(kind, {"outgoing": outgoing, "incoming": incoming}.get(fault.get("variant", ""), outgoing | incoming))
            self.network.rules.append(rule)
            self.active.append(Active(fault, nodes, rule))
            self.record(f"{kind} between {', '.join(nodes)} and {', '.join(peers)}")

    def step_heal(self, names: str | list[str]) -> None:
        nodes = set(self.resolve(names))
        self.heal_faults(
            [each for each in self.active if (each.fault["as"] in listed(names) if "as" in each.fault else nodes & set(each.nodes))]
        )

    def heal_faults(self, faults: list[Active]) -> None:
        for active in faults[::-1]:
            self.active.remove(active)
            self.record(f"healed the {active.fault['kind']} of {', '.join(active.nodes)}")
            if self.network and active.rule:
                self.network.rules.remove(active.rule)
            else:
                self.heal(active.fault, self.responsive(active.nodes))

    def step_inject(self, step: Fields) -> None:
        """Injects at one crash point after the other. Each is armed before the previous fault is healed."""
        nodes = self.resolve(step.get("on", "all"))
        # Without planned hits, any file operation will do.
        holds = "hold" in step.get("actions", [])
        hits = step.get("hits", [{"action": "hold" if holds else "kill", "at": "before **" if holds else "after **", "skip": random.randrange(8)}])
        previous: list[Active] = []
        if not hits:
            self.begin_phase(step)
        for number, hit in enumerate(hits):
            action = hit["action"].removeprefix("witness-")
            if number == 0 and len(nodes) > 1 and step["phase"] == "steady" and hit.get("role", "server") != "server":
                leader = self.await_leader(NODES)
                nodes = [node for node in nodes if (node == leader) == (hit["role"] == "leader")]
            kind, target = ACTIONS[action]
            timeout_ms = step.get("observe_ms", 1000 * (STEP_TIMEOUT_S if "hits" in step else 2))
            when = {"file": hit["at"], "skip": hit.get("skip", 0), "on": nodes, "within_ms": timeout_ms}
            fault = {"kind": kind, "target": target, "when": when, "delay_ms": hit.get("duration_ms", 0), "stall_ms": step.get("stall_ms", 0)}
            if action == "torn-write":
                fault["variant"] = "torn"
            self.arm(fault)
            self.heal_faults(previous)
            if number == 0:
                self.begin_phase(step)
            victims = self.inject(fault)
            if not victims:
                if "hits" in step and "**" not in hit["at"]:
                    raise Abandoned(f"no server reached `{hit['at']}`")
                return
            nodes = victims if target == "matched" else nodes
            self.named[step.get("as", "")] = victims[:1]
            self.named[step.get("survivor", "")] = victims if kind in crashes.ERRORS else []
            previous = [Active(fault, victims)]
            self.active += previous
            time.sleep(hit.get("duration_ms", 0) / 1000)
        lasting = ("held-operation", *(CRASHES if step.get("stay_down") else ()))
        self.heal_faults([each for each in previous if each.fault["kind"] not in lasting])

    def begin_phase(self, step: Fields) -> None:
        self.step_heal(step.get("healing", []))
        if "task" in step:
            self.step_task({"name": step["task"], "arguments": step.get("arguments", {}), "background": True})

    def step_task(self, step: Fields) -> None:
        """Starts a task. Its precondition is not checked, and the script gives it a fixed time to settle."""
        name = step.get("name") or random.choice(list(STORE.get("maintenance", {"transfer": None})))
        task = STORE.get("maintenance", {}).get(name, {"target": "follower"})
        role = {"leader": "leader", "follower": "followers"}.get(task.get("target"), "all")
        target = random.choice(self.resolve(step.get("target", role)))
        if name not in STORE.get("maintenance", {}):
            self.transfer(self.resolve("leader"), [target])
            return
        names = {**self.target_names(target), **step.get("arguments", {})}
        self.record(f"started the task {name}")

        def run(requests: list[Fields], node: str, client: Client) -> None:
            value = None
            for request in requests:
                value = self.request(request, node, client, **names, value=value)

        def start(requests: list[Fields]) -> None:
            for node in {"each": NODES, "target": [target]}.get(task.get("servers"), None) or self.resolve("leader"):
                self.in_background(node, functools.partial(run, requests))

        def finish() -> None:
            time.sleep(SETTLING_S if "settled" in task else 0)
            start(listed(task.get("undo", [])))

        start(listed(task.get("requests", [])) + ([{"command": task["command"]}] if "command" in task else []))
        self.active.append(Active({"kind": "task", "as": step.get("as", "all"), "release": finish}, []))
        time.sleep(0 if step.get("background") else 0.1)

    def step_stop(self, step: Fields) -> None:
        nodes = self.responsive(self.resolve(step.get("target", "leader")))
        for node in nodes:
            self.signal(node, signal.SIGTERM)
        deadline = time.monotonic() + STEP_TIMEOUT_S
        while time.monotonic() < deadline and any(self.servers[node].poll() is None for node in nodes):
            time.sleep(0.01)
        self.step_fault({**step, "kind": "kill", "target": nodes})

    def step_converge(self, _: None) -> None:
        """Heals all faults while nobody writes. The next `verify` compares the replicas."""
        self.step_load("pause")
        self.heal_faults(self.active)
        time.sleep(1)

    def step_lose_unsynced_files(self, step: Fields) -> None:
        nodes = self.responsive(self.named.get(step["as"]) or NODES)
        nodes = [node for node in nodes if self.disks[node].unsynced]
        if "hit" in step and nodes:
            self.named[step["as"]] = [random.choice(nodes)]
            target = "all" if step["hit"]["action"] == "power-loss-all" else step["as"]
            self.step_fault({"kind": "power-loss", "target": target})
            self.step_heal(target)

    def step_load(self, load: str) -> None:
        self.is_load_paused = load == "pause"
        time.sleep(0.1)  # The requests in flight complete.

    def in_background(self, node: str, work: Callable[[str, Client], None]) -> None:
        """Lets an idle client of a server do the work, if there is one."""

        def run(client: Client) -> None:
            with contextlib.suppress(*NO_ANSWER):
                work(node, client)
            self.idle[node].put(client)

        with contextlib.suppress(queue.Empty):
            threading.Thread(target=run, args=[self.idle[node].get_nowait()], daemon=True).start()

    def step_write(self, step: Fields) -> None:
        nodes, acknowledged = self.resolve(step["to"]), []

        def append(node: str, client: Client) -> None:
            self.append(client)
            acknowledged.append(node)

        def is_done() -> bool:
            for node in nodes:
                if len(acknowledged) < step["count"] and self.idle[node].qsize() > CLIENTS_PER_SERVER // 2:
                    self.in_background(node, append)
            return len(acknowledged) >= step["count"]

        self.until(is_done, f"acknowledgement from {', '.join(nodes)}")
        self.record(f"{', '.join(sorted(set(acknowledged)))} acknowledged {len(acknowledged)} appends")

    def read(self, node: str, client: Client) -> None:
        key = max(list(self.acknowledged))
        expected, began = dict(self.acknowledged[key]), self.now()
        missing = expected.keys() - map(plain, client({"f": "list", "key": key, "value": None}) or [])
        if missing and PLAN["checks_reads"]:
            number = min(missing)
            self.stale_reads.append(
                f"stale read: list {key} on {node} lacked {number} at {began:.3f} s, which was acknowledged at {expected[number][1]:.3f} s"
            )

    def step_send(self, step: Fields) -> None:
        requests = [self.read] * step.get("reads", 0) + [lambda _, client: self.append(client)] * step.get("writes", 0)
        for request, node in zip(requests, itertools.cycle(self.resolve(step["to"]))):
            self.in_background(node, request)
        time.sleep(max(0.02, step.get("wait_ms", 0) / 1000))

    def step_fill(self, step: Fields) -> None:
        def write(node: str) -> None:
            with contextlib.suppress(*NO_ANSWER):
                self.client(node)({"f": "write", "key": 0, "value": "filler"})

        for node in self.resolve(step["to"]) * min(step["writes"], CLIENTS_PER_SERVER if "client" in STORE else 500):
            threading.Thread(target=write, args=[node], daemon=True).start()

    def step_wait(self, wait: Fields) -> None:
        ((what, step),) = wait.items()
        if what == "ms":
            time.sleep(step / 1000)
        elif what == "leader":
            leader = self.await_leader(self.resolve(step["among"]))
            self.named[step.get("as", "")] = [leader]
            self.record(f"{leader} leads")
        elif what == "compaction":
            self.await_compaction(step)
        else:
            with contextlib.suppress(Abandoned):  # The status may report too little, and then the time must do.
                self.await_status(what, step)

    def await_status(self, what: str, step: Any) -> None:
        nodes = self.resolve(step["by"] if what == "campaign" else step)
        field = "commit" if what == "commit" else "term"
        first = max(self.until(lambda: self.reported(field, nodes), "response", CAMPAIGN_S))
        if what != "response":
            wanted = first + 1 if what == "commit" else max(self.leaders, default=first) + ("against" not in step)
            self.until(lambda: max(self.reported(field, nodes), default=0) >= wanted, what, CAMPAIGN_S)

    def await_compaction(self, step: Fields) -> None:
        nodes = self.resolve(step["on"])
        needed = max(self.reported("commit", nodes) + self.reported("applied", nodes), default=0)
        time.sleep(step.get("blind_ms", 3000) / 1000)
        if step.get("restart") == "always":
            self.step_fault({"kind": "kill", "target": step["on"]})
            self.step_heal(step["on"])
            self.await_leader(nodes)
            return
        if PLAN["retained_entries"]:
            self.write_filler(nodes, PLAN["retained_entries"] * 5 // 4, 16)
        self.until(lambda: all(first > needed for first in self.reported("first-index", nodes)), "compaction")

    def step_verify(self, _: None) -> None:
        self.heal_faults(self.active)
        self.is_load_paused = False
        self.verify()
        if self.stale_reads:
            raise Violation(self.stale_reads[0])


def attempt() -> tuple[int, list[str]]:
    return crashes.attempt(ScenarioCluster)
