"""A reading beside its truth, the rule by which the two agree, and the tables that show them."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass
from typing import Any

MEASURED, AT_LEAST, AT_MOST, MISSING = "measured", "at-least", "at-most", "not-measured"
# The reasons for which a missing value is not wrong, and their verdicts.
UNSURE = "unsure"
EXCUSES = {"no-device-counter": "no counter", UNSURE: "unsure"}


@dataclass(frozen=True)
class Reading:
    basis: str
    value: float | None
    reason: str = ""

    @staticmethod
    def exact(value: float | None) -> Reading:
        return Reading(MISSING if value is None else MEASURED, value)

    @staticmethod
    def typed(json: dict[str, Any] | None, scale: float = 1.0) -> Reading:
        """Converts a typed reading of shakedown."""
        if json is None:
            return Reading(MISSING, None)
        if json["basis"] == MISSING:
            return Reading(MISSING, None, json["value"])
        return Reading(json["basis"], json["value"] * scale)

    @staticmethod
    def cost(result: dict[str, Any], metric: str, scale: float = 1.0) -> Reading:
        """Returns a cost from a row of a summary."""
        return Reading.typed(result["costs"][metric]["reading"], scale)

    @staticmethod
    def restart_ms(result: dict[str, Any]) -> Reading:
        """Returns the median restart after a kill from a row of a summary."""
        (kill,) = (fault for fault in result["faults"] if fault["fault"] == "kill-all")
        return Reading.typed(kill["recovery"]["median"], 1e3)


@dataclass(frozen=True)
class Row:
    metric: str
    unit: str
    reading: Reading
    truth: float
    tolerance: float
    """The allowed error, as a share of the truth."""
    resolution: float = 0.0
    low: float | None = None
    high: float | None = None
    """The range of a control that was repeated."""

    @staticmethod
    def from_json(json: dict[str, Any]) -> Row:
        return Row(**{**json, "reading": Reading(**json["reading"])})

    def verdict(self) -> str:
        value, slack = self.reading.value, max(self.tolerance * self.truth, self.resolution)
        if value is None:
            return EXCUSES.get(self.reading.reason, "WRONG")
        low, high = min(self.truth - slack, self.low or self.truth), max(self.truth + slack, self.high or self.truth)
        if self.reading.basis == AT_LEAST:
            return "bound" if value <= high else "WRONG"
        if self.reading.basis == AT_MOST:
            return "bound" if value >= low else "WRONG"
        return "ok" if low <= value <= high else "WRONG"

    def error(self) -> float | None:
        is_comparable = self.reading.basis not in (AT_LEAST, AT_MOST) and self.truth > 0
        return self.reading.value / self.truth - 1 if self.reading.value is not None and is_comparable else None

    def cells(self) -> list[str]:
        sign = {AT_LEAST: "≥ ", AT_MOST: "≤ "}.get(self.reading.basis, "")
        reading = "not measured" if self.reading.value is None else sign + amount(self.reading.value, self.unit)
        truth = amount(self.truth, self.unit)
        if self.low is not None and self.high is not None:
            truth += f" ({amount(self.low, '')} to {amount(self.high, '')})"
        return [self.metric, reading, truth, percent(self.error()), self.verdict()]


def amount(value: float, unit: str) -> str:
    return (f"{value:,.0f} {unit}" if value >= 100 or value == 0 else f"{value:.3g} {unit}").strip()


def percent(error: float | None) -> str:
    return "" if error is None else f"{100 * error:+.0f} %"


def markdown(header: list[str], rows: list[list[str]]) -> str:
    return "\n".join("| " + " | ".join(cells) + " |" for cells in [header, ["---"] * len(header), *rows])


def each_row(cases: dict[str, list[Row]]) -> str:
    rows = [[name, *row.cells()] for name, rows in cases.items() for row in rows]
    return markdown(["case", "metric", "shakedown", "truth", "error", "verdict"], rows)


def by_metric(cases: dict[str, list[Row]]) -> str:
    """Summarizes each metric over all seeds, clients and environments."""
    metrics: dict[str, list[Row]] = defaultdict(list)
    for rows in cases.values():
        for row in rows:
            metrics[row.metric].append(row)
    lines = []
    for metric, rows in sorted(metrics.items()):
        verdicts = [row.verdict() for row in rows]
        errors = [error for row in rows if (error := row.error()) is not None]
        spread = f"{percent(min(errors))} to {percent(max(errors))}" if errors else ""
        lines.append([metric, spread, *(str(verdicts.count(verdict)) for verdict in ("ok", "bound", "no counter", "WRONG"))])
    return markdown(["metric", "error", "agree", "bound holds", "no counter", "wrong"], lines)
