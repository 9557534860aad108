spec:
  name: run
  system: strata
  settings: {}
  env: auto
  nodes: 3
  workloads:
  - register
  - ledger
  prefill: 0B
  nemesis:
  - kill
  - pause
  - partition
  - lag
  schedule:
  - number: 0
    kind: kill
    target: leader
    start_ms: 1500
    duration_ms: 300
    pause_ms: 2500
  time: 5s
  rate: 20
  clients: 2
  deadline: 2s
  probe_every: 200ms
  status_every: 500ms
  quiet: 1s
  check_time: 2m
  check_memory: 2GiB
  min_ops: 5
  seed: 5
argv:
- shakedown
- test
- run.yaml
- -q
started_in: .
host:
  boots: 00000000-0000-4000-8000-000000000000
  chosen because: the best environment, and it works here
  environment: netns
run:
  name: run
  seed: 5
  system: strata
  workload: register+ledger
  nemesis:
  - kill
  environment: netns
  nodes:
  - n1
  - n2
  - n3
  version: 0.1.0
  started: 2026-12-25T21:38:46.577911351Z
  repeat: shakedown test runs/run/20261225T213846Z-5/spec.yaml --seed 5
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
    - 5.16 14.22 11.67
  not_exercised:
  - 'Faults: none of these was planned: pause, partition, lag, power-loss, transfer, members, reboot, slow-link, starve, clock, disk-full, disk-error, disk-slow, corrupt, lose-everything, archive, upgrade, hold, disk-hang, maintenance, client-clock.'
  data_bytes: 17874
  remarks: []
  expected_checks:
  - linearizable
  - ledger
  - stats
  - availability
  - crashes
  - log-patterns
  faults_asked: 1
  operations_floor: 5
  answers_within_s: 15.0
  late_after_s: 0.25
  clients: 2
  final_readers_from: 3
method:
  probe_interval: 200000000
  sample_interval: 500000000
  late: 250000000
  window: 100000000
  threshold: 0.5
  attribution: 2000000000
  hold: 1000000000
  steady_throughput: 0.95
  steady_p99: 1.5
marks:
  load_start: 42574536
  load_end: 5007866815
  all_healed: 5007872413
  finale_start: 6089464570
  end: 6676513408
