"""The cases that check the advice of `tune`: the dials of the planted store and the targets are drawn, so the right answer is known."""

import itertools
import math
import random
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any

from calibration.command import Case
from calibration.planted import TOLERANCE, WRITE_RATE, Setup
from calibration.table import AT_LEAST, AT_MOST, MISSING, UNSURE, Reading, Row

DRAWS = 40
# The shortest interval that planted.yaml allows.
MIN_INTERVAL = 100
# An RTO applies to this share of the crashes, which come at any point of the cycle.
SHARE = 0.95
# The share of the draws that have each of the behaviours which a simple model of a store lacks.
UNUSUAL_SHARE = 0.3
# Every so many draws are of a cluster, whose tuning also has failovers and catch-ups.
CLUSTER_EVERY = 4
# The range of a target, as multiples of the best value that any setting achieves.
TARGET_FACTORS = (0.6, 8.0)


def replay_ms(dials: dict[str, Any], entries: float) -> float:
    return float(entries * dials["replay.us"] / 1e3 + (entries / 1e3) ** 2 * dials["quadratic.us"] / 1e3)


def advice(seed: int, program: Path, directory: Path) -> list[Row]:
    """Compares what the advice claims with the truth, as the largest share of a target that a setting uses."""
    setup, draws = Setup(seed, "direct", "local", program, directory), random.Random(f"advice {seed}")
    dials: dict[str, Any] = {
        "every": draws.choice([300, 1000, 3000]),
        "load.ms": draws.randint(200, 900),
        "replay.us": draws.randint(300, 1200),
        "checkpoint.ms": draws.randint(50, 200),
        "keeps": draws.choice(["all", "all", "checkpoint"]),
    }

    def between(low: float, high: float) -> int:
        return round(math.exp(draws.uniform(math.log(low), math.log(high))))

    unusual: list[dict[str, Any]] = [
        {"checkpoint.ms": between(500, 12000)},
        {"merge.every": draws.choice([4, 10, 20]), "chain.ms": between(20, 500)},
        {"min.entries": between(500, 20000)},
        {"quadratic.us": between(5000, 500000)},
        {"timer.ms": between(500, 20000)},
        {"read-only.ms": between(100, 3000), "port": "early"},
    ]
    dials |= {"merge.every": 1, "chain.ms": 0, "min.entries": 0, "quadratic.us": 0, "timer.ms": 0, "read-only.ms": 0}
    nodes = 3 if seed % CLUSTER_EVERY == 0 else 1
    if nodes > 1:
        dials |= {"keeps": "all", "indexes": "yes", "reachable": "network", "failover.ms": between(300, 2000), "slow.percent": 0}
        dials |= {"transfer.ms": between(300, 6000), "retain": between(10, 3000)}
        unusual.append({"slow.percent": 25, "slow.ms": between(3000, 10000)})
    for behaviour in unusual:
        if draws.random() < UNUSUAL_SHARE:
            dials |= behaviour
    # The targets are drawn around the best that the store can do, so that most cases have an acceptable setting.
    best_cycle_ms = max(1e3 * max(MIN_INTERVAL, dials["min.entries"]) / WRITE_RATE, dials["checkpoint.ms"]) + dials["checkpoint.ms"]
    best_restart_ms = dials["load.ms"] + dials["read-only.ms"] + (dials["merge.every"] - 1) * dials["chain.ms"]
    best_restart_ms += replay_ms(dials, WRITE_RATE * best_cycle_ms / 1e3)
    best_rto_ms = max(best_restart_ms, dials.get("failover.ms", 0))
    rto_ms = between(*(factor * best_rto_ms for factor in TARGET_FACTORS))
    rpo_ms = between(*(factor * best_cycle_ms for factor in TARGET_FACTORS)) if dials["keeps"] == "checkpoint" else 0
    spec = setup.spec(dials, nodes=nodes, clients=3, rate=50, background={"rate": WRITE_RATE, "clients": 8})
    flags = ["--rto", f"{rto_ms}ms", "--rpo", f"{rpo_ms}ms", "--state", "1MiB"]
    report = setup.run(["tune", "spec.yaml", *flags], spec, nodes=nodes)
    restarts = [line for line in setup.truth("ready") if line["replayed"] > 0]
    # The start of a process takes longer on a busy machine, and its spread counts towards the RTO.
    starts_ms = [line["age_ms"] - line["replay_ms"] + dials["read-only.ms"] for line in restarts]
    checkpoint_ms = median([line["ms"] for line in setup.truth("checkpoint")] or [dials["checkpoint.ms"]])
    during_checkpoint = WRITE_RATE * checkpoint_ms / 1e3

    def percent_of_targets(interval: int, retained: float) -> float:
        by_timer = WRITE_RATE * dials["timer.ms"] / 1e3 or math.inf
        cycle = max(min(max(interval, dials["min.entries"]), by_timer), during_checkpoint)
        logs = [percent / 100 * cycle + during_checkpoint for percent in range(101)]
        replays_ms = [replay_ms(dials, log) for log in logs]
        chains_ms = [chain * dials["chain.ms"] for chain in range(dials["merge.every"])]
        recoveries_ms = sorted(map(sum, itertools.product(starts_ms, replays_ms, chains_ms)))
        shares = [recoveries_ms[int(SHARE * len(recoveries_ms))] / rto_ms]
        if rpo_ms:
            shares.append((1e3 * cycle / WRITE_RATE + checkpoint_ms) / rpo_ms)
        if nodes > 1:
            shares.append(dials["slow.ms" if dials["slow.percent"] else "failover.ms"] / rto_ms)
            # A follower can rejoin only if the writes during one install fit into the longest log.
            shares.append(WRITE_RATE * dials["transfer.ms"] / 1e3 / (retained + cycle + during_checkpoint))
        return float(100 * max(shares))

    found = report["summary"]["advice"]
    # An advice that is only likely leaves its targets not judged.
    is_judged = all(item["outcome"] == "passed" for item in report["conclusion"]["items"] if item["subject"] == "target")
    if found["chosen"] is not None and is_judged:
        chosen = dials | report["experiment"]["variants"][found["chosen"]]["settings"]
        truth = percent_of_targets(int(chosen["every"]), int(chosen.get("retain", 0)))
        return [Row("tune: advice", "%", Reading(AT_MOST, 100), truth, 0)]
    claim = Reading(AT_LEAST, 100) if found["outcome"] == "no-setting" else Reading(MISSING, None, UNSURE)
    # A recovery takes a little longer than its dials, so a target that they barely meet may be missed.
    return [Row("tune: advice", "%", claim, percent_of_targets(MIN_INTERVAL, math.inf), TOLERANCE)]


def race(program: Path, directory: Path) -> list[Row]:
    """Tunes a store whose follower is corrupted by a checkpoint of the leader during an install, as only short intervals cause."""
    setup = Setup(1, "direct", "local", program, directory)
    dials = {"every": 300, "retain": 3000, "transfer.ms": 1500, "race": "corrupts", "indexes": "yes", "followers": "forward"}
    spec = setup.spec(dials, background={"rate": WRITE_RATE, "clients": 8})
    report = setup.run(["tune", "spec.yaml", "--after", "lag", "--state", "1MiB", "--vary", "every", "--values", "300", "--for", "4m"], spec)
    is_corrupt = any(line["is_corrupt"] for line in setup.truth("installed"))
    is_reported = any(item["outcome"] == "violated" for item in report["conclusion"]["items"])
    if not is_corrupt:
        raise RuntimeError("no checkpoint came during an install")
    return [Row("tune: a corrupted follower is a violation", "", Reading.exact(int(is_reported)), 1, 0)]


def cases(first_seed: int) -> Iterator[Case]:
    yield Case("race", race)
    for seed in range(first_seed, first_seed + DRAWS):
        yield Case(f"advice/{seed}", partial(advice, seed))
