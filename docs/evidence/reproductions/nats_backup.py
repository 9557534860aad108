"""Reproduces a defect of NATS' stream backups, on one server and without any fault. ../defects/ explains it."""

import json
import os
import socket
from typing import Any

from sandbox import Defect, Run, Server, main, wait_for

# Together more than the 8 MiB that the server sends ahead of the acknowledgements.
KEYS, VALUE_BYTES = 1000, 32 << 10
OVERWRITTEN = f"$KV.b.{KEYS - 1}"


class Connection:
    """A connection with one subscription."""

    def __init__(self, inbox: str) -> None:
        self.inbox, self.socket = inbox, socket.create_connection(("127.0.0.1", 4222), timeout=30)
        self.input = self.socket.makefile("rb")
        self.socket.sendall(b'CONNECT {"verbose": false}\r\nSUB %s 1\r\n' % inbox.encode())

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


def overwritten_key(run: Run) -> None:
    """A key is overwritten while a backup is being read. The control writes a new key instead."""
    server = Server("nats", [run.release / "nats-server", "--jetstream", "--store_dir", run.directory / "data"], run.directory)
    run.servers.append(server)
    server.start()
    wait_for("the server", lambda: server.logged("Server is ready"))
    client, receiver = Connection("responses"), Connection("backup")
    client.request("$JS.API.STREAM.CREATE.KV_b", {"name": "KV_b", "subjects": ["$KV.b.>"], "max_msgs_per_subject": 1})
    for key in range(KEYS):
        client.request(f"$KV.b.{key}", os.urandom(VALUE_BYTES))

    backup = client.request("$JS.API.STREAM.SNAPSHOT.KV_b", {"deliver_subject": receiver.inbox})
    reply, chunk = receiver.receive()
    client.request("$KV.b.new" if run.control else OVERWRITTEN, b"written during the backup")
    chunks = []
    while chunk:
        chunks.append(chunk)
        receiver.publish(reply)
        reply, chunk = receiver.receive()
    print(f"the backup reports {backup['state']['messages']} messages")

    client.request("$JS.API.STREAM.DELETE.KV_b")
    restore = client.request("$JS.API.STREAM.RESTORE.KV_b", {"config": backup["config"], "state": backup["state"]})
    for chunk in chunks:
        client.request(restore["deliver_subject"], chunk)
    print(f"the restore succeeded, with {client.request(restore['deliver_subject'])['state']['messages']} messages")
    try:
        client.request("$JS.API.STREAM.MSG.GET.KV_b", {"last_by_subj": OVERWRITTEN})
    except RuntimeError as error:
        raise Defect(f"{OVERWRITTEN} always had a value, but has none after the restore ({error})") from error


if __name__ == "__main__":
    main({"overwritten-key": overwritten_key}, "the directory with the program nats-server")
