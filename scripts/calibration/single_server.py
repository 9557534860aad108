"""The control for `tune`: it runs one server without shakedown, and measures its costs, its loss and its cold restarts.

Arguments: the store, the line of configuration that `tune` has printed, the interval that it should set, the writes in one cycle, the
MiB of state, and the write rate. It must run in a network namespace of its own, in a directory on a disk. It writes control.json.
"""

import json
import os
import random
import re
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from calibration.clients import CLIENTS, Etcd, Postgresql

STORE, LINE = sys.argv[1:3]
INTERVAL, CYCLE_WRITES, STATE_MIB, RATE = map(int, sys.argv[3:7])
KEYS, ADDRESS, WRITERS, RESTARTS = STATE_MIB << 10, "127.0.0.1", 12, 15
CLOCK_KEY = KEYS + 1
# Each count of bytes spans this many cycles. ZooKeeper varies their length at random, and with four, one snapshot more or less is a fifth of its bytes.
CYCLES = 16 if STORE == "zookeeper" else 4
# ZooKeeper takes a snapshot after half to all of its interval.
ZOOKEEPER_MEAN_CYCLE = 0.75
# The number that its purge keeps by default.
ZOOKEEPER_KEPT_SNAPSHOTS = 3
# The description of etcd loads this many keys at once.
ETCD_BATCH = 128
# In these namespaces, a server is not root, and neither its processes nor its shared memory outlive this script.
CONFINED = ["setpriv", "--pdeathsig=KILL", "unshare", "--map-user=65534", "--pid", "--ipc", "--kill-child"]


def postgresql(program: str) -> str:
    return str(max(Path("/usr/lib/postgresql").glob(f"*/bin/{program}"), default=program))


def command(data: Path) -> list[str]:
    """Returns the command of a server with the settings of the shipped description, and prepares a new directory."""
    if STORE == "postgresql" and not data.exists():
        initdb = [postgresql("initdb"), str(data), "--username=postgres", "--locale=C", "--auth=trust"]
        subprocess.run([*CONFINED, *initdb], check=True, stdout=subprocess.DEVNULL)
        with (data / "postgresql.conf").open("a") as configuration:
            print(LINE, file=configuration)
    Path("redis.conf").write_text(f"{LINE}\n")
    data.mkdir(exist_ok=True, mode=0o700)
    if STORE == "zookeeper":
        # A member of an ensemble starts more slowly than a standalone server, even if it is the only one.
        ensemble = f"standaloneEnabled=false\nreconfigEnabled=true\ninitLimit=20\nsyncLimit=4\nserver.1={ADDRESS}:2888:3888\n"
        Path("zoo.cfg").write_text(f"tickTime=500\ndataDir={data}\nclientPort=2181\nadmin.enableServer=false\nmaxClientCnxns=0\n{ensemble}{LINE}\n")
        (data / "myid").write_text("1")
    etcd = ["etcd", f"--data-dir={data}", LINE, "--heartbeat-interval=50", "--election-timeout=500"]
    java = ["java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", "/usr/share/java/zookeeper.jar"]
    postgres = [postgresql("postgres"), "-D", str(data), "-h", ADDRESS, "--unix-socket-directories=", "--dynamic-shared-memory-type=sysv"]
    return {
        "etcd": [*etcd, "--logger=zap", "--log-level=error"],
        "redis": ["redis-server", "redis.conf", "--bind", ADDRESS, "--dir", str(data)],
        "zookeeper": [*java, "org.apache.zookeeper.server.quorum.QuorumPeerMain", "zoo.cfg"],
        "postgresql": [*postgres, "--max-connections=200"],
    }[STORE]


@contextmanager
def running(data: Path) -> Iterator[tuple[int, float]]:
    """Starts a server, yields its pid and the milliseconds until its first write, and kills it with its children."""
    arguments = [*CONFINED, *command(data)]
    start = time.monotonic()
    with subprocess.Popen(arguments, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
        try:
            while True:
                with suppress(OSError), closing(CLIENTS[STORE](ADDRESS, 0.25)) as client:
                    client.write(0, "first")
                    break
                if server.poll() is not None:
                    sys.exit("the server did not start")
                time.sleep(0.01)
            yield server.pid, 1e3 * (time.monotonic() - start)
        finally:
            server.kill()
    time.sleep(0.5)


def write_all(keys: Sequence[int], rate: float = float("inf")) -> None:
    start = time.monotonic()

    def write_share(writer: int) -> None:
        with closing(CLIENTS[STORE](ADDRESS, 60)) as client:
            for number in range(writer, len(keys), WRITERS):
                time.sleep(max(0, start + number / rate - time.monotonic()))
                client.write(keys[number], os.urandom(512).hex())

    with ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(write_share, range(WRITERS)))


def load() -> None:
    """Loads the state as the description does. A starting etcd reads each entry of its newest log file, so their number matters."""
    if STORE != "etcd":
        write_all(range(KEYS))
        return
    with closing(Etcd(ADDRESS, 60)) as client:
        for first in range(0, KEYS, ETCD_BATCH):
            client.write_batch({key: os.urandom(512).hex() for key in range(first, first + ETCD_BATCH)})


def overwrite(count: int, rate: float = float("inf")) -> None:
    write_all(random.choices(range(KEYS), k=count), rate)


def device_bytes() -> int:
    os.sync()
    device = Path.cwd().stat().st_dev
    lines = [line.split() for line in Path("/proc/diskstats").read_text().splitlines()]
    return 512 * next(int(line[9]) for line in lines if (int(line[0]), int(line[1])) == (os.major(device), os.minor(device)))


def memory_mib(pid: int) -> float:
    total = 0.0
    with suppress(OSError):
        for children in Path(f"/proc/{pid}/task").glob("*/children"):
            total += sum(memory_mib(int(child)) for child in children.read_text().split())
        total += sum(map(int, re.findall(r"^Pss: +(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text(), re.MULTILINE))) / 1024
    return total


def watch(pid: int, data: Path, found: dict[str, list[float]], stop: threading.Event) -> None:
    """Samples the memory. For Redis, it also finds how old a snapshot is when the next replaces it, which a crash then loses."""
    previous, modified = None, None
    with closing(CLIENTS[STORE](ADDRESS, 60)) as client:
        while not stop.wait(0.02 if STORE == "redis" else 0.25):
            found["memory_mib"].append(memory_mib(pid))
            if STORE != "redis":
                continue
            now = time.monotonic()
            client.write(CLOCK_KEY, f"t{now:.3f}")
            if (data / "dump.rdb").exists() and modified != (modified := (data / "dump.rdb").stat().st_mtime):
                if previous:
                    found["rpo_ms"].append(1e3 * (now - previous))
                clock = re.search(rb"c%012d.t([\d.]+\.\d{3})" % CLOCK_KEY, (data / "dump.rdb").read_bytes(), re.DOTALL)
                previous = clock and float(clock[1])


def log_share(data: Path) -> float:
    """Returns the length of the log as a share of a cycle."""
    with closing(CLIENTS[STORE](ADDRESS, 60)) as client:
        if isinstance(client, Postgresql):
            return int(client.sql("SELECT pg_current_wal_insert_lsn() - redo_lsn FROM pg_control_checkpoint()")) / INTERVAL
        if isinstance(client, Etcd):
            snapshot = max(int(path.stem.split("-")[1], 16) for path in data.glob("member/snap/*.snap"))
            return (int(client.post("maintenance/status", {})["raftIndex"]) - snapshot) / INTERVAL
    # Redis replays no log, and the point at which ZooKeeper takes a snapshot is random.
    return 1.0


def interval_in_effect(data: Path) -> float:
    """Returns the interval that the server reports. etcd and ZooKeeper report none, but name each snapshot after its position in the log."""
    with closing(CLIENTS[STORE](ADDRESS, 60)) as client:
        if isinstance(client, Postgresql):
            return int(client.sql("SELECT pg_size_bytes(current_setting('max_wal_size'))"))
    if STORE == "redis":
        _, seconds, _ = subprocess.check_output(["redis-cli", "-h", ADDRESS, "config", "get", "save"], text=True).split()
        return int(seconds)
    if STORE == "etcd":
        positions = sorted(int(path.stem.split("-")[1], 16) for path in data.glob("member/snap/*.snap"))
        return (positions[-1] - positions[0]) / (len(positions) - 1)
    positions = sorted(int(path.suffix[1:], 16) for path in data.glob("version-2/snapshot.*"))[-2 * CYCLES :]
    return (positions[-1] - positions[0]) / (len(positions) - 1) / ZOOKEEPER_MEAN_CYCLE


def compact() -> None:
    with closing(CLIENTS[STORE](ADDRESS, 60)) as client:
        if isinstance(client, Etcd):
            client.post("kv/compaction", {"revision": client.post("maintenance/status", {})["header"]["revision"], "physical": True})


def copy_cold(source: Path, target: Path) -> None:
    shutil.rmtree(target, ignore_errors=True)
    # ZooKeeper's logs are mostly holes.
    subprocess.run(["cp", "-a", "--sparse=auto", source, target], check=True)
    for path in filter(Path.is_file, target.rglob("*")):
        with path.open("rb") as file:
            os.fsync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def main() -> None:
    found: dict[str, list[float]] = {"memory_mib": [], "rpo_ms": [], "kib_per_write": [], "restart_ms": []}
    data, copy, stop = Path("control-data").resolve(), Path("control-copy").resolve(), threading.Event()
    if STORE == "etcd":
        # etcd keeps its last 5,000 entries in memory. Those of the load are whole batches, which a server in operation does not have.
        with running(data):
            load()
            compact()
            overwrite(CYCLE_WRITES)
    with running(data) as (pid, _):
        if STORE != "etcd":
            load()
        overwrite(CYCLE_WRITES)
        watcher = threading.Thread(target=watch, args=(pid, data, found, stop))
        watcher.start()
        for _ in range(2):
            before = device_bytes()
            overwrite(CYCLES * CYCLE_WRITES, RATE)
            found["kib_per_write"].append((device_bytes() - before) / (CYCLES * CYCLE_WRITES) / 1024)
            compact()
        stop.set()
        watcher.join()
        found["interval"] = [interval_in_effect(data)]
        for _ in range(100):
            if log_share(data) >= 0.9:
                break
            overwrite(CYCLE_WRITES // 20)
    # ZooKeeper reads only its newest snapshot, and the others would be copied for each restart.
    for snapshot in sorted(data.glob("version-2/snapshot.*"), key=lambda path: int(path.suffix[1:], 16))[:-ZOOKEEPER_KEPT_SNAPSHOTS]:
        snapshot.unlink()
    for _ in range(RESTARTS):
        copy_cold(data, copy)
        with running(copy) as (_, ms):
            found["restart_ms"].append(ms)
    found["memory_mib"] = [max(found["memory_mib"])]
    Path("control.json").write_text(json.dumps(found))


if __name__ == "__main__":
    main()
