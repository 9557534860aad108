system: durable
about: "the store of durable.py: one server with a log, and several ways to make it durable"
port: 8080
defaults: {nodes: 1, workloads: [ledger], rate: 40, clients: 2, prefill: 0B, min_ops: 2, probe_every: 200ms, time: 2s, quiet_period: 0s}
settings:
  every: {default: 100, from: 10, means: interval-entries, help: changes nothing}
  mode:
    default: fsync
    one-of: [fsync, syncfs, sync, never, wrong-file, wrong-syncfs, rebuilds]
    help: >-
      how the log is synced; wrong-file and wrong-syncfs sync something else, and rebuilds starts 2 s later if its unsynced
      index was lost
  extra:
    default: none
    one-of: [none, copy, litter]
    help: "what else is written outside the data directory: a copy of the log that is closed after each write, or files that are not data"
  log: {default: data/wal, help: "the log file, absolute or relative to the node's directory"}
server:
  start: [python3, -S, durable.py, "{addr}", "{data}", "{set.log}", "{set.mode}", "{set.extra}"]
  scratch: ["metrics-*"]
  environment: {EVERY: "{set.every}"}
operations:
  read: {post: /, body: {op: read, key: "{key}"}, value: json.value}
  write: {post: /, body: {op: write, key: "{key}", value: "{value}"}}
  append: {post: /, body: {op: append, key: "{key}", value: "{value}"}}
  list: {post: /, body: {op: list, key: "{key}"}, value: json.value}
durability:
  may-lose:
    - {when: {mode: wrong-file}, at: [power-loss]}
tuning: {}
