"""The tutorial's Raft store, with a race between the installation of a snapshot and a maintenance task.

Usage: racer.py HOST:PORT DATA_DIR PEER:PORT,... SNAPSHOT_INTERVAL MISTAKE

A follower writes the leader's snapshot to `incoming` on another thread, and then renames it. The task `/cleanup` empties
such a file, which a crash may have left behind. With the mistake `cleanup-during-install`, it does not wait for an
installation that is under way, so an empty snapshot replaces the old one. That shows at the server's next start.
"""

import asyncio
import logging
import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.dirname(__file__))

from raft_mistakes import FixedStorage, toykv

INCOMING = "incoming"


class Storage(FixedStorage):
    received = None

    def save_snapshot(self, snapshot):
        if snapshot != self.received:
            return super().save_snapshot(snapshot)
        self.snapshot, self.log = snapshot, self.log_after(snapshot)
        toykv.write_records("log.tmp", self.log)
        self.rename(INCOMING, "snapshot")
        self.rename("log.tmp", "log")


class Raft(toykv.Raft):
    waits_for_installation = True

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.installing = asyncio.Lock()

    async def respond(self, path, request):
        if path == "/cleanup":
            return await self.clean_up()
        if "snapshot" not in request:
            return await super().respond(path, request)
        async with self.installing:
            snapshot = toykv.Snapshot(*request["snapshot"])
            await asyncio.to_thread(toykv.write_records, INCOMING, [snapshot])
            self.disk.received = snapshot
            response = await super().respond(path, request)
            self.disk.received = None
            return response

    async def clean_up(self):
        if self.waits_for_installation:
            async with self.installing:
                self.empty_incoming()
        else:
            self.empty_incoming()
        return 200, {}

    def empty_incoming(self):
        with toykv.exit_on_disk_error():
            if os.path.exists(INCOMING):
                os.truncate(INCOMING, 0)


if __name__ == "__main__":
    *toykv_arguments, mistake = sys.argv[1:]
    Raft.waits_for_installation = mistake != "cleanup-during-install"
    toykv.Storage, toykv.Raft = Storage, Raft
    logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")
    asyncio.run(toykv.main(*toykv_arguments))
