"""DuckDB as a store. Arguments: the database file, and the bytes of WAL between two checkpoints."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable

from engine import Engine, serve

try:
    import duckdb
except ImportError:
    sys.exit("error: DuckDB is not installed; run `python3 -m pip install duckdb`")


class Duckdb(Engine):
    """Values are written as literals, because binding a parameter tries to import pandas each time."""

    def __init__(self) -> None:
        config = {"checkpoint_threshold": f"{sys.argv[2]}B", "threads": "1"}
        if not duckdb.__version__.startswith("0.8."):  # That release has no such setting.
            config["autoinstall_known_extensions"] = "false"
        self.db = duckdb.connect(sys.argv[1], config=config)
        self.db.execute("CREATE TABLE IF NOT EXISTS registers (key BIGINT PRIMARY KEY, value TEXT)")
        self.db.execute("CREATE TABLE IF NOT EXISTS lists (position BIGINT, key BIGINT, element BIGINT)")

    def get(self, key: int) -> str | None:
        rows = self.db.execute(f"SELECT value FROM registers WHERE key = {key:d}").fetchall()
        return rows[0][0] if rows else None

    def elements(self, key: int) -> list[int]:
        rows = self.db.execute(f"SELECT element FROM lists WHERE key = {key:d} ORDER BY position").fetchall()
        return [element for (element,) in rows]

    def commit(self, writes: dict[int, str], appends: list[tuple[int, int]]) -> None:
        quoted = {key: value.replace("'", "''") for key, value in writes.items()}
        statements = [f"INSERT OR REPLACE INTO registers VALUES ({key:d}, '{value}')" for key, value in quoted.items()]
        for position, (key, element) in enumerate(appends, time.time_ns()):
            statements.append(f"INSERT INTO lists VALUES ({position}, {key:d}, {element:d})")
        self.db.execute("; ".join(["BEGIN", *statements, "COMMIT"]))

    def procedures(self) -> dict[str, Callable[..., object]]:
        return {"checkpoint": lambda: self.db.execute("CHECKPOINT").fetchall()}


serve(Duckdb, (duckdb.Error,))
