"""The cases that check how `compare` ranks three settings of the planted store. A seed decides which is best in each row."""

import json
import random
from collections import defaultdict
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

from calibration.command import Case, shakedown
from calibration.planted import STORE
from calibration.table import Reading, Row

# The values of each dial, from the best to the worst.
DIALS = {
    "failover.ms": [700, 1500, 3200],
    "load.ms": [300, 1000, 2500],
    "catch-up.ms": [500, 1500, 3500],
    # A loss must not reach back more than 1.5 s, or a part of it is charged to the previous fault.
    "lose": [2, 5, 12],
    "rate": [1200, 600, 300],
    "latency.ms": [4, 20, 60],
    "cpu.percent": [0, 20, 40],
    "memory.mib": [20, 100, 250],
    "disk.mib": [2, 6, 18],
}
# The dial behind each metric. A cold restart is the one recovery that is no failover.
METRICS = {
    "rto": "failover.ms",
    "catch-up": "catch-up.ms",
    "lost-writes": "lose",
    "throughput": "rate",
    "p50": "latency.ms",
    "p99": "latency.ms",
    "cpu": "cpu.percent",
    "memory": "memory.mib",
    "disk": "disk.mib",
}
SIDES = range(3)
# The time of one more round, and how many a case may add.
ROUND_TIME = "10m"
MAX_ADDED_ROUNDS = 3


def ranking(seed: int, program: Path, directory: Path) -> list[Row]:
    """Gives each row's order and its best side as side numbers, such as 213 and 2. A row without a best side has 0."""
    draws = random.Random(f"ranking {seed}")
    orders = {dial: draws.sample(SIDES, len(SIDES)) for dial in DIALS}
    settings = [",".join(f"{dial}={values[orders[dial].index(side)]}" for dial, values in DIALS.items()) for side in SIDES]
    sides = [f"{STORE / 'ranked.yaml'}:name=side {side + 1},{settings[side]}" for side in SIDES]
    flags = ["--set", f"truth={directory}", "--state", "1MiB", "--write-rate", "200/s", "--seed", str(seed)]
    standings = shakedown(program, directory, ["compare", *sides, *flags])["standings"]
    (comparison,) = (path.parent for path in directory.glob("runs/compare/*/*/report.html") if not path.parent.is_symlink())
    # Three samples may not show a difference. The manual then advises more rounds, after which every row must have its best side.
    for _ in range(MAX_ADDED_ROUNDS):
        if all(row["best"] is not None for row in standings["rows"]):
            break
        standings = shakedown(program, directory, ["compare", str(comparison), "--resume", "--for", ROUND_TIME])["standings"]
    rows = []
    for row in standings["rows"]:
        truth = orders["load.ms" if row["fault"] == "kill-all" else METRICS[row["metric"]]]
        medians = [Reading.typed(side["median"]).value for side in row["sides"]]
        known = {side: median for side, median in enumerate(medians) if median is not None}
        order = sorted(known, key=known.__getitem__, reverse=row["metric"] == "throughput")
        title = f"compare: {row['metric']}" + ("" if row["fault"] == "control" else f" of {row['fault']}")
        rows.append(Row(f"{title}, order", "", Reading.exact(digits(order)), digits(truth), 0))
        rows.append(Row(f"{title}, best", "", Reading.exact(digits([] if row["best"] is None else [row["best"]])), digits(truth[:1]), 0))
        if row["metric"] == "lost-writes":
            rows.append(worst_count(title, row["sides"], truth))
    return [*rows, unattributed_losses(comparison, standings["rows"])]


def worst_count(title: str, sides: list[Any], order: list[int]) -> Row:
    """Returns the sample of lost writes that is furthest from its dial. The last append before a fault may not have been acknowledged."""
    rows = [
        Row(f"{title}, worst sample", "", Reading.typed(sample), planted, 0, low=planted - 1, high=planted)
        for side, planted in zip(order, DIALS["lose"], strict=True)
        for sample in sides[side]["samples"]
    ]
    return max(rows, key=lambda row: (row.verdict() == "WRONG", abs((row.reading.value or 0) - row.truth)))


def unattributed_losses(comparison: Path, rows: list[Any]) -> Row:
    """Compares the samples of each run with its own count. If they add up, a sample below its dial is not a loss that `compare` has dropped."""
    attributed: dict[str, float] = defaultdict(float)
    for side in (side for row in rows if row["metric"] == "lost-writes" for side in row["sides"]):
        for (_, run), sample in zip(side["rounds"], side["samples"], strict=True):
            attributed[run] += sample["value"]
    differences = [json.loads((comparison / run / "results.json").read_text())["rpo"]["lost"] - lost for run, lost in attributed.items()]
    return Row("compare: lost writes that no sample has", "", Reading.exact(sum(map(abs, differences)) if differences else None), 0, 0)


def digits(sides: list[int]) -> int:
    return int("".join(str(side + 1) for side in sides) or 0)


def cases(seeds: list[int]) -> Iterator[Case]:
    for seed in seeds:
        yield Case(f"ranking/{seed}", partial(ranking, seed))
