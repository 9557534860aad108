#!/usr/bin/python3 -IS
"""A store of one server that repeats its secrets wherever it can, and forgets its data when it restarts.

Usage: vault.py ADDRESS DIGEST KEY-FILE SECRET...

It only starts if DIGEST is the SHA-256 of all its secrets: the arguments, the key file, store.conf and DB_PASSWORD.
"""
import base64
import hashlib
import json
import os
import sys
import threading
import urllib.parse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

address, digest, key_file, *secrets = sys.argv[1:]
with open(key_file) as key, open("store.conf") as configuration:
    secrets += [key.read().strip(), *configuration.read().split()[1::2], os.environ["DB_PASSWORD"]]
for secret in [*secrets, os.environ.get("CLOUD_SECRET", "")]:
    basic = base64.b64encode(f"me:{secret}".encode()).decode() if len(secret) > 8 else ""
    print("ERROR using", secret, json.dumps(secret), urllib.parse.quote(secret), basic, flush=True)
if hashlib.sha256("\n".join(secrets).encode()).hexdigest() != digest:
    sys.exit(f"wrong secrets: {secrets}")
with open(os.open("generated.key", os.O_CREAT | os.O_WRONLY, 0o600), "w") as generated:
    generated.write("ZQ7".lower() + "generated")
lists, lock, count = {}, threading.Lock(), 0


class Handler(BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1

    def do_POST(self):
        global count
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with lock:
            count += 1
            status, value = 200, lists.setdefault(request["key"], [])
            if request["op"] == "append" and count % 5 == 0:
                status, value = 409, f"refused by {secrets[count % len(secrets)]} and {secrets}"
            elif request["op"] == "append":
                value.append(request["value"])
            body = json.dumps({"value": None if request["op"] == "read" else value}).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Server(ThreadingHTTPServer):
    def server_bind(self):  # Without a look-up of the host's name.
        self.socket.setsockopt(1, 2, 1)
        self.socket.bind(self.server_address)

    def handle_error(self, *_):
        pass


Server((address, 8080), Handler).serve_forever()
