spec:
  name: b
  system: 'null'
  settings: {}
  env: auto
  nodes: 5
  workloads:
  - register
  - ledger
  prefill: 1MiB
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
  seed: 9
argv:
- shakedown
- compare
- --ab
- --system null --nemesis none --time 1s --rate 40 --quiet-period 0s --min-ops 10
- --system null --nemesis none --time 1s --rate 40 --quiet-period 0s --min-ops 10
- --repeats
- '2'
- --seed
- '9'
- -q
started_in: .
host: {}
run:
  name: b
  seed: 9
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
  started: 2026-12-25T21:39:17.980520244Z
  repeat: shakedown test runs/compare-20261225T213916Z-9/b/20261225T213917Z-9/spec.yaml --seed 9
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
    - 13.91 15.43 12.16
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
  load_start: 18002068
  load_end: 1004439331
  all_healed: 1004439572
  finale_start: 1014548441
  end: 1143851226
