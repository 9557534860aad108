"""RocksDB as a store, through the C API of its shared library.

Arguments: the library, the data directory, `true` if each write is synced, and an options string.
To restore a backup: the library, the data directory, `restore`, and the directory of the backup.
"""

from __future__ import annotations

import os
import shutil
import struct
import sys
import time
from collections.abc import Callable, Iterator
from ctypes import CDLL, byref, c_char_p, c_size_t, c_uint8, c_void_p, string_at
from pathlib import Path
from typing import Any

from engine import Engine, Refused, serve

LIBRARY, DATA = sys.argv[1:3]
# Lists the files that make up a backup, including those that earlier backups hold.
FILE_LIST = "files.txt"


class RocksdbError(Exception):
    pass


def find_library() -> Path:
    """Returns the given file, or the library below the given installation prefix or /usr."""
    prefix = Path(LIBRARY or "/usr")
    found = (path for pattern in ("lib*", "lib/*-linux-*", "local/lib") for path in prefix.glob(f"{pattern}/librocksdb.so*"))
    return next(found, Path(LIBRARY or "librocksdb.so"))


def load_library() -> CDLL:
    library = find_library()
    try:
        # A build with jemalloc would otherwise take `new` from that, but `free` from the C library that Python has loaded.
        for runtime in library.parent.glob("libstdc++.so.6") if library.is_absolute() else ():
            CDLL(str(runtime), os.RTLD_GLOBAL)
        return CDLL(str(library))
    except OSError as error:
        sys.exit(f"error: cannot load RocksDB: {error}. Install librocksdb-dev, or pass --set library=FILE")


API = load_library()


def call(name: str, *arguments: object, result: Any = c_void_p) -> Any:
    """Calls a function of the C API. Integers, which include pointers, are passed as machine words."""
    function = getattr(API, f"rocksdb_{name}")
    function.restype = result
    return function(*(c_size_t(each) if isinstance(each, int) else each for each in arguments))


def checked(name: str, *arguments: object) -> Any:
    """Calls a function whose last parameter receives an error."""
    error = c_char_p()
    result = call(name, *arguments, byref(error))
    if error.value:
        raise RocksdbError(error.value.decode(errors="replace"))
    return result


class Rocksdb(Engine):
    def __init__(self) -> None:
        self.options, self.reading, self.writing = (call(f"{kind}options_create") for kind in ("", "read", "write"))
        checked("get_options_from_string", call("options_create"), f"create_if_missing=true;{sys.argv[4]}".encode(), self.options)
        call("writeoptions_set_sync", self.writing, sys.argv[3] == "true")
        self.db = checked("open", self.options, DATA.encode())

    def scan(self, prefix: bytes) -> Iterator[bytes]:
        cursor, length = call("create_iterator", self.db, self.reading), c_size_t()
        try:
            call("iter_seek", cursor, prefix, len(prefix))
            while call("iter_valid", cursor, result=c_uint8):
                if not string_at(call("iter_key", cursor, byref(length)), length.value).startswith(prefix):
                    break
                yield string_at(call("iter_value", cursor, byref(length)), length.value)
                call("iter_next", cursor)
            checked("iter_get_error", cursor)
        finally:
            call("iter_destroy", cursor)

    def get(self, key: int) -> str | None:
        name, length = struct.pack(">cq", b"r", key), c_size_t()
        found = checked("get", self.db, self.reading, name, len(name), byref(length))
        value = string_at(found, length.value).decode() if found else None
        call("free", found)
        return value

    def elements(self, key: int) -> list[int]:
        return [int(element) for element in self.scan(struct.pack(">cq", b"l", key))]

    def commit(self, writes: dict[int, str], appends: list[tuple[int, int]]) -> None:
        records = {struct.pack(">cq", b"r", key): value.encode() for key, value in writes.items()}
        for position, (key, element) in enumerate(appends, time.time_ns()):
            records[struct.pack(">cqq", b"l", key, position)] = b"%d" % element
        batch = call("writebatch_create")
        try:
            for name, value in records.items():
                call("writebatch_put", batch, name, len(name), value, len(value))
            checked("write", self.db, self.writing, batch)
        finally:
            call("writebatch_destroy", batch)

    def procedures(self) -> dict[str, Callable[..., object]]:
        return {"sync": self.sync, "check": self.check, "compact": self.compact, "back-up": self.back_up}

    def sync(self) -> None:
        checked("flush_wal", self.db, True)

    def compact(self) -> None:
        call("compact_range", self.db, None, 0, None, 0)

    def check(self) -> str:
        """Reads everything, which verifies the checksums of the blocks."""
        try:
            sum(map(len, self.scan(b"")))
        except RocksdbError as error:
            if str(error).startswith("Corruption"):
                return str(error)
            raise
        return "ok"

    def back_up(self, method: str, staging: str, backup: str, base: str = "") -> None:
        """Writes a backup to `staging`, and copies it to `backup` without the table files that `base` already has."""
        if method == "checkpoint" or not base:
            for leftover in (staging, f"{staging}.tmp"):
                shutil.rmtree(leftover, ignore_errors=True)
        try:
            if method == "checkpoint":
                checkpoint = checked("checkpoint_object_create", self.db)
                checked("checkpoint_create", checkpoint, staging.encode(), 0)
                call("checkpoint_object_destroy", checkpoint)
            else:
                backups = checked("backup_engine_open", self.options, staging.encode())
                checked("backup_engine_create_new_backup", backups, self.db)
                checked("backup_engine_purge_old_backups", backups, 1)
                call("backup_engine_close", backups)
            files = [str(path.relative_to(staging)) for path in Path(staging).rglob("*") if path.is_file()]
            held = Path(base, FILE_LIST).read_text().split() if base else []
            copy([file for file in files if not (file.endswith(".sst") and file in held)], staging, backup)
            Path(backup, FILE_LIST).write_text("\n".join(files))
        except OSError as error:
            raise Refused(str(error)) from error


def copy(files: list[str], source: str, target: str) -> None:
    for file in files:
        Path(target, file).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(Path(source, file), Path(target, file))


def restore(backup: str) -> None:
    files = Path(backup, FILE_LIST).read_text().split()
    if "CURRENT" in files:
        copy(files, backup, DATA)
    else:
        backups = checked("backup_engine_open", call("options_create"), backup.encode())
        checked("backup_engine_restore_db_from_latest_backup", backups, DATA.encode(), DATA.encode(), call("restore_options_create"))
    for path in [*Path(DATA).iterdir(), Path(DATA)]:
        os.fsync(os.open(path, os.O_RDONLY))


if sys.argv[3] == "restore":
    restore(sys.argv[4])
else:
    serve(Rocksdb, (RocksdbError,))
