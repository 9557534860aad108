"""The tutorial's Raft store, with its bug fixed and with switchable classic mistakes, for tuning `shakedown explore`.

Usage: raft_mistakes.py HOST:PORT DATA_DIR PEER:PORT,... SNAPSHOT_INTERVAL MISTAKE[,MISTAKE]

Each mistake is a subclass of `Storage` or `Raft` from systems/examples/toykv/toykv.py. With the mistake `none` the store is
toykv with fix.patch applied. No other mistake shows without faults, and most stay hidden while the leader can resend what
a server has lost. Section numbers refer to the Raft paper, as in toykv.py.

storage mistake                what the server does
follower-append-not-synced     acknowledges entries as a follower without syncing them
leader-append-not-synced       counts its own copy as the leader without syncing it
write-error-ignored            logs a failed append and carries on
torn-tail-kept                 appends behind a torn record, which hides all later ones from the next start
recovered-log-not-synced       trusts the log that it reads at start, although it may be only in the page cache
log-cleared-at-start           ignores the log file at start unless it begins at the snapshot, but still appends to it
truncation-in-memory           removes conflicting entries from memory but not from the file
truncation-in-place            removes conflicting entries by overwriting the log instead of replacing it
installed-snapshot-not-stored  compacts its log for the leader's snapshot, but keeps that snapshot only in memory
vote-not-stored                forgets its vote at a restart
term-not-stored                forgets its term at a restart
vote-rename-not-synced         does not sync the directory after replacing the vote file

protocol mistake               what the server does
vote-by-log-length             compares only the last indexes of the logs in an election
vote-by-last-term              compares only the last terms of the logs in an election
two-votes-in-term              votes for every candidate whose log is up to date, except in the cluster's first election
stale-snapshot-accepted        installs a snapshot that is older than its commit index
append-always-truncates        discards everything after an AppendEntries' previous index, even without a conflict
previous-term-not-checked      checks that it has an entry at the previous index, but not that entry's term
stale-term-accepted            accepts entries and snapshots from the leader of an earlier term
leader-reads-locally           serves reads without confirming that it is still the leader
lease-survives-pause           serves reads under a lease that is counted in timer ticks, which stop during a pause
earlier-term-committed         commits entries of earlier terms by counting replicas, without a no-op (figure 8)
response-matched-by-index      responds to a client with the result of whichever entry commits at its index
commit-without-majority        commits with a majority of the servers that it can reach
"""

import asyncio
import json
import logging
import os
import sys
import time
import zlib
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "systems/examples/toykv"))

import toykv


def encode(records):
    """Returns records in the format of `toykv.write_records`."""
    lines = (json.dumps(record).encode() for record in records)
    return b"".join(b"%08x %s\n" % (zlib.crc32(line), line) for line in lines)


class FixedStorage(toykv.Storage):
    """toykv's storage with fix.patch applied."""

    def save_snapshot(self, snapshot):
        self.snapshot, self.log = snapshot, self.log_after(snapshot)
        toykv.write_records("snapshot.tmp", [snapshot])
        toykv.write_records("log.tmp", self.log)
        self.rename("snapshot.tmp", "snapshot")
        self.rename("log.tmp", "log")


class StepwiseStorage(FixedStorage):
    """The correct storage, with one method for each way of writing the log, so that a mistake can override just one."""

    is_recovered = False

    def append(self, entries):
        kept = entries[0].position - self.log[0].position
        overlaps = kept < len(self.log)
        self.log[kept:] = entries
        if overlaps:
            self.replace_tail(entries)
        else:
            self.extend_log(entries)

    def extend_log(self, entries):
        toykv.write_records("log", entries, mode="ab")

    def replace_tail(self, entries):
        self.rewrite_log()

    def rewrite_log(self):
        if self.is_recovered:
            super().rewrite_log()
        else:  # The first call is the last step of `Storage.__init__`.
            self.is_recovered = True
            self.repair_log()

    def repair_log(self):
        self.rewrite_log()


# Mistakes in storage


class OptionalSyncStorage(StepwiseStorage):
    """A storage whose caller chooses whether appends are synced."""

    syncs_appends = True

    def extend_log(self, entries):
        if self.syncs_appends:
            super().extend_log(entries)
        else:
            with toykv.exit_on_disk_error(), open("log", "ab") as file:
                file.write(encode(entries))


class FollowerAppendNotSynced(toykv.Raft):
    def on_append(self, request):
        self.disk.syncs_appends = False
        response = super().on_append(request)
        self.disk.syncs_appends = True
        return response


class LeaderAppendNotSynced(toykv.Raft):
    def flush_queue(self):
        self.disk.syncs_appends = False
        super().flush_queue()
        self.disk.syncs_appends = True


class WriteErrorIgnored(StepwiseStorage):
    def extend_log(self, entries):
        try:
            with open("log", "ab") as file:
                file.write(encode(entries))
                file.flush()
                os.fsync(file.fileno())
        except OSError as error:
            toykv.logger.warning("cannot append to the log: %s", error)


class TornTailKept(StepwiseStorage):
    def repair_log(self):
        with toykv.exit_on_disk_error():
            stored = [toykv.Entry(*record) for record in toykv.read_records("log")]
        if stored == self.log:
            self.extend_log([])  # Only syncs the file.
        else:
            self.rewrite_log()


class RecoveredLogNotSynced(StepwiseStorage):
    def repair_log(self):
        log = Path("log")
        with toykv.exit_on_disk_error():
            if not log.exists() or log.read_bytes() != encode(self.log):
                self.rewrite_log()


class LogClearedAtStart(StepwiseStorage):
    """Leaves the file as it is. A rewrite would lose only the entries after the snapshot, which are rarely committed."""

    def repair_log(self):
        with toykv.exit_on_disk_error():
            first = next(toykv.read_records("log"), None)
        if first and toykv.Entry(*first).position != self.snapshot.position:
            del self.log[1:]
        else:
            self.rewrite_log()


class TruncationInMemory(StepwiseStorage):
    def replace_tail(self, entries):
        self.extend_log(entries)


class TruncationInPlace(StepwiseStorage):
    def replace_tail(self, entries):
        toykv.write_records("log", self.log)


class InstalledSnapshotNotStored(FixedStorage):
    def save_snapshot(self, snapshot):
        if self.term_at(snapshot.position) == snapshot.term:
            super().save_snapshot(snapshot)
        else:  # Only the leader's snapshot can cover entries that the log lacks.
            self.snapshot, self.log = snapshot, self.log_after(snapshot)
            self.rewrite_log()


class VoteNotStored(FixedStorage):
    def save_vote(self, term, vote):
        super().save_vote(term, None)
        self.vote = vote


class TermNotStored(FixedStorage):
    def save_vote(self, term, vote):
        super().save_vote(0, vote)
        self.term = term


class VoteRenameNotSynced(FixedStorage):
    def save_vote(self, term, vote):
        self.term, self.vote = term, vote
        toykv.write_records("vote.tmp", [(term, vote)])
        with toykv.exit_on_disk_error():
            os.rename("vote.tmp", "vote")


# Mistakes in elections (sections 5.2 and 5.4.1)


class VoteByLogLength(toykv.Raft):
    def on_vote(self, request):
        _, position = request["last"]
        return super().on_vote({**request, "last": [self.disk.log[-1].term, position]})


class VoteByLastTerm(toykv.Raft):
    def on_vote(self, request):
        term, _ = request["last"]
        return super().on_vote({**request, "last": [term, self.disk.log[-1].position]})


class TwoVotesInTerm(toykv.Raft):
    """Spares the first election, which servers that start together can contest without any fault."""

    def on_vote(self, request):
        earlier_vote = self.disk.vote
        if self.disk.log[-1].position > 0:
            self.disk.vote = None
        response = super().on_vote(request)
        self.disk.vote = self.disk.vote or earlier_vote
        return response


# Mistakes of the follower (sections 5.1, 5.3 and 7)


class StaleSnapshotAccepted(toykv.Raft):
    def on_snapshot(self, snapshot):
        self.commit = 0  # Defeats the check for a stale snapshot. The installation sets it again.
        return super().on_snapshot(snapshot)


class AppendAlwaysTruncates(toykv.Raft):
    def on_append(self, request):
        previous, previous_term = request["previous"]
        if self.disk.term_at(previous) == previous_term and (tail := self.disk.entries_after(previous)):
            del self.disk.log[-len(tail) :]
            self.disk.rewrite_log()
        return super().on_append(request)


class PreviousTermNotChecked(toykv.Raft):
    def on_append(self, request):
        previous, _ = request["previous"]
        if (own_term := self.disk.term_at(previous)) is not None:
            request = {**request, "previous": [previous, own_term]}
        return super().on_append(request)


class StaleTermAccepted(toykv.Raft):
    def on_message(self, kind, request):
        if kind != "vote":
            request = {**request, "term": max(request["term"], self.disk.term)}
        return super().on_message(kind, request)


# Mistakes of the leader (sections 5.3, 5.4.2 and 8)


class LeaderReadsLocally(toykv.Raft):
    def can_read_locally(self):
        return self.leader == self.address and self.disk.term_at(self.commit) == self.disk.term

    async def propose(self, command):
        if command["op"] == "read" and self.can_read_locally():
            return toykv.execute(self.state, command)
        return await super().propose(command)


class LeaseSurvivesPause(LeaderReadsLocally):
    """The lease is otherwise safe: it starts when a request is sent, and followers withhold their votes until it is over."""

    TICK_S = 0.01
    LEASE_TICKS = 20  # Well below the minimum election timeout, because ticks are late on a busy machine.

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.ticks = 0
        self.lease_end_ticks = dict.fromkeys(self.peers, 0)
        self.leader_seen_at = time.monotonic()  # The previous process may have just granted a lease.

    async def run_elections(self):
        await asyncio.gather(super().run_elections(), self.count_ticks())

    async def count_ticks(self):
        while True:
            await asyncio.sleep(self.TICK_S)
            self.ticks += 1

    async def send(self, peer, kind, request):
        sent_at_ticks = self.ticks
        response = await super().send(peer, kind, request)
        if "matched" in response:
            self.lease_end_ticks[peer] = sent_at_ticks + self.LEASE_TICKS
        return response

    def on_message(self, kind, request):
        if kind != "vote":
            self.leader_seen_at = time.monotonic()
        elif time.monotonic() - self.leader_seen_at < min(toykv.ELECTION_TIMEOUT_S):
            return {}
        return super().on_message(kind, request)

    def can_read_locally(self):
        grants = 1 + sum(self.ticks < end for end in self.lease_end_ticks.values())
        return grants >= self.majority and super().can_read_locally()


class EarlierTermCommitted(toykv.Raft):
    """Omits the no-op too. It would be part of every AppendEntries, and so make the check of the term redundant."""

    def enqueue(self, command):
        if command is not None:
            return super().enqueue(command)
        for event in self.has_work.values():
            event.set()
        return None

    def advance_commit(self):
        self.commit_up_to(sorted([self.disk.log[-1].position, *self.matched.values()])[-self.majority])


class ClientsByIndex(dict):
    """The waiting clients, keyed by index and term, but looked up by index alone."""

    def get(self, slot):
        return next((client for (position, _), client in self.items() if position == slot[0] and not client.done()), None)


class ResponseMatchedByIndex(toykv.Raft):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.waiting = ClientsByIndex()


class CommitWithoutMajority(toykv.Raft):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.is_reachable = dict.fromkeys(self.peers, True)

    async def send(self, peer, kind, request):
        response = await super().send(peer, kind, request)
        self.is_reachable[peer] = bool(response)
        return response

    def advance_commit(self):
        positions = [self.disk.log[-1].position, *(self.matched[peer] for peer in self.peers if self.is_reachable[peer])]
        position = sorted(positions, reverse=True)[len(positions) // 2]
        if self.disk.term_at(position) == self.disk.term:
            self.commit_up_to(position)


MISTAKES = {
    "none": (FixedStorage, toykv.Raft),
    "follower-append-not-synced": (OptionalSyncStorage, FollowerAppendNotSynced),
    "leader-append-not-synced": (OptionalSyncStorage, LeaderAppendNotSynced),
    "write-error-ignored": (WriteErrorIgnored, toykv.Raft),
    "torn-tail-kept": (TornTailKept, toykv.Raft),
    "recovered-log-not-synced": (RecoveredLogNotSynced, toykv.Raft),
    "log-cleared-at-start": (LogClearedAtStart, toykv.Raft),
    "truncation-in-memory": (TruncationInMemory, toykv.Raft),
    "truncation-in-place": (TruncationInPlace, toykv.Raft),
    "installed-snapshot-not-stored": (InstalledSnapshotNotStored, toykv.Raft),
    "vote-not-stored": (VoteNotStored, toykv.Raft),
    "term-not-stored": (TermNotStored, toykv.Raft),
    "vote-rename-not-synced": (VoteRenameNotSynced, toykv.Raft),
    "vote-by-log-length": (FixedStorage, VoteByLogLength),
    "vote-by-last-term": (FixedStorage, VoteByLastTerm),
    "two-votes-in-term": (FixedStorage, TwoVotesInTerm),
    "stale-snapshot-accepted": (FixedStorage, StaleSnapshotAccepted),
    "append-always-truncates": (FixedStorage, AppendAlwaysTruncates),
    "previous-term-not-checked": (FixedStorage, PreviousTermNotChecked),
    "stale-term-accepted": (FixedStorage, StaleTermAccepted),
    "leader-reads-locally": (FixedStorage, LeaderReadsLocally),
    "lease-survives-pause": (FixedStorage, LeaseSurvivesPause),
    "earlier-term-committed": (FixedStorage, EarlierTermCommitted),
    "response-matched-by-index": (FixedStorage, ResponseMatchedByIndex),
    "commit-without-majority": (FixedStorage, CommitWithoutMajority),
}


def combine(classes):
    """Returns a class with the methods of all of these. Where two override the same method, the first prevails."""
    bases = [one for one in dict.fromkeys(classes) if not any(other is not one and issubclass(other, one) for other in classes)]
    return type("Combined", tuple(bases), {})


if __name__ == "__main__":
    *toykv_arguments, names = sys.argv[1:]
    for mistake in names.split(","):
        if mistake not in MISTAKES:
            sys.exit(f"unknown mistake {mistake}; choose one of {', '.join(MISTAKES)}")
    storages, rafts = zip(*(MISTAKES[mistake] for mistake in names.split(",")))
    toykv.Storage, toykv.Raft = combine(storages), combine(rafts)  # `toykv.main` looks both classes up by name.
    logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")
    asyncio.run(toykv.main(*toykv_arguments))
