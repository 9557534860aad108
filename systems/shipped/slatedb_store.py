"""SlateDB as a store. Arguments: the settings `flush.ms`, `memtable.bytes`, `min-age.seconds`, `table.bytes`, `l0.tables` and `filter.keys`."""

from __future__ import annotations

import asyncio
import json
import sys
import threading
import time
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

from engine import Engine, Refused, serve

try:
    from slatedb import uniffi as slatedb
except ImportError as error:
    sys.exit(f"error: {error}. SlateDB 0.12 or newer is needed: python3 -m pip install --upgrade slatedb")

# The background work runs this often instead of every few seconds or minutes, so that a test meets it.
PERIOD = "500ms"
# Each clone and each reader makes the manifest longer, so the next one waits this long.
PAUSE_SECONDS = 0.5
# A reader's checkpoint expires at a whole second, so it may last up to a second less than this.
CHECKPOINT_SECONDS = 2

T = TypeVar("T")
thread = threading.local()


def wait(call: Coroutine[Any, Any, T]) -> T:
    if not hasattr(thread, "loop"):
        thread.loop = asyncio.new_event_loop()
    loop: asyncio.AbstractEventLoop = thread.loop
    return loop.run_until_complete(call)


def rarely(procedure: Callable[..., object]) -> Callable[..., object]:
    """Refuses a procedure while it runs, and for a pause afterwards."""
    busy = threading.Lock()

    def limited(*arguments: str) -> object:
        if not busy.acquire(blocking=False):
            raise Refused("busy: it has just run")
        try:
            return procedure(*arguments)
        finally:
            threading.Timer(PAUSE_SECONDS, busy.release).start()

    return limited


def settings(flush_ms: str, memtable_bytes: str, min_age_seconds: str, table_bytes: str, l0_tables: str, filter_keys: str) -> str:
    values = json.loads(slatedb.Settings.default().to_json_string())
    values |= {"flush_interval": f"{flush_ms}ms", "l0_sst_size_bytes": int(memtable_bytes), "manifest_poll_interval": PERIOD}
    values |= {"l0_max_ssts": int(l0_tables), "min_filter_keys": int(filter_keys)}
    compactor = values["compactor_options"]
    for options in (compactor, compactor.get("worker") or {}):
        options |= {name: PERIOD for name in options if name.endswith(("poll_interval", "commit_compacted_interval"))}
        if "max_sst_size" in options:
            options["max_sst_size"] = int(table_bytes)
    for name in ("wal_options", "manifest_options", "compactions_options"):
        values["garbage_collector_options"][name] = {"interval": PERIOD, "min_age": f"{min_age_seconds}s"}
    return json.dumps(values)


def key_range(start: bytes | None = None, end: bytes | None = None) -> slatedb.KeyRange:
    return slatedb.KeyRange(start=start, start_inclusive=True, end=end, end_inclusive=False)


def scan(db: slatedb.Db | slatedb.DbReader | slatedb.DbSnapshot, keys: slatedb.KeyRange) -> list[slatedb.KeyValue]:
    rows, found = wait(db.scan(keys)), []
    while row := wait(rows.next()):
        found.append(row)
    return found


class SlateDb(Engine):
    is_thread_safe = True

    def __init__(self) -> None:
        slatedb.init_logging(slatedb.LogLevel.ERROR, None)
        self.bucket = slatedb.ObjectStore.from_env(None)
        builder = slatedb.DbBuilder("db", self.bucket)
        builder.with_settings(slatedb.Settings.from_json_string(settings(*sys.argv[1:])))
        self.db = wait(builder.build())
        self.rare = {"clone": rarely(self.clone), "clone-range": rarely(self.clone), "read-apart": rarely(self.read_apart)}

    def get(self, key: int) -> str | None:
        value = wait(self.db.get(b"register/%d" % key))
        return None if value is None else value.decode()

    def elements(self, key: int) -> list[int]:
        return [int(row.value) for row in scan(self.db, key_range(b"list/%d/" % key, b"list/%d0" % key))]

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

    def clone(self, open_as: str, *position: str) -> None:
        """Clones the database or a range of it, and logs it if the clone is damaged or has other keys."""
        if not hasattr(slatedb, "CloneSourceSpec"):
            raise Refused("unsupported: this release cannot clone")
        keys = self.range_at(*map(int, position)) if position else None
        path, source = f"clone-{time.monotonic_ns()}", slatedb.CloneSourceSpec(path="db", checkpoint=None, projection_range=keys)
        is_created = False
        try:
            wait(slatedb.AdminBuilder(path, self.bucket).build().create_clone_builder_from_source(source).build())
            is_created = True
            clone = wait((slatedb.DbReaderBuilder if open_as == "reader" else slatedb.DbBuilder)(path, self.bucket).build())
            rows = scan(clone, key_range())
            wait(clone.shutdown())
        except (slatedb.Error, slatedb.InternalError) as error:
            # No fault of the bucket hides an object.
            if is_created and isinstance(error, slatedb.Error.Data) and "not found" in str(error):
                print(f"wrong clone: the {open_as} does not find one of its objects\n  {error}", file=sys.stderr, flush=True)
            raise Refused(f"cannot clone: {error}") from error
        if keys and (others := [row.key for row in rows if not keys.start <= row.key < keys.end]):
            print(f"wrong clone: a key is outside its range\n  {others[0]!r}, {keys}", file=sys.stderr, flush=True)

    def read_apart(self, through: str) -> None:
        """Writes a marker, and logs it if a snapshot or a reader that is opened afterwards does not see that."""
        marker = time.monotonic_ns()
        self.commit({-marker: "marker"}, [])
        opened_at = time.monotonic()
        try:
            view = wait(self.db.snapshot()) if through == "snapshot" else self.open_reader()
            rows = scan(view, key_range(b"register/%d" % -marker, b"register/."))
            if through == "reader":
                wait(view.shutdown())
        except slatedb.Error as error:
            raise Refused(f"cannot read: {error}") from error
        if through == "reader" and time.monotonic() - opened_at >= CHECKPOINT_SECONDS - 1:
            raise Refused("cannot read: the reader's checkpoint may have expired")
        if not rows:
            print(f"wrong read: a new {through} lacks a durable write", file=sys.stderr, flush=True)

    def open_reader(self) -> slatedb.DbReader:
        builder = slatedb.DbReaderBuilder("db", self.bucket)
        # Its checkpoint keeps the collector from deleting anything, so it is short-lived.
        lifetime_ms = CHECKPOINT_SECONDS * 1000
        builder.with_options(slatedb.ReaderOptions(manifest_poll_interval_ms=400, checkpoint_lifetime_ms=lifetime_ms, max_memtable_bytes=1 << 16, skip_wal_replay=False))
        return wait(builder.build())

    def range_at(self, percentile: int, count: int) -> slatedb.KeyRange:
        keys = [b"", *(row.key for row in scan(self.db, key_range())), b"\xff"]
        before = (len(keys) - 1) * percentile // 100
        return key_range(keys[before] + b"\0", keys[min(before + 1 + count, len(keys) - 1)])

    def procedures(self) -> dict[str, Callable[..., object]]:
        memtable = slatedb.FlushOptions(flush_type=slatedb.FlushType.MEM_TABLE)
        return {"flush": lambda: wait(self.db.flush_with_options(memtable)), **self.rare}


serve(SlateDb, (slatedb.Error,))
