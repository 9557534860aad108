spec:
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
    rate: 460
    clients: 24
    value: 1KiB
    keys: 0
  nemesis: []
  schedule:
  - number: 1
    kind: power-loss
    target: all
    start_ms: 2072
    duration_ms: 100
    pause_ms: 4000
  time: 7s 172ms
  rate: 150
  clients: 6
  deadline: 2s
  probe_every: 20ms
  status_every: 20ms
  quiet: 500ms
  check_time: 2m
  check_memory: 2GiB
  min_ops: 100
  seed: 365357622
argv:
- shakedown
- tune
- runs/tune/strata/20261225T214005Z-8
- --for
- 15s
- -q
started_in: .
host:
  boots: 00000000-0000-4000-8000-000000000000
  chosen because: the best environment, and it works here
  environment: netns
run:
  name: tune
  seed: 365357622
  system: strata
  workload: register+ledger
  nemesis:
  - power-loss
  environment: netns
  nodes:
  - n1
  version: 0.1.0
  started: 2026-12-25T21:40:32.097771817Z
  repeat: shakedown test runs/tune/strata/20261225T214005Z-8/runs/tune/20261225T214031Z-365357622/spec.yaml --seed 365357622
  program:
    path: shakedown strata
    bytes: 0
    sha256: f0089d7e9bd97e22ad80c075d2aaa3bf4ae36cfd7a370ab233c06ee417e7ebaf
  machine:
  - - cores
    - '2'
  - - processor
    - a processor
  - - memory
    - 24000000 kB
  - - kernel
    - 6.18.0
  - - load at start
    - 19.65 16.74 12.85
  not_exercised:
  - 'Faults: none of these was planned: kill, pause, partition, lag, transfer, members, reboot, slow-link, starve, clock, disk-full, disk-error, disk-slow, corrupt, lose-everything, archive, upgrade, hold, disk-hang, maintenance, client-clock.'
  data_bytes: 3757056
  remarks: []
  expected_checks:
  - linearizable
  - ledger
  - stats
  - availability
  - crashes
  - log-patterns
  faults_asked: 1
  operations_floor: 100
  answers_within_s: 15.0
  late_after_s: 0.25
  clients: 6
method:
  probe_interval: 20000000
  sample_interval: 20000000
  late: 250000000
  window: 100000000
  threshold: 0.5
  attribution: 2000000000
  hold: 1000000000
  steady_throughput: 0.95
  steady_p99: 1.5
marks:
  load_start: 62028032
  load_end: 7186191276
  all_healed: 7186191787
  finale_start: 7712265431
  end: 7757562158
