"""Reproduces two defects of a ZooKeeper follower, in an ensemble of three servers. ../defects/ explains them."""

import re
from pathlib import Path

from sandbox import JAVA, Defect, Disk, Run, Server, list_files, main, wait_for
from zookeeper import connect, status

# A leader retains 500 transactions in memory, and sends a snapshot to a follower that needs more than its newest log file.
MISSED_WRITES = 600


class Member(Server):
    def __init__(self, run: Run, number: int, parent: Path) -> None:
        self.address = f"127.0.0.{number}"
        directory = parent / f"n{number}"
        directory.mkdir()
        (directory / "myid").write_text(str(number))
        self.data = directory / "version-2"
        settings = [f"dataDir={directory}", "tickTime=2000", "initLimit=10", "syncLimit=5", "snapCount=200", "admin.enableServer=false"]
        settings += [f"server.{peer}=127.0.0.{peer}:2888:3888;127.0.0.{peer}:2181" for peer in (1, 2, 3)]
        config = run.directory / f"n{number}.cfg"
        config.write_text("\n".join(settings))
        command = [*JAVA, "-cp", f"{run.release}/*", "org.apache.zookeeper.server.quorum.QuorumPeerMain", config]
        super().__init__(f"n{number}", command, run.directory)
        run.servers.append(self)

    def kill_during_start(self, call: str, file: str) -> None:
        self.start()
        self.stall(call, path=self.data / file)
        wait_for(f"a call on {file}", lambda: f"/{file}" in self.trace.read_text())
        self.kill()
        print(f"{self.name} was killed before {call.strip('/^')}({file})")

    def expect_start(self) -> None:
        try:
            serve(self)
        except RuntimeError as error:
            raise Defect(error) from error


def serve(*members: Member) -> None:
    for member in members:
        member.start()
    wait_for("the servers to start or exit", lambda: all(each.has_exited() or "Mode: " in status(each.address) for each in members))
    for member in members:
        if member.has_exited():
            raise RuntimeError(f"{member.name} cannot start: {''.join(member.logged('Exception')[-1:])}")


def start_and_stop_follower(run: Run, follower_parent: Path) -> tuple[Member, Member, Member]:
    n1, n2, n3 = Member(run, 1, run.directory), Member(run, 2, run.directory), Member(run, 3, follower_parent)
    serve(n1, n2)
    serve(n3)
    connect(n3.address).create("/before")
    n3.kill()
    return n1, n2, n3


def temporary_snapshot(run: Run) -> None:
    """A follower is killed before it syncs a received snapshot, restarts, and loses power. The control removes that file first."""
    disk = Disk(run.directory)
    n1, _, follower = start_and_stop_follower(run, disk.path)
    disk.sync()
    session, paths = connect(n1.address), [f"/missed-{number}" for number in range(MISSED_WRITES)]
    for path in paths:
        session.send_create(path)
    if any(session.receive_error() for _ in paths):
        raise RuntimeError("a create has failed")
    (zxid,) = re.findall(r"Zxid: 0x(\w+)", status(n1.address))
    follower.kill_during_start("fsync", f"snapshot.{zxid}.tmp")
    if run.control:
        (follower.data / f"snapshot.{zxid}.tmp").unlink()
    serve(follower)
    n1.kill()  # The next write needs the follower's acknowledgement.
    wait_for("a quorum", lambda: "Mode: " in status(follower.address))
    connect(follower.address).create("/after")
    disk.lose_power(follower)
    print(f"files: {list_files(follower.data)}")
    n1.start()
    follower.expect_start()
    session = connect(follower.address)
    if missing := sum(not session.exists(path) for path in paths):
        raise Defect(f"n3 serves requests without {missing} of {len(paths)} acknowledged znodes")


def empty_epoch(run: Run) -> None:
    """A follower is killed after it has created its temporary epoch file, and before it writes to it. In the control, one call later."""
    n1, n2, follower = start_and_stop_follower(run, run.directory)
    n1.kill()
    n2.kill()
    serve(n1, n2)
    connect(n1.address).create("/in-the-next-epoch")
    follower.kill_during_start("fsync" if run.control else "write", "currentEpoch.tmp")
    follower.expect_start()


if __name__ == "__main__":
    main({"temporary-snapshot": temporary_snapshot, "empty-epoch": empty_epoch}, "the directory with the jars of ZooKeeper and its dependencies")
