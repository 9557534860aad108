"""A server that ignores writes, and responds to every read with 424242.

Usage: liar.py HOST LEADER_HOST
"""

import json
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

host, leader = sys.argv[1:]
BODY = json.dumps({"value": 424242, "leads": host == leader}).encode()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_GET(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        self.send_response(200)
        self.send_header("content-length", str(len(BODY)))
        self.end_headers()
        self.wfile.write(BODY)

    do_PUT = do_GET

    def log_message(self, *_):
        pass


ThreadingHTTPServer((host, 8080), Handler).serve_forever()
