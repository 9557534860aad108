"""The cases with real stores. Their controls are `observer` and `single_server`."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any

from calibration.command import DIES_WITH_PARENT, ROOT, Case, shakedown
from calibration.table import Reading, Row

TOLERANCE = 0.2
FOLLOWER_DOWN_S = 2
STATE_MIB, WRITE_RATE = 32, 500
# For each store: its description, and the seconds after which it has certainly recovered from a fault.
CLUSTERS = {"etcd": ("etcd", 5), "redis": ("redis-sentinel", 7), "zookeeper": ("zookeeper", 7), "postgresql": ("postgresql", 35)}
# For each store: its description, the interval and its value, and about how many writes a cycle has.
SERVERS = {
    "etcd": ("etcd", "snapshot.count", "2000", 2000),
    "redis": ("redis-rdb", "save", "3 1", 2200),
    "zookeeper": ("zookeeper", "snap.count", "2000", 1500),
    "postgresql": ("postgresql-single", "max_wal_size", "33554432", 2000),
}


def control(module: str, arguments: list[str], directory: Path) -> tuple[Any, str]:
    """Runs a control in its own namespaces. Returns its results and its output."""
    isolated = ["unshare", "--net", "--pid", "--ipc", "--fork", "--kill-child", "--mount-proc", "sh", "-c", 'ip link set lo up; "$@"', "sh"]
    command = [*DIES_WITH_PARENT, *isolated, sys.executable, "-m", f"calibration.{module}", *arguments]
    environment = {**os.environ, "PYTHONPATH": str(ROOT / "scripts")}
    done = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    if done.returncode:
        raise RuntimeError(f"the control failed: {done.stderr[-600:]}")
    return json.loads((directory / "control.json").read_text()), done.stdout


def failover(store: str, program: Path, directory: Path) -> list[Row]:
    system, recovery_s = CLUSTERS[store]
    follower = {"kind": "kill", "target": "follower", "start_ms": 2000, "duration_ms": 1000 * FOLLOWER_DOWN_S, "pause_ms": 1000 * recovery_s}
    leader = {"kind": "kill", "target": "leader", "start_ms": 1000 * (4 + recovery_s), "duration_ms": 1000 * recovery_s, "pause_ms": 500}
    load = {"nodes": 3, "clients": 6, "rate": 50, "min_ops": 20, "prefill": "64KiB", "time": f"{5 + 2 * recovery_s}s"}
    (directory / "spec.yaml").write_text(json.dumps({"system": system, "env": "loopback", "schedule": [follower, leader], **load}))
    truth, output = control("observer", [store, str(FOLLOWER_DOWN_S), str(recovery_s), str(program), "test", "spec.yaml", "--json"], directory)
    results = json.loads(output)
    follower_rto, leader_rto = (fault["rto"] for fault in results["faults"][:2])
    step = results["availability"]["resolution_ms"] + truth["resolution_ms"]
    sample = results["method"]["sample_interval"] / 1e6 + truth["resolution_ms"]
    outages = results["availability"]["service"]["outages"]
    return [
        Row("failover", "ms", Reading.exact(leader_rto["first_write_ms"]), truth["failover_ms"], TOLERANCE, step),
        Row("downtime", "ms", Reading.exact(outages["total_ms"]), truth["downtime_ms"], TOLERANCE, step),
        Row("catch-up", "ms", Reading.exact(follower_rto["rejoin_ms"]), truth["catch_up_ms"], TOLERANCE, sample),
    ]


def tune(store: str, program: Path, directory: Path) -> list[Row]:
    system, setting, value, cycle_writes = SERVERS[store]
    flags = ["--system", system, "--profile", "test", "--nodes", "1", "--set", f"{setting}={value}", "--vary", setting, "--values", value]
    sizes = ["--state", f"{STATE_MIB}MiB", "--write-rate", f"{WRITE_RATE}/s", "--rto", "1m", "--rpo", "1m", "--p99", "1m", "--for", "5m"]
    report = shakedown(program, directory, ["tune", *flags, *sizes])
    (line,) = report["experiment"]["variants"][0]["config_lines"]
    interval = int(value.split()[0])
    truth, _ = control("single_server", [store, line, *map(str, [interval, cycle_writes, STATE_MIB, WRITE_RATE])], directory)
    (result,) = report["summary"]["rows"]

    def row(metric: str, unit: str, reading: Reading, values: list[float]) -> Row:
        low, high = (min(values), max(values)) if len(values) > 1 else (None, None)
        return Row(metric, unit, reading, median(values), TOLERANCE, 0, low, high)

    return [
        row(f"`{line}`", "", Reading.exact(interval), truth["interval"]),
        row("cold restart", "ms", Reading.restart_ms(result), truth["restart_ms"]),
        # The other stores sync each write before they acknowledge it.
        row("RPO", "ms", Reading.typed(result["rpo"]["reading"], 1e3), truth["rpo_ms"] or [0.0]),
        row("bytes per write", "KiB", Reading.cost(result, "bytes-per-write", 1 / 1024), truth["kib_per_write"]),
        row("memory", "MiB", Reading.cost(result, "memory", 1 / (1 << 20)), truth["memory_mib"]),
    ]


def cases() -> Iterator[Case]:
    for store in CLUSTERS:
        yield Case(f"real/{store}/failover", partial(failover, store))
        yield Case(f"real/{store}/tune", partial(tune, store))
