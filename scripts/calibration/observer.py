"""The control for failovers and catch-ups: it watches the cluster of a shakedown run with its own clients and its own clock.

Arguments: the store, the seconds for which a follower and then the leader are down, and the command that kills them. It
must run in a network namespace of its own, where every listener is a server of that run. It writes control.json.
"""

import itertools
import json
import re
import socket
import subprocess
import sys
import threading
import time
from contextlib import closing, suppress
from pathlib import Path

from calibration.clients import CLIENTS

STORE, DOWN_S, LEADER_DOWN_S, COMMAND = sys.argv[1], float(sys.argv[2]), float(sys.argv[3]), sys.argv[4:]
CLIENT = CLIENTS[STORE]
# PostgreSQL starts a process for each connection.
PERIOD_S = 0.1 if STORE == "postgresql" else 0.025
READ_PERIOD_S = 0.01
MIN_OUTAGE_S = 0.3
SERVERS = 3
KEY = 1

writes: list[tuple[float, float]] = []
"""When each acknowledged write was sent, and was acknowledged. Its value is the first of these."""
reads: list[tuple[str, float, float]] = []
"""The server, when it responded, and the value in its own copy."""
breaks: list[tuple[str, float]] = []


def listeners() -> set[str]:
    lines = [line.split() for table in ("tcp", "tcp6") for line in Path("/proc/net", table).read_text().splitlines()[1:]]
    bound = [line[1] for line in lines if line[3] == "0A" and line[1].endswith(f":{CLIENT.port:04X}")]
    addresses = {socket.inet_ntoa(bytes.fromhex(address[-13:-5])[::-1]) for address in bound}
    # The other addresses of a run are its proxies.
    return {address for address in addresses if re.fullmatch(r"127\.[1-9]\d*\.0\.[1-3]", address)}


def write(address: str) -> None:
    with suppress(OSError), closing(CLIENT(address, 1.0)) as client:
        sent = time.monotonic()
        client.write(KEY, f"{sent:.4f}")
        writes.append((sent, time.monotonic()))


def watch(address: str) -> None:
    """Reads a server's own copy. A connection that breaks after it has worked marks a kill."""
    while True:
        has_worked = False
        with suppress(OSError), closing(CLIENT(address, 5.0)) as client:
            while True:
                value = float(client.read_local(KEY) or 0)
                reads.append((address, time.monotonic(), value))
                has_worked = True
                time.sleep(READ_PERIOD_S)
        if has_worked:
            breaks.append((address, time.monotonic()))
        time.sleep(PERIOD_S)


def main() -> None:
    addresses: set[str] = set()
    with subprocess.Popen(COMMAND) as run:
        while run.poll() is None:
            for address in listeners() - addresses if len(addresses) < SERVERS else ():
                addresses.add(address)
                threading.Thread(target=watch, args=(address,), daemon=True).start()
            for address in addresses:
                threading.Thread(target=write, args=(address,), daemon=True).start()
            time.sleep(PERIOD_S)
    formed = max(min(at for server, at, value in reads if server == address and value) for address in addresses)
    follower_address, follower_kill = next(broken for broken in breaks if broken[1] > formed)
    leader_kill = next(at for address, at in breaks if at > follower_kill + DOWN_S and address != follower_address)
    restart = follower_kill + DOWN_S
    acknowledged = sorted(done for _, done in writes if follower_kill - MIN_OUTAGE_S < done < leader_kill + LEADER_DOWN_S)
    gaps = [later - earlier for earlier, later in itertools.pairwise(acknowledged)]
    newest = max(sent for sent, done in writes if done < restart)
    control = {
        "failover_ms": min(done for sent, done in writes if sent > leader_kill) - leader_kill,
        "downtime_ms": sum(gap for gap in gaps if gap > MIN_OUTAGE_S) or max(gaps),
        "catch_up_ms": min(at for address, at, value in reads if address == follower_address and at > restart and value >= newest) - restart,
        "resolution_ms": PERIOD_S,
    }
    Path("control.json").write_text(json.dumps({name: 1e3 * seconds for name, seconds in control.items()}))


if __name__ == "__main__":
    main()
