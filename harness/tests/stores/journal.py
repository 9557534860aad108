"""A single server that keeps lists in a journal file, and handles fsync in one of several ways.

Usage: journal.py HOST DATA_DIR JOURNAL_DIR MODE, where MODE is `stop` (exit if fsync fails, which is
correct), `retry` (call fsync until it succeeds) or `never` (never call fsync).
"""

import json
import os
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

host, data_dir, journal_dir, mode = sys.argv[1:]
data, path = Path(data_dir), Path(journal_dir, "journal")
lists, lock = {}, threading.Lock()

# Like ZooKeeper's `myid`: written once, never synced, and needed at every start.
if not (data / "id").exists():
    (data / "id").write_text("1")
assert (data / "id").read_text() == "1"
(data / "server.pid").write_text(str(os.getpid()))
diagnostics = (data / "server.log").open("a", buffering=1)

journal = path.open("ab+", buffering=0)
journal.seek(0)
# A power loss leaves zeros in place of data that never reached the disk.
for line in journal.read().replace(b"\0", b"").splitlines():
    key, value = json.loads(line)
    lists.setdefault(key, []).append(value)


def sync():
    while mode != "never":
        try:
            os.fsync(journal.fileno())
        except OSError:
            if mode == "stop":
                os._exit(1)
            time.sleep(0.05)
        else:
            return


class Handler(BaseHTTPRequestHandler):
    def respond(self, value):
        body = json.dumps(value).encode()
        self.send_response(200)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        if self.path == "/status":
            self.respond({"role": "leader"})
            return
        with lock:
            self.respond(lists.get(self.path, []))

    def do_POST(self):
        value = json.loads(self.rfile.read(int(self.headers["content-length"])))["value"]
        with lock:
            journal.write(json.dumps([self.path, value]).encode() + b"\n")
            sync()
            lists.setdefault(self.path, []).append(value)
            diagnostics.write(f"appended to {self.path}\n")
        self.respond(None)

    def log_message(self, *_):
        pass


sync()
ThreadingHTTPServer((host, 8080), Handler).serve_forever()
