"""A store in memory whose writes compare a version. Argument: its address.

Without arguments, it is a client program that only deletes.
"""

import json
import sys
import threading
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

LOCK = threading.Lock()
ENTRIES = {}


class Store(BaseHTTPRequestHandler):
    def reply(self, status, body):
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def do_GET(self):
        with LOCK:
            version, value = ENTRIES.get(self.path, (0, None))
        if value is None:
            return self.reply(404, {"error": "absent"})
        return self.reply(200, {"version": version, "value": value})

    def do_PUT(self):
        key, _, expected = self.path.partition("?version=")
        value = self.rfile.read(int(self.headers["content-length"])).decode()
        self.change(key, value, expected)

    def do_DELETE(self):
        self.change(self.path, None, "")

    def change(self, key, value, expected):
        with LOCK:
            version, _ = ENTRIES.get(key, (0, None))
            is_current = expected in ("", str(version))
            if is_current:
                ENTRIES[key] = (version + 1, value)
        self.reply(200 if is_current else 409, {})


if len(sys.argv) > 1:
    ThreadingHTTPServer((sys.argv[1], 8080), Store).serve_forever()
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
for line in sys.stdin:
    request = json.loads(line)
    opener.open(urllib.request.Request(f"http://{request['address']}/{request['key']}", method="DELETE")).close()
    print(json.dumps({"id": request["id"], "type": "ok"}), flush=True)
