# A smoke test that is short enough for every build: less than 90 s in total.
name: smoke
# A fixed seed gives the same runs every time. Remove it to get new ones.
seed: 20260101
reruns: 3
shrink: 1m

defaults:
  nodes: 3
  time: 8s
  quiet_period: 2s
  rate: 400
  clients: 10
  prefill: 0B
  min_ops: 200

expect:
  rpo.lost: 0

tests:
  # The baseline, without faults.
  - name: calm
    nemesis: []
    expect: {throughput.ok: ">= 50/s", outage.longest: "< 2s"}

  - name: leader-killed
    nemesis: [kill]
    time: 12s
    expect: {rto.first_write_p95: "< 10s"}

  # A follower falls behind the compacted log and must catch up from a snapshot.
  - name: lag
    nemesis: [lag]
    time: 20s
    settings: {checkpoint.every: 200, checkpoint.mode: incremental}
