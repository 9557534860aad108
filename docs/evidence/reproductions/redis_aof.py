"""Reproduces a defect of Redis with `appendfsync everysec`. ../durability.md explains it."""

import subprocess
import time

from sandbox import Defect, Disk, Run, Server, fsync, list_files, main, wait_for

# Well beyond the second of writes that Redis may lose.
QUIET_S = 10


def aof_hole(run: Run) -> None:
    """Redis is killed as a rewrite begins, restarts, and loses power. The control syncs the old file before the restart."""
    disk = Disk(run.directory)
    command = [run.release / "redis-server", "--dir", disk.path, "--appendonly", "yes", "--appendfsync", "everysec"]
    server, client, files = Server("redis", command, run.directory), run.release / "redis-cli", disk.path / "appendonlydir"
    run.servers.append(server)

    def call(commands: str) -> list[str]:
        return subprocess.run([client], input=commands, capture_output=True, text=True, check=False).stdout.split()

    def serve() -> None:
        server.start()
        wait_for("Redis to start or exit", lambda: server.has_exited() or call("PING") == ["PONG"])

    serve()
    disk.sync()
    server.stall("/^rename", when="exit")
    # The first write after a pause is synced at once, and the next sync is due a second later.
    time.sleep(2.1 - time.time() % 1)
    call("RPUSH list first")
    time.sleep(0.05)
    call(f"SET padding {'x' * 8192}\nRPUSH list second")  # The file grows by new blocks.
    with subprocess.Popen([client, "BGREWRITEAOF"], stderr=subprocess.DEVNULL):
        wait_for("the new manifest", lambda: "2.incr" in (files / "appendonly.aof.manifest").read_text())
        server.kill()
    print("redis was killed after it had renamed its manifest")
    if run.control:
        fsync(files / "appendonly.aof.1.incr.aof")
    serve()
    call("RPUSH list third")
    time.sleep(QUIET_S)
    before = call("LRANGE list 0 -1")
    print(f"{QUIET_S} s after the last write, the list is {before}")
    disk.lose_power(server)
    print(f"files: {list_files(files)}")
    serve()
    if server.has_exited():
        raise Defect(f"Redis cannot start: {server.logged('#')[-1]}")
    if (after := call("LRANGE list 0 -1")) != before:
        raise Defect(f"the list is {after}")


if __name__ == "__main__":
    main({"aof-hole": aof_hole}, "the directory with redis-server and redis-cli")
