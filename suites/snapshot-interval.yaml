# Measures the RTO, RPO and cost of strata for checkpoint intervals from 100 entries to never, with full and incremental
# checkpoints. `shakedown sweep suites/snapshot-interval.yaml --plan` estimates the duration. `--repeats 5` is enough for
# a first look.
name: snapshot-interval
base:
  system: strata
  nodes: 3
  workloads: [register, ledger]
  clients: 6
  rate: 150
  prefill: 16MiB
  # The writes that fill the log. They use about half the capacity of two cores and one disk, which leaves room for restarts.
  # They overwrite 16 MiB of keys, so the state does not grow.
  background: {rate: 2000, clients: 24, value: 4KiB, keys: 4096}
  # Small segments, because a restart reads every segment that still holds a retained entry.
  # The log may grow to this size without a checkpoint. The default of 1 GiB would force one at half of that, even for
  # "never".
  settings: {log.segment: 4MiB, log.limit: 4GiB}
  status_every: 20ms
  min_ops: 500
vary:
  checkpoint.every: [100, 1000, 5000, 20000, 50000, 200000, 0]
  checkpoint.mode: [full, levels]
scenarios:
  # One long run per cell gives logs of all lengths, up to hundreds of thousands of entries.
  - {scenario: kill-follower, per_run: 20}
  - {scenario: kill-all, vary: {checkpoint.every: [1000, 20000, 0], checkpoint.mode: [levels]}}
  # This does not depend on the interval, and three intervals are enough to show that.
  - {scenario: kill-leader, vary: {checkpoint.every: [1000, 20000, 0], checkpoint.mode: [levels]}}
  - {scenario: lag, vary: {checkpoint.every: [1000, 5000], checkpoint.mode: [levels]}}
  - scenario: power-loss
    with: {disk: power-loss}
    vary:
      checkpoint.every: [5000]
      checkpoint.mode: [levels]
      sync: [always, interval=200ms, never]
recoveries: 20
per_run: 10
controls: 2
control_time: 15s
warmup: 2s
gap: 3s
spread: 10s
