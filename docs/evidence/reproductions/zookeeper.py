"""Reproduces two consequences of one defect of ZooKeeper, on a standalone server. ../defects/ explains them.

The server is killed between a write to its transaction log and the sync. It restarts, acknowledges another write, and loses
power. The control syncs the log of the killed process before the restart.
"""

import socket
import struct
from pathlib import Path

from sandbox import JAVA, Defect, Disk, Run, Server, fsync, list_files, main, wait_for

HOST, PORT = "127.0.0.1", 2181
CREATE, EXISTS = 1, 3
NO_NODE = -101


def sized(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


class Session:
    """The part of ZooKeeper's client protocol that the scenarios need. Requests are sent without waiting for their responses."""

    def __init__(self, host: str = HOST) -> None:
        self.socket = socket.create_connection((host, PORT), timeout=30)
        self.responses = self.socket.makefile("rb")
        self.socket.sendall(sized(struct.pack(">iqiq", 0, 0, 40_000, 0) + sized(bytes(16))))

    def receive(self) -> bytes:
        length = self.responses.read(4)
        if len(length) < 4:
            raise ConnectionError("the server closed the connection")
        return self.responses.read(int.from_bytes(length, "big"))

    def send_create(self, path: str) -> None:
        open_acl = struct.pack(">ii", 1, 31) + sized(b"world") + sized(b"anyone")
        self.socket.sendall(sized(struct.pack(">ii", 1, CREATE) + sized(path.encode()) + sized(b"") + open_acl + bytes(4)))

    def receive_error(self) -> int:
        return int(struct.unpack_from(">iqi", self.receive())[2])

    def create(self, path: str) -> None:
        self.send_create(path)
        if error := self.receive_error():
            raise RuntimeError(f"create {path} failed with error {error}")
        print(f"create {path} was acknowledged")

    def exists(self, path: str) -> bool:
        self.socket.sendall(sized(struct.pack(">ii", 1, EXISTS) + sized(path.encode()) + b"\0"))
        error = self.receive_error()
        if error not in (0, NO_NODE):
            raise RuntimeError(f"exists {path} failed with error {error}")
        return error == 0


def connect(host: str = HOST) -> Session:
    session = Session(host)
    session.receive()
    return session


def status(host: str = HOST) -> str:
    try:
        with socket.create_connection((host, PORT), timeout=2) as connection:
            connection.sendall(b"srvr")
            return connection.makefile().read()
    except OSError:
        return ""


class ZooKeeper(Server):
    def __init__(self, run: Run) -> None:
        self.control = run.control
        self.disk = Disk(run.directory)
        self.data: Path = self.disk.path / "version-2"
        config = run.directory / "zoo.cfg"
        config.write_text(f"dataDir={self.disk.path}\nclientPortAddress={HOST}\nclientPort={PORT}\nadmin.enableServer=false\n")
        command = [*JAVA, "-cp", f"{run.release}/*", "org.apache.zookeeper.server.ZooKeeperServerMain", config]
        super().__init__("zookeeper", command, run.directory)
        run.servers.append(self)

    def serve(self) -> None:
        self.start()
        wait_for("ZooKeeper to start or exit", lambda: self.has_exited() or "Mode: standalone" in status())
        if self.has_exited():
            raise RuntimeError(f"ZooKeeper cannot start: {''.join(self.logged('Exception')[-1:])}")

    def kill_before_sync_and_restart(self) -> None:
        wait_for("the sync of the log", self.stalled_call)
        print(f"killed before {self.stalled_call()}")
        self.kill()
        if self.control:
            fsync(max(self.data.glob("log.*"), key=lambda log: int(log.suffix[1:], 16)))
        self.serve()

    def lose_power_and_expect(self, path: str) -> None:
        self.disk.lose_power(self)
        print(f"files: {list_files(self.data)}")
        try:
            self.serve()
        except RuntimeError as error:
            raise Defect(error) from error
        if not connect().exists(path):
            raise Defect(f"ZooKeeper serves requests, but {path} does not exist")


def log_gap(run: Run) -> None:
    """The unsynced transaction is the last one of an existing log, and a later write depends on it."""
    server = ZooKeeper(run)
    server.serve()
    session = connect()
    session.create("/before")
    server.disk.sync()
    server.stall("fdatasync")
    session.send_create("/parent")
    server.kill_before_sync_and_restart()
    connect().create("/parent/child")
    server.lose_power_and_expect("/parent/child")


def empty_log(run: Run) -> None:
    """The unsynced transaction is the first one of a new log, which ZooKeeper begins after each start and each snapshot."""
    server = ZooKeeper(run)
    server.serve()
    connect().create("/before")
    server.kill()
    server.serve()
    server.disk.sync()
    server.stall("fdatasync")
    session = Session()  # Opening a session is a transaction.
    server.kill_before_sync_and_restart()
    session.socket.close()
    connect().create("/after")
    server.lose_power_and_expect("/after")


if __name__ == "__main__":
    main({"log-gap": log_gap, "empty-log": empty_log}, "the directory with the jars of ZooKeeper and its dependencies")
