"""Reproduces a defect of PySyncObj's replication, with three nodes in one process. ../defects/ explains it."""

import logging
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from sandbox import Defect, Run, main, wait_for

PORTS = [9001, 9002, 9003]
# The default of `logCompactionBatchSize`.
CHUNK_BYTES = 1 << 16
SUCCESS = 0  # FAIL_REASON.SUCCESS


class Node:
    """A node that replicates one list."""

    def __init__(self, port: int, **settings: float) -> None:
        from pysyncobj import SyncObj, SyncObjConf
        from pysyncobj.batteries import ReplList

        self.values: Any = ReplList()
        peers = [f"127.0.0.1:{peer}" for peer in PORTS if peer != port]
        self.raft: Any = SyncObj(f"127.0.0.1:{port}", peers, SyncObjConf(**settings), consumers=[self.values])

    def append(self, value: object) -> list[int]:
        """Starts an append. Returns a list to which its callback will add the FAIL_REASON."""
        outcome: list[int] = []
        self.values.append(value, callback=lambda _, reason: outcome.append(reason))
        return outcome

    def commit(self, value: object) -> None:
        outcome = self.append(value)
        wait_for("an append", lambda: outcome == [SUCCESS])


def find_leader(nodes: list[Node]) -> Node:
    wait_for("a leader", lambda: any(node.raft._isLeader() for node in nodes))
    return max(nodes, key=lambda node: node.raft._isLeader())


def start_cluster(run: Run, **follower_settings: float) -> list[Node]:
    sys.path.insert(0, str(run.release))
    logging.basicConfig(filename=run.directory / "nodes.log")
    nodes = [Node(PORTS[0]), *(Node(port, **follower_settings) for port in PORTS[1:])]
    find_leader(nodes).commit("first")
    wait_for("all nodes", lambda: all(node.values.rawData() for node in nodes))
    return nodes


@contextmanager
def first_node_partitioned() -> Iterator[None]:
    """The node with the lowest address opens no connections, so all its traffic uses its own port."""
    rule = f"INPUT -p tcp -m multiport --ports {PORTS[0]} -j REJECT --reject-with tcp-reset".split()
    subprocess.run(["iptables", "--append", *rule], check=True)
    yield
    subprocess.run(["iptables", "--delete", *rule], check=True)


def snapshot_commit(run: Run) -> None:
    """A deposed leader with an uncommitted entry catches up from a snapshot. In the control, it catches up from the log."""
    nodes = start_cluster(run, raftMinTimeout=2, raftMaxTimeout=3)  # The first node wins the first election.
    deposed, *majority = nodes
    if not deposed.raft._isLeader():
        raise RuntimeError("another node has won the first election")
    for _ in range(32):  # The snapshot will take several ticks to arrive.
        deposed.commit(os.urandom(CHUNK_BYTES // 2))
    with first_node_partitioned():
        outcome = deposed.append("uncommitted")
        leader = find_leader(majority)
        for value in range(10):
            leader.commit(value)
        if not run.control:
            leader.raft.forceLogCompaction()
            wait_for("the compaction", lambda: leader.raft.getStatus()["log_len"] < 5)
        if outcome:
            raise RuntimeError("the append has completed during the partition")
    leader.commit("last")
    wait_for("all nodes to catch up", lambda: all("last" in node.values.rawData() for node in nodes))
    copies = sum("uncommitted" in node.values.rawData() for node in nodes)
    print(f"the callback got the FAIL_REASON {outcome}, and {copies} of 3 nodes have the value")
    if outcome == [SUCCESS] and not copies:
        raise Defect("an append was acknowledged, and no node has it")


if __name__ == "__main__":
    main({"snapshot-commit": snapshot_commit}, "the directory that PySyncObj is installed in")
