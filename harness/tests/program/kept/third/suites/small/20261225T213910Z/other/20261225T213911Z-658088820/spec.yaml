spec:
  name: other
  system: 'null'
  settings: {}
  env: auto
  nodes: 5
  workloads:
  - register
  - ledger
  prefill: 0B
  nemesis: []
  time: 1s
  rate: 40
  clients: 20
  deadline: 2s
  probe_every: 20ms
  status_every: 50ms
  quiet: 0s
  check_time: 2m
  check_memory: 2GiB
  min_ops: 10
  seed: 658088820
argv:
- shakedown
- suite
- small.yaml
- -q
started_in: .
host: {}
run:
  name: other
  seed: 658088820
  system: 'null'
  workload: register+ledger
  nemesis: []
  environment: no environment
  nodes:
  - n1
  - n2
  - n3
  - n4
  - n5
  version: 0.1.0
  started: 2026-12-25T21:39:11.963354448Z
  repeat: shakedown test runs/suites/small/20261225T213910Z/other/20261225T213911Z-658088820/spec.yaml --seed 658088820
  program: null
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
    - 12.14 15.15 12.04
  not_exercised:
  - 'Faults: none of these was planned: kill, pause, partition, lag, power-loss, transfer, members, reboot, slow-link, starve, clock, disk-full, disk-error, disk-slow, corrupt, lose-everything, archive, upgrade, hold, disk-hang, maintenance, client-clock.'
  data_bytes: null
  remarks: []
  expected_checks:
  - linearizable
  - ledger
  - stats
  faults_asked: 0
  operations_floor: 10
  answers_within_s: 0.0
  late_after_s: 0.25
  clients: 20
method:
  probe_interval: 20000000
  sample_interval: 50000000
  late: 250000000
  window: 100000000
  threshold: 0.5
  attribution: 2000000000
  hold: 1000000000
  steady_throughput: 0.95
  steady_p99: 1.5
marks:
  load_start: 10739643
  load_end: 1003734382
  all_healed: 1003734602
  finale_start: 1020411508
  end: 1151223528
