"""A table of delta-rs or Lance as a store of lists, with a row for each element. Argument: `delta` or `lance`.

The libraries find the bucket through the AWS_* variables. Any error ends the program, so it never repeats an append itself.
"""

import json
import os
import sys
import time
from typing import Any

URI = f"s3://{os.environ['AWS_BUCKET']}/table"
COLUMNS = ("time", "key", "element")


class Delta:
    def __init__(self) -> None:
        from deltalake import DeltaTable, Field, Schema

        schema = Schema([Field(name, "long") for name in COLUMNS])
        self.table = DeltaTable.create(URI, schema, mode="ignore", configuration={"delta.checkpointInterval": "10"})

    def append(self, *row: int) -> None:
        from arro3.core import Array, DataType, Table
        from deltalake import write_deltalake

        columns = {name: Array([value], DataType.int64()) for name, value in zip(COLUMNS, row)}
        write_deltalake(self.table, Table.from_pydict(columns), mode="append")

    def read(self) -> Any:
        self.table.update_incremental()
        return self.table.scan().read_all()

    def compact(self) -> None:
        self.table.update_incremental()
        self.table.optimize.compact()


class Lance:
    def __init__(self) -> None:
        import lance
        import pyarrow

        self.schema = pyarrow.schema((name, pyarrow.int64()) for name in COLUMNS)
        self.table = lance.write_dataset(self.schema.empty_table(), URI, mode="append")

    def append(self, *row: int) -> None:
        import pyarrow

        self.table.insert(pyarrow.table([[value] for value in row], schema=self.schema))

    def read(self) -> Any:
        self.table.checkout_latest()
        return self.table.to_table()

    def compact(self) -> None:
        self.table.checkout_latest()
        self.table.optimize.compact_files()


store = Delta() if sys.argv[1] == "delta" else Lance()
for line in sys.stdin:
    request, elements = json.loads(line), None
    if request["f"] == "append":
        store.append(time.monotonic_ns(), request["key"], request["value"])
    elif request["f"] == "list":
        table = store.read()
        rows = sorted(zip(*(table[name].to_pylist() for name in COLUMNS)))
        elements = [element for _, key, element in rows if key == request["key"]]
    elif request["f"] == "compact":
        store.compact()
    print(json.dumps({"id": request["id"], "type": "ok", "value": elements}), flush=True)
