# etcd #13766: 3.5.0 marks an entry as applied before its effect is stored, so a member that is killed in between skips it.
name: etcd-13766
system: stores/etcd-guarded.yaml
nodes: 3
workloads: [ledger]
prefill: 1MiB
clients: 18
rate: 2000
probe_every: 200ms
time: 12s
quiet_period: 1s
min_ops: 50
schedule:
  - {kind: kill, target: all, start_ms: 2000, duration_ms: 100, pause_ms: 3500}
  - {kind: kill, target: all, start_ms: 6000, duration_ms: 100, pause_ms: 3500}
  - {kind: kill, target: all, start_ms: 10000, duration_ms: 100, pause_ms: 2000}
