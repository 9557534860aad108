"""A correct register store in several dialects. Arguments: the address and port, and those of a server that must be up first."""

import json
import socket
import socketserver
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs

HOST, PORT = sys.argv[1].rsplit(":", 1)
FIRST = sys.argv[2] if len(sys.argv) > 2 else sys.argv[1]
IS_FIRST = FIRST.rsplit(":", 1)[1] == PORT if HOST == "0.0.0.0" else sys.argv[1] == FIRST
LOCK = threading.Lock()
values: dict[str, str] = {}
last_requests: dict[int, int] = {}
steps: list[str] = []


class Http(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_: object) -> None:
        pass

    def serve(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        _, dialect, key = (self.path + "/").split("/")[:3]
        with LOCK:
            status, response = self.perform(dialect, key, body)
            version = values.get(key, "")
        text = response if isinstance(response, str) else json.dumps(response)
        self.send_response(status)
        self.send_header("ETag", f'"{version}"')
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    do_GET = do_POST = do_PUT = do_PATCH = do_STORE = serve

    def perform(self, dialect: str, key: str, body: str) -> tuple[int, object]:
        if dialect == "metrics":
            return 200, f'role{{name="leader"}} {int(IS_FIRST)}\nrole{{name="follower"}} {int(not IS_FIRST)}\nterm\t3\n'
        if dialect == "step":
            steps.append(key)
            print("steps:", *steps, flush=True)
            return 200, {"token": "t"}
        if dialect == "guarded" and self.headers.get("Authorization") != "Basic YW5uOnNlc2FtZQ==":
            return 401, "who?"
        if not IS_FIRST:
            return 307, "ask the leader"
        if self.command == "GET":
            return 200, {key: values[key]} if key in values else {"blank": ""}
        if dialect == "form" and self.headers.get_all("Content-Type") == ["application/x-www-form-urlencoded"]:
            values[key] = parse_qs(body)["value"][0]
        elif dialect == "json" and self.headers.get_all("Content-Type") == ["application/json"]:
            values[key] = json.loads(body)
        elif dialect == "tagged" and self.headers.get("If-Match") != f'"{values.get(key, "")}"':
            return 412, "changed"
        elif dialect == "once":
            request = json.loads(body)
            if request["seq"] > last_requests.get(request["client"], 0):
                last_requests[request["client"]], values[key] = request["seq"], request["value"]
        elif dialect == "late":
            threading.Timer(0.7, values.__setitem__, (key, body)).start()
        elif dialect in ("plain", "tagged", "guarded"):
            values[key] = body
        else:
            return 415, "wrong content type"
        return 200, "OK"


class Lines(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            _, key, *value = line.decode().split()
            with LOCK:
                values.update({key: value[0]} if value else {})
                response = "OK" if value else f"VALUE {values[key]}" if key in values else "NONE"
            self.wfile.write(f"{response}\r\n".encode())


if not IS_FIRST:
    first_host, first_port = FIRST.rsplit(":", 1)
    socket.create_connection((first_host, int(first_port))).close()
elif len(sys.argv) > 2:
    time.sleep(1)
socketserver.TCPServer.request_queue_size = 128
socketserver.TCPServer.allow_reuse_address = True
socketserver.ThreadingMixIn.daemon_threads = True
threading.Thread(target=socketserver.ThreadingTCPServer((HOST, int(PORT) + 100), Lines).serve_forever, daemon=True).start()
ThreadingHTTPServer((HOST, int(PORT)), Http).serve_forever()
