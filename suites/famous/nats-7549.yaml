# NATS #7549: two of five servers find flipped bits in the stream's blocks. They drop those messages and continue as full
# replicas, without fetching the messages from their peers.
name: nats-7549
system: nats
settings: {lists: messages}
nodes: 5
workloads: [ledger]
prefill: 0B
rate: 20
clients: 5
deadline: 5s
# Fills several blocks, because damage to the last one is repaired from the Raft log.
background: {rate: 2, clients: 1, value: 512KiB, keys: 1}
probe_every: 1s
status_every: 500ms
min_ops: 100
time: 20s
schedule:
  - {kind: corrupt, variant: stay, files: "streams/*/1.blk", bits: 5, target: [n1, n2], led_by: n5, start_ms: 15000, duration_ms: 200, pause_ms: 4000}
