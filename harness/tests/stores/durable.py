"""A single server with a log, and several right and wrong ways to make it durable.

Usage: durable.py HOST DATA_DIR LOG_FILE MODE EXTRA. durable.yaml lists the values of the last two.
"""

import ctypes
import json
import os
import socket
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

host, data_dir, log_file, mode, extra = sys.argv[1:]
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


def write_extra_files():
    if extra == "copy":
        Path("copy").write_bytes(Path(log_file).read_bytes())
    elif extra == "litter":
        filler = "listening for requests\n" * 10
        for file in litter:
            os.write(file, filler.encode())
        for name in ("server.conf", "tmp/upload"):
            Path(name).write_text(filler)


if extra == "litter":
    Path("tmp").mkdir(exist_ok=True)
    names = ("server.log", "server.pid", "tmp/spill", "sort.tmp", "metrics-1", "unlinked")
    litter = [os.open(name, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600) for name in names]
    Path("unlinked").unlink()
    Path("socket").unlink(missing_ok=True)
    listener = socket.socket(socket.AF_UNIX)
    listener.bind("socket")
Path(log_file).parent.mkdir(parents=True, exist_ok=True)
log_path = Path(log_file)
log = log_path.open("ab+", buffering=0)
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
                write_extra_files()
            body = json.dumps({"value": values.get(request["key"])}).encode()
        self.send_response(200)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer((host, 8080), Handler).serve_forever()
