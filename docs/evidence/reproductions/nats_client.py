"""The part of the NATS client protocol that the reproductions need."""

import json
import socket
from typing import Any


class Connection:
    """A connection with one subscription."""

    def __init__(self, inbox: str, address: str = "127.0.0.1", timeout_s: float = 30) -> None:
        self.inbox, self.socket = inbox, socket.create_connection((address, 4222), timeout=timeout_s)
        self.input = self.socket.makefile("rb")
        self.socket.sendall(b'CONNECT {"verbose": false}\r\nSUB %s 1\r\n' % inbox.encode())

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def publish(self, subject: str, body: bytes = b"", reply: str = "") -> None:
        self.socket.sendall(f"PUB {subject} {reply} {len(body)}\r\n".encode() + body + b"\r\n")

    def receive(self) -> tuple[str, bytes]:
        """Returns the reply subject and the body of the next message."""
        for words in map(bytes.split, self.input):
            if words[0] == b"MSG":
                return b"".join(words[3:-1]).decode(), self.input.read(int(words[-1]) + 2)[:-2]
        raise ConnectionError("the server closed the connection")

    def request(self, subject: str, body: object = b"") -> Any:
        self.publish(subject, body if isinstance(body, bytes) else json.dumps(body).encode(), self.inbox)
        response = json.loads(self.receive()[1] or "{}")
        if "error" in response:
            raise RuntimeError(f"{subject}: {response['error']['description']}")
        return response
