"""The cases with the planted store: one for each command, with dials that are drawn from a seed."""

import itertools
import json
import random
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import mean, median
from typing import Any

from calibration.command import SHARED_WITH_HOSTS, Case, shakedown
from calibration.table import AT_LEAST, Reading, Row

STORE = Path(__file__).parent / "store"
TOLERANCE = 0.1
PROGRAM = """client:
  program: [python3, -S, "{here}/client.py"]
  operations: [read, write, cas, append, list]
  local-reads: [read, list]
"""
RATE = 200
WRITE_RATE = 400
# The restarts that replay this share of the interval are those that tune times.
FULL_LOG = 0.75


@dataclass
class Setup:
    """One cluster of the planted store, and the means to run commands on it."""

    seed: int
    client: str
    environment: str
    program: Path
    directory: Path

    def __post_init__(self) -> None:
        draw = random.Random(self.seed).randint
        self.dials: dict[str, Any] = {
            "truth": str(SHARED_WITH_HOSTS if self.environment == "ssh" else self.directory),
            "followers": ["forward", "refuse"][self.seed % 2],
            "indexes": ["yes", "no"][self.seed // 2 % 2],
            "failover.ms": draw(1200, 2200),
            "load.ms": draw(400, 900),
            "catch-up.ms": draw(700, 1500),
        }
        self.checkpoints: dict[str, Any] = {
            "every": draw(8, 12) * 100,
            "stall.ms": draw(400, 600),
            "checkpoint.ms": draw(300, 600),
            "checkpoint.kib": draw(6, 12) << 10,
            "replay.us": draw(400, 900),
            "keeps": ["checkpoint", "synced"][self.seed % 3 == 0],
            "sync.ms": draw(700, 1200),
            "rate": draw(900, 1300),
        }
        self.memory: dict[str, Any] = {"memory.mib": draw(90, 150), "workers": draw(2, 4)}
        shutil.copytree(STORE, self.directory / "store")
        description = (STORE / "planted.yaml").read_text()
        if self.client == "program":
            description = description[: description.index("\noperations:") + 1] + PROGRAM
        if self.dials["followers"] == "refuse":
            description += "cluster: {clients: leader}\n"
        (self.directory / "store/planted.yaml").write_text(description)

    def spec(self, settings: dict[str, Any], **fields: object) -> dict[str, Any]:
        base = {"system": "store/planted.yaml", "nodes": 3, "clients": 6, "rate": RATE, "min_ops": 50, "prefill": "0B", "quiet_period": "500ms"}
        hosts = {"env": "ssh", "inventory": "hosts.yaml"} if self.environment == "ssh" else {}
        return {**base, **hosts, "settings": {**self.dials, **settings}, **fields}

    def run(self, arguments: list[str], spec: dict[str, Any], nodes: int = 3) -> Any:
        (self.directory / "spec.yaml").write_text(json.dumps(spec))
        return shakedown(self.program, self.directory, [*arguments, "--seed", str(self.seed)], nodes * (self.environment == "ssh"))

    def truth(self, event: str) -> list[dict[str, Any]]:
        lines = map(json.loads, (self.directory / "truth.jsonl").read_text().splitlines())
        return [line for line in lines if line["event"] == event]

    def memory_mib(self) -> float:
        """The workers share the pages that they have inherited from the server."""
        return float(self.memory["memory.mib"] + median(line["resident_kib"] for line in self.truth("ready")) / 1024)


def row(metric: str, reading: Reading, truth: float, resolution: float = 0.0, unit: str = "ms") -> Row:
    return Row(metric, unit, reading, truth, TOLERANCE, resolution)


def faults(setup: Setup) -> list[Row]:
    """Kills a follower, and then kills and pauses the leader until well after the failover."""
    down_ms = setup.dials["failover.ms"] + 800
    plan = [("kill", "follower", 1500, 3500), ("kill", "leader", down_ms, 3500), ("pause", "leader", down_ms, 1500)]
    schedule, start_ms = [], 2000
    for kind, target, duration_ms, pause_ms in plan:
        schedule.append({"kind": kind, "target": target, "start_ms": start_ms, "duration_ms": duration_ms, "pause_ms": pause_ms})
        start_ms += duration_ms + pause_ms
    results = setup.run(["test", "spec.yaml"], setup.spec({}, schedule=schedule, time=f"{start_ms}ms"))
    gaps = [line["gap_ms"] for line in setup.truth("elected")]
    service, step = results["availability"]["service"], results["availability"]["resolution_ms"]
    follower, killed, paused = (fault["rto"] for fault in results["faults"])
    load_ms = (results["marks"]["load_end"] - results["marks"]["load_start"]) / 1e6
    caught_up = setup.truth("caught-up")[0]["age_ms"]
    return [
        row("test: outages", Reading.exact(service["outages"]["count"]), len(gaps), unit=""),
        row("test: downtime", Reading.exact(service["outages"]["total_ms"]), sum(gaps), len(gaps) * step),
        row("test: longest outage", Reading.exact(service["outages"]["longest_ms"]), max(gaps), step),
        row("test: unavailable", Reading.exact(100 * (1 - service["up_ratio"])), 100 * sum(gaps) / load_ms, unit="%"),
        row("test: downtime from a dead follower", Reading.exact(follower["outage_ms"]), 0),
        row("test: RTO of a killed leader", Reading.exact(killed["first_write_ms"]), gaps[0], step),
        row("test: RTO of a paused leader", Reading.exact(paused["first_write_ms"]), gaps[1], step),
        row("test: catch-up", Reading.exact(follower["rejoin_ms"]), caught_up, results["method"]["sample_interval"] / 1e6),
        row("test: lost writes", Reading.exact(results["rpo"]["lost"]), 0, unit=""),
    ]


def stalls(setup: Setup) -> list[Row]:
    """Lets checkpoints stall a cluster without faults."""
    settings = {"every": setup.checkpoints["every"] // 2, "stall.ms": setup.checkpoints["stall.ms"]}
    results = setup.run(["test", "spec.yaml"], setup.spec(settings, nemesis=[], time="12s"))
    seconds = (results["marks"]["load_end"] - results["marks"]["load_start"]) / 1e9
    ready = max(line["at"] for line in setup.truth("ready"))
    lengths = [line["ms"] for line in setup.truth("stall") if line["node"] == "n1" and line["at"] > ready]
    # A request that a follower forwards waits from the start of the leader's stall until the end of the follower's.
    all_stalls = setup.truth("stall")
    spans = [1e3 * (last["at"] - first["at"]) + first["ms"] for first in all_stalls for last in all_stalls if 0 <= last["at"] - first["at"] < first["ms"] / 1e3]
    outages = results["availability"]["service"]["outages"]
    latency, step = results["latency"]["operations"]["all"], results["availability"]["resolution_ms"]
    # The waits in a stall fall evenly from its length to 0, and one in a hundred requests waits longer than the p99.
    p99_ms = mean(lengths) - 10 * seconds / len(lengths)
    return [
        row("test: p99 with stalls", Reading.exact(latency["p99_ms"]), p99_ms),
        row("test: longest latency", Reading.exact(latency["max_ms"]), max(spans)),
        row("test: outage of a stall", Reading.exact(outages["p50_ms"]), median(lengths), step),
    ]


def compare(setup: Setup) -> list[Row]:
    """Compares two failover times, of which the longer exceeds the time for which the schedule kills a leader."""
    slow_ms = setup.dials["failover.ms"] + 2500
    sides = ["spec.yaml", f"spec.yaml --set failover.ms={slow_ms}"]
    spec = setup.spec({}, nemesis=["kill"], time="6s")
    report = setup.run(["compare", "--repeats", "1", "--ab", *sides], spec)
    (group,) = report["groups"]
    metrics = {line["metric"]: line for line in group["rows"]}
    gaps = sorted(line["gap_ms"] for line in setup.truth("elected"))
    # A build that restarts the leader too early never sees the slow election.
    truths = [gaps[0] if gaps else setup.dials["failover.ms"], gaps[1] if len(gaps) > 1 else slow_ms]
    step = 100 if setup.client == "program" else 20
    rows = []
    for (side, truth), (metric, title) in itertools.product(
        zip(["base", "new"], truths, strict=True), [("rto.leader_kill_p50", "failover"), ("outage.total", "downtime")]
    ):
        found = metrics[metric][side]
        reading = Reading(AT_LEAST, found["median"]) if found.get("at_least") else Reading.exact(found["median"])
        rows.append(row(f"compare: {title}", reading, truth, step))
    return rows


def sweep(setup: Setup) -> list[Row]:
    """Measures a failover, a restart of all servers, a catch-up, and the costs without faults."""
    spec = {
        "name": "planted",
        "base": setup.spec(setup.memory),
        "vary": {"every": [1_000_000]},
        "scenarios": ["kill-leader", "kill-follower", "kill-all"],
        "recoveries": 1,
        "controls": 1,
        "control_time": "6s",
        "warmup": "1s",
        "spread": "500ms",
        "gap": "4s",
        "shared": False,
    }
    report = setup.run(["sweep", "spec.yaml", "--rto", "1m"], spec)
    faults = {cell["number"]: cell["fault"] for cell in report["experiment"]["cells"]}
    directory = next(setup.directory.glob("runs/sweep/*/*"))
    trials = map(json.loads, (directory / "measurements.jsonl").read_text().splitlines())
    # Each fault has a run of its own, and the store has logged them in the same order.
    clusters = dict.fromkeys(line["run"] for line in setup.truth("ready"))
    rows = []
    for trial, cluster in zip(trials, clusters, strict=True):
        ready, elected, caught_up = ([line for line in setup.truth(event) if line["run"] == cluster] for event in ("ready", "elected", "caught-up"))
        fault, samples = faults[trial["cell"]], {sample["metric"]: sample for sample in trial["samples"]}
        history = json.loads((directory / trial["check"]["run"] / "results.json").read_text())
        step = history["method"]["probe_interval"] / 1e6
        if fault == "kill-leader":
            rows.append(row("sweep: failover", Reading.typed(samples.get("rto"), 1e3), elected[0]["gap_ms"] if elected else setup.dials["failover.ms"], step))
        elif fault == "kill-follower":
            rows.append(row("sweep: catch-up", Reading.typed(samples.get("catch-up"), 1e3), caught_up[0]["age_ms"], history["method"]["sample_interval"] / 1e6))
        elif fault == "kill-all":
            rows.append(row("sweep: restart of all", Reading.typed(samples.get("rto"), 1e3), [line for line in ready if line["node"] == "n1"][-1]["age_ms"], step))
        else:
            rows.append(row("sweep: memory", Reading.typed(samples["memory"], 1 / (1 << 20)), setup.memory_mib(), unit="MiB"))
            seconds = (history["marks"]["load_end"] - history["marks"]["load_start"]) / 1e9
            refused = 0 if setup.dials["followers"] == "forward" else 4
            sent = (history["ops"]["ok"] + history["ops"]["fail"]) / seconds - refused
            rows.append(row("sweep: requests per second", Reading.exact(sent), RATE, unit="/s"))
    return rows


def tune(setup: Setup) -> list[Row]:
    """Measures one interval on a single server."""
    dials = {**setup.checkpoints, **setup.memory, "indexes": "yes"}
    spec = setup.spec(dials, nodes=1, clients=3, rate=50, background={"rate": WRITE_RATE, "clients": 8})
    every, targets = dials["every"], ["--rto", "20s", "--rpo", "20s", "--p99", "5s", "--memory", "1GiB"]
    report = setup.run(["tune", "spec.yaml", *targets, "--state", "1MiB", "--vary", "every", "--values", str(every), "--for", "150s"], spec, nodes=1)
    (result,) = report["summary"]["rows"]

    stall_s = median(line["ms"] for line in setup.truth("stall")) / 1e3
    checkpoint_ms = median(line["ms"] for line in setup.truth("checkpoint"))
    # After a stall, the backlog shrinks by what the store serves beyond the write rate.
    delayed = WRITE_RATE * stall_s / (1 - WRITE_RATE / dials["rate"])
    restarts = [line["age_ms"] for line in setup.truth("ready") if line["replayed"] >= FULL_LOG * every]
    rpo_ms = dials["sync.ms"] if dials["keeps"] == "synced" else 1e3 * every / WRITE_RATE + checkpoint_ms
    return [
        row("tune: restart", Reading.restart_ms(result), median(restarts)),
        row("tune: RPO", Reading.typed(result["rpo"]["reading"], 1e3), rpo_ms),
        row("tune: p99", Reading.cost(result, "p99", 1e3), 1e3 * stall_s * (1 - 0.01 * every / delayed)),
        row("tune: maximum rate", Reading.cost(result, "throughput"), every / (every / dials["rate"] + stall_s), unit="/s"),
        row("tune: bytes per write", Reading.cost(result, "bytes-per-write", 1 / 1024), dials["checkpoint.kib"] / every, unit="KiB"),
        row("tune: memory", Reading.cost(result, "memory", 1 / (1 << 20)), setup.memory_mib(), unit="MiB"),
    ]


def power_loss(setup: Setup) -> list[Row]:
    """Tunes with the default faults a single server that never syncs its log, so that a kill loses nothing and a power loss does."""
    # The cycle is short, because the worst moment is found by watching several.
    every, rebuild_ms = setup.checkpoints["every"] // 5, 2 * setup.dials["load.ms"]
    dials = {"keeps": "unsynced", "every": every, "rebuild.ms": rebuild_ms, "checkpoint.ms": setup.checkpoints["checkpoint.ms"], "indexes": "yes"}
    spec = setup.spec(dials, nodes=1, clients=3, rate=50, background={"rate": RATE, "clients": 8})
    report = setup.run(["tune", "spec.yaml", "--state", "1MiB", "--vary", "every", "--values", str(every), "--for", "2m"], spec, nodes=1)
    (result,) = report["summary"]["rows"]
    medians = {fault["fault"]: Reading.typed(fault["recovery"]["median"], 1e3) for fault in result["faults"]}
    restarts = [line for line in setup.truth("ready") if line["age_ms"] > setup.dials["load.ms"]]
    kill_ms = median(line["age_ms"] for line in restarts if not line["has_lost"])
    # If no power loss has taken anything, the dial is the only truth.
    power_loss_ms = median([line["age_ms"] for line in restarts if line["has_lost"]] or [kill_ms + rebuild_ms])
    rpo_ms = 1e3 * every / report["experiment"]["tuning"]["design"]["writes_per_s"] + median(line["ms"] for line in setup.truth("checkpoint"))
    # Cycles vary, and the RPO is the worst of those that were watched before a power loss.
    crashes = [(before["at"], after["at"]) for before, after in itertools.pairwise(setup.truth("ready")) if after["has_lost"]]
    watched = [[line for line in setup.truth("checkpoint") if start < line["at"] < end][-3:] for start, end in crashes]
    cycles_ms = [1e3 * (last["at"] - first["at"]) + first["ms"] for lines in watched for first, last in itertools.pairwise(lines)]
    rpo = Reading.typed(result["rpo"]["reading"], 1e3)
    return [
        row("tune: restart after a kill that keeps the log", medians["kill-all"], kill_ms),
        row("tune: restart after a power loss that takes the log", medians["power-loss"], power_loss_ms),
        Row("tune: RPO of an unsynced log", "ms", rpo, rpo_ms, TOLERANCE, low=rpo_ms, high=max([rpo_ms, *cycles_ms])),
    ]


def second_outage(setup: Setup) -> list[Row]:
    """Kills a leader whose return stops the service again."""
    down_ms, return_ms = setup.dials["failover.ms"] + 800, 2 * setup.dials["catch-up.ms"]
    schedule = [{"kind": "kill", "target": "leader", "start_ms": 2000, "duration_ms": down_ms, "pause_ms": return_ms + 3000}]
    results = setup.run(["test", "spec.yaml"], setup.spec({"return.ms": return_ms}, schedule=schedule, time=f"{down_ms + return_ms + 5000}ms"))
    (elected,), step = setup.truth("elected"), results["availability"]["resolution_ms"]
    outage = Reading.exact(results["faults"][0]["rto"]["outage_ms"])
    return [row("test: downtime with a second outage", outage, elected["gap_ms"] + return_ms, 2 * step)]


def rejoin(setup: Setup) -> list[Row]:
    """Tunes a cluster whose log is too short for an install, and whose checkpoints take memory for a moment."""
    transfer_ms, retained, spike_mib = 2 * setup.dials["catch-up.ms"], 100, setup.memory["memory.mib"]
    dials = {"indexes": "yes", "every": 100, "checkpoint.ms": 50, "retain": retained, "transfer.ms": transfer_ms, "spike.mib": spike_mib}
    spec = setup.spec(dials | setup.memory, clients=3, rate=50, background={"rate": WRITE_RATE, "clients": 8})
    report = setup.run(["tune", "spec.yaml", "--after", "lag", "--state", "1MiB", "--vary", "every", "--values", "100", "--for", "3m"], spec)
    rows = {result["variant"]: result for result in report["summary"]["rows"]}
    current, chosen = rows[0]["rejoin"], rows[report["summary"]["advice"]["chosen"]]
    return [
        row("tune: install", Reading.typed(current["install_s"], 1e3), transfer_ms),
        row("tune: rate up to which a follower rejoins", Reading.typed(current["max_writes_per_s"]), 1e3 * retained / transfer_ms, unit="/s"),
        row("tune: memory with a spike", Reading.cost(chosen, "memory", 1 / (1 << 20)), setup.memory_mib() + spike_mib, unit="MiB"),
    ]


def cases(seeds: list[int]) -> Iterator[Case]:
    """The quick cases are the local ones of the first seed with direct requests, and of the second through a client program."""
    measures = [faults, stalls, compare, sweep, tune, power_loss, second_outage, rejoin]
    for seed, client, environment, measure in itertools.product(seeds, ["direct", "program"], ["local", "ssh"], measures):
        # These do not depend on the client.
        if measure in (power_loss, second_outage, rejoin) and client == "program":
            continue

        def run(program: Path, directory: Path, measure: Any, setup: tuple[int, str, str]) -> list[Row]:
            return measure(Setup(*setup, program, directory))

        is_quick = environment == "local" and (seed, client) in zip(seeds, ["direct", "program"], strict=False)
        yield Case(f"planted/{seed}/{client}/{environment}/{measure.__name__}", partial(run, measure=measure, setup=(seed, client, environment)), is_quick)
