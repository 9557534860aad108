about: the cluster is left alone, so that slow timers fire; only new and rare crash points are armed
weight: 1
steps:
  - needs: [frequent-snapshots]
  - inject: {phase: steady, observe_ms: 4000, as: victim, survivor: survivor}
  - include: expose
