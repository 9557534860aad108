"""Reproduces a defect of PySyncObj's code versions, on one node and without any fault. ../defects/ explains it."""

import sys
from typing import Any

from sandbox import Defect, Run, main, wait_for


def reverted_version(run: Run) -> None:
    """A node switches to code version 1, writes a dump, and is restarted. The control writes no dump."""
    sys.path.insert(0, str(run.release))
    from pysyncobj import SyncObj, SyncObjConf, replicated

    class Node(SyncObj):  # type: ignore[misc]
        @replicated
        def method(self) -> int:
            return 0

        @replicated(ver=1)  # type: ignore[no-redef]
        def method(self) -> int:  # noqa: F811
            return 1

    def start() -> Any:
        conf = SyncObjConf(journalFile=str(run.directory / "journal"), fullDumpFile=str(run.directory / "dump"))
        node = Node("127.0.0.1:9000", [], conf)
        node.method(sync=True, timeout=60)  # All earlier entries are applied when this returns.
        return node

    node = start()
    node.setCodeVersion(1)
    wait_for("version 1 of the method", lambda: node.method(sync=True) == 1)
    if not run.control:
        node.forceLogCompaction()
        wait_for("the compaction", lambda: node.getStatus()["log_len"] == 2)
    node.destroy_synchronous()
    node = start()
    reported, executed = node.getCodeVersion(), node.method(sync=True)
    node.destroy_synchronous()
    if executed != 1:
        raise Defect(f"after the restart, getCodeVersion() returns {reported}, and a call runs version {executed} of the method")


if __name__ == "__main__":
    main({"reverted-version": reverted_version}, "the directory that PySyncObj is installed in")
