"""A key-value server on PySyncObj. Arguments: ADDRESS DATA HOST:PORT,... ENTRIES-BETWEEN-SNAPSHOTS

A request is `POST /OPERATION/KEY/OLD`, with the value as its body. Status 409 means that it did not take effect and never will, and
504 that its outcome is unknown. Reads go through the log, except those that begin with `own-`.
"""

import hashlib
import json
import logging
import sys
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import Any
from urllib.parse import unquote

from pysyncobj import (
    FAIL_REASON,
    SyncObj,
    SyncObjConf,
    SyncObjConsumer,
    SyncObjException,
    replicated,
)

# After LEADER_CHANGED or a timeout, a command may still take effect.
REFUSALS = (FAIL_REASON.QUEUE_FULL, FAIL_REASON.MISSING_LEADER, FAIL_REASON.NOT_LEADER, FAIL_REASON.DISCARDED)
Response = tuple[int, Any]
received = 0


class Store(SyncObjConsumer):  # type: ignore[misc]
    def __init__(self) -> None:
        super().__init__()
        self.values: dict[str, Any] = {}

    def _deserialize(self, state: object) -> None:
        global received
        # A server knows no leader yet when it loads its own dump.
        received += self._syncObj._getLeader() is not None
        super()._deserialize(state)

    def read(self, operation: str, key: str) -> Response:
        if operation == "digest":
            return 200, hashlib.sha256(json.dumps(self.values.copy(), sort_keys=True).encode()).hexdigest()
        return 200, list(self.values.get(key, [])) if operation == "list" else self.values.get(key)

    @replicated  # type: ignore[untyped-decorator]
    def apply(self, operation: str, key: str, old: str, value: str) -> Response:
        if operation in ("read", "list"):
            return self.read(operation, key)
        if operation == "append":
            self.values.setdefault(key, []).append(value)
        elif operation == "delete":
            self.values.pop(key, None)
        elif operation == "write" or self.values.get(key) == old:
            self.values[key] = value
        else:
            return 409, None
        return 200, None


def status() -> dict[str, Any]:
    log = raft._SyncObj__raftLog[:]  # No public method returns the bounds of the log.
    return {
        "leads": raft._isLeader(),
        "term": raft.raftCurrentTerm,
        "commit": raft.raftCommitIndex,
        "applied": raft.raftLastApplied,
        "first": log[0][1],
        "last": log[-1][1],
        "received": received,
    }


def serve(operation: str, key: str, old: str, value: str) -> Response:
    if operation == "status":
        return 200, status()
    if operation == "snapshot":
        raft.forceLogCompaction()
        return 200, None
    if operation.startswith("own-"):
        return store.read(operation.removeprefix("own-"), key)
    try:
        return store.apply(operation, key, old, value, sync=True, timeout=2)
    except SyncObjException as error:
        return 409 if error.errorCode in REFUSALS else 504, str(error.errorCode)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self) -> None:
        operation, key, old = map(unquote, (self.path + "//").split("/")[1:4])
        code, result = serve(operation, key, old, self.rfile.read(int(self.headers.get("Content-Length", 0))).decode())
        body = json.dumps(result).encode()
        self.wfile.write(b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s" % (code, len(body), body))


class Server(ThreadingTCPServer):
    request_queue_size = 256
    allow_reuse_address = True
    daemon_threads = True

    def handle_error(self, *_: object) -> None:
        logging.getLogger("http").debug("the client has left")


address, data, peers, entries = sys.argv[1:]
logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
store = Store()
config = SyncObjConf(
    journalFile=data + "/journal",
    fullDumpFile=data + "/dump",
    logCompactionMinEntries=int(entries),
    commandsWaitLeader=False,
    autoTickPeriod=0.01,
    appendEntriesPeriod=0.02,
    connectionRetryTime=0.5,
    bindAddress=address + ":9000",
)
raft = SyncObj(address + ":9000", peers.split(","), consumers=[store], conf=config)
Server((address, 8080), Handler).serve_forever()
