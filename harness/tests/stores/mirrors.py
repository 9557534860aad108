"""Servers that share one file of lists, and report a further state that may be wrong. Arguments: address, directory, number, state."""

import json
import signal
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

LOG = Path(sys.argv[2]) / "appends"
NUMBER = int(sys.argv[3])
STATES = {
    "same": lambda: 1,
    "busy": lambda: 1,
    "hangs-once": lambda: 1,
    "different": lambda: NUMBER // 3,
    "poisoned": lambda: NUMBER // 3 if LOG.with_name("poison").exists() else 0,
    "missing": lambda: None,
    "changing": lambda: {"uptime": time.monotonic()},
    "on-one": lambda: 1 if NUMBER == 1 else None,
    "on-two": lambda: 1 if NUMBER <= 2 else None,
}


class Mirror(BaseHTTPRequestHandler):
    def reply(self, value):
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(json.dumps(value).encode())

    def do_DELETE(self):
        """Loses the last appends, and responds with the status in the path."""
        LOG.write_text("".join(LOG.read_text().splitlines(keepends=True)[:-5]))
        self.send_error(int(self.path[1:]))

    def do_POST(self):
        with LOG.open("a") as log:
            log.write(self.path + "\n")
        self.reply(None)

    def do_GET(self):
        if self.path == "/state":
            self.reply({"state": STATES[sys.argv[4]](), "leads": NUMBER == 1})
        elif self.path.startswith("/touch/"):
            LOG.with_name(self.path.rpartition("/")[2]).touch()
            self.reply(None)
        elif self.path.startswith("/lists/"):
            appends = [line.rpartition("/") for line in LOG.read_text().split("\n")[:-1]]
            self.reply([int(value) for path, _, value in appends if path == self.path])
        else:
            self.send_error(404)


if sys.argv[4] == "busy":
    signal.signal(signal.SIGTERM, lambda *_: signal.signal(signal.SIGTERM, signal.SIG_DFL))
with LOG.with_name(f"starts-{NUMBER}").open("a") as starts:
    is_second_start = starts.tell() == 1
    starts.write(".")
if sys.argv[4] == "hangs-once" and is_second_start:
    signal.pause()
LOG.touch()
ThreadingHTTPServer((sys.argv[1], 8080), Mirror).serve_forever()
