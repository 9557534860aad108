# Redis is killed when a rewrite has just switched to a new incremental file, before it has synced the old one. A power loss
# after its restart takes the end of the old file, and keeps the writes after it (docs/evidence/durability.md).
name: redis-aof-hole
system: redis-sentinel
nodes: 1
workloads: [ledger]
rate: 200
prefill: 0B
min_ops: 100
time: 4s
quiet_period: 0s
schedule:
  - {kind: maintenance, task: rewrite, target: all, start_ms: 2000, duration_ms: 0}
  - kind: kill
    target: matched
    start_ms: 2000
    duration_ms: 0
    when: {file: "after rename appendonlydir/temp-appendonly.aof.manifest -> appendonlydir/appendonly.aof.manifest"}
  # The task is repeated after the restart, and a complete rewrite would replace both files.
  - {kind: power-loss, target: matched, start_ms: 2000, duration_ms: 0, when: {file: "after sync temp-rewriteaof-*.aof", within_ms: 4000}}
