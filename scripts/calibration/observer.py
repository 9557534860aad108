"""The control for failovers and catch-ups: it watches the cluster of a shakedown run with its own clients and its own clock.

Arguments: the store, the seconds for which a follower is down, and the command, which kills a follower and then the leader. It
must run in a network namespace of its own, where every listener is a server of that run. It writes control.json.
"""

import itertools
import json
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path

from calibration.clients import CLIENTS, Client

STORE, DOWN_S, COMMAND = sys.argv[1], float(sys.argv[2]), sys.argv[3:]
CLIENT = CLIENTS[STORE]
# PostgreSQL starts a process for each connection.
PERIOD_S = 0.1 if STORE == "postgresql" else 0.025
MIN_OUTAGE_S = 0.3
SERVERS = 3
KEY = 1

writes: list[tuple[float, float]] = []
"""When each acknowledged write was sent, and was acknowledged. Its value is the first of these."""
reads: list[tuple[str, float, float]] = []
"""The server, when it responded, and the value in its own copy."""


def listeners() -> set[str]:
    lines = [line.split() for table in ("tcp", "tcp6") for line in Path("/proc/net", table).read_text().splitlines()[1:]]
    bound = [line[1] for line in lines if line[3] == "0A" and line[1].endswith(f":{CLIENT.port:04X}")]
    return {socket.inet_ntoa(bytes.fromhex(address[-13:-5])[::-1]) for address in bound}


def write(client: Client, _: str) -> None:
    sent = time.monotonic()
    client.write(KEY, f"{sent:.4f}")
    writes.append((sent, time.monotonic()))


def read(client: Client, address: str) -> None:
    value = float(client.read_local(KEY) or 0)
    reads.append((address, time.monotonic(), value))


def attempt(action: Callable[[Client, str], None], address: str) -> None:
    with suppress(OSError), closing(CLIENT(address, 1.0)) as client:
        action(client, address)


def main() -> None:
    kills: dict[str, float] = {}
    before: set[str] = set()
    with subprocess.Popen(COMMAND) as run:
        while run.poll() is None:
            now, is_formed = listeners(), len({address for address, _, value in reads if value}) == SERVERS
            for address in before - now if is_formed else ():
                kills.setdefault(address, time.monotonic() - PERIOD_S / 2)
            before = now
            # The first two servers to go are those of the faults. The others go at the end of the run.
            follower = list(kills)[:1] if len(kills) == 1 else [] if is_formed else now
            for action, address in [*itertools.product([write], now), *itertools.product([read], follower)]:
                threading.Thread(target=attempt, args=(action, address), daemon=True).start()
            time.sleep(PERIOD_S)
    (follower_address, follower_kill), (_, leader_kill) = list(kills.items())[:2]
    restart = follower_kill + DOWN_S
    acknowledged = sorted(done for _, done in writes if done > follower_kill - MIN_OUTAGE_S)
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
