# Measures the recovery time and the lost writes after a power loss of all machines, for three snapshot intervals.
name: intervals
# As in cluster.yaml.
base:
  env: vagrant
  inventory: .
  nodes: 3
  rate: 10
  clients: 3
  min_ops: 50
  prefill: 64KiB
  deadline: 10s
  probe_every: 500ms
  status_every: 500ms
vary:
  checkpoint.every: [10, 100, 1000]
scenarios:
  - scenario: power-loss
    with: {disk: power-loss}
# Use 20 recoveries or more for a decision.
recoveries: 5
spread: 4s
controls: 1
control_time: 10s
