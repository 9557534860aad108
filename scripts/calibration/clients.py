"""Minimal clients of the real stores, for the controls. They share nothing with shakedown's."""

from __future__ import annotations

import base64
import http.client
import json
import socket
import struct
from abc import ABC, abstractmethod
from typing import Any, BinaryIO


def read_exactly(stream: BinaryIO, count: int) -> bytes:
    data = stream.read(count)
    if len(data) < count:
        raise ConnectionError("the server closed the connection")
    return data


class Client(ABC):
    """One connection. Every failure is an OSError."""

    port: int

    def __init__(self, address: str, timeout_s: float) -> None:
        self.socket = socket.create_connection((address, self.port), timeout_s)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.stream = self.socket.makefile("rb")
        self.open()

    def open(self) -> None:
        return

    def close(self) -> None:
        self.stream.close()
        self.socket.close()

    @abstractmethod
    def write(self, key: int, value: str) -> None: ...

    @abstractmethod
    def read_local(self, key: int) -> str:
        """Returns the value in this server's own copy, or an empty string."""


class Etcd(Client):
    port = 2379

    def post(self, path: str, body: object) -> Any:
        data = json.dumps(body).encode()
        self.socket.sendall(b"POST /v3/%s HTTP/1.1\r\nHost: etcd\r\nContent-Length: %d\r\n\r\n%s" % (path.encode(), len(data), data))
        response = http.client.HTTPResponse(self.socket)
        try:
            response.begin()
            text = response.read()
        except http.client.HTTPException as error:
            raise ConnectionError from error
        if response.status != http.HTTPStatus.OK:
            raise ConnectionError(text)
        return json.loads(text)

    def write(self, key: int, value: str) -> None:
        self.post("kv/put", {"key": base64.b64encode(b"c%012d" % key).decode(), "value": base64.b64encode(value.encode()).decode()})

    def write_batch(self, values: dict[int, str]) -> None:
        puts = [{"key": base64.b64encode(b"c%012d" % key).decode(), "value": base64.b64encode(value.encode()).decode()} for key, value in values.items()]
        self.post("kv/txn", {"success": [{"requestPut": put} for put in puts]})

    def read_local(self, key: int) -> str:
        found = self.post("kv/range", {"key": base64.b64encode(b"c%012d" % key).decode(), "serializable": True})
        return base64.b64decode(found["kvs"][0]["value"]).decode() if "kvs" in found else ""


class Redis(Client):
    port = 6379

    def send(self, command: str) -> str:
        self.socket.sendall(command.encode() + b"\r\n")
        line = self.stream.readline().decode()
        if line[:1] in ("", "-"):
            raise ConnectionError(line)
        return self.stream.readline().decode().strip() if line[0] == "$" and line[1] != "-" else ""

    def write(self, key: int, value: str) -> None:
        self.send(f"SET c{key:012} {value}")

    def read_local(self, key: int) -> str:
        return self.send(f"GET c{key:012}")


class Zookeeper(Client):
    port = 2181
    CREATE, GET_DATA, SET_DATA = 1, 4, 5
    NO_NODE = -101

    def exchange(self, message: bytes) -> bytes:
        self.socket.sendall(struct.pack("!i", len(message)) + message)
        return read_exactly(self.stream, struct.unpack("!i", read_exactly(self.stream, 4))[0])

    def open(self) -> None:
        self.exchange(struct.pack("!iqiqi16x", 0, 0, 10_000, 0, 16))

    def call(self, operation: int, key: int, rest: bytes) -> bytes | None:
        """Returns None if the node does not exist."""
        response = self.exchange(struct.pack("!iii", 1, operation, 14) + b"/c%012d" % key + rest)
        (error,) = struct.unpack("!i", response[12:16])
        if error not in (0, self.NO_NODE):
            raise ConnectionError(error)
        return None if error else response[16:]

    def write(self, key: int, value: str) -> None:
        data = struct.pack("!i", len(value)) + value.encode()
        if self.call(self.SET_DATA, key, data + struct.pack("!i", -1)) is None:
            self.call(self.CREATE, key, data + struct.pack("!iii5si6si", 1, 31, 5, b"world", 6, b"anyone", 0))

    def read_local(self, key: int) -> str:
        found = self.call(self.GET_DATA, key, b"\0")
        return found[4 : 4 + struct.unpack("!i", found[:4])[0]].decode() if found else ""


class Postgresql(Client):
    port = 5432

    def open(self) -> None:
        body = struct.pack("!i", 3 << 16) + b"user\0postgres\0\0"
        self.socket.sendall(struct.pack("!i", len(body) + 4) + body)
        self.result()

    def result(self) -> str:
        """Reads messages until the server is ready, and returns the only column of the last row."""
        value, error = "", None
        while True:
            kind, length = struct.unpack("!ci", read_exactly(self.stream, 5))
            body = read_exactly(self.stream, length - 4)
            if kind == b"D":
                value = body[6:].decode()
            elif kind == b"E":
                error = ConnectionError(body)
            elif kind == b"Z" and error:
                raise error
            elif kind == b"Z":
                return value

    def sql(self, text: str) -> str:
        self.socket.sendall(b"Q" + struct.pack("!i", len(text) + 5) + text.encode() + b"\0")
        return self.result()

    def write(self, key: int, value: str) -> None:
        upsert = f"INSERT INTO control VALUES ({key}, '{value}') ON CONFLICT (k) DO UPDATE SET v = excluded.v"
        try:
            self.sql(upsert)
        except ConnectionError:
            self.sql(f"CREATE TABLE IF NOT EXISTS control (k bigint PRIMARY KEY, v text NOT NULL); {upsert}")

    def read_local(self, key: int) -> str:
        return self.sql(f"SELECT v FROM control WHERE k = {key}")


CLIENTS: dict[str, type[Client]] = {"etcd": Etcd, "redis": Redis, "zookeeper": Zookeeper, "postgresql": Postgresql}
