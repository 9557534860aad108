"""The server of planted.yaml. Its arguments are NAME=VALUE, and it speaks the Redis protocol.

The servers of a cluster append to one common log file, so they agree without a consensus protocol. An entry counts if its writer
is the leader at that place in the log. A single server has the log in its data directory, where a crash can take a part of it.
"""

import asyncio
import copy
import json
import mmap
import os
import random
import signal
import socket
import sys
import time
from pathlib import Path
from typing import Any

OPTIONS = dict(argument.split("=", 1) for argument in sys.argv[1:])
ADDRESS, DATA, TRUTH = OPTIONS["address"], Path(OPTIONS["data"]), Path(OPTIONS["truth"])
IS_ALONE = OPTIONS["count"] == "1"
PORT = 6379
TICK_S = 0.01
# Longer values are filler that no check reads, so the log leaves them out.
MAX_VALUE = 100
READS = ("GET", "LRANGE")
# The heartbeat file has three numbers: the time of the last heartbeat, the leader's compaction point, and the end of an outage.
HEARTBEAT, COMPACTED, OUTAGE_END = 0, 20, 40
SPIKE_S = 0.3
REFUSED = b"-REFUSED not the leader\r\n"


def seconds(dial: str) -> float:
    """Returns a time that a dial sets. The ranked store leaves out the dials that it does not use."""
    return int(OPTIONS.get(dial, 0)) / (1e6 if dial.endswith(".us") else 1e3)


def process_age_s() -> float:
    ticks = int(Path("/proc/self/stat").read_text().rsplit(")", 1)[1].split()[19])
    return time.clock_gettime(time.CLOCK_BOOTTIME) - ticks / os.sysconf("SC_CLK_TCK")


def record(event: str, **facts: float) -> None:
    line = {"event": event, "node": OPTIONS["node"], "run": OPTIONS["run"], "at": time.monotonic(), **facts}
    with (TRUTH / "truth.jsonl").open("a") as truth:
        truth.write(json.dumps(line) + "\n")


def encode(value: object) -> bytes:
    if isinstance(value, list):
        return b"*%d\r\n" % len(value) + b"".join(map(encode, value))
    if isinstance(value, str):
        return b"$%d\r\n%s\r\n" % (len(value), value.encode())
    return b"$-1\r\n" if value is None else f":{value}\r\n".encode()


def start_workers() -> None:
    """Starts the processes that hold the memory. The kernel fills it, which takes little time."""
    count = int(OPTIONS["workers"])
    for _ in range(count):
        if os.fork() == 0:
            size = (int(OPTIONS["memory.mib"]) << 20) // count
            with mmap.mmap(-1, size, mmap.MAP_PRIVATE | mmap.MAP_POPULATE):
                signal.pause()


def spike() -> None:
    if size := int(OPTIONS["spike.mib"]) << 20:
        with mmap.mmap(-1, size, mmap.MAP_PRIVATE | mmap.MAP_POPULATE):
            time.sleep(SPIKE_S)


def failover_s(term: int) -> float:
    """Returns the silence after which the leader of a term is replaced. All servers draw the same."""
    is_slow = random.Random(f"{OPTIONS['run']} {term}").randrange(100) < int(OPTIONS["slow.percent"])
    return seconds("slow.ms" if is_slow else "failover.ms")


class Server:
    def __init__(self) -> None:
        log = DATA / "log" if IS_ALONE else TRUTH / f"{OPTIONS['run']}.log"
        self.log = os.open(log, os.O_RDWR | os.O_CREAT | os.O_APPEND)
        self.heartbeat = os.open(TRUTH / f"{OPTIONS['run']}.heartbeat", os.O_RDWR | os.O_CREAT)
        self.position = os.open(DATA / "position", os.O_RDWR | os.O_CREAT)
        """With keeps=unsynced, this file gets the index of each write, and the sync that the log should get."""
        self.is_checkpointing = False
        self.checkpoint_began = time.monotonic()
        self.writable_from = 0.0
        self.installs = 0
        self.is_corrupt = False
        self.reached_peer_at = time.monotonic()
        self.next_slot = 0.0
        self.behind: tuple[int, dict[str, Any]] | None = None
        """The index and the values that a follower shows until it has caught up."""
        self.responses: dict[int, bytes] = {}
        self.load_checkpoint()
        self.checkpointed_before_start = self.checkpointed

    def shared(self, offset: int) -> float:
        return float(os.pread(self.heartbeat, 20, offset).strip(b"\0") or 0)

    def share(self, offset: int, number: float) -> None:
        os.pwrite(self.heartbeat, b"%20.6f" % number, offset)

    def load_checkpoint(self) -> None:
        checkpoints = sorted(DATA.glob("checkpoint-*"), key=lambda path: int(path.name.split("-")[1]))
        empty = {"values": {}, "index": 0, "offset": 0, "term": 1, "leader": OPTIONS["first"]}
        saved: dict[str, Any] = json.loads(checkpoints[-1].read_bytes()) if checkpoints else empty
        self.values: dict[str, Any] = saved["values"]
        self.index: int = saved["index"]
        self.offset: int = saved["offset"]
        self.term: int = saved["term"]
        self.leader: str = OPTIONS["first"] if IS_ALONE else saved["leader"]
        self.chain: int = saved.get("chain", 0)
        """The number of incremental checkpoints since they were last merged."""
        self.checkpointed = self.index

    def recover(self) -> None:
        has_led = self.leader == ADDRESS
        self.follow_log()
        replayed = self.index - self.checkpointed
        if IS_ALONE and OPTIONS["keeps"] == "checkpoint":
            # The replay takes its time, and is then forgotten.
            self.load_checkpoint()
        if IS_ALONE:
            # A power loss may have taken the part of the log that the checkpoint covers.
            os.ftruncate(self.log, self.offset)
        has_lost = int(os.pread(self.position, 20, 0) or 0) > self.index
        if has_lost:
            time.sleep(seconds("rebuild.ms"))
            self.sync_position(self.index)
        replay_s = 0.0
        if (DATA / "started").exists():
            replay_s = replayed * seconds("replay.us") + (replayed / 1e3) ** 2 * seconds("quadratic.us") + self.chain * seconds("chain.ms")
            time.sleep(seconds("load.ms") + replay_s)
            self.writable_from = time.monotonic() + seconds("read-only.ms")
            if self.leader != ADDRESS:
                self.behind = (0, {})
            if has_led and self.leader != ADDRESS and seconds("return.ms"):
                self.share(OUTAGE_END, time.monotonic() + seconds("return.ms"))
                record("returned")
        (DATA / "started").touch()
        resident_kib = int(Path("/proc/self/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE") >> 10
        record("ready", age_ms=process_age_s() * 1e3, replayed=replayed, replay_ms=replay_s * 1e3, has_lost=has_lost, resident_kib=resident_kib)

    def sync_position(self, index: int) -> None:
        os.pwrite(self.position, b"%20d" % index, 0)
        os.fdatasync(self.position)

    def follow_log(self) -> None:
        while chunk := os.pread(self.log, 1 << 20, self.offset):
            complete = chunk[: chunk.rfind(b"\n") + 1]
            if not complete:
                return
            self.offset += len(complete)
            for line in complete.decode().splitlines():
                self.apply(*line.split(" "))

    def apply(self, term: str, command: str, *arguments: str) -> None:
        response = REFUSED
        if command == "LEAD" and int(term) == self.term + 1:
            self.term, self.leader = int(term), arguments[0]
        elif command != "LEAD" and int(term) == self.term:
            self.index += 1
            response = b"+OK\r\n"
            if command == "SET":
                self.values[arguments[0]] = arguments[1]
            elif command == "RPUSH":
                self.values.setdefault(arguments[0], []).append(arguments[1])
            elif command == "CAS":
                matches = self.values.get(arguments[0]) == arguments[1]
                if matches:
                    self.values[arguments[0]] = arguments[2]
                response = encode(int(matches))
        if command != "LEAD":
            self.responses[int(term)] = response

    async def write(self, words: list[str]) -> bytes:
        self.next_slot = max(self.next_slot + 1 / int(OPTIONS["rate"]), time.monotonic() - TICK_S)
        await asyncio.sleep(self.next_slot - time.monotonic())
        self.follow_log()
        if self.leader != ADDRESS or time.monotonic() < max(self.writable_from, self.shared(OUTAGE_END)):
            return REFUSED
        # Only this server writes in its term, so the last response of that term is its own.
        term = self.term
        os.write(self.log, " ".join([str(term), *(words if len(words[-1]) <= MAX_VALUE else ["FILL"])]).encode() + b"\n")
        if IS_ALONE and OPTIONS["keeps"] == "all":
            os.fdatasync(self.log)
        self.follow_log()
        if IS_ALONE and OPTIONS["keeps"] == "unsynced":
            self.sync_position(self.index)
        response = self.responses[term]
        self.checkpoint_if_due()
        return response

    def read(self, words: list[str], is_local: bool) -> bytes:
        self.follow_log()
        if not is_local and self.leader != ADDRESS and OPTIONS["followers"] == "refuse":
            return REFUSED
        values = self.behind[1] if is_local and self.behind else self.values
        if self.is_corrupt:
            values = {}
        return encode(values.get(words[1], [] if words[0] == "LRANGE" else None))

    def status(self) -> bytes:
        self.follow_log()
        fields = [f"role:{'leader' if self.leader == ADDRESS else 'follower'}", f"term:{self.term}"]
        if OPTIONS["indexes"] == "yes":
            fields += [f"commit:{self.index}", f"applied:{self.behind[0] if self.behind else self.index}"]
        if seconds("transfer.ms"):
            fields.append(f"installed:{self.installs}")
        return encode("\r\n".join(fields))

    def checkpoint_if_due(self) -> None:
        is_full = self.index - self.checkpointed >= max(int(OPTIONS["every"]), int(OPTIONS["min.entries"]))
        is_old = self.index > self.checkpointed and 0 < seconds("timer.ms") <= time.monotonic() - self.checkpoint_began
        if self.is_checkpointing or not (is_full or is_old):
            return
        self.is_checkpointing, self.checkpointed, self.checkpoint_began = True, self.index, time.monotonic()
        self.chain = (self.chain + 1) % int(OPTIONS["merge.every"])
        state = {"values": self.values, "index": self.index, "offset": self.offset, "term": self.term, "leader": self.leader, "chain": self.chain}
        start = time.monotonic()
        time.sleep(seconds("stall.ms"))
        record("stall", ms=(time.monotonic() - start) * 1e3)
        self.checkpointing = asyncio.create_task(self.save(json.dumps(state).encode(), self.index, start))

    async def save(self, state: bytes, index: int, start: float) -> None:
        def write() -> None:
            with (DATA / "unfinished").open("wb") as file:
                # The padding is written in small parts, so that it takes no memory.
                file.write(state)
                while (missing := (int(OPTIONS["checkpoint.kib"]) << 10) - file.tell()) > 0:
                    file.write(b" " * min(missing, 1 << 18))
                file.flush()
                os.fsync(file)

        await asyncio.gather(asyncio.to_thread(write), asyncio.to_thread(spike), asyncio.sleep(seconds("checkpoint.ms")))
        earlier = list(DATA.glob("checkpoint-*"))
        (DATA / "unfinished").rename(DATA / f"checkpoint-{index}")
        directory = os.open(DATA, os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)
        for path in earlier:
            path.unlink()
        if self.leader == ADDRESS:
            self.share(COMPACTED, index - int(OPTIONS["retain"]))
        record("checkpoint", ms=(time.monotonic() - start) * 1e3)
        self.is_checkpointing = False

    async def catch_up(self) -> None:
        """Ends the catch-up of a returning follower. It installs snapshots until the leader still has the log after one."""
        if not self.behind:
            return
        if not seconds("transfer.ms"):
            await asyncio.sleep(seconds("catch-up.ms"))
        else:
            self.behind = (self.checkpointed_before_start, {})
            while (compacted := self.shared(COMPACTED)) > self.behind[0]:
                self.follow_log()
                snapshot = (self.index, copy.deepcopy(self.values))
                await asyncio.sleep(seconds("transfer.ms"))
                self.behind, self.installs = snapshot, self.installs + 1
                self.is_corrupt |= OPTIONS["race"] == "corrupts" and self.shared(COMPACTED) != compacted
                record("installed", is_corrupt=self.is_corrupt)
        self.behind = None
        record("caught-up", age_ms=process_age_s() * 1e3)

    async def reach(self, peer: str) -> None:
        """Notes whenever a peer can be connected to."""
        while OPTIONS["reachable"] == "network" and peer != ADDRESS:
            try:
                _, writer = await asyncio.wait_for(asyncio.open_connection(peer, PORT), 5 * TICK_S)
                writer.close()
                self.reached_peer_at = time.monotonic()
            except OSError:
                pass
            await asyncio.sleep(3 * TICK_S)

    async def keep_leadership(self) -> None:
        """Sends the heartbeats of a leader, or takes over when they have stopped."""
        start = noted_at = time.monotonic()
        while not IS_ALONE:
            self.follow_log()
            self.checkpoint_if_due()
            now = time.monotonic()
            if int(OPTIONS["min.entries"]) and now >= noted_at + 10 * TICK_S:
                # A cluster's log is not in its data directories, so without a checkpoint a power loss would hit nothing.
                (DATA / "applied").write_text(str(self.index))
                noted_at = now
            last = self.shared(HEARTBEAT) or start
            # On a busy machine, any server seems isolated for a moment, so that must not restart its election timer.
            is_connected = OPTIONS["reachable"] != "network" or now - self.reached_peer_at <= 10 * TICK_S
            if is_connected and self.leader == ADDRESS:
                self.share(HEARTBEAT, now)
            elif is_connected and now - max(last, start) >= failover_s(self.term) and not self.behind:
                os.write(self.log, f"{self.term + 1} LEAD {ADDRESS}\n".encode())
                self.share(HEARTBEAT, now)
                self.follow_log()
                if self.leader == ADDRESS:
                    record("elected", gap_ms=(now - last) * 1e3)
            await asyncio.sleep(TICK_S)

    def sync_on_a_timer(self) -> None:
        """Runs in a thread, so that a stall does not delay it."""
        while OPTIONS["keeps"] == "synced":
            os.fdatasync(self.log)
            time.sleep(seconds("sync.ms"))

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        links: dict[str, tuple[asyncio.StreamReader, asyncio.StreamWriter]] = {}
        writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        try:
            while head := await reader.readline():
                words = []
                for _ in range(int(head[1:])):
                    words.append((await reader.readexactly(int((await reader.readline())[1:]) + 2))[:-2].decode())
                if words[0] == "INFO":
                    writer.write(self.status())
                elif words[0] == "LOCAL":
                    writer.write(self.read(words[1:], is_local=True))
                elif words[0] in READS:
                    writer.write(self.read(words, is_local=False))
                elif words[0] == "FORWARDED":
                    writer.write(await self.write(words[1:]))
                elif self.leader == ADDRESS:
                    writer.write(await self.write(words))
                else:
                    writer.write(await self.forward(words, links))
        except (OSError, asyncio.IncompleteReadError):
            pass
        for connection in [writer, *(link[1] for link in links.values())]:
            connection.close()

    async def forward(self, words: list[str], links: dict[str, tuple[asyncio.StreamReader, asyncio.StreamWriter]]) -> bytes:
        leader = self.leader
        if OPTIONS["followers"] == "refuse":
            return REFUSED
        if leader not in links or links[leader][0].at_eof():
            try:
                links[leader] = await asyncio.open_connection(leader, PORT)
            except OSError:
                return REFUSED
        reader, writer = links[leader]
        writer.write(encode(["FORWARDED", *words]))
        return await reader.readuntil(b"\r\n")


def listen() -> socket.socket:
    return socket.create_server((ADDRESS, PORT), backlog=1024)


async def serve(server: Server, early: socket.socket | None) -> None:
    listener = await asyncio.start_server(server.serve, sock=early or listen(), backlog=1024)
    await asyncio.gather(
        listener.serve_forever(),
        server.keep_leadership(),
        server.catch_up(),
        asyncio.to_thread(server.sync_on_a_timer),
        *map(server.reach, OPTIONS["peers"].split(",")),
    )


def main() -> None:
    start_workers()
    early = listen() if OPTIONS["port"] == "early" else None
    server = Server()
    server.recover()
    asyncio.run(serve(server, early))


if __name__ == "__main__":
    main()
