"""Reproduces a defect of NATS' stream backups, on one server and without any fault. ../defects/ explains it."""

import os

from nats_client import Connection
from sandbox import Defect, Run, Server, main, wait_for

# Together more than the 8 MiB that the server sends ahead of the acknowledgements.
KEYS, VALUE_BYTES = 1000, 32 << 10
# Beyond those 8 MiB, and not in the last block, to which the new value is appended.
OVERWRITTEN = "$KV.b.700"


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
