# A night's work on strata: every fault by itself and all together, every way of checkpointing under the faults that
# need checkpoints, and workloads that see what registers don't.
#
#   shakedown suite suites/nightly.yaml              every test once
#   shakedown suite suites/nightly.yaml --for 6h     as often as the time allows, what was run least first
name: nightly
# No seed: other seeds every night. Seeds that failed are kept and run first.
reruns: 5
corpus: 10

defaults:
  nodes: 5
  time: 60s
  settings: {checkpoint.every: 500}

expect:
  rpo.lost: 0
  rpo.lost_seconds: 0
  rto.first_success_p95: "< 10s"

tests:
  # The control: what the store does when nothing is broken.
  - name: calm
    nemesis: []
    expect:
      rto.first_success_p95: ~
      throughput.ok: ">= 200/s, no regression"
      latency.p50: no regression
      latency.p99: no regression
      outage.longest: "< 2s"

  - name: everything
    nemesis: [kill, pause, partition, lag, transfer, members]
    time: 120s

  # Thresholds on recovery times would be missed where a fault never takes the service away.
  - name: fault
    expect: {rto.first_success_p50: no regression}
    vary:
      nemesis: [[kill], [pause], [partition]]
  - name: quiet-fault
    expect: {rto.first_success_p95: ~}
    vary:
      nemesis: [[lag], [transfer], [members]]

  # What is not synced is gone, on all servers at once: what was acknowledged must be there all the same.
  - name: power-loss
    nemesis: [power-loss]
    settings: {disk: power-loss, sync: always}

  # Servers come back from checkpoints and installed images all the time.
  - name: checkpoints
    nemesis: [kill, lag]
    settings: {checkpoint.every: 100}
    vary:
      settings.checkpoint.mode: [full, incremental, levels]

  # What a stale read or a half-done transaction looks like to other data types. No ledger: no RPO.
  - name: data
    nemesis: [kill, partition]
    expect: {rpo.lost: ~, rpo.lost_seconds: ~}
    vary:
      workloads: [[bank], [list-append], [set-full], [fifo-queue], [fenced-lock]]
