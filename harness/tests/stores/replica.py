"""A replicated store of lists with switchable flaws. n1 leads; the others poll its log and forward requests to it.

usage: replica.py NODE ADDRESS LEADER-ADDRESS DATA FLAW. A flaw affects n2 from its second start on, except
that `refuses-writes` affects n1, and those at a disk error need no restart.
"""

import http.client
import json
import os
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

node, address, leader, data, flaw = sys.argv[1:]
with open(os.path.join(data, "..", "starts"), "a+") as starts:
    starts.write("x")
    start = starts.tell()
if node != ("n1" if flaw == "refuses-writes" else "n2") or (start == 1 and not flaw.endswith("-at-disk-error")):
    flaw = "none"
print(f"INFO start {start}", flush=True)
if flaw == "exits":
    raise ValueError("the manifest is empty")
if flaw == "starts-late":
    # The lock expires after a time and not after a number of starts, which take longer on a busy machine.
    held_lock = os.path.join(data, "..", "lock")
    if start == 2:
        open(held_lock, "w").close()
    if start == 2 or time.time() < os.path.getmtime(held_lock) + 2:
        sys.exit("the lock is still held")

log, lists, lock = [], {}, threading.Lock()
snapshots = 0


def apply(entry):
    log.append(entry)
    # Only in memory, so the next start repairs it.
    if not (flaw == "skips" and start == 2 and len(log) % 5 == 0):
        lists.setdefault(entry[0], []).append(entry[1])


def call(method, path, body=None):
    connection = http.client.HTTPConnection(leader, 8080, timeout=2)
    connection.request(method, path, body)
    return json.loads(connection.getresponse().read())


def store(journal, entries):
    try:
        # A full disk accepts appends until the last block of the file is full.
        os.write(journal, json.dumps(entries).ljust(1024).encode())
        os.fsync(journal)
    except OSError as error:
        if flaw == "halts-at-disk-error":
            print(f"ERROR read-only from now on: {error}", flush=True)
            threading.Event().wait()
        print(f"panic: cannot write the journal: {error}", flush=True)
        os._exit(2)


def follow():
    global snapshots
    journal = os.open(os.path.join(data, "journal"), os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    while True:
        time.sleep({"slow": 1, "snapshot-loop": 1}.get(flaw, 0.05))
        try:
            entries = call("GET", f"/log/{len(log)}")
        except OSError:
            continue
        if flaw == "stuck":
            print(f"ERROR cannot append {len(entries)} entries: log mismatch", flush=True)
            continue
        store(journal, entries)
        with lock:
            for entry in entries[:1] if flaw == "slow" else entries:
                apply(entry)
            snapshots += flaw == "snapshot-loop"


def respond(method, path, body):
    _, kind, key = path.split("/")
    if kind == "lists" and node != "n1":
        return call(method, path, body)
    with lock:
        if kind == "status":
            leads = node == "n1" or flaw == "claims-to-lead"
            term = 1 if flaw == "forgets-term" else 5
            return {"leads": leads, "leader": "n1", "term": term, "applied": len(log), "snapshots": snapshots}
        if kind == "log":
            return log[int(key) :]
        if method == "POST" and flaw == "refuses-writes":
            raise OSError("read-only")
        if method == "POST":
            return apply([key, json.loads(body)["value"]])
        return list(lists.get(key, []))


class Handler(BaseHTTPRequestHandler):
    protocol_version, wbufsize, disable_nagle_algorithm = "HTTP/1.1", -1, True

    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        response = json.dumps(respond(self.command, self.path, body)).encode()
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(response), response))

    do_POST = do_GET


class Server(ThreadingHTTPServer):
    request_queue_size = 128

    def handle_error(self, *_):
        pass


if node != "n1":
    threading.Thread(target=follow, daemon=True).start()
Server((address, 8080), Handler).serve_forever()
