"""Reproduces two defects of PySyncObj, with the example server. ../defects/ explains them."""

import signal
import sys
import time
from typing import Any

from sandbox import EXAMPLES, Defect, ExampleServer, Run, find_leader, main, wait_for

ADDRESSES = {"n1": "127.0.0.1", "n2": "127.0.0.2", "n3": "127.0.0.3"}
ENTRIES_BETWEEN_DUMPS = 50
CONNECTION_TIMEOUT_S = 3.5  # The default of `connectionTimeout`.


def create_server(run: Run, name: str) -> ExampleServer:
    data = run.directory / name
    data.mkdir()
    peers = ",".join(f"{address}:9000" for peer, address in ADDRESSES.items() if peer != name)
    python = ["env", f"PYTHONPATH={run.release}", sys.executable, "-S", EXAMPLES / "pysyncobj/server.py"]
    server = ExampleServer(name, ADDRESSES[name], [*python, ADDRESSES[name], data, peers, ENTRIES_BETWEEN_DUMPS], run.directory)
    run.servers.append(server)
    return server


def start_cluster(run: Run) -> list[ExampleServer]:
    servers = [create_server(run, name) for name in ADDRESSES]
    for server in servers:
        server.start()
    return servers


def cleared_journal(run: Run) -> None:
    """A follower is killed after it has renamed a dump, and before it trims its journal. The control lets it trim the journal."""
    servers = start_cluster(run)
    leader = find_leader(servers)
    follower, absent = (server for server in servers if server is not leader)
    wait_for("both followers", lambda: min(follower.status("applied"), absent.status("applied")) > 1)
    absent.kill()

    dump = run.directory / follower.name / "dump"
    follower.stall("/^rename", when="exit", path=dump.with_suffix(".tmp"))
    acknowledged = [str(value) for value in range(ENTRIES_BETWEEN_DUMPS + 20)]
    for value in acknowledged:
        leader.post("/append/list", value)
    wait_for("the follower's dump", dump.exists)
    print(f"{leader.name} and {follower.name} acknowledged {len(acknowledged)} appends while {absent.name} was down")
    if run.control:
        follower.resume()
        wait_for("the follower to trim its journal", lambda: follower.status("first") > 1)
    fail_over(leader, follower, absent, acknowledged)


def overwritten_dump(run: Run) -> None:
    """A follower's own dump is completed after it has installed the leader's. In the control, it is completed before."""
    servers = start_cluster(run)
    leader = find_leader(servers)
    follower, absent = (server for server in servers if server is not leader)
    wait_for("both followers", lambda: min(follower.status("applied"), absent.status("applied")) > 1)
    own_dump = run.directory / follower.name / "dump.tmp"
    follower.stall("/^rename", path=own_dump)
    follower.post("/snapshot")
    wait_for("the follower's own dump", lambda: "rename" in follower.trace.read_text())

    def complete_own_dump() -> None:
        follower.resume()
        wait_for("the rename", lambda: not own_dump.exists())

    if run.control:
        complete_own_dump()
    follower.send(signal.SIGSTOP)
    time.sleep(CONNECTION_TIMEOUT_S + 2)  # Until then, the leader would queue its entries in the socket.
    acknowledged = [str(value) for value in range(20)]
    for value in acknowledged[:10]:
        leader.post("/append/list", value)
    for server in (leader, absent):
        server.post("/snapshot")
    wait_for("the compactions", lambda: min(leader.status("first"), absent.status("first")) > 1)
    follower.send(signal.SIGCONT)
    wait_for("the leader's dump", lambda: follower.status("received") > 0)
    complete_own_dump()

    if find_leader([leader, absent]) is absent:  # The follower may have caused an election.
        leader, absent = absent, leader
    absent.kill()
    for value in acknowledged[10:]:
        leader.post("/append/list", value)
    fail_over(leader, follower, absent, acknowledged)


def fail_over(leader: ExampleServer, follower: ExampleServer, absent: ExampleServer, acknowledged: list[str]) -> None:
    """Restarts the follower, lets it form a majority with the server that was down, and checks the list."""
    print(f"{follower.name} is killed with the entries {follower.status('first')} to {follower.status('last')} in its journal")
    leader.kill()
    follower.kill()
    follower.start()
    wait_for("the follower to load its dump", lambda: follower.status("applied") > 1)
    print(f"{follower.name} restarts with the entries {follower.status('first')} to {follower.status('last')}")
    absent.start()
    find_leader([follower, absent])
    leader.start()
    wait_for("the old leader to rejoin", leader.accepts_writes)
    values = find_leader([leader, follower, absent]).post("/list/list")
    if values != acknowledged:
        raise Defect(f"with all three servers up, the list has {len(values)} of {len(acknowledged)} acknowledged values")


class SlowToDump:
    """Stands for a state that takes two seconds to serialize."""

    def __reduce__(self) -> tuple[Any, ...]:
        time.sleep(2)
        return int, ()


def clean_stop(run: Run) -> None:
    """A single node is stopped cleanly while its dump is being written. The control waits for the dump first."""
    sys.path.insert(0, str(run.release))
    from pysyncobj import SyncObj, SyncObjConf
    from pysyncobj.batteries import ReplList

    def start() -> tuple[Any, Any]:
        values = ReplList()
        values.ballast = SlowToDump()
        conf = SyncObjConf(journalFile=str(run.directory / "journal"), fullDumpFile=str(run.directory / "dump"))
        node = SyncObj("127.0.0.1:9000", [], conf, consumers=[values])
        wait_for("a leader", node.isReady)
        return node, values

    node, values = start()
    for value in range(10):
        if value == 5:
            node.forceLogCompaction()
            time.sleep(0.2)
        values.append(value, sync=True)
    time.sleep(4 if run.control else 0)
    node.destroy_synchronous()
    wait_for("the dump", (run.directory / "dump").exists)
    time.sleep(0.5)
    node, values = start()
    values.append(10, sync=True)
    node.destroy_synchronous()
    if values.rawData() != list(range(11)):
        raise Defect(f"the appends of 0 to 10 were acknowledged, and the list is {values.rawData()}")


if __name__ == "__main__":
    scenarios = {"cleared-journal": cleared_journal, "clean-stop": clean_stop, "overwritten-dump": overwritten_dump}
    main(scenarios, "the directory that PySyncObj is installed in")
