"""Reproduces two defects of an etcd member that installs a snapshot. ../defects/ explains them."""

from __future__ import annotations

import base64
import json
import signal
import time
from pathlib import Path

from sandbox import Defect, Disk, ExampleServer, Run, eventually, fsync, main, wait_for

# More than the 512 messages that a leader has in flight, so that a paused follower needs a snapshot.
MISSED_WRITES = 900
# More than the 5,000 entries by which the applied index may lag before a member refuses proposals.
ENTRIES_BEFORE_JOIN = 5_600
ATTEMPTS = 6


class Member(ExampleServer):
    def __init__(self, run: Run, number: int, members: list[int], directory: Path, *more: str) -> None:
        name, address = f"n{number}", f"127.0.0.{number}"
        self.data = directory / name
        flags = [f"--name={name}", f"--data-dir={self.data}", "--initial-cluster=" + ",".join(f"n{n}=http://127.0.0.{n}:2380" for n in members)]
        flags += [f"--{flag}-client-urls=http://{address}:8080" for flag in ("listen", "advertise")]
        flags += [f"--{flag}-peer-urls=http://{address}:2380" for flag in ("listen", "initial-advertise")]
        super().__init__(name, address, [run.release / "etcd", *flags, *more], run.directory)
        run.servers.append(self)

    def put(self, key: str) -> None:
        self.post("/v3/kv/put", json.dumps({"key": base64.b64encode(key.encode()).decode()}))

    def count_keys(self) -> int:
        """This is a linearizable read."""
        return int(self.post("/v3/kv/range", '{"key": "AA==", "range_end": "AA==", "count_only": true}').get("count", 0))

    def start_and_wait(self, seconds: float = 90) -> bool:
        self.start()
        return self.becomes_ready(seconds)

    def becomes_ready(self, seconds: float) -> bool:
        return eventually(lambda: self.logged("serving client traffic"), seconds)


def lost_rename(run: Run) -> None:
    """A follower loses power just after it has installed a snapshot. The control syncs its directory first."""
    disk = Disk(run.directory)
    places = [run.directory, run.directory, disk.path]
    n1, n2, follower = (Member(run, number, [1, 2, 3], place, "--snapshot-catchup-entries=10") for number, place in enumerate(places, 1))
    n2.start()
    wait_for("a leader", n1.start_and_wait)
    wait_for("n3 to join", follower.start_and_wait)
    # With free pages, a database need not grow. On ext4, the sync of a file that has grown also makes the rename durable.
    for _ in range(20):
        written = n1.post("/v3/kv/put", json.dumps({"key": "YQ==", "value": "A" * 200_000}))
    n1.post("/v3/kv/compaction", json.dumps({"revision": written["header"]["revision"], "physical": True}))
    has_lost_power = False
    for attempt in range(1, ATTEMPTS + 1):
        time.sleep(0.5)
        disk.sync()
        follower.send(signal.SIGSTOP)
        for key in range(MISSED_WRITES):
            n1.put(f"{attempt}/{key}")
        follower.send(signal.SIGCONT)
        if not eventually(lambda: follower.logged("closed old backend file"), 10):
            print(f"attempt {attempt}: n3 needed no snapshot")
            continue
        if run.control:
            fsync(follower.data / "member/snap")
        disk.lose_power(follower)
        has_lost_power = True
        is_undone = any((follower.data / "member/snap").glob("*.snap.db"))
        print(f"attempt {attempt}: the rename of the snapshot {'was undone' if is_undone else 'has lasted'}")
        wait_for("n3 to restart", follower.start_and_wait)
        if (own := follower.count_keys()) != n1.count_keys():
            raise Defect(f"a linearizable read returns {own} keys on n3, and {n1.count_keys()} on n1")
    if not has_lost_power:
        raise RuntimeError("n3 has never needed a snapshot")


def idle_join(run: Run) -> None:
    """Learners join an idle cluster in turn. In the control, one key is written after each has installed its snapshot."""
    leader = Member(run, 1, [1], run.directory)
    wait_for("a leader", leader.start_and_wait)
    for _ in range(ENTRIES_BEFORE_JOIN):
        leader.put("key")
    for number in range(2, 2 + ATTEMPTS):
        added = leader.post("/v3/cluster/member/add", json.dumps({"peerURLs": [f"http://127.0.0.{number}:2380"], "isLearner": True}))
        learner = Member(run, number, [1, number], run.directory, "--initial-cluster-state=existing")
        join(run, leader, learner)
        learner.kill()
        leader.post("/v3/cluster/member/remove", json.dumps({"ID": added["member"]["ID"]}))


def join(run: Run, leader: Member, learner: Member) -> None:
    learner.start()
    wait_for("the learner's snapshot", lambda: learner.logged("applied snapshot"))
    if run.control:
        leader.put("key")
    if not learner.becomes_ready(30):
        refusals = len(learner.logged("too many requests"))
        leader.put("key")
        raise Defect(f"{learner.name} is not ready after 30 s, and has logged {refusals} refusals. Ready after one write: {learner.becomes_ready(10)}")
    print(f"{learner.name} is ready")


if __name__ == "__main__":
    main({"lost-rename": lost_rename, "idle-join": idle_join}, "the directory with the program etcd")
