"""Reproduces a defect of DuckDB, through its Python module. ../defects/ explains it."""

import os
import signal
import sys

from sandbox import Defect, Run, Server, main, wait_for

HEADER_BYTES, BLOCK_BYTES, PAGE_BYTES = 3 * 4096, 256 * 1024, 4096
WRITER = """
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
db.execute("CREATE TABLE t (i INTEGER); CHECKPOINT; INSERT INTO t VALUES (1)")
print("committed", flush=True)
signal.sigwait([signal.SIGUSR1])
db.execute("CHECKPOINT")
"""
READER = """print("rows:", db.execute("SELECT * FROM t").fetchall())"""


def torn_checkpoint(run: Run) -> None:
    """Only the first page of each overwritten block reaches the disk before a checkpoint's first sync. In the control, all do."""
    file = run.directory / "db"

    def start(name: str, program: str) -> Server:
        prelude = "import duckdb, signal, sys; db = duckdb.connect(sys.argv[1], config={'threads': 1})\n"
        server = Server(name, ["env", f"PYTHONPATH={run.release}", sys.executable, "-c", prelude + program, file], run.directory)
        run.servers.append(server)
        server.start()
        return server

    writer = start("writer", WRITER)
    wait_for("the commit", lambda: writer.logged("committed"))
    synced = file.read_bytes()
    writer.stall("fsync,fdatasync", path=file)
    writer.send(signal.SIGUSR1)
    wait_for("the checkpoint's first sync", writer.stalled_call)
    writer.kill()
    written = file.read_bytes()
    if written[:HEADER_BYTES] != synced[:HEADER_BYTES]:
        raise RuntimeError("the checkpoint has already written its header")
    print(f"killed before {writer.stalled_call()}; the headers are those of the previous checkpoint")

    with file.open("r+b") as content:
        for start_at in range(HEADER_BYTES, len(synced), BLOCK_BYTES):
            rest = slice(start_at + PAGE_BYTES, start_at + BLOCK_BYTES)
            if written[rest] != synced[rest]:
                print(f"the block at {start_at} was overwritten in place")
                if not run.control:
                    os.pwrite(content.fileno(), synced[rest], rest.start)

    reader = start("reader", READER)
    wait_for("the query", reader.has_exited)
    if not reader.logged("rows: [(1,)]"):
        raise Defect(reader.logged("")[-1])


if __name__ == "__main__":
    main({"torn-checkpoint": torn_checkpoint}, "the directory that the Python module duckdb is installed in")
