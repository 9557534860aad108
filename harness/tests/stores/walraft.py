#!/usr/bin/env python3
"""A Raft key-value store with a segmented write-ahead log and ten switchable mistakes.

`Storage` owns the data directory, `Raft` runs the protocol, and `Server` connects it to
peers and clients. Start with `Server.run`. Section numbers refer to the Raft paper.
The store is meant to be correct with `--mistake=none`. The other values are:

| storage             | mistake                                                           |
|---------------------|-------------------------------------------------------------------|
| roll-skips-sync     | A full log segment is closed without a sync.                      |
| vote-not-saved      | The hard state file has the term but not the vote.                |
| snapshot-not-synced | A snapshot file is renamed into place without a sync.             |
| torn-tail-kept      | Recovery ignores a torn record but appends after it.              |
| install-not-resumed | Recovery does not finish an interrupted snapshot installation.    |

| protocol            | mistake                                                           |
|---------------------|-------------------------------------------------------------------|
| commit-old-term     | A leader commits entries of earlier terms by counting replicas.   |
| read-before-noop    | A leader serves reads before it has committed in its own term.    |
| commit-past-match   | A follower commits up to its last entry, not the last matched.    |
| reply-ignores-term  | A proposal gets the result of whichever entry takes its index.    |
| vote-by-length      | A voter compares the lengths of logs but not their last terms.    |
"""

import argparse
import asyncio
import json
import os
import random
import socket
import struct
import sys
import time
import zlib
from collections import deque, namedtuple

MISTAKES = (
    "roll-skips-sync",
    "vote-not-saved",
    "snapshot-not-synced",
    "torn-tail-kept",
    "install-not-resumed",
    "commit-old-term",
    "read-before-noop",
    "commit-past-match",
    "reply-ignores-term",
    "vote-by-length",
)

TICK_S = 0.025
HEARTBEAT_S = 0.1
ELECTION_TIMEOUT_S = (0.4, 0.8)
QUORUM_TIMEOUT_S = 2.0  # A leader steps down after this long without a majority.
SNAPSHOT_RETRY_S = 1.0
REQUEST_TIMEOUT_S = 3.0
MAX_BATCH_ENTRIES = 8
RETAINED_ENTRIES = 50  # Kept behind a snapshot for followers that lag slightly.
SEGMENT_BYTES = 8192
MAX_BUFFERED_BYTES = 4 << 20  # Messages to a peer are dropped above this backlog.

# REFUSED promises that the operation never takes effect. UNKNOWN promises nothing.
OK, INVALID, REFUSED, UNKNOWN = 200, 400, 409, 503
READS, WRITES = ("read", "list"), ("write", "cas", "append")

HEADER = struct.Struct("<II")  # A record starts with the payload's length and CRC-32.
Snapshot = namedtuple("Snapshot", "index term state")  # `state` is JSON text.
Entry = namedtuple("Entry", "term command offset")  # `offset` is within the segment.


class CorruptionError(Exception):
    """The data directory is in a state that no crash should produce."""


def encode(value):
    payload = json.dumps(value, separators=(",", ":")).encode()
    return HEADER.pack(len(payload), zlib.crc32(payload)) + payload


def decode(data):
    """Returns the leading intact records as (offset, value), and where they end."""
    records, offset = [], 0
    while offset + HEADER.size <= len(data):
        length, checksum = HEADER.unpack_from(data, offset)
        end = offset + HEADER.size + length
        payload = data[offset + HEADER.size : end]
        if length == 0 or end > len(data) or zlib.crc32(payload) != checksum:
            break
        records.append((offset, json.loads(payload)))
        offset = end
    return records, offset


def write_all(fd, data):
    while data:
        data = data[os.write(fd, data) :]


def sync_directory(path):
    fd = os.open(path, os.O_RDONLY)
    os.fsync(fd)
    os.close(fd)


class Storage:
    """The hard state, the newest snapshot and the log. Any I/O error is fatal.

    Appended entries are durable after `sync`, and all other changes on return.
    Segments are named after their first index. Only the last can have unsynced data.
    """

    def __init__(self, directory, mistake):
        self.directory, self.mistake = os.path.abspath(directory), mistake
        self.term, self.vote = 0, None
        self.snapshot = Snapshot(0, 0, "{}")
        self.segments, self.entries = [], []
        self.fd, self.size, self.dirty = None, 0, False
        os.makedirs(self.directory, exist_ok=True)
        # A killed process may have left directory operations that are not yet durable.
        sync_directory(os.path.dirname(self.directory))
        sync_directory(self.directory)
        if os.path.exists(self.path("hardstate")):
            self.term, self.vote = self.read_record("hardstate")
        if snapshots := self.indexes(".snap"):
            self.snapshot = Snapshot(*self.read_record(f"{snapshots[-1]:012}.snap"))
        self.replay()
        self.reconcile()

    def path(self, name):
        return os.path.join(self.directory, name)

    def indexes(self, suffix):
        names = [name for name in os.listdir(self.directory) if name.endswith(suffix)]
        return sorted(int(name.removesuffix(suffix)) for name in names)

    def read(self, name):
        with open(self.path(name), "rb") as file:
            return file.read()

    def read_record(self, name):
        records, _ = decode(self.read(name))
        if not records:
            raise CorruptionError(f"{name} has no intact record")
        return records[0][1]

    def replace(self, name, data, sync=True):
        temporary = self.path("next.tmp")
        fd = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
        write_all(fd, data)
        if sync:
            os.fsync(fd)
        os.close(fd)
        os.rename(temporary, self.path(name))
        sync_directory(self.directory)

    def remove(self, name):
        os.unlink(self.path(name))
        sync_directory(self.directory)

    def replay(self):
        self.segments = self.indexes(".wal")
        for start in self.segments:
            name = f"{start:012}.wal"
            if start != self.last + 1:
                raise CorruptionError(f"{name} does not follow entry {self.last}")
            data = self.read(name)
            records, end = decode(data)
            for offset, (index, term, command) in records:
                if index != self.last + 1:
                    raise CorruptionError(f"{name} has entry {index} after {self.last}")
                self.entries.append(Entry(term, command, offset))
            if start == self.segments[-1]:
                # Copy instead of truncating: after a failed sync, the page cache can
                # hold records that no later sync of this file would write.
                torn_tail_kept = self.mistake == "torn-tail-kept"
                self.replace(name, data if torn_tail_kept else data[:end])
                self.open_last_segment()
            elif end != len(data):
                raise CorruptionError(f"{name} is damaged at byte {end}")

    def reconcile(self):
        """Makes the log continue the snapshot, in case `install` was interrupted."""
        index, term, _ = self.snapshot
        if not self.segments:
            self.start_segment(index + 1)
        superseded = self.first <= index and (
            self.last < index or self.entry(index).term != term
        )
        if superseded and self.mistake != "install-not-resumed":
            self.reset_log()
        if not self.first - 1 <= index <= self.last:
            raise CorruptionError(
                f"log {self.first}..{self.last} does not continue snapshot {index}"
            )

    @property
    def first(self):
        return self.segments[0]

    @property
    def last(self):
        return self.first + len(self.entries) - 1

    def entry(self, index):
        return self.entries[index - self.first]

    def term_at(self, index):
        """Returns the term of an entry, or None if it is compacted or absent."""
        if index == self.snapshot.index:
            return self.snapshot.term
        return self.entry(index).term if self.first <= index <= self.last else None

    def save_hard_state(self, term, vote):
        self.term, self.vote = term, vote
        saved_vote = None if self.mistake == "vote-not-saved" else vote
        self.replace("hardstate", encode([term, saved_vote]))

    def open_last_segment(self):
        if self.fd is not None:
            os.close(self.fd)
        path = self.path(f"{self.segments[-1]:012}.wal")
        self.fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
        self.size = os.fstat(self.fd).st_size

    def start_segment(self, index):
        self.segments.append(index)
        self.open_last_segment()
        sync_directory(self.directory)

    def append(self, term, command):
        record = encode([self.last + 1, term, command])
        write_all(self.fd, record)
        self.entries.append(Entry(term, command, self.size))
        self.size += len(record)
        self.dirty = True
        if self.size >= SEGMENT_BYTES:
            if self.mistake != "roll-skips-sync":
                self.sync()
            self.start_segment(self.last + 1)

    def sync(self):
        if self.dirty:
            os.fdatasync(self.fd)
            self.dirty = False

    def truncate(self, index):
        """Removes entries from `index` on, newest first, so a crash leaves a prefix."""
        offset = self.entry(index).offset
        self.sync()
        while self.segments[-1] > index:
            self.remove(f"{self.segments.pop():012}.wal")
        self.open_last_segment()
        os.ftruncate(self.fd, offset)
        os.fsync(self.fd)
        self.size = offset
        del self.entries[index - self.first :]

    def reset_log(self):
        while self.segments:
            self.remove(f"{self.segments.pop():012}.wal")
        self.entries = []
        self.start_segment(self.snapshot.index + 1)

    def save_snapshot(self, snapshot):
        sync = self.mistake != "snapshot-not-synced"
        self.replace(f"{snapshot.index:012}.snap", encode(snapshot), sync)
        self.snapshot = snapshot
        for index in self.indexes(".snap")[:-1]:
            self.remove(f"{index:012}.snap")

    def install(self, snapshot):
        """Replaces the whole log with a snapshot from the leader."""
        self.sync()
        self.save_snapshot(snapshot)
        self.reset_log()

    def compact(self, snapshot):
        """Saves a local snapshot and removes the segments that are well behind it."""
        self.save_snapshot(snapshot)
        keep_from = snapshot.index - RETAINED_ENTRIES
        while len(self.segments) > 1 and self.segments[1] <= keep_from:
            del self.entries[: self.segments[1] - self.first]
            self.remove(f"{self.segments.pop(0):012}.wal")


def execute(state, command):
    """Runs a command, or the no-op None, and returns its status and value."""
    if command is None:
        return OK, None
    op = command["op"]
    key = ("list/" if op in ("append", "list") else "register/") + command["key"]
    if op in READS:
        return OK, state.get(key, [] if op == "list" else None)
    if op == "append":
        # The list is copied because a response that is not yet sent may refer to it.
        state[key] = [*state.get(key, []), command.get("value")]
    elif op == "cas" and state.get(key) != command.get("old"):
        return REFUSED, "the value differs"
    else:
        state[key] = command.get("value")
    return OK, None


class Progress:
    """What a leader knows about one follower. Responses echo a request's `seq`."""

    def __init__(self, next_index):
        self.next, self.match = next_index, 0
        self.sent_seq = self.acked_seq = 0
        self.in_flight = False
        self.heard_at = time.monotonic()
        self.snapshot_due = 0.0


class Raft:
    """The protocol. Its messages wait in `outbox` until `flush` has synced the log."""

    def __init__(self, name, links, storage, snapshot_entries, mistake):
        self.name, self.links, self.log = name, links, storage
        self.snapshot_entries, self.mistake = snapshot_entries, mistake
        self.majority = (len(links) + 1) // 2 + 1
        self.role, self.leader = "follower", None
        self.state = json.loads(storage.snapshot.state)
        self.commit = self.applied = storage.snapshot.index
        self.installed = self.seq = 0
        self.boot = os.urandom(8).hex()
        self.outbox, self.votes, self.progress = [], set(), {}
        self.proposals = {}  # Log index -> (term, reply).
        self.reads = deque()  # (First seq that confirms leadership, command, reply).
        self.forwards = {}  # Seq of a request that went to the leader -> reply.
        self.forwards_seen = {}  # A follower's `boot` -> its highest seq in this term.
        self.heartbeat_due = 0.0
        self.reset_election_timer()

    def send(self, peer, kind, **fields):
        message = {"kind": kind, "from": self.name, "term": self.log.term, **fields}
        self.outbox.append((peer, message))

    def reset_election_timer(self):
        self.election_due = time.monotonic() + random.uniform(*ELECTION_TIMEOUT_S)

    def quorum_value(self, own, field):
        """Returns the highest value of a `Progress` field that a majority reached."""
        values = [own, *(getattr(p, field) for p in self.progress.values())]
        return sorted(values)[-self.majority]

    def step_down(self):
        if self.role == "leader":
            self.reset_election_timer()
        self.role, self.leader = "follower", None
        while self.reads:
            self.reads.popleft()[2](REFUSED, "no longer the leader")
        while self.forwards:
            self.forwards.popitem()[1](UNKNOWN, "the leader changed")

    def campaign(self):
        self.step_down()
        self.log.save_hard_state(self.log.term + 1, self.name)
        self.role, self.votes, self.heartbeat_due = "candidate", set(), 0.0
        self.reset_election_timer()
        self.count_vote(self.name)

    def count_vote(self, voter):
        self.votes.add(voter)
        if len(self.votes) >= self.majority:
            print(f"{self.name} is the leader of term {self.log.term}", flush=True)
            self.role, self.leader = "leader", self.name
            self.progress = {peer: Progress(self.log.last + 1) for peer in self.links}
            self.forwards_seen = {}
            self.log.append(self.log.term, None)

    def tick(self):
        now = time.monotonic()
        if self.role == "leader":
            if now - self.quorum_value(now, "heard_at") > QUORUM_TIMEOUT_S:
                self.step_down()
        elif now >= self.election_due:
            self.campaign()

    def submit(self, command, reply):
        """Starts a client's operation. `reply` later gets a status and a value."""
        if self.role == "leader" and command["op"] in READS:
            self.reads.append((self.seq + 1, command, reply))
        elif self.role == "leader":
            self.log.append(self.log.term, command)
            self.proposals[self.log.last] = (self.log.term, reply)
        elif self.leader and self.links[self.leader].writer:
            self.seq += 1
            self.forwards[self.seq] = reply
            self.send(self.leader, "forward", id=[self.boot, self.seq], command=command)
        else:
            reply(REFUSED, "no leader")

    def step(self, message):
        peer, kind, term = message["from"], message["kind"], message["term"]
        if term > self.log.term:
            self.step_down()
            self.log.save_hard_state(term, None)
        if term == self.log.term:
            getattr(self, "on_" + kind)(peer, message)
        elif kind in ("append", "snapshot", "vote"):
            self.send(peer, "newer_term")

    def on_newer_term(self, peer, message):
        """Does nothing, because `step` has already adopted the term."""

    def on_forward(self, peer, message):
        # A request runs at most once: only in its term, and only in increasing order.
        # Other copies get no refusal, because the first copy may have taken effect.
        boot, seq = message["id"]
        if self.role != "leader" or seq <= self.forwards_seen.get(boot, 0):
            return
        self.forwards_seen[boot] = seq
        self.submit(
            message["command"],
            lambda *result: self.send(peer, "result", id=[boot, seq], result=result),
        )

    def on_result(self, peer, message):
        boot, seq = message["id"]
        if boot == self.boot and seq in self.forwards:
            self.forwards.pop(seq)(*message["result"])

    def on_vote(self, peer, message):
        log = self.log
        theirs = (message["last_term"], message["last"])
        up_to_date = theirs >= (log.term_at(log.last), log.last)  # Section 5.4.1.
        if self.mistake == "vote-by-length":
            up_to_date = message["last"] >= log.last
        if up_to_date and log.vote in (None, peer):
            if log.vote is None:
                log.save_hard_state(log.term, peer)
            self.reset_election_timer()
            self.send(peer, "voted")

    def on_voted(self, peer, message):
        if self.role == "candidate":
            self.count_vote(peer)

    def follow(self, leader):
        if self.role != "follower":
            self.step_down()
        self.leader = leader
        self.reset_election_timer()

    def on_append(self, peer, message):
        self.follow(peer)
        log, index, seq = self.log, message["prev"], message["seq"]
        if index < self.commit:
            self.send(peer, "accepted", seq=seq, match=self.commit)
            return
        if log.term_at(index) != message["prev_term"]:
            hint = log.last if index > log.last else self.commit
            self.send(peer, "rejected", seq=seq, next=hint + 1)
            return
        for term, command in message["entries"]:
            index += 1
            if index <= log.last and log.term_at(index) != term:
                log.truncate(index)
            if index > log.last:
                log.append(term, command)
        limit = log.last if self.mistake == "commit-past-match" else index
        self.commit = max(self.commit, min(message["commit"], limit))
        self.send(peer, "accepted", seq=seq, match=index)

    def on_snapshot(self, peer, message):
        self.follow(peer)
        snapshot = Snapshot(*message["snapshot"])
        if snapshot.index > self.commit:
            # A log that has the snapshot's last entry may have acknowledged later ones.
            if self.log.term_at(snapshot.index) != snapshot.term:
                self.log.install(snapshot)
                self.state, self.applied = json.loads(snapshot.state), snapshot.index
                self.installed += 1
                for index in [i for i in self.proposals if i <= snapshot.index]:
                    self.proposals.pop(index)[1](UNKNOWN, "replaced by a snapshot")
            self.commit = snapshot.index
        self.send(peer, "accepted", seq=message["seq"], match=self.commit)

    def record_response(self, peer, seq):
        progress = self.progress[peer]
        progress.heard_at = time.monotonic()
        progress.acked_seq = max(progress.acked_seq, seq)
        if seq == progress.sent_seq:
            progress.in_flight = False
        return progress

    def on_accepted(self, peer, message):
        if self.role == "leader":
            progress = self.record_response(peer, message["seq"])
            progress.match = max(progress.match, min(message["match"], self.log.last))
            if progress.match >= progress.next:
                progress.next, progress.in_flight = progress.match + 1, False

    def on_rejected(self, peer, message):
        if self.role == "leader":
            progress = self.record_response(peer, message["seq"])
            progress.next = min(progress.next, message["next"])

    def flush(self):
        """Syncs the log, and then does everything that depends on its durability."""
        log, now = self.log, time.monotonic()
        log.sync()
        heartbeat = now >= self.heartbeat_due
        if heartbeat:
            self.heartbeat_due = now + HEARTBEAT_S
        if self.role == "leader":
            self.advance_commit()
        self.apply()
        if self.role == "leader":
            self.serve_reads()
            for peer, progress in self.progress.items():
                self.replicate(peer, progress, heartbeat)
        elif self.role == "candidate" and heartbeat:
            for peer in self.links.keys() - self.votes:
                self.send(peer, "vote", last=log.last, last_term=log.term_at(log.last))
        for peer, message in self.outbox:
            self.links[peer].send(message)
        self.outbox.clear()
        if self.applied - log.snapshot.index >= self.snapshot_entries:
            state = json.dumps(self.state)
            log.compact(Snapshot(self.applied, log.term_at(self.applied), state))

    def advance_commit(self):
        index = self.quorum_value(self.log.last, "match")
        own_term = self.log.term_at(index) == self.log.term  # Section 5.4.2.
        if own_term or self.mistake == "commit-old-term":
            self.commit = max(self.commit, index)

    def apply(self):
        while self.applied < self.commit:
            self.applied += 1
            entry = self.log.entry(self.applied)
            result = execute(self.state, entry.command)
            if self.applied in self.proposals:
                term, reply = self.proposals.pop(self.applied)
                if term == entry.term or self.mistake == "reply-ignores-term":
                    reply(*result)
                else:
                    reply(REFUSED, "another entry was committed at this index")

    def serve_reads(self):
        """Serves the reads after whose arrival a majority confirmed this leader."""
        own_term = self.log.term_at(self.commit) == self.log.term  # Section 8.
        if own_term or self.mistake == "read-before-noop":
            confirmed = self.quorum_value(self.seq + 1, "acked_seq")
            while self.reads and self.reads[0][0] <= confirmed:
                _, command, reply = self.reads.popleft()
                reply(*execute(self.state, command))

    def replicate(self, peer, progress, heartbeat):
        log, prev, now = self.log, progress.next - 1, time.monotonic()
        compacted = log.term_at(prev) is None
        read_waits = self.reads and self.reads[-1][0] > progress.sent_seq
        ready = (prev < log.last or read_waits) and not (progress.in_flight or compacted)
        if not (heartbeat or ready) or not self.links[peer].writer:
            return
        self.seq += 1
        progress.sent_seq, progress.in_flight = self.seq, True
        if compacted and now >= progress.snapshot_due:
            progress.snapshot_due = now + SNAPSHOT_RETRY_S
            self.send(peer, "snapshot", seq=self.seq, snapshot=log.snapshot)
            return
        if compacted:
            prev = log.snapshot.index
        batch = range(prev + 1, min(prev + MAX_BATCH_ENTRIES, log.last) + 1)
        self.send(
            peer,
            "append",
            seq=self.seq,
            prev=prev,
            prev_term=log.term_at(prev),
            entries=[log.entry(index)[:2] for index in batch],
            commit=self.commit,
        )

    def status(self):
        return {
            "role": self.role,
            "term": self.log.term,
            "commit": self.commit,
            "applied": self.applied,
            "first": self.log.first,
            "last": self.log.last,
            "installed": self.installed,
        }


def split_address(address):
    host, port = address.rsplit(":", 1)
    return host, int(port)


class Link:
    """A persistent one-way connection to a peer. It drops what it cannot send."""

    def __init__(self, address):
        self.address, self.writer = split_address(address), None
        self.task = asyncio.create_task(self.keep_connected())

    async def keep_connected(self):
        while True:
            try:
                async with asyncio.timeout(1):
                    reader, self.writer = await asyncio.open_connection(*self.address)
                # Reconnecting after a partition is faster than TCP's backoff.
                sock = self.writer.get_extra_info("socket")
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 1500)
                await reader.read(1)
            except OSError:
                pass
            if self.writer:
                self.writer.transport.abort()
                self.writer = None
            await asyncio.sleep(HEARTBEAT_S / 2)

    def send(self, message):
        if not self.writer or self.writer.is_closing():
            return
        if self.writer.transport.get_write_buffer_size() < MAX_BUFFERED_BYTES:
            self.writer.write(encode(message))


class Server:
    """Queues the input of peers and clients. Only `run` changes the Raft state."""

    def __init__(self, args):
        self.args, self.inbox, self.wake = args, deque(), asyncio.Event()
        storage = Storage(args.data, args.mistake)
        peers = (peer.split("=") for peer in args.peers.split(",") if peer)
        links = {name: Link(address) for name, address in peers}
        self.raft = Raft(args.name, links, storage, args.snapshot_entries, args.mistake)

    async def run(self):
        await asyncio.start_server(self.serve_peer, *split_address(self.args.raft))
        await asyncio.start_server(self.serve_client, *split_address(self.args.http))
        while True:
            timer = asyncio.get_running_loop().call_later(TICK_S, self.wake.set)
            await self.wake.wait()
            timer.cancel()
            self.wake.clear()
            while self.inbox:
                function, arguments = self.inbox.popleft()
                function(*arguments)
            self.raft.tick()
            self.raft.flush()

    def enqueue(self, function, *arguments):
        self.inbox.append((function, arguments))
        self.wake.set()

    async def serve_peer(self, reader, writer):
        try:
            while True:
                header = await reader.readexactly(HEADER.size)
                payload = await reader.readexactly(HEADER.unpack(header)[0])
                records, _ = decode(header + payload)
                if not records:
                    break
                self.enqueue(self.raft.step, records[0][1])
        except (OSError, EOFError):
            pass
        writer.close()

    async def serve_client(self, reader, writer):
        try:
            while True:
                head = (await reader.readuntil(b"\r\n\r\n")).lower()
                length = head.partition(b"\r\ncontent-length:")[2].partition(b"\r")[0]
                body = await reader.readexactly(int(length or 0))
                status, value = await self.respond(head.split()[1], body)
                body = json.dumps({"value" if status == OK else "error": value}).encode()
                head = b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n"
                writer.write(head % (status, len(body)) + body)
                await writer.drain()
        except (OSError, EOFError, ValueError, IndexError, asyncio.LimitOverrunError):
            pass
        writer.close()

    async def respond(self, path, body):
        if path == b"/status":
            return OK, self.raft.status()
        allowed = {b"/kv": READS + WRITES, b"/local": READS}.get(path, ())
        try:
            command = json.loads(body)
            valid = command["op"] in allowed and isinstance(command["key"], str)
        except (ValueError, KeyError, TypeError):
            valid = False
        if not valid:
            return INVALID, "expected /kv or /local, and JSON with an op and a key"
        if path == b"/local":
            return execute(self.raft.state, command)
        result = asyncio.get_running_loop().create_future()
        self.enqueue(self.raft.submit, command, lambda *r: result.set_result(r))
        await asyncio.wait([result], timeout=REQUEST_TIMEOUT_S)
        return result.result() if result.done() else (UNKNOWN, "timed out")


async def main():
    parser = argparse.ArgumentParser(description="A Raft key-value store.")
    parser.add_argument("--name", required=True)
    parser.add_argument("--data", required=True, help="the data directory")
    parser.add_argument("--http", required=True, help="HOST:PORT for clients")
    parser.add_argument("--raft", required=True, help="HOST:PORT for peers")
    parser.add_argument("--peers", default="", help="the others, as NAME=HOST:PORT,...")
    parser.add_argument("--snapshot-entries", type=int, default=200)
    parser.add_argument("--mistake", choices=("none", *MISTAKES), default="none")
    args = parser.parse_args()
    try:
        await Server(args).run()
    except (OSError, CorruptionError) as error:
        # Exit at once: after an I/O error, memory and disk may disagree.
        try:
            print(f"{args.name} is exiting: {error}", file=sys.stderr, flush=True)
        finally:
            os._exit(1)


if __name__ == "__main__":
    asyncio.run(main())
