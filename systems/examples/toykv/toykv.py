#!/usr/bin/env python3
"""toykv: a small Raft key-value store for the tutorial (docs/tutorial.md). It has one deliberate crash-safety bug.

Usage: toykv.py HOST:PORT DATA-DIRECTORY PEER:PORT,... ENTRIES-BETWEEN-SNAPSHOTS

    POST /kv      {"op": "read" | "write" | "cas" | "append", "key": ..., "value": ..., "old": ...}
    POST /local   {"key": ...}, reads this server's copy without consulting the others
    GET  /status

Status 409 means that an operation did not take effect and never will, and 504 that its outcome is unknown.

`Storage` keeps the durable state, `Raft` implements the protocol, and the functions at the end speak HTTP. Everything
runs on one thread, so state changes only between two `await`s. Section numbers refer to Ongaro and Ousterhout, "In Search
of an Understandable Consensus Algorithm (Extended Version)", 2014.
"""

from __future__ import annotations

import asyncio
import json
import logging
import os
import random
import sys
import time
import zlib
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Any, NamedTuple

HEARTBEAT_INTERVAL_S = 0.05
ELECTION_TIMEOUT_S = (0.5, 1.0)
REQUEST_TIMEOUT_S = 1.0

Json = dict[str, Any]
Response = tuple[int, Json]
Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]
OK, REFUSED, UNKNOWN = 200, 409, 504
logger = logging.getLogger("toykv")


class Entry(NamedTuple):
    position: int  # The paper's "index".
    term: int
    command: Json | None = None


class Snapshot(NamedTuple):
    position: int
    term: int
    state: str


class Storage:
    """The files `vote`, `snapshot` and `log`. Every change is durable when its method returns.

    `log[0]` is the last entry that was compacted away. It only records where the log begins.
    """

    term: int
    vote: str | None

    def __init__(self, directory: str) -> None:
        os.makedirs(directory, exist_ok=True)
        os.chdir(directory)
        self.directory = os.open(".", os.O_RDONLY)
        with exit_on_disk_error():
            os.fsync(self.directory)  # The previous process may have died between a rename and its sync.
            self.term, self.vote = next(read_records("vote"), (0, None))
            self.snapshot = Snapshot(*next(read_records("snapshot"), (0, 0, "{}")))
            self.log = [Entry(*record) for record in read_records("log")] or [Entry(0, 0)]
        if self.log[0].position > self.snapshot.position:
            sys.exit(f"ERROR entries {self.snapshot.position + 1} to {self.log[0].position} are in neither snapshot nor log")
        self.log = self.log_after(self.snapshot)
        self.rewrite_log()  # Removes a torn tail, and makes durable what was read.

    def term_at(self, position: int) -> int | None:
        offset = position - self.log[0].position
        return self.log[offset].term if 0 <= offset < len(self.log) else None

    def entries_after(self, position: int) -> list[Entry]:
        return self.log[position - self.log[0].position + 1 :]

    def log_after(self, snapshot: Snapshot) -> list[Entry]:
        """Returns the part of the log that follows a snapshot, which is empty if the two conflict (section 7)."""
        matches = self.term_at(snapshot.position) == snapshot.term
        return [Entry(snapshot.position, snapshot.term), *(self.entries_after(snapshot.position) if matches else [])]

    def save_vote(self, term: int, vote: str | None) -> None:
        self.term, self.vote = term, vote
        write_records("vote.tmp", [(term, vote)])
        self.rename("vote.tmp", "vote")

    def append(self, entries: list[Entry]) -> None:
        """Appends entries. They replace the end of the log if it overlaps them."""
        kept = entries[0].position - self.log[0].position
        overlaps = kept < len(self.log)
        self.log[kept:] = entries
        if overlaps:
            self.rewrite_log()
        else:
            write_records("log", entries, mode="ab")

    def rewrite_log(self) -> None:
        write_records("log.tmp", self.log)
        self.rename("log.tmp", "log")

    def save_snapshot(self, snapshot: Snapshot) -> None:
        """Stores a snapshot, and discards the entries that it covers."""
        self.snapshot, self.log = snapshot, self.log_after(snapshot)
        write_records("snapshot.tmp", [snapshot])
        write_records("log.tmp", self.log)
        self.rename("log.tmp", "log")
        self.rename("snapshot.tmp", "snapshot")

    def rename(self, source: str, target: str) -> None:
        with exit_on_disk_error():
            os.rename(source, target)
            os.fsync(self.directory)


@contextmanager
def exit_on_disk_error() -> Iterator[None]:
    """Stops the server, because the content of a file is unknown after a failed write or sync."""
    try:
        yield
    except OSError as error:
        logger.error("stopping after a disk error: %s", error)
        os._exit(1)


def write_records(path: str, records: Sequence[object], mode: str = "wb") -> None:
    """Writes one line with a checksum for each record, and syncs the file."""
    lines = (json.dumps(record).encode() for record in records)
    with exit_on_disk_error(), open(path, mode) as file:
        file.write(b"".join(b"%08x %s\n" % (zlib.crc32(line), line) for line in lines))
        file.flush()
        os.fsync(file.fileno())


def read_records(path: str) -> Iterator[Any]:
    """Yields the records before the first damaged one, which a crash has torn before it was acknowledged."""
    with suppress(FileNotFoundError), open(path, "rb") as file:
        for line in file:
            checksum, _, record = line.rstrip(b"\n").partition(b" ")
            if not record or checksum != b"%08x" % zlib.crc32(record):
                return
            yield json.loads(record)


def execute(state: Json, command: Json) -> Response:
    """Applies a client's command to the key-value state."""
    operation, key = command["op"], command["key"]
    if operation == "read":
        value = state.get(key)
        return OK, {"value": list(value) if isinstance(value, list) else value}
    if operation == "write" or (operation == "cas" and state.get(key) == command.get("old")):
        state[key] = command.get("value")
    elif operation == "append" and isinstance(state.setdefault(key, []), list):
        state[key].append(command.get("value"))
    else:
        return REFUSED, {"error": f"cannot apply {operation} to the current value"}
    return OK, {}


class Raft:
    """One server. It is a leader if `leader` is its own address, a candidate if it has `votes`, and otherwise a follower."""

    def __init__(self, address: str, peers: list[str], disk: Storage, snapshot_entries: int) -> None:
        self.address, self.peers, self.disk, self.snapshot_entries = address, peers, disk, snapshot_entries
        self.majority = (len(peers) + 1) // 2 + 1
        self.leader: str | None = None
        self.votes: set[str] = set()
        self.state: Json = json.loads(disk.snapshot.state)
        self.commit = self.applied = disk.snapshot.position
        self.snapshots_installed = 0
        self.queue: list[Entry] = []
        self.next: dict[str, int] = {}
        self.matched: dict[str, int] = {}
        self.has_work = {peer: asyncio.Event() for peer in peers}
        self.waiting: dict[tuple[int, int], asyncio.Future[Response]] = {}
        self.reset_election_timer()

    # Elections (section 5.2)

    def reset_election_timer(self) -> None:
        self.election_due = time.monotonic() + random.uniform(*ELECTION_TIMEOUT_S)

    async def run_elections(self) -> None:
        while True:
            await asyncio.sleep(0.01)
            if self.leader != self.address and time.monotonic() > self.election_due:
                self.disk.save_vote(self.disk.term + 1, self.address)
                self.leader, self.votes = None, set()
                self.reset_election_timer()
                self.count_vote(self.address)

    def observe_term(self, term: int) -> None:
        if term > self.disk.term:
            self.disk.save_vote(term, None)
            if self.leader == self.address:
                self.reset_election_timer()
            self.leader, self.votes, self.queue = None, set(), []

    def on_vote(self, request: Json) -> Json:
        last = self.disk.log[-1]
        is_up_to_date = request["last"] >= [last.term, last.position]
        granted = is_up_to_date and self.disk.vote in (None, request["from"])
        if granted:
            self.disk.save_vote(self.disk.term, request["from"])
            self.reset_election_timer()
        return {"granted": granted}

    def count_vote(self, voter: str) -> None:
        self.votes.add(voter)
        if len(self.votes) >= self.majority:
            logger.info("elected leader of term %d", self.disk.term)
            self.leader, self.votes = self.address, set()
            self.next = dict.fromkeys(self.peers, self.disk.log[-1].position + 1)
            self.matched = dict.fromkeys(self.peers, 0)
            self.enqueue(None)  # Entries of earlier terms commit only with one of this term (section 5.4.2).

    # The leader (section 5.3)

    async def propose(self, command: Json) -> Response:
        """Replicates a command and returns its result. Reads go through the log too, which makes them linearizable."""
        if self.leader != self.address:
            return REFUSED, {"error": "not the leader"}
        entry = self.enqueue(command)
        slot = (entry.position, entry.term)
        result = self.waiting[slot] = asyncio.get_running_loop().create_future()
        await asyncio.wait([result], timeout=REQUEST_TIMEOUT_S)
        del self.waiting[slot]
        return result.result() if result.done() else (UNKNOWN, {"error": "not committed in time"})

    def enqueue(self, command: Json | None) -> Entry:
        """Queues an entry for the log, so that commands that arrive together share one sync."""
        self.queue.append(Entry(self.disk.log[-1].position + len(self.queue) + 1, self.disk.term, command))
        asyncio.get_running_loop().call_soon(self.flush_queue)
        return self.queue[-1]

    def flush_queue(self) -> None:
        if self.queue:
            self.disk.append(self.queue)
            self.queue = []
            for event in self.has_work.values():
                event.set()
            self.advance_commit()

    def advance_commit(self) -> None:
        position = sorted([self.disk.log[-1].position, *self.matched.values()])[-self.majority]
        if self.disk.term_at(position) == self.disk.term:
            self.commit_up_to(position)

    async def run_peer(self, peer: str) -> None:
        """Sends one request at a time to a peer: entries or a snapshot as leader, and a request for its vote as candidate."""
        while True:
            with suppress(asyncio.TimeoutError):
                await asyncio.wait_for(self.has_work[peer].wait(), HEARTBEAT_INTERVAL_S)
            self.has_work[peer].clear()
            if self.leader == self.address:
                await self.replicate(peer)
            elif self.votes and peer not in self.votes:
                last = self.disk.log[-1]
                response = await self.send(peer, "vote", {"last": [last.term, last.position]})
                if response.get("granted") and self.votes:
                    self.count_vote(peer)

    async def replicate(self, peer: str) -> None:
        previous = self.next[peer] - 1
        if previous < self.disk.log[0].position:
            response = await self.send(peer, "snapshot", {"snapshot": self.disk.snapshot})
        else:
            request = {"previous": [previous, self.disk.term_at(previous)], "entries": self.disk.entries_after(previous)}
            response = await self.send(peer, "append", {**request, "commit": self.commit})
        if "matched" in response:
            self.matched[peer], self.next[peer] = response["matched"], response["matched"] + 1
            self.advance_commit()
        elif "retry_after" in response:
            self.next[peer] = response["retry_after"] + 1

    async def send(self, peer: str, kind: str, request: Json) -> Json:
        """Returns the peer's response, or an empty one if there is none or the term has changed."""
        term = self.disk.term
        status, response = await post(peer, f"/raft/{kind}", {**request, "term": term, "from": self.address})
        self.observe_term(response.get("term", 0))
        return response if status == OK and self.disk.term == term else {}

    # The follower (sections 5.3 and 7)

    def on_message(self, kind: str, request: Json) -> Json:
        self.observe_term(request["term"])
        if request["term"] < self.disk.term:
            return {}
        if kind == "vote":
            return self.on_vote(request)
        self.leader, self.votes = request["from"], set()
        response = self.on_append(request) if kind == "append" else self.on_snapshot(Snapshot(*request["snapshot"]))
        self.reset_election_timer()
        return response

    def on_append(self, request: Json) -> Json:
        previous, previous_term = request["previous"]
        if self.disk.term_at(previous) != previous_term:
            return {"retry_after": self.commit}  # Committed entries match the leader's.
        entries = [Entry(*record) for record in request["entries"]]
        new = [entry for entry in entries if self.disk.term_at(entry.position) != entry.term]
        if new:
            self.disk.append(new)
        matched = previous + len(entries)
        self.commit_up_to(min(request["commit"], matched))
        return {"matched": matched}

    def on_snapshot(self, snapshot: Snapshot) -> Json:
        if snapshot.position > self.commit:
            self.disk.save_snapshot(snapshot)
            self.state = json.loads(snapshot.state)
            self.commit = self.applied = snapshot.position
            self.snapshots_installed += 1
            logger.info("installed the leader's snapshot at index %d", snapshot.position)
        return {"matched": snapshot.position}

    # All servers

    def commit_up_to(self, position: int) -> None:
        """Applies the newly committed entries, and takes a snapshot when one is due."""
        self.commit = max(self.commit, position)
        for entry in self.disk.entries_after(self.applied):
            if entry.position > self.commit:
                break
            result = execute(self.state, entry.command) if entry.command else (OK, {})
            self.applied = entry.position
            if client := self.waiting.get((entry.position, entry.term)):
                client.set_result(result)
        if self.applied - self.disk.snapshot.position >= self.snapshot_entries:
            term = self.disk.term_at(self.applied)
            assert term is not None
            self.disk.save_snapshot(Snapshot(self.applied, term, json.dumps(self.state)))

    def status(self) -> Json:
        return {
            "is_leader": self.leader == self.address,
            "term": self.disk.term,
            "commit": self.commit,
            "applied": self.applied,
            "first": self.disk.log[0].position + 1,
            "last": self.disk.log[-1].position,
            "installed": self.snapshots_installed,
        }

    async def respond(self, path: str, request: Json) -> Response:
        if path == "/status":
            return OK, self.status()
        if path in ("/raft/vote", "/raft/append", "/raft/snapshot"):
            return OK, {**self.on_message(path.removeprefix("/raft/"), request), "term": self.disk.term}
        if path not in ("/kv", "/local", "/raft/propose") or not isinstance(request.get("key"), str):
            return REFUSED, {"error": "unknown path, or no key"}
        if path == "/local":
            return execute(self.state, {**request, "op": "read"})
        if path == "/kv" and self.leader and self.leader != self.address:
            return await post(self.leader, "/raft/propose", request)
        return await self.propose({"op": None, **request})


# HTTP, reduced to JSON bodies on persistent connections.

idle_connections: dict[str, list[Connection]] = {}


async def read_message(reader: asyncio.StreamReader) -> tuple[str, Json]:
    """Returns the path of a request or the status of a response, and the body."""
    first, *headers = (await reader.readuntil(b"\r\n\r\n")).decode().split("\r\n")
    length = sum(int(line.split(":")[1]) for line in headers if line.lower().startswith("content-length:"))
    return first.split()[1], json.loads(await reader.readexactly(length) or b"{}")


def write_message(writer: asyncio.StreamWriter, first_line: str, body: Json) -> None:
    text = json.dumps(body)
    writer.write(f"{first_line}\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())


async def post(peer: str, path: str, body: Json) -> Response:
    idle, (host, port) = idle_connections.setdefault(peer, []), peer.split(":")
    writer = None
    try:
        reader, writer = idle.pop() if idle else await asyncio.wait_for(asyncio.open_connection(host, port), REQUEST_TIMEOUT_S)
        write_message(writer, f"POST {path} HTTP/1.1", body)
        status, response = await asyncio.wait_for(read_message(reader), REQUEST_TIMEOUT_S)
    except (OSError, EOFError, asyncio.TimeoutError):
        if writer:
            writer.transport.abort()
        while idle:  # The peer's other connections are probably broken too.
            idle.pop()[1].close()
        return UNKNOWN, {"error": "no response from the leader"}
    idle.append((reader, writer))
    return int(status), response


async def main(address: str, directory: str, peers: str, snapshot_entries: str) -> None:
    raft = Raft(address, [peer for peer in peers.split(",") if peer], Storage(directory), int(snapshot_entries))
    logger.info("loaded a snapshot at index %d and a log up to index %d", raft.applied, raft.disk.log[-1].position)

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError, EOFError):
            while True:
                status, response = await raft.respond(*await read_message(reader))
                write_message(writer, f"HTTP/1.1 {status} -", response)
        writer.close()

    host, port = address.split(":")
    async with await asyncio.start_server(serve, host, port):
        await asyncio.gather(raft.run_elections(), *map(raft.run_peer, raft.peers))


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")
    asyncio.run(main(*sys.argv[1:]))
