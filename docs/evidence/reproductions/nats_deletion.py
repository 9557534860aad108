"""Reproduces a defect of one NATS server that is killed after a message was deleted. ../defects/ explains it."""

from __future__ import annotations

import base64
import time

from nats_client import Connection
from sandbox import Defect, Run, Server, main, wait_for


def start(server: Server) -> Connection:
    server.start()
    wait_for("the server", lambda: server.logged("Server is ready"))
    return Connection("responses")


def read(client: Connection) -> str | None:
    """Returns the last message of the subject `s.key`."""
    try:
        message = client.request("$JS.API.STREAM.MSG.GET.S", {"last_by_subj": "s.key"})["message"]
    except RuntimeError as error:
        if "no message found" not in str(error):
            raise
        return None
    return base64.b64decode(message["data"]).decode()


def revived_message(run: Run) -> None:
    """A message replaces another and is deleted, and the server is killed. The control deletes the first message before it is replaced."""
    config = run.directory / "nats.conf"
    config.write_text(f'jetstream {{ store_dir: "{run.directory / "data"}", sync_interval: always }}')
    server = Server("nats", [run.release / "nats-server", "-c", config], run.directory)
    run.servers.append(server)
    client = start(server)
    client.request("$JS.API.STREAM.CREATE.S", {"name": "S", "subjects": ["s.*"], "max_msgs_per_subject": 1})
    client.request("s.other", b"keeps the block from becoming empty")
    old = client.request("s.key", b"old")
    if run.control:
        client.request("$JS.API.STREAM.MSG.DELETE.S", {"seq": old["seq"], "no_erase": True})
    new = client.request("s.key", b"new")
    client.request("$JS.API.STREAM.MSG.DELETE.S", {"seq": new["seq"], "no_erase": True})
    print(f"before the kill, s.key has {read(client) or 'no message'}")
    time.sleep(2)
    server.kill()
    if value := read(start(server)):
        raise Defect(f"after the restart, s.key has the message `{value}`")


if __name__ == "__main__":
    main({"revived-message": revived_message}, "the directory with the program nats-server")
