"""Reproduces a defect of delta-rs' commits to S3. ../defects/ explains it."""

import subprocess
import sys

import bucket
from sandbox import Defect, Run, main

PRELUDE = f"""
from arro3.core import Array, DataType, Table
from deltalake import DeltaTable, QueryBuilder, write_deltalake
table = "s3://{bucket.NAME}/table"
"""
APPEND = "for n in range(3): write_deltalake(table, Table.from_pydict({'n': Array([n], DataType.int64())}), mode='append')"
COMPACT = "DeltaTable(table).optimize.compact()"
READ = "print(sorted(QueryBuilder().register('t', DeltaTable(table)).execute('SELECT n FROM t').read_all()['n'].to_pylist()))"
HISTORY = "print(*(commit['operation'] for commit in reversed(list(DeltaTable(table).history()))), sep=', ')"
THIRD_COMMIT = f"/_delta_log/{2:020}.json"


def run_client(run: Run, statement: str) -> str:
    command = ["env", f"PYTHONPATH={run.release}", sys.executable, "-S", "-c", PRELUDE + statement]
    return subprocess.check_output(command, text=True, timeout=90).strip()


def duplicated_append(run: Run) -> None:
    """A commit takes effect, another process compacts the table, and the commit gets a 500. In the control, it gets its 200 as late."""
    statuses = []

    def on_put(path: str, upload: bucket.Upload) -> bucket.Response:
        response = upload()
        if path.endswith(THIRD_COMMIT):
            if response.status == 200:
                run_client(run, COMPACT)
                response = response if run.control else bucket.INTERNAL_ERROR
            statuses.append(response.status)
        return response

    bucket.start(run, on_put)
    run_client(run, APPEND)
    print(f"the PUTs of version 2 got {statuses}; the history is {run_client(run, HISTORY)}")
    if (rows := run_client(run, READ)) != "[0, 1, 2]":
        raise Defect(f"0, 1 and 2 were each appended once, and the table has {rows}")


if __name__ == "__main__":
    main({"duplicated-append": duplicated_append}, "the directory that deltalake is installed in")
