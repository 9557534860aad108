name: small
seed: 7
base:
  nodes: 1
  rate: 20
  clients: 2
  prefill: 0B
  min_ops: 5
  quiet: 0s
  probe_every: 100ms
  status_every: 250ms
  workloads:
  - ledger
vary:
  checkpoint.every:
  - '50'
scenarios:
- scenario: kill-all
  with: {}
  vary: {}
  recoveries: null
  per_run: null
recoveries: 2
per_run: 2
controls: 1
control_time: 2s
warmup: 1s
down: 100ms
gap: 1s
spread: 500ms
calibrate: []
calibrations: 2
shared: true
