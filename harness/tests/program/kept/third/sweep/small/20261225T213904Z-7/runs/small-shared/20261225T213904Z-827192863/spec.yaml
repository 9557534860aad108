spec:
  name: small-shared
  system: strata
  settings:
    checkpoint.every: '50'
  env: auto
  nodes: 1
  workloads:
  - ledger
  prefill: 0B
  nemesis: []
  schedule:
  - number: 1
    kind: kill
    target: all
    start_ms: 3068
    duration_ms: 100
    pause_ms: 164
    steady_within_ms: 1000
  - number: 2
    kind: kill
    target: all
    start_ms: 3332
    duration_ms: 100
    pause_ms: 0
    steady_within_ms: 1000
  time: 10s 549ms
  rate: 20
  clients: 2
  deadline: 2s
  probe_every: 100ms
  status_every: 250ms
  quiet: 0s
  check_time: 2m
  check_memory: 2GiB
  min_ops: 5
  seed: 827192863
argv:
- shakedown
- sweep
- sweep.yaml
- -q
started_in: .
host:
  boots: 00000000-0000-4000-8000-000000000000
  chosen because: the best environment, and it works here
  environment: netns
run:
  name: small-shared
  seed: 827192863
  system: strata
  workload: ledger
  nemesis:
  - kill
  environment: netns
  nodes:
  - n1
  version: 0.1.0
  started: 2026-12-25T21:39:04.503526998Z
  repeat: shakedown test runs/sweep/small/20261225T213904Z-7/runs/small-shared/20261225T213904Z-827192863/spec.yaml --seed 827192863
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
    - 11.20 15.02 11.98
  not_exercised:
  - 'Faults: none of these was planned: pause, partition, lag, power-loss, transfer, members, reboot, slow-link, starve, clock, disk-full, disk-error, disk-slow, corrupt, lose-everything, archive, upgrade, hold, disk-hang, maintenance, client-clock.'
  data_bytes: 24823
  remarks: []
  expected_checks:
  - ledger
  - stats
  - availability
  - crashes
  - log-patterns
  faults_asked: 2
  operations_floor: 5
  answers_within_s: 15.0
  late_after_s: 0.25
  clients: 2
method:
  probe_interval: 100000000
  sample_interval: 250000000
  late: 250000000
  window: 100000000
  threshold: 0.5
  attribution: 2000000000
  hold: 1000000000
  steady_throughput: 0.95
  steady_p99: 1.5
marks:
  load_start: 28669915
  load_end: 4589289379
  all_healed: 4589289649
  finale_start: 4656872818
  end: 4821745817
