"""A library that syncs its log on a timer, with bugs that can be planted. Arguments: the data directory and the bug."""

import json
import os
import select
import sys
import time
import zlib

DATA, BUG = sys.argv[1:3]
SYNC_EVERY_S = 2.5 if BUG == "late-sync" else 0.2


class Log:
    def __init__(self):
        self.file = os.open(f"{DATA}/log", os.O_RDWR | os.O_CREAT | os.O_APPEND)
        self.records, self.synced_at = [], 0
        end = position = 0
        with open(f"{DATA}/log", "rb") as file:
            for line in file:
                position += len(line)
                checksum, _, body = line.partition(b" ")
                if checksum == b"%d" % zlib.crc32(body):
                    self.records.append(json.loads(body))
                    end = position
                elif BUG != "skips-damage":
                    break
        os.ftruncate(self.file, end)
        if BUG == "hides-tail":
            # What follows the last sync marker is not replayed, but stays in the file.
            while self.records and self.records[-1]:
                self.records.pop()
        self.sync()
        os.fsync(os.open(DATA, os.O_RDONLY))

    def write(self, record):
        body = json.dumps(record).encode() + b"\n"
        os.write(self.file, b"%d %s" % (zlib.crc32(body), body))

    def sync(self):
        self.write([])
        os.fsync(self.file)
        self.synced_at = time.monotonic()


def apply(record):
    for kind, key, value in record:
        if kind == "w":
            state[key] = value
        else:
            state.setdefault(key, []).append(value)


def commit(steps):
    """Logs the steps with an index entry for each, which no read uses."""
    index = [["append", "index", 1] for step in steps if step[0] == "append"]
    records = {"splits-batch": [steps[:1] + index[:1], steps[1:] + index[1:]], "splits-index": [steps, index]}.get(BUG, [steps + index])
    for record in filter(None, records):
        log.write(record)
        apply(record)


def perform(f, key, value):
    if f in ("read", "list"):
        return state.get(key)
    if f == "check":
        indexed = len(state.get("index", []))
        missing = sum(len(each) for each in state.values() if isinstance(each, list)) - 2 * indexed
        return f"{missing} missing from the index" if missing else "ok"
    if f in ("write", "append", "txn"):
        commit(value if f == "txn" else [["w" if f == "write" else f, key, value]])
    if f == "sync" or time.monotonic() - log.synced_at > SYNC_EVERY_S:
        log.sync()
    return value


def requests():
    """Yields each request, and syncs when none arrives in time."""
    pending = b""
    while True:
        if not select.select([0], [], [], max(0, log.synced_at + SYNC_EVERY_S - time.monotonic()))[0]:
            log.sync()
            continue
        *lines, pending = (pending + (os.read(0, 1 << 16) or sys.exit())).split(b"\n")
        yield from map(json.loads, lines)


try:
    log, state = Log(), {}
    for recovered in log.records:
        apply(recovered)
    for request in requests():
        result = perform(request["f"], request.get("key"), request["value"])
        print(json.dumps({"id": request["id"], "type": "ok", "value": result}), flush=True)
except OSError as error:
    sys.exit(f"error: {error}")
