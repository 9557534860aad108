# DuckDB, through its Python module: `python3 -m pip install duckdb`.
# It syncs every commit, so no loss is declared (https://duckdb.org/2024/09/25/changing-data-with-confidence-and-acid).
system: duckdb
about: an embedded analytical database
written-for: "2.0"
package: python3

defaults: {rate: 60, clients: 5, prefill: 64KiB, min_ops: 100}

settings:
  checkpoint_threshold: {default: 16777216, line: "SET checkpoint_threshold='{value}B'", from: 8192, to: 10000000000, means: interval-bytes, help: bytes of WAL between two checkpoints}

library:
  program: [python3, "{dir}/duckdb_store.py", "{data}/db", "{set.checkpoint_threshold}"]
  operations: [read, write, cas, append, list, txn]

server:
  version: [python3, -c, "import duckdb; print('DuckDB', duckdb.__version__)"]
  slow-response-threshold: 1s

maintenance:
  checkpoint: {requests: {client: [checkpoint]}}
