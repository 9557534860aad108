"""A single server with the line protocol of the client programs that `shakedown system new` writes.

With --sync=never it is also slow: it serves about 20 requests a second.
"""

import json
import socketserver
import sys
import threading
import time
from pathlib import Path

flags = dict(flag[2:].split("=", 1) for flag in sys.argv[1:])
file, lock = Path(flags["data"], "state"), threading.Lock()
state = json.loads(file.read_text()) if file.exists() else {}


def perform(command, key=None, *values):
    values = [json.loads(value) for value in values]
    if command == "STATUS":
        return {"role": "leader", "term": 1}
    if flags["sync"] == "never":
        time.sleep(0.05)
    if command == "GET":
        return state.get(key)
    if command == "CAS" and state.get(key) != values[0]:
        return False
    state[key] = state.get(key, []) + values if command == "APPEND" else values[-1]
    file.with_suffix(".tmp").write_text(json.dumps(state))
    file.with_suffix(".tmp").rename(file)
    return True


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            with lock:
                response = perform(*line.decode().split())
            self.wfile.write(json.dumps(response).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address, request_queue_size = True, 64


host, port = flags["listen"].split(":")
Server((host, int(port)), Handler).serve_forever()
