# It needs `python3 -m pip install pylance`.
system: lance
about: a table in S3 in the format of Lance
defaults: {rate: 6, clients: 5, prefill: 0B, min_ops: 10, deadline: 15s}
bucket: {writers: concurrent}
library:
  program: [python3, table_store.py, lance]
  operations: [append, list]
server:
  version: [python3, -c, "import importlib.metadata as m; print('pylance', m.version('pylance'))"]
  slow-response-threshold: 1s
maintenance:
  compact: {requests: {client: [compact]}}
