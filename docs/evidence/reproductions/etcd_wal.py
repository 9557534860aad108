"""Reproduces a defect of etcd, in a cluster of three members. ../defects/ explains it."""

import signal
import time

from sandbox import Defect, ExampleServer, Run, main, wait_for

ADDRESSES = {"n1": "127.0.0.1", "n2": "127.0.0.2", "n3": "127.0.0.3"}
SNAPSHOT_COUNT = 100
# More than the 512 messages that a leader has in flight, so that the follower needs a snapshot.
MISSED_WRITES = 900


class Member(ExampleServer):
    def __init__(self, run: Run, name: str) -> None:
        address, cluster = ADDRESSES[name], ",".join(f"{peer}=http://{address}:2380" for peer, address in ADDRESSES.items())
        flags = [f"--name={name}", f"--data-dir={run.directory / name}", f"--initial-cluster={cluster}"]
        flags += [f"--{flag}-client-urls=http://{address}:8080" for flag in ("listen", "advertise")]
        flags += [f"--{flag}-peer-urls=http://{address}:2380" for flag in ("listen", "initial-advertise")]
        count = 100_000 if run.control and name == "n3" else SNAPSHOT_COUNT
        flags += [f"--snapshot-count={count}", "--snapshot-catchup-entries=10"]
        super().__init__(name, address, [run.release / "etcd", *flags], run.directory)
        run.servers.append(self)

    def accepts_writes(self) -> bool:
        try:
            return bool(self.post("/v3/kv/put", '{"key": "YQ=="}'))
        except OSError:
            return False


def snapshot_order(run: Run) -> None:
    """A follower's own snapshot is slow, and the leader's arrives meanwhile. In the control, it takes none of its own."""
    n1, n2, follower = (Member(run, name) for name in ADDRESSES)
    n1.start()
    n2.start()
    wait_for("a leader", n1.accepts_writes)
    follower.start()
    wait_for("n3 to join", follower.accepts_writes)
    term = int(n1.post("/v3/maintenance/status", "{}")["raftTerm"])
    follower.stall("fsync", path=run.directory / f"n3/member/snap/{term:016x}-{SNAPSHOT_COUNT + 1:016x}.snap")
    if not run.control:
        wait_for("the snapshot of n3", lambda: follower.stalled_call() or not follower.accepts_writes())
        print(f"n3 waits in {follower.stalled_call()}")

    follower.send(signal.SIGSTOP)
    if not all(n1.accepts_writes() for _ in range(MISSED_WRITES)):
        raise RuntimeError("a write has failed")
    follower.send(signal.SIGCONT)
    wait_for("n3 to store the leader's snapshot", lambda: follower.logged("applied incoming Raft snapshot"))
    follower.resume()
    wait_for("n3 to catch up", follower.accepts_writes)
    print("n3 has installed the leader's snapshot, serves writes, and is stopped with SIGTERM")
    time.sleep(1)
    follower.send(signal.SIGTERM)
    wait_for("n3 to stop", follower.has_exited)

    follower.start()
    wait_for("n3 to start or exit", lambda: follower.has_exited() or follower.accepts_writes())
    if follower.has_exited():
        raise Defect(f"n3 cannot start: {(follower.logged('fatal') or follower.logged('panic'))[0]}")


if __name__ == "__main__":
    main({"snapshot-order": snapshot_order}, "the directory with the program etcd")
