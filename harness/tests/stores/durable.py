"""A single server with a log, and several right and wrong ways to make it durable.

Usage: durable.py HOST DATA_DIR LOG_FILE MODE. durable.yaml lists the modes.
"""

import ctypes
import json
import os
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

host, data_dir, log_file, mode = sys.argv[1:]
REBUILD_S = 2
libc = ctypes.CDLL(None)
values, lock, count = {}, threading.Lock(), 0


def apply(request):
    global count
    count += 1
    if request["op"] == "append":
        values.setdefault(request["key"], []).append(request["value"])
    else:
        values[request["key"]] = request["value"]


def sync():
    if mode in ("fsync", "rebuilds"):
        os.fsync(log.fileno())
    elif mode == "wrong-file":
        os.fsync(index)
    elif mode == "syncfs":
        assert libc.syncfs(log.fileno()) == 0
    elif mode == "wrong-syncfs":
        with open("/dev/null") as other:
            libc.syncfs(other.fileno())
    elif mode == "sync":
        os.sync()


Path(log_file).parent.mkdir(parents=True, exist_ok=True)
log = open(log_file, "ab+", buffering=0)
log.seek(0)
for line in log.read().splitlines():
    apply(json.loads(line))
# The index holds the number of records. Only the mode `wrong-file` syncs it.
index = os.open(Path(data_dir, "index"), os.O_RDWR | os.O_CREAT)
os.fsync(os.open(data_dir, os.O_RDONLY))
if mode == "rebuilds" and int(os.pread(index, 20, 0) or 0) < count - 1:
    time.sleep(REBUILD_S)


class Handler(BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        with lock:
            if request["op"] in ("write", "append"):
                log.write(json.dumps(request).encode() + b"\n")
                apply(request)
                os.pwrite(index, b"%20d" % count, 0)
                sync()
            body = json.dumps({"value": values.get(request["key"])}).encode()
        self.send_response(200)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer((host, 8080), Handler).serve_forever()
