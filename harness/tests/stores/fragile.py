#!/usr/bin/python3 -IS
"""A store of one server with lists, which does something once, at its 20th write. Usage: fragile.py ADDRESS DATA EVENT

none        nothing
crash       exits with an error of its own
no-files    opens files until it gets EMFILE, and exits at that
full-disk   writes to /dev/full, and exits at the ENOSPC
forgets     the same, and has lost its lists after the restart
alarm       logs that its checksums differ
"""
import json
import os
import resource
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

address, data, event = sys.argv[1:4]
lists, lock, writes = {}, threading.Lock(), 0
os.makedirs(data, exist_ok=True)
log = open(os.path.join(data, "log"), "a+", buffering=1)  # noqa: SIM115
log.seek(0)
for line in log:
    key, value = json.loads(line)
    writes += 1
    if event != "forgets":
        lists.setdefault(key, []).append(value)
print("file limit", resource.getrlimit(resource.RLIMIT_NOFILE)[0], flush=True)


def misbehave():
    if event == "crash":
        raise OSError("the index is out of range")
    while event == "no-files":
        os.dup(0)
    if event in ("full-disk", "forgets"):
        os.write(os.open("/dev/full", os.O_WRONLY), b"log")
    if event == "alarm":
        print("checksum mismatch in the log", flush=True)


class Handler(BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1

    def do_POST(self):
        global writes
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with lock:
            if "value" in request:
                lists.setdefault(request["key"], []).append(request["value"])
                print(json.dumps([request["key"], request["value"]]), file=log)
                writes += 1
                try:
                    if writes == 20:
                        misbehave()
                except OSError as error:
                    print("panic:", error, flush=True)
                    os._exit(1)
            body = json.dumps({"value": lists.get(request["key"])}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Server(ThreadingHTTPServer):
    request_queue_size = 128

    def server_bind(self):  # Without a look-up of the host's name.
        self.socket.setsockopt(1, 2, 1)
        self.socket.bind(self.server_address)

    def handle_error(self, *_):
        pass


Server((address, 8080), Handler).serve_forever()
