# NATS #7567: n3 acknowledges writes that it has not synced, and loses power. With n1 and n2, which were paused, it then
# forms a majority that lacks those writes, while n4 and n5 keep them permanently. The control is `--set sync=always`.
name: nats-7567
system: nats
nodes: 5
workloads: [ledger]
prefill: 0B
rate: 60
clients: 5
deadline: 1s
probe_every: 1s
status_every: 500ms
min_ops: 100
time: 34s
schedule:
  # A server whose log is empty does not count in elections.
  - {kind: maintenance, task: writeback, target: all, start_ms: 2000, duration_ms: 0}
  - {kind: pause, target: [n1, n2], led_by: n5, start_ms: 3000, duration_ms: 13000}
  - {kind: power-loss, target: n3, start_ms: 15000, duration_ms: 1000}
  - {kind: pause, target: [n4, n5], start_ms: 15100, duration_ms: 20000, pause_ms: 5000}
