# It needs `python3 -m pip install deltalake`.
system: delta
about: a table in S3 in the format of Delta Lake, through delta-rs
defaults: {rate: 6, clients: 5, prefill: 0B, min_ops: 10, deadline: 15s}
bucket: {writers: concurrent}
library:
  program: [python3, table_store.py, delta]
  operations: [append, list]
server:
  version: [python3, -c, "import importlib.metadata as m; print('deltalake', m.version('deltalake'))"]
  slow-response-threshold: 1s
maintenance:
  compact: {requests: {client: [compact]}}
