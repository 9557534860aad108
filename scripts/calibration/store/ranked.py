"""The server of ranked.yaml: that of the planted store, with a dial for every row of a comparison.

Its servers watch each other over the network, so that a partition causes a failover and leaves a follower behind.
"""

import asyncio
import os
import time
from contextlib import suppress

import server
from server import ADDRESS, DATA, OPTIONS, TICK_S, seconds

PING_PERIOD_S = 0.04
# A server that has not responded for this long is out of reach.
SILENCE_S = 0.3
DUTY_CYCLE_S = 0.02


class RankedServer(server.Server):
    def __init__(self) -> None:
        self.appended: list[str] = []
        """The key of each append since the last loss."""
        self.routes = dict(peer.split("=") for peer in OPTIONS["peers"].split(","))
        self.heard: dict[str, float] = {}
        # Only the run with a power loss mounts a disk.
        self.has_simulated_disk = DATA.is_mount()
        super().__init__()

    def recover(self) -> None:
        is_restart = (DATA / "started").exists()
        super().recover()
        if is_restart and self.has_simulated_disk and self.leader == ADDRESS:
            os.write(self.log, f"{self.term + 1} LEAD {ADDRESS}\n".encode())

    def apply(self, term: str, command: str, *arguments: str) -> None:
        """Each new term loses the last appends."""
        term_before, index_before = self.term, self.index
        super().apply(term, command, *arguments)
        if command == "RPUSH" and self.index > index_before:
            self.appended.append(arguments[0])
            if self.has_simulated_disk:
                # A power loss counts only if the store has used its disk, and the log is elsewhere.
                (DATA / "last-append").write_text(arguments[0])
        if self.term > term_before:
            for key in self.appended[-int(OPTIONS["lose"]) :]:
                self.values[key].pop()
            self.appended.clear()

    async def write(self, words: list[str]) -> bytes:
        await asyncio.sleep(seconds("latency.ms"))
        return await super().write(words)

    async def watch(self, peer: str) -> None:
        host, port = self.routes[peer].rsplit(":", 1)
        while True:
            with suppress(OSError, asyncio.IncompleteReadError):
                reader, writer = await asyncio.wait_for(asyncio.open_connection(host, int(port)), SILENCE_S)
                try:
                    while True:
                        writer.write(server.encode(["LOCAL", "GET", "nothing"]))
                        await asyncio.wait_for(reader.readuntil(b"\r\n"), SILENCE_S)
                        self.heard[peer] = time.monotonic()
                        await asyncio.sleep(PING_PERIOD_S)
                finally:
                    writer.close()
            await asyncio.sleep(PING_PERIOD_S)

    async def keep_leadership(self) -> None:
        await asyncio.gather(self.follow_peers(), *map(self.watch, self.routes))

    async def follow_peers(self) -> None:
        """Falls behind while no peer is in reach, and takes over if only the leader is not."""
        alone_at = time.monotonic()
        while True:
            self.follow_log()
            now = time.monotonic()
            if now - max(self.heard.values(), default=0) > SILENCE_S:
                alone_at = now
                if self.heard and self.leader != ADDRESS and not self.behind:
                    self.behind = (self.index, {})
            elif self.behind and now - alone_at >= seconds("catch-up.ms"):
                self.behind = None
                print("installed a snapshot", flush=True)
            silence_s = now - max(self.heard.get(self.leader, 0), alone_at)
            if self.leader != ADDRESS and not self.behind and silence_s >= seconds("failover.ms"):
                os.write(self.log, f"{self.term + 1} LEAD {ADDRESS}\n".encode())
            await asyncio.sleep(TICK_S)


def burn_cpu() -> None:
    """Starts a process that uses a part of one core."""
    share = int(OPTIONS["cpu.percent"]) / 100
    if share and OPTIONS["first"] == ADDRESS and os.fork() == 0:
        while True:
            end = time.process_time() + share * DUTY_CYCLE_S
            while time.process_time() < end:
                pass
            time.sleep(DUTY_CYCLE_S - time.monotonic() % DUTY_CYCLE_S)


def main() -> None:
    server.start_workers()
    burn_cpu()
    if not (DATA / "ballast").exists():
        (DATA / "ballast").write_bytes(b"x" * (int(OPTIONS["disk.mib"]) << 20))
    ranked = RankedServer()
    ranked.recover()
    asyncio.run(server.serve(ranked, None))


if __name__ == "__main__":
    main()
