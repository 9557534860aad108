name: tune
system: strata
settings: {}
env: auto
nodes: 1
workloads:
- register
- ledger
prefill: 0B
upkeep: true
background:
  rate: 2000
  clients: 24
  value: 1KiB
  keys: 0
nemesis: []
time: 1m
rate: 150
clients: 6
deadline: 2s
probe_every: 20ms
status_every: 20ms
quiet: 1s
check_time: 2m
check_memory: 2GiB
min_ops: 100
