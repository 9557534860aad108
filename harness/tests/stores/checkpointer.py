"""A single server with a write-ahead log, snapshots and a manifest, and switchable crash-safety mistakes.

Usage: checkpointer.py HOST DATA_DIR SNAPSHOT_INTERVAL MISTAKE...

The log is `wal/FIRST_INDEX.log`. `MANIFEST` names the current file in `snap/` and the last index that it covers.
With the mistake `none` the store is crash-safe. No other mistake shows without faults:

mistake                 mildest condition      what the store does
manifest-in-place       kill                   overwrites the manifest instead of replacing it
log-removed-early       kill                   removes the log before the manifest names the new snapshot
snapshot-removed-early  kill                   removes the old snapshot before the manifest names the new one
index-apart             kill                   replaces the snapshot before its index, so entries are replayed twice
leftover-trusted        kill                   takes a leftover `MANIFEST.tmp` for the manifest
recovery-rewrites-log   kill during recovery   drops a torn tail by rewriting the last segment in place
snapshot-error-ignored  I/O error, then kill   publishes a snapshot that it failed to write
sync-retried            I/O error, lost data   retries a failed sync of the log
snapshot-not-synced     lost data              renames the snapshot without syncing it
manifest-not-synced     lost data              renames the manifest without syncing it
ack-before-sync         lost data              acknowledges a write just before it syncs the log
torn-tail-refused       torn                   treats an incomplete last record as corruption
torn-tail-kept          torn, then kill        appends behind an incomplete record, which hides all later ones
segment-dir-not-synced  posix                  does not sync the directory after creating a segment
rename-dir-not-synced   posix                  does not sync the directory after a rename
"""

import json
import os
import socket
import sys
import threading
import zlib
from contextlib import suppress
from pathlib import Path

SEGMENT_BYTES = 64 * 1024

host, data_dir, interval, *mistakes = sys.argv[1:]
data = Path(data_dir)
wal_dir, snap_dir, manifest_path = data / "wal", data / "snap", data / "MANIFEST"


def encode(value, padding=0):
    """Returns a record: one line with a checksum and JSON."""
    payload = json.dumps(value).encode() + b" " * padding + b"\n"
    return b"%08x " % zlib.crc32(payload) + payload


def is_intact(record):
    return record.endswith(b"\n") and record[:9] == b"%08x " % zlib.crc32(record[9:])


def decode(record, path):
    if not is_intact(record):
        sys.exit(f"{path.name} is corrupt")
    return json.loads(record[9:])


def write_all(file, content):
    while content:
        content = content[file.write(content) :]


def sync(path):
    descriptor = os.open(path, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)


def read_durably(path):
    """Syncs a file and reads it. The previous process may have died before its own sync."""
    sync(path)
    return path.read_bytes()


def write_file(path, content, synced=True, ignored=()):
    with path.open("wb", buffering=0) as file:
        with suppress(*ignored):
            write_all(file, content)
        if synced:
            os.fsync(file.fileno())


def replace_file(path, content, synced, ignored=()):
    temporary = path.with_suffix(".tmp")
    write_file(temporary, content, synced, ignored)
    temporary.rename(path)
    if "rename-dir-not-synced" not in mistakes:
        sync(path.parent)


def remove_segments_through(index):
    segments = sorted(wal_dir.iterdir())
    for segment, successor in zip(segments, segments[1:]):
        if int(successor.stem) <= index + 1:
            segment.unlink()


def remove_snapshots_except(name):
    for snapshot in sorted(snap_dir.iterdir()):
        if snapshot.name != name:
            snapshot.unlink()


class Store:
    """The state and its files. After an `OSError` the process must exit."""

    def __init__(self):
        self.state, self.log = {}, None
        self.index = self.snapshot_index = self.snapshots = 0

    def recover(self):
        wal_dir.mkdir(parents=True, exist_ok=True)
        snap_dir.mkdir(exist_ok=True)
        # Nothing may be served or removed on the strength of a name that a power loss could still undo.
        for directory in (wal_dir, snap_dir, data):
            sync(directory)
        leftover = manifest_path.with_suffix(".tmp")
        if "leftover-trusted" in mistakes and leftover.exists():
            leftover.rename(manifest_path)
        leftover.unlink(missing_ok=True)

        name = None
        if manifest_path.exists():
            name, self.index = decode(read_durably(manifest_path), manifest_path)
            self.state = decode(read_durably(snap_dir / name), snap_dir / name)
            self.snapshot_index = self.index
        remove_snapshots_except(name)
        remove_segments_through(self.snapshot_index)

        segments = sorted(wal_dir.iterdir())
        for segment in segments:
            intact = self.replay(segment)
        if segments:
            self.reopen_segment(segments[-1], intact)
        else:
            self.start_segment()

    def replay(self, segment):
        """Applies the records of a segment up to the first damaged one, and returns the bytes before that."""
        if int(segment.stem) > self.index + 1:
            sys.exit(f"the log has a gap between entry {self.index} and {segment.name}")
        intact = bytearray()
        for record in read_durably(segment).splitlines(keepends=True):
            if not is_intact(record) and "torn-tail-refused" not in mistakes:
                break
            index, *entry = decode(record, segment)
            if index > self.index + 1:
                sys.exit(f"{segment.name} has a gap after entry {self.index}")
            if index > self.index:
                self.apply(*entry)
            intact += record
        return intact

    def reopen_segment(self, segment, intact):
        if "recovery-rewrites-log" in mistakes:
            write_file(segment, intact)
        elif segment.stat().st_size > len(intact) and "torn-tail-kept" not in mistakes:
            os.truncate(segment, len(intact))
            sync(segment)
        self.log = segment.open("ab", buffering=0)

    def start_segment(self):
        if self.log:
            self.log.close()
        self.log = (wal_dir / f"{self.index + 1:012}.log").open("ab", buffering=0)
        if "segment-dir-not-synced" not in mistakes:
            sync(wal_dir)

    def apply(self, operation, key, value):
        if operation == "append":
            self.state.setdefault(key, []).append(value)
        else:
            self.state[key] = value
        self.index += 1

    def append(self, entry):
        # The padding makes most records span sectors, so that a power loss can tear them.
        padding = self.index * 389 % 1200
        write_all(self.log, encode([self.index + 1, *entry], padding))

    def commit(self, entry):
        try:
            os.fsync(self.log.fileno())
        except OSError:
            if "sync-retried" not in mistakes:
                raise
            os.fsync(self.log.fileno())
        self.apply(*entry)
        if self.index - self.snapshot_index >= int(interval):
            self.checkpoint()
        elif self.log.tell() >= SEGMENT_BYTES:
            self.start_segment()

    def checkpoint(self):
        self.start_segment()
        name = "state.snap" if "index-apart" in mistakes else f"{self.index:012}.snap"
        ignored = [OSError] if "snapshot-error-ignored" in mistakes else []
        synced = "snapshot-not-synced" not in mistakes
        replace_file(snap_dir / name, encode(self.state), synced, ignored)
        if "log-removed-early" in mistakes:
            remove_segments_through(self.index)
        if "snapshot-removed-early" in mistakes:
            remove_snapshots_except(name)
        if "manifest-in-place" in mistakes:
            write_file(manifest_path, encode([name, self.index]))
            sync(data)
        else:
            synced = "manifest-not-synced" not in mistakes
            replace_file(manifest_path, encode([name, self.index]), synced)
        remove_segments_through(self.index)
        remove_snapshots_except(name)
        self.snapshot_index = self.index
        self.snapshots += 1


def evaluate(method, path, body):
    """Returns the status and value of the response, and the entry to log first, if any."""
    if path == "/status":
        counters = {"applied": store.index, "snapshots": store.snapshots}
        return 200, {"role": "leader", **counters}, None
    is_list = path.startswith("/lists/")
    if method == "GET":
        return 200, {"value": store.state.get(path, [] if is_list else None)}, None
    if "from" in body and store.state.get(path) != body["from"]:
        return 409, None, None
    return 200, None, ["append" if is_list else "write", path, body["value"]]


def execute(connection, method, path, body):
    status, value, entry = evaluate(method, path, body)
    try:
        if entry:
            store.append(entry)
        if "ack-before-sync" in mistakes:
            respond(connection, status, value)
        if entry:
            store.commit(entry)
    except OSError as error:
        os.write(2, f"stopping after a disk error: {error}\n".encode())
        os._exit(1)
    if "ack-before-sync" not in mistakes:
        respond(connection, status, value)


def respond(connection, status, value):
    body = json.dumps(value).encode()
    head = b"HTTP/1.1 %d \r\ncontent-length: %d\r\n\r\n" % (status, len(body))
    with suppress(OSError):
        connection.sendall(head + body)


def serve(connection):
    """Serves one keep-alive connection. Importing `http.server` would double the start-up time."""
    with connection, connection.makefile("rb") as stream, suppress(OSError, ValueError):
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while request := stream.readline():
            method, path, _ = request.decode().split()
            length = 0
            while header := stream.readline().strip().lower():
                if header.startswith(b"content-length:"):
                    length = int(header.partition(b":")[2])
            body = json.loads(stream.read(length)) if length else {}
            with lock:
                execute(connection, method, path, body)


store, lock = Store(), threading.Lock()
try:
    store.recover()
except OSError as error:
    sys.exit(f"cannot recover: {error}")
# `create_server` sets SO_REUSEADDR, so that a restart does not wait for old connections.
listener = socket.create_server((host, 8080))
while True:
    threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()
