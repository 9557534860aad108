"""Reproduces a defect of one encrypted NATS server at a power loss. ../defects/ explains it."""

from __future__ import annotations

import contextlib
import time

from nats_client import Connection
from sandbox import Defect, Disk, Run, Server, fsync, list_files, main, wait_for


def create_stream(server: Server) -> None:
    server.start()
    wait_for("the server", lambda: server.logged("Server is ready") or server.has_exited())
    Connection("responses", timeout_s=5).request("$JS.API.STREAM.CREATE.S", {"name": "S"})


def empty_key(run: Run) -> None:
    """The power fails when the names of a new stream's files are durable, but not their data. The control syncs its key."""
    disk = Disk(run.directory)
    config = run.directory / "nats.conf"
    config.write_text(f'jetstream {{ store_dir: "{disk.path}", key: not-a-secret }}')
    server = Server("nats", [run.release / "nats-server", "-c", config], run.directory)
    run.servers.append(server)
    create_stream(server)
    stream = disk.path / "jetstream/$G/streams/S"
    # ext4 commits its journal after 5 s, and writes the data after 30 s.
    time.sleep(8)
    if run.control:
        fsync(stream / "meta.key")
    disk.lose_power(server)
    print(f"the stream has {list_files(stream)}")
    with contextlib.suppress(OSError):
        create_stream(server)
    time.sleep(2)
    if server.has_exited():
        raise Defect(f"the server exits when the stream is created again: {server.logged('panic')[0]}")


if __name__ == "__main__":
    main({"empty-key": empty_key}, "the directory with the program nats-server")
