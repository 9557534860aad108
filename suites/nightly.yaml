# The nightly suite for strata: each fault alone and all faults together, every checkpoint mode under the faults that need
# checkpoints, and workloads that detect anomalies that registers cannot.
#
#   shakedown suite suites/nightly.yaml              runs every test once
#   shakedown suite suites/nightly.yaml --for 6h     repeats them for that long, least-run tests first
name: nightly
# There is no seed, so every suite run uses new ones. Seeds that failed are saved and run first.
reruns: 5
corpus: 10

defaults:
  nodes: 5
  time: 60s
  settings: {checkpoint.every: 500}

expect:
  rpo.lost: 0
  rpo.lost_seconds: 0
  rto.first_write_p95: "< 10s"

tests:
  # The control: the store's behaviour without faults.
  - name: calm
    nemesis: []
    expect:
      rto.first_write_p95: ~
      throughput.ok: ">= 200/s, no regression"
      latency.p50: no regression
      latency.p99: no regression
      outage.longest: "< 2s"

  - name: everything
    nemesis: [kill, pause, partition, lag, transfer, members]
    time: 120s

  # Thresholds on recovery times would be undecided for faults that never cause an outage.
  - name: fault
    expect: {rto.first_write_p50: no regression}
    vary:
      nemesis: [[kill], [pause], [partition]]
  - name: quiet-fault
    expect: {rto.first_write_p95: ~}
    vary:
      nemesis: [[lag], [transfer], [members]]

  # All servers lose their unsynced data at once. Acknowledged writes must survive.
  - name: power-loss
    nemesis: [power-loss]
    settings: {disk: power-loss, sync: always}

  # Servers constantly recover from checkpoints and installed snapshots.
  - name: checkpoints
    nemesis: [kill, lag]
    settings: {checkpoint.every: 100}
    vary:
      settings.checkpoint.mode: [full, incremental, levels]

  # Detects stale reads and partial transactions with other data types. There is no ledger, and therefore no RPO.
  - name: data
    nemesis: [kill, partition]
    expect: {rpo.lost: ~, rpo.lost_seconds: ~}
    vary:
      workloads: [[bank], [list-append], [set-full], [fifo-queue], [fenced-lock]]
