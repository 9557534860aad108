spec:
  name: disk-full
  system: replica.yaml
  settings:
    flaw: stops-at-disk-error
  env: auto
  nodes: 3
  workloads:
  - ledger
  prefill: 0B
  nemesis:
  - kill
  - pause
  - partition
  - lag
  schedule:
  - number: 1
    kind: disk-full
    target: n2
    start_ms: 1000
    duration_ms: 1500
    pause_ms: 500
    led_by: n1
  time: 5s
  rate: 10
  clients: 3
  deadline: 5s
  probe_every: 334ms
  status_every: 250ms
  quiet: 0s
  check_time: 2m
  check_memory: 2GiB
  min_ops: 5
  seed: 6
argv:
- shakedown
- test
- disk.yaml
- --system
- replica.yaml
- -q
started_in: .
files:
- path: replica.yaml
  sha256: bf0912ab4f13fe6b267a9b42acb4a840904c0cb533151efcbfb6f7ad7f9ae97a
  copy: system/replica.yaml
- path: replica.py
  sha256: 1e6c8054d32714fb8bffc027107ddcfb1e575215529c6c6df4b5d9b44fd155ea
  copy: system/replica.py
- path: python3
  sha256: a8e67a5c5961e86b85be35916a538bec4da11ab5b74c2ffc257ce56c79f70618
host:
  boots: 00000000-0000-4000-8000-000000000000
  chosen because: the best environment, and it works here
  environment: netns
run:
  name: disk-full
  seed: 6
  system: replica
  workload: ledger
  nemesis:
  - disk-full
  environment: netns
  nodes:
  - n1
  - n2
  - n3
  version: 0.1.0
  started: 2026-12-25T21:38:55.051855948Z
  repeat: shakedown test runs/disk-full/20261225T213854Z-6/spec.yaml --seed 6
  program:
    path: replica.py
    bytes: 3637
    sha256: 1e6c8054d32714fb8bffc027107ddcfb1e575215529c6c6df4b5d9b44fd155ea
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
    - 8.45 14.63 11.82
  not_exercised:
  - 'Faults: none of these was planned: kill, pause, partition, lag, power-loss, transfer, members, reboot, slow-link, starve, clock, disk-error, disk-slow, corrupt, lose-everything, archive, upgrade, hold, disk-hang, maintenance, client-clock.'
  data_bytes: null
  remarks: []
  expected_checks:
  - ledger
  - stats
  - availability
  - crashes
  - log-patterns
  faults_asked: 1
  operations_floor: 5
  answers_within_s: 5.0
  late_after_s: 1.0
  clients: 3
method:
  probe_interval: 334000000
  sample_interval: 250000000
  late: 1000000000
  window: 100000000
  threshold: 0.5
  attribution: 2000000000
  hold: 1000000000
  steady_throughput: 0.95
  steady_p99: 1.5
marks:
  load_start: 35887744
  load_end: 5002463383
  all_healed: 5002463513
  finale_start: 0
  end: 0
