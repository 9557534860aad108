"""SQLite as a store. Arguments: the database file, and pragmas."""

from __future__ import annotations

import os
import sqlite3
import sys
from collections.abc import Callable

from engine import Engine, Refused, serve


class Sqlite(Engine):
    def __init__(self) -> None:
        if os.environ["SYNC_AT_START"] == "true" and os.path.exists(wal := f"{sys.argv[1]}-wal"):
            with open(wal, "rb") as file:
                os.fsync(file)
        self.db = sqlite3.connect(sys.argv[1])
        for pragma in sys.argv[2:]:
            self.db.execute(f"PRAGMA {pragma}").fetchall()
        self.db.executescript("""
            CREATE TABLE IF NOT EXISTS registers (key INT PRIMARY KEY, value TEXT);
            CREATE TABLE IF NOT EXISTS lists (position INTEGER PRIMARY KEY, key INT, element INT);
            CREATE INDEX IF NOT EXISTS lists_by_key ON lists (key);
        """)

    def get(self, key: int) -> str | None:
        rows = self.db.execute("SELECT value FROM registers WHERE key = ?", [key]).fetchall()
        return rows[0][0] if rows else None

    def elements(self, key: int) -> list[int]:
        return [element for (element,) in self.db.execute("SELECT element FROM lists WHERE key = ? ORDER BY position", [key])]

    def commit(self, writes: dict[int, str], appends: list[tuple[int, int]]) -> None:
        with self.db:
            self.db.executemany("INSERT OR REPLACE INTO registers VALUES (?, ?)", writes.items())
            self.db.executemany("INSERT INTO lists (key, element) VALUES (?, ?)", appends)

    def procedures(self) -> dict[str, Callable[..., object]]:
        return {"sql": self.sql, "checkpoint": self.checkpoint, "check": self.check}

    def sql(self, statement: str, *parameters: str) -> None:
        self.db.execute(statement, parameters).fetchall()

    def checkpoint(self) -> None:
        [(is_busy, wal_frames, _)] = self.db.execute("PRAGMA wal_checkpoint(FULL)").fetchall()
        if is_busy:
            raise Refused("busy")
        if wal_frames < 0:  # With a rollback journal, the next transaction makes a commit durable.
            [(version,)] = self.db.execute("PRAGMA user_version").fetchall()
            self.db.execute(f"PRAGMA user_version = {version + 1}")

    def check(self) -> str:
        try:
            return "; ".join(line for (line,) in self.db.execute("PRAGMA integrity_check(5)"))
        except sqlite3.OperationalError:
            raise  # An I/O error is no damage.
        except sqlite3.DatabaseError as error:
            return str(error)


if __name__ == "__main__":
    serve(Sqlite, (sqlite3.Error, OSError))
