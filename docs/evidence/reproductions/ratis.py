"""Reproduces five defects of Apache Ratis, with the example server RatisStore.java. ../defects/ explains them."""

import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from sandbox import (
    EXAMPLES,
    JAVA,
    Defect,
    Disk,
    ExampleServer,
    Run,
    eventually,
    find_leader,
    fsync,
    list_files,
    main,
    wait_for,
)

GROUP = "00000000-0000-0001-0000-000000000001"
ADDRESSES = {"n1": "127.0.0.1", "n2": "127.0.0.2", "n3": "127.0.0.3"}
# Small segments and frequent snapshots shorten the run. Long election timeouts keep the leader on a busy machine.
PROPERTIES = [
    "raft.server.rpc.timeout.min=2s",
    "raft.server.rpc.timeout.max=3s",
    "raft.server.snapshot.auto.trigger.enabled=true",
    "raft.server.snapshot.auto.trigger.threshold=40",
    "raft.server.log.purge.gap=1",
    "raft.server.log.segment.size.max=8KB",
    # The leader discards entries that a follower still needs, and sends a snapshot instead.
    "raft.server.log.purge.upto.snapshot.index=true",
]
NO_QUEUE = "raft.server.log.append-entries.compose.enabled=false"
LARGE_SEGMENTS = "raft.server.log.segment.size.max=32MB"
NO_METADATA = "raft.server.log.log-metadata.enabled=false"


def class_path(run: Run) -> str:
    return f"{run.directory}/classes:{run.release}/*"


def create_servers(run: Run, data: Path, *more_properties: str) -> list[ExampleServer]:
    """Compiles the example. Only n3 keeps its files below `data`."""
    sources = [EXAMPLES / "java/KeyValue.java", EXAMPLES / "java/RatisStore.java", Path(__file__).with_name("RequestVote.java")]
    javac = ["javac", "-J-XX:TieredStopAtLevel=1", "-cp", class_path(run), "-d", f"{run.directory}/classes"]
    subprocess.run([*javac, *map(str, sources)], check=True)
    java = [*JAVA, "-cp", class_path(run), "-Dsun.net.httpserver.nodelay=true", "-Dorg.slf4j.simpleLogger.showDateTime=true"]
    peers = ",".join(f"{name}={address}:9000" for name, address in ADDRESSES.items())
    properties = [*PROPERTIES, *more_properties]
    servers = []
    for name, address in ADDRESSES.items():
        directory = (data if name == "n3" else run.directory) / name
        servers.append(ExampleServer(name, address, [*java, "RatisStore", name, address, directory, peers, *properties], run.directory))
    run.servers += servers
    return servers


def start_cluster(servers: list[ExampleServer]) -> ExampleServer:
    """Starts the servers, and returns a leader other than n3."""
    for server in servers[:2]:
        server.start()
    leader = find_leader(servers[:2])
    servers[2].start()
    wait_for("n3 to join", lambda: servers[2].status("applied") >= leader.status("commit") > 0)
    if leader.status("written") != 0:
        raise RuntimeError("the start took so many retries that the leader already has a snapshot; is the machine overloaded?")
    return leader


def write(leader: ExampleServer) -> None:
    leader.post(f"/write/{time.monotonic_ns()}", "x" * 1500)


def write_until(leader: ExampleServer, condition: Callable[[], object]) -> None:
    for _ in range(500):
        if condition():
            return
        write(leader)
    raise RuntimeError("500 writes did not lead to the next step")


def follows(follower: ExampleServer, leader: ExampleServer) -> bool:
    """Returns whether the follower applies a new write within 20 s."""
    write(leader)
    commit = leader.status("commit")
    eventually(lambda: follower.has_exited() or follower.status("applied") >= commit, 20)
    return follower.status("applied") >= commit > 0


def unsynced_snapshot(run: Run) -> None:
    """A follower loses power after it has installed a snapshot. The control syncs the snapshot's file first."""
    disk = Disk(run.directory)
    servers = create_servers(run, disk.path)
    leader, follower, storage = start_cluster(servers), servers[2], disk.path / "n3" / GROUP
    follower.kill()
    disk.sync()
    write_until(leader, lambda: leader.status("first") > 20)
    follower.start()
    wait_for("n3 to install a snapshot", lambda: follower.status("received") > 0)
    if not follows(follower, leader):
        raise RuntimeError("n3 does not follow the log after its snapshot")
    print(f"n3 installed a snapshot and applied later entries: {list_files(storage / 'sm')}")
    if run.control:
        for snapshot in (storage / "sm").iterdir():
            if snapshot.suffix != ".md5":
                fsync(snapshot)
    disk.lose_power(follower)
    print(f"snapshots: {list_files(storage / 'sm')}\nlog: {list_files(storage / 'current')}")
    follower.start()
    wait_for("n3 to start or exit", lambda: follower.has_exited() or follower.status("term") >= 0)
    if follower.has_exited():
        raise Defect(f"n3 cannot start: {follower.logged('Exception')[-1]}")
    if not follows(follower, leader):
        raise RuntimeError("n3 has started, but does not follow the log")


def forgotten_vote(run: Run) -> None:
    """A server loses power after it has voted. The control syncs the directory of `raft-meta` first."""
    disk = Disk(run.directory)
    voter, current = create_servers(run, disk.path)[2], disk.path / "n3" / GROUP / "current"

    def start_and_request_vote(candidate: str) -> bool:
        voter.start()
        wait_for("n3 to start", lambda: voter.status("term") >= 0)
        disk.sync()
        command = [*JAVA, "-cp", class_path(run), "RequestVote", f"{voter.address}:9000", voter.name, candidate, "1"]
        with (run.directory / f"{candidate}.log").open("w") as log:
            granted = subprocess.check_output(command, stderr=log, text=True).strip() == "true"
        print(f"n3 {'granted' if granted else 'refused'} its vote to {candidate} in term 1")
        return granted

    if not start_and_request_vote("n1"):
        raise RuntimeError("n3 refused the first candidate")
    if run.control:
        fsync(current)
    disk.lose_power(voter)
    print(f"current: {list_files(current)}")
    if start_and_request_vote("n2"):
        raise Defect("n3 voted for two candidates in one term")


def stall_log_worker(run: Run, *properties: str, rolls: bool = False) -> None:
    """Delays one sync of a follower's log until a snapshot arrives. With `rolls`, its segments are as small as the leader's."""
    servers = create_servers(run, run.directory, *properties)
    if not rolls:
        servers[2].command.append(LARGE_SEGMENTS)
    leader, follower = start_cluster(servers), servers[2]
    if not follows(follower, leader):
        raise RuntimeError("n3 does not follow the log")
    follower.stall("fdatasync")
    # One write at a time, so that the stalled call belongs to a request with a single entry.
    write_until(leader, lambda: eventually(follower.stalled_call, 0.5))
    began = time.monotonic()
    print(f"n3 waits in {follower.stalled_call()}")
    write_until(leader, lambda: leader.status("written") > 0)
    write_until(leader, lambda: eventually(lambda: leader.logged("send snapshot"), 0.01))
    wait_for("n3 to install the snapshot", lambda: follower.status("received") > 0)
    follower.resume()
    print(f"the call continues after {time.monotonic() - began:.1f} s; snapshots received: {follower.status('received')}")
    if follows(follower, leader):
        return
    errors = follower.logged("IllegalStateException")
    if not errors:
        raise RuntimeError("n3 is behind, but has logged no error")
    if follower.has_exited():
        raise Defect(f"n3 closed itself: {errors[0]}")
    progress = f"has applied {follower.status('applied')} of {leader.status('commit')} entries"
    raise Defect(f"20 s later, n3 {progress}, and has logged {len(errors)} errors: {errors[-1]}")


if __name__ == "__main__":
    main(
        {
            "unsynced-snapshot": unsynced_snapshot,
            "forgotten-vote": forgotten_vote,
            "stale-append": lambda run: stall_log_worker(run, *[NO_QUEUE] * run.control),
            "failed-queue": lambda run: stall_log_worker(run, NO_METADATA, *[NO_QUEUE] * run.control),
            "dropped-tasks": lambda run: stall_log_worker(run, NO_METADATA, NO_QUEUE, rolls=not run.control),
        },
        "the directory with the jars of Ratis and its dependencies",
    )
