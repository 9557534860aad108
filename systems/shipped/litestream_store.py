"""SQLite as a store that Litestream restores and replicates. The arguments are those of `sqlite_store.py`."""

from __future__ import annotations

import contextlib
import json
import os
import queue
import socket
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable

from engine import Refused, respond, serve, stop
from sqlite_store import Sqlite

DATABASE = sys.argv[1]
CONFIG = ["-config", "litestream.yml"]
SOCKET = "litestream.sock"
NATS_PORT = 4222
RETRY_SECONDS = 0.05

unconfirmed: queue.SimpleQueue[dict[str, object]] = queue.SimpleQueue()


def await_upload() -> None:
    """Returns when Litestream has confirmed that all commits are in the bucket. This is the request of `litestream sync -wait`."""
    body = json.dumps({"path": DATABASE, "wait": True, "timeout": 30})
    while True:
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as control:
            control.connect(SOCKET)
            control.sendall(f"POST /sync HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
            response = control.makefile().read()
            if response.split()[1:2] == ["200"]:
                return
            print("sync failed:", response.rpartition("\n\n")[2].strip(), file=sys.stderr, flush=True)
        time.sleep(RETRY_SECONDS)


def confirm() -> None:
    """Sends the responses in groups. Reads wait too, since they may have seen a commit that is not uploaded yet."""
    while True:
        group = [unconfirmed.get()]
        group += [unconfirmed.get() for _ in range(unconfirmed.qsize())]
        await_upload()
        for response in group:
            respond(response)


def litestream(*arguments: str) -> int:
    return subprocess.call([os.environ.get("EXECUTABLE", "litestream"), *arguments], stdin=subprocess.DEVNULL, stdout=sys.stderr)


def start_nats() -> None:
    """Starts NATS and waits until it accepts clients. A new installation also creates the bucket, as `nats object add` does."""
    command = ["nats-server", "-c", "nats.conf"]
    threading.Thread(target=lambda: stop(f"nats-server exited with {subprocess.call(command, stdin=subprocess.DEVNULL)}"), daemon=True).start()
    while True:
        with contextlib.suppress(ConnectionRefusedError), socket.create_connection((os.environ["ADDRESS"], NATS_PORT)) as server:
            if not os.path.exists(DATABASE):
                create_bucket(server)
            return
        time.sleep(RETRY_SECONDS)


def create_bucket(server: socket.socket) -> None:
    stream = json.dumps({"name": "OBJ_db", "subjects": ["$O.db.C.>", "$O.db.M.>"], "discard": "new", "allow_rollup_hdrs": True, "allow_direct": True})
    server.sendall(f"CONNECT {{}}\r\nSUB created 1\r\nPUB $JS.API.STREAM.CREATE.OBJ_db created {len(stream)}\r\n{stream}\r\n".encode())
    response = next((json.loads(line) for line in server.makefile() if line.startswith("{")), {"error": "no response"})
    if "error" in response:
        stop(f"cannot create the bucket: {response['error']}")


class Replicated(Sqlite):
    def procedures(self) -> dict[str, Callable[..., object]]:
        return super().procedures() | {"restore-copy": restore_copy}


def restore_copy() -> None:
    """Restores a copy beside the running database, and logs it if the restore succeeds and the copy is damaged."""
    with tempfile.TemporaryDirectory(dir=".") as directory:
        copy = os.path.abspath(f"{directory}/copy")
        # A compaction may delete a file that the restore has listed.
        if litestream("restore", *CONFIG, "-o", copy, DATABASE):
            raise Refused("cannot restore")
        with contextlib.closing(sqlite3.connect(copy)) as database:
            try:
                [(result,)] = database.execute("PRAGMA integrity_check(1)")
            except sqlite3.DatabaseError as error:
                result = str(error)
    if result != "ok":
        print(f"wrong restore: the copy is damaged\n  {result}", file=sys.stderr, flush=True)


def open_store() -> Sqlite:
    if os.environ["REPLICA"] == "nats":
        start_nats()
    if not os.path.exists(DATABASE) and litestream("restore", *CONFIG, "-if-replica-exists", DATABASE):
        stop("litestream restore failed")
    with contextlib.suppress(FileNotFoundError):
        os.unlink(SOCKET)
    store = Replicated()
    threading.Thread(target=lambda: stop(f"litestream exited with {litestream('replicate', *CONFIG)}"), daemon=True).start()
    threading.Thread(target=confirm, daemon=True).start()
    await_upload()
    return store


serve(open_store, (sqlite3.Error, OSError), unconfirmed.put if os.environ["ACKNOWLEDGE"] == "uploaded" else respond)
