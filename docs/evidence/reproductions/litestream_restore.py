"""Reproduces a defect of Litestream's replication after a restore. ../defects/ explains it."""

import json
import sqlite3
import subprocess
import threading
from collections import Counter
from pathlib import PurePosixPath

import bucket
from sandbox import Defect, Run, Server, main, wait_for

LEVEL_0, SNAPSHOTS = "0000", "0009"
# More transactions than the second machine makes, so that its numbers stay below the snapshot's.
UNCONFIRMED_WRITES = 10


class Machine(Server):
    """A machine with an empty disk, which restores the database from the bucket."""

    def __init__(self, run: Run, name: str, snapshot_interval: str = "24h") -> None:
        directory = run.directory / name
        directory.mkdir()
        self.program, self.path, self.socket = run.release / "litestream", directory / "db", directory / "socket"
        replica = {"url": f"s3://{bucket.NAME}/db", "endpoint": bucket.ENDPOINT, "region": "us-east-1"}
        settings = {
            "socket": {"enabled": True, "path": str(self.socket)},
            "snapshot": {"interval": snapshot_interval},
            "dbs": [{"path": str(self.path), "replica": replica}],
        }
        config = directory / "litestream.yml"
        config.write_text(json.dumps(settings))
        super().__init__(name, [self.program, "replicate", "-config", config], run.directory)
        run.servers.append(self)
        subprocess.check_output([self.program, "restore", "-config", config, "-if-replica-exists", self.path])
        self.database = sqlite3.connect(self.path, isolation_level=None, timeout=30)
        self.database.executescript("PRAGMA journal_mode = wal; CREATE TABLE IF NOT EXISTS t (value)")

    def replicate(self) -> None:
        self.start()
        wait_for("the control socket", self.socket.exists)

    def insert(self, value: str, *sync_flags: str) -> None:
        self.database.execute("INSERT INTO t VALUES (?)", [value])
        subprocess.check_output([self.program, "sync", "-socket", self.socket, *sync_flags, self.path])


def snapshot_ahead(run: Run) -> None:
    """A level-0 upload hangs, a snapshot overtakes it, and the machine is lost. In the control, the upload does not hang."""
    last_txid: Counter[str] = Counter()
    hang_next_upload = threading.Event()

    def on_put(path: str, upload: bucket.Upload) -> bucket.Response:
        file = PurePosixPath(path)  # LEVEL/FIRST-LAST.ltx
        level = file.parent.name
        if level == LEVEL_0 and hang_next_upload.is_set():
            hang_next_upload.clear()
            threading.Event().wait()
        response = upload()
        last_txid[level] = max(last_txid[level], int(file.stem.partition("-")[2], 16))
        return response

    bucket.start(run, on_put)
    first = Machine(run, "first", snapshot_interval="3s")
    first.replicate()
    first.insert("before", "-wait")
    target = last_txid[LEVEL_0] + UNCONFIRMED_WRITES
    if not run.control:
        hang_next_upload.set()
    for _ in range(UNCONFIRMED_WRITES):
        first.insert("unconfirmed")
    wait_for("a snapshot", lambda: last_txid[SNAPSHOTS] >= target)
    wait_for("the level-0 upload", lambda: last_txid[LEVEL_0] >= last_txid[SNAPSHOTS] if run.control else not hang_next_upload.is_set())
    first.kill()
    print(f"the first machine is lost: level 0 ends at transaction {last_txid[LEVEL_0]}, and the snapshot at {last_txid[SNAPSHOTS]}")

    second = Machine(run, "second")
    second.replicate()
    second.insert("after", "-wait")
    second.kill()
    print(f"`sync -wait` confirmed a row on the second machine: level 0 ends at transaction {last_txid[LEVEL_0]}")

    restored = Machine(run, "third").database
    if not restored.execute("SELECT * FROM t WHERE value = 'after'").fetchall():
        (integrity,) = restored.execute("PRAGMA integrity_check").fetchone()
        raise Defect(f"the next restore succeeds without that row (integrity_check: {integrity})")


if __name__ == "__main__":
    main({"snapshot-ahead": snapshot_ahead}, "the directory with the program litestream")
