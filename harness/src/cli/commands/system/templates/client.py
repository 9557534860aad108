"""The client program of a store: it reads requests from standard input and writes responses, one JSON object per line.

Fill in `Connection` and `perform`. As written, they speak a line protocol: `GET key`, `SET key value` and so on, with a line of JSON
in response. Shakedown starts one process for each client. Print diagnostics to standard error only.
"""

from __future__ import annotations

import json
import socket
import sys
from typing import Any


class Failed(Exception):
    """The operation has not taken effect and never will. Any other exception leaves its outcome unknown."""


class Connection:
    """A connection to one server. Turn off a driver's retries and redirects: a repeated append looks like a bug of the store."""

    def __init__(self, host: str, port: int, timeout_s: float) -> None:
        self.socket = socket.create_connection((host, port), timeout_s)
        self.responses = self.socket.makefile()

    def call(self, *words: object) -> Any:
        self.socket.sendall(" ".join(map(str, words)).encode() + b"\n")
        return json.loads(self.responses.readline())

    def set_timeout(self, timeout_s: float) -> None:
        self.socket.settimeout(timeout_s)

    def close(self) -> None:
        self.responses.close()
        self.socket.close()


def perform(store: Connection, request: dict[str, Any]) -> Any:
    """Performs an operation that the description lists under `client.operations`, or a step `client: [NAME, ...]`."""
    name, key, value = request["f"], request.get("key"), request["value"]
    if name == "read":  # Returns the written number or string, or None.
        return store.call("GET", key)
    if name == "write":
        store.call("SET", key, json.dumps(value))
    elif name == "cas":  # The value is [expected, new], where None expects a missing key.
        if not store.call("CAS", key, *map(json.dumps, value)):
            raise Failed("mismatch")
    elif name == "append":
        store.call("APPEND", key, value)
    elif name == "list":  # Returns the appended numbers in order.
        return store.call("GET", key) or []
    elif name == "status":  # Returns what `server.status` selects from.
        return store.call("STATUS")
    else:
        raise Failed(f"unsupported: {name}")
    return None


def connect(address: str, timeout_s: float) -> Connection:
    host, port = address.rsplit(":", 1)
    try:
        return Connection(host, int(port), timeout_s)
    except Exception as error:
        raise Failed(f"connect: {error}") from error


def main() -> None:
    connections: dict[str, Connection] = {}

    def disconnect(address: str) -> None:
        if address in connections:
            connections.pop(address).close()

    for request in map(json.loads, sys.stdin):
        address, timeout_s = request["address"], request["deadline_ms"] / 1000
        if request.get("fresh"):
            disconnect(address)
        try:
            if address not in connections:
                connections[address] = connect(address, timeout_s)
            connections[address].set_timeout(timeout_s)
            response = {"type": "ok", "value": perform(connections[address], request)}
        except Failed as error:
            response = {"type": "fail", "error": str(error)}
        except Exception as error:  # noqa: BLE001
            disconnect(address)  # A late response must not be taken for that of the next request.
            response = {"type": "info", "error": f"{type(error).__name__}: {error}"}
        print(json.dumps({"id": request["id"], **response}), flush=True)


if __name__ == "__main__":
    main()
