"""An S3 bucket on loopback: moto, behind a proxy in which a reproduction can delay or fail uploads."""

import os
import threading
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass, field
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from sandbox import Run, Server, wait_for

NAME, HOST, PROXY_PORT, MOTO_PORT = "bucket", "127.0.0.1", 9000, 9001
ENDPOINT = f"http://{HOST}:{PROXY_PORT}"
CLIENT_ENVIRONMENT = {
    "AWS_ENDPOINT_URL": ENDPOINT,
    "AWS_ACCESS_KEY_ID": "dummy",
    "AWS_SECRET_ACCESS_KEY": "dummy",
    "AWS_REGION": "us-east-1",
    "AWS_ALLOW_HTTP": "true",
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_CONFIG_FILE": os.devnull,
    "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
}


@dataclass
class Response:
    status: int
    body: bytes
    headers: dict[str, str] = field(default_factory=dict)


INTERNAL_ERROR = Response(500, b"<Error><Code>InternalError</Code></Error>")
Upload = Callable[[], Response]


def forward(method: str, path: str, body: bytes, headers: dict[str, str]) -> Response:
    with closing(HTTPConnection(HOST, MOTO_PORT, timeout=60)) as connection:
        connection.request(method, path, body, headers)
        response = connection.getresponse()
        return Response(response.status, response.read(), {name.lower(): value for name, value in response.getheaders()})


def start(run: Run, on_put: Callable[[str, Upload], Response]) -> None:
    """Creates the bucket, and points this process and its children at it. `on_put` gets each PUT's path, and a function that applies it."""
    for name in list(os.environ):
        if name.startswith("AWS_") or name.lower().endswith("_proxy"):
            del os.environ[name]
    os.environ.update(CLIENT_ENVIRONMENT)
    moto = Server("moto", ["moto_server", "--host", HOST, "--port", MOTO_PORT], run.directory)
    run.servers.append(moto)
    moto.start()
    wait_for("moto", lambda: moto.logged("Running on"))
    forward("PUT", f"/{NAME}", b"", {})

    class Proxy(BaseHTTPRequestHandler):
        def relay(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))

            def apply() -> Response:
                return forward(self.command, self.path, body, dict(self.headers))

            with suppress(ConnectionError):  # The client may have been killed.
                response = on_put(self.path.partition("?")[0], apply) if self.command == "PUT" else apply()
                self.send_response_only(response.status)
                for name, value in {"content-length": str(len(response.body)), **response.headers}.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(response.body)

        do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = relay

    threading.Thread(target=ThreadingHTTPServer((HOST, PROXY_PORT), Proxy).serve_forever, daemon=True).start()
