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
import threading
import time

from engine import respond, serve, stop
from sqlite_store import Sqlite

DATABASE = sys.argv[1]
CONFIG = ["-config", "litestream.yml"]
SOCKET = "litestream.sock"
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
    return subprocess.call(["litestream", *arguments], stdin=subprocess.DEVNULL, stdout=sys.stderr)


def open_store() -> Sqlite:
    if not os.path.exists(DATABASE) and litestream("restore", *CONFIG, "-if-replica-exists", DATABASE):
        stop("litestream restore failed")
    with contextlib.suppress(FileNotFoundError):
        os.unlink(SOCKET)
    store = Sqlite()
    threading.Thread(target=lambda: stop(f"litestream exited with {litestream('replicate', *CONFIG)}"), daemon=True).start()
    threading.Thread(target=confirm, daemon=True).start()
    await_upload()
    return store


serve(open_store, (sqlite3.Error, OSError), unconfirmed.put if os.environ["ACKNOWLEDGE"] == "uploaded" else respond)
