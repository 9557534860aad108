system: fragile
port: 8080
defaults: {nodes: 1, workloads: [ledger], rate: 40, clients: 2, prefill: 0B, min_ops: 5, probe_every: 200ms, time: 3s, quiet_period: 0s}
settings:
  event: {default: none, help: see fragile.py}
server:
  start: [./fragile.py, "{addr}", "{data}", "{set.event}"]
operations:
  append: {post: /, body: {key: "{key}", value: "{value}"}}
  list: {post: /, body: {key: "{key}"}, value: json.value}
logs: {alarms: [checksum mismatch]}
