"""SlateDB as a store. Arguments: the settings `flush.ms`, `memtable.bytes` and `min-age.seconds`."""

from __future__ import annotations

import asyncio
import json
import sys
import time
from collections.abc import Callable

from engine import Engine, serve
from slatedb import uniffi as slatedb

# The background work runs this often instead of every few seconds or minutes, so that a test meets it.
PERIOD = "500ms"

wait = asyncio.new_event_loop().run_until_complete


def settings(flush_ms: str, memtable_bytes: str, min_age_seconds: str) -> str:
    values = json.loads(slatedb.Settings.default().to_json_string())
    values |= {"flush_interval": f"{flush_ms}ms", "l0_sst_size_bytes": int(memtable_bytes), "manifest_poll_interval": PERIOD}
    compactor = values["compactor_options"]
    for options in (compactor, compactor.get("worker") or {}):
        options |= {name: PERIOD for name in options if name.endswith(("poll_interval", "commit_compacted_interval"))}
    for name in ("wal_options", "manifest_options"):
        values["garbage_collector_options"][name] = {"interval": PERIOD, "min_age": f"{min_age_seconds}s"}
    return json.dumps(values)


class SlateDb(Engine):
    def __init__(self) -> None:
        builder = slatedb.DbBuilder("db", slatedb.ObjectStore.from_env(None))
        builder.with_settings(slatedb.Settings.from_json_string(settings(*sys.argv[1:])))
        self.db = wait(builder.build())

    def get(self, key: int) -> str | None:
        value = wait(self.db.get(b"register/%d" % key))
        return None if value is None else value.decode()

    def elements(self, key: int) -> list[int]:
        keys = slatedb.KeyRange(start=b"list/%d/" % key, start_inclusive=True, end=b"list/%d0" % key, end_inclusive=False)
        rows, elements = wait(self.db.scan(keys)), []
        while row := wait(rows.next()):
            elements.append(int(row.value))
        return elements

    def commit(self, writes: dict[int, str], appends: list[tuple[int, int]]) -> None:
        batch = slatedb.WriteBatch()
        for key, value in writes.items():
            batch.put(b"register/%d" % key, value.encode())
        for key, element in appends:
            batch.put(b"list/%d/%020d" % (key, time.monotonic_ns()), b"%d" % element)
        written = wait(self.db.write(batch))
        # In older releases, the write has waited already.
        if hasattr(written, "await_durable"):
            wait(written.await_durable())

    def procedures(self) -> dict[str, Callable[..., object]]:
        memtable = slatedb.FlushOptions(flush_type=slatedb.FlushType.MEM_TABLE)
        return {"flush": lambda: wait(self.db.flush_with_options(memtable))}


serve(SlateDb, (slatedb.Error,))
