"""Reproduces a defect of HashiCorp's Raft library, with the example server. ../defects/ explains it."""

from pathlib import Path

from sandbox import Defect, Disk, ExampleServer, Run, find_leader, fsync, main, wait_for

ADDRESSES = {"n1": "127.0.0.1", "n2": "127.0.0.2", "n3": "127.0.0.3"}
ENTRIES_BETWEEN_SNAPSHOTS, RPCS_IN_FLIGHT = 50, 2


def start_server(run: Run, name: str, parent: Path) -> ExampleServer:
    (parent / name).mkdir()
    members = ",".join(f"{member}={address}:9000" for member, address in ADDRESSES.items())
    arguments = [name, ADDRESSES[name], parent / name, members, ENTRIES_BETWEEN_SNAPSHOTS, RPCS_IN_FLIGHT, "new"]
    server = ExampleServer(name, ADDRESSES[name], [run.release / "hashicorp-raft", *arguments], run.directory)
    run.servers.append(server)
    server.start()
    return server


def replicate_write(leader: ExampleServer, follower: ExampleServer) -> None:
    leader.post("/write/key", "value")
    wait_for("the follower to store the write", lambda: follower.status("last") == leader.status("last"))


def unsynced_rename(run: Run) -> None:
    """A follower is killed before it syncs the rename of a received snapshot, restarts, and loses power. The control syncs the directory."""
    disk = Disk(run.directory)
    majority = [start_server(run, name, run.directory) for name in ("n1", "n2")]
    leader = find_leader(majority)
    follower, snapshots = start_server(run, "n3", disk.path), disk.path / "n3/snapshots"
    # These leave free pages in the follower's log file. An append that allocates blocks would commit ext4's journal, and with it the rename.
    for _ in range(10):
        replicate_write(leader, follower)
    follower.kill()
    for _ in range(2 * ENTRIES_BETWEEN_SNAPSHOTS):
        leader.post("/write/key", "value")
    leader.post("/snapshot")
    disk.sync()
    follower.start()
    follower.stall("fsync", path=snapshots)
    wait_for("the sync of the directory", follower.stalled_call)
    follower.kill()
    print(f"n3 was killed before {follower.stalled_call()}")
    if run.control:
        fsync(snapshots)
    # The same leader would send the snapshot again.
    (successor,) = (server for server in majority if server is not leader)
    leader.post(f"/transfer/{successor.name}")
    leader = find_leader([successor])
    follower.start()
    replicate_write(leader, follower)
    disk.lose_power(follower)
    print(f"snapshots: {', '.join(path.name for path in snapshots.iterdir()) or 'none'}")
    follower.start()
    wait_for("the follower to start or exit", lambda: follower.has_exited() or follower.status("last") > 0)
    if follower.has_exited():
        raise Defect(f"n3 cannot start: {''.join(follower.logged('panic'))}")


if __name__ == "__main__":
    main({"unsynced-rename": unsynced_rename}, "the directory with the example program hashicorp-raft")
