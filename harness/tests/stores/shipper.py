"""A store of registers and lists with snapshots, members and backups. n1 leads; the others poll it and forward requests to it.

usage: shipper.py serve NODE ADDRESS LEADER-ADDRESS DATA MEMBERS RETAINED-ENTRIES
       shipper.py backup ADDRESS DIRECTORY NUMBER FLAW [BASE-DIRECTORY]
"""

import http.client
import json
import os
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def call(address, *request):
    connection = http.client.HTTPConnection(address, 8080, timeout=2)
    connection.request("POST", "/", json.dumps(request))
    return json.loads(connection.getresponse().read())


def backup(address, directory, number, flaw, base=None):
    """Writes log entries to a file, and their number so far to `length`."""
    start = 0
    if base:
        with open(f"{base}/length") as length:
            start = int(length.read())
    entries = call(address, "log", start)
    if flaw == "torn":
        # The registers are copied later than the lists.
        time.sleep(0.5)
        later = call(address, "log", start)
        entries = [entry for entry in entries if entry[0] == "append"] + [entry for entry in later if entry[0] == "write"]
    text = "".join(json.dumps(entry) + "\n" for entry in entries)
    with open(f"{directory}/{int(number):06}.log", "w") as file:
        if flaw == "half-the-lines":
            text = text[: text.find("\n", len(text) // 2) + 1]
        file.write(text[: len(text) // 2].rstrip("\n]") if flaw == "half-the-bytes" else text)
    with open(f"{directory}/length", "w") as length:
        length.write(str(start + len(entries)))


class Store:
    def __init__(self, node, address, leader, data, members, retained):
        self.node, self.leader, self.leads = node, leader, address == leader
        self.members, self.retained = set(members.split(",")), int(retained)
        self.log, self.state, self.applied, self.lock = [], {}, 0, threading.Lock()
        self.path = f"{data}/log"
        if self.leads and os.path.exists(self.path):
            with open(self.path) as file:
                for line in file:
                    self.apply(json.loads(line))
        else:
            print("started without data", flush=True)

    def apply(self, entry):
        operation, key, value = entry
        self.state[key] = self.state.get(key, []) + [value] if operation == "append" else value
        self.log.append(entry)
        self.applied += 1

    def perform(self, operation, key=None, value=None):
        if operation == "status":
            if os.path.exists("needs-bootstrap"):
                os.stat("../n1/data/formed")
            return {"leads": self.leads}
        if not self.leads and operation != "own":
            return call(self.leader, operation, key, value)
        with self.lock:
            if operation in ("write", "append"):
                with open(self.path, "a") as file:
                    file.write(json.dumps([operation, key, value]) + "\n")
                self.apply([operation, key, value])
            elif operation == "log":
                return self.log[key:]
            elif operation == "poll" and key in self.members:
                if self.applied - value > self.retained:
                    print("sent a snapshot", flush=True)
                    return {"state": dict(self.state), "applied": self.applied}
                return {"entries": self.log[value:]}
            elif operation in ("add", "remove"):
                self.members = self.members | {key} if operation == "add" else self.members - {key}
            return {"value": self.state.get(key), "members": sorted(self.members)}

    def follow(self):
        if os.path.exists("reconnects-late"):
            time.sleep(3)
        while not self.leads:
            time.sleep(0.05)
            try:
                response = call(self.leader, "poll", self.node, self.applied)
            except (OSError, http.client.HTTPException):
                continue
            with self.lock:
                if "state" in response and self.applied and os.path.exists("needs-operator"):
                    print("too far behind to catch up", flush=True)
                elif "state" in response:
                    self.state, self.applied = response["state"], response["applied"]
                    print(f"installed a snapshot at {self.applied}", flush=True)
                for entry in response.get("entries", []):
                    self.apply(entry)


def serve(node, address, *arguments):
    store = Store(node, address, *arguments)

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            request = json.loads(self.rfile.read(int(self.headers["content-length"])))
            try:
                status, response = 200, store.perform(*request)
            except (OSError, http.client.HTTPException) as error:
                status, response = 502, str(error)
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(response).encode())

        def log_message(self, *_):
            pass

    class Server(ThreadingHTTPServer):
        request_queue_size = 128

        def handle_error(self, *_):
            pass

    threading.Thread(target=store.follow, daemon=True).start()
    Server((address, 8080), Handler).serve_forever()


{"serve": serve, "backup": backup}[sys.argv[1]](*sys.argv[2:])
