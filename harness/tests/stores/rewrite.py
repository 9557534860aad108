"""A single server that keeps lists in one file, and replaces that file at every write.

Usage: rewrite.py HOST DATA_DIR MISTAKE, where MISTAKE is `none`, `unlink-first` (remove the old file
before the rename), `ignore-errors` (acknowledge a write that could not be saved) or
`no-directory-sync` (do not sync the directory after the rename).
"""

import json
import os
import sys
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

host, data_dir, mistake = sys.argv[1:]
data, lock = Path(data_dir), threading.Lock()
state = data / "state.json"


def load():
    return json.loads(state.read_text()) if state.exists() else {}


def save(lists):
    descriptor, temporary = tempfile.mkstemp(suffix=".new", dir=data)
    with os.fdopen(descriptor, "w") as file:
        json.dump(lists, file)
        file.flush()
        os.fsync(descriptor)
    if mistake == "unlink-first":
        state.unlink(missing_ok=True)
    Path(temporary).rename(state)
    if mistake != "no-directory-sync":
        directory = os.open(data, os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)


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
            self.respond(load().get(self.path, []))

    def do_POST(self):
        value = json.loads(self.rfile.read(int(self.headers["content-length"])))["value"]
        with lock:
            lists = load()
            lists.setdefault(self.path, []).append(value)
            try:
                save(lists)
            except OSError:
                if mistake != "ignore-errors":
                    os._exit(1)
        self.respond(None)

    def log_message(self, *_):
        pass


# Recovery: remove what an interrupted write has left.
for leftover in data.glob("*.new"):
    leftover.unlink()
ThreadingHTTPServer((host, 8080), Handler).serve_forever()
