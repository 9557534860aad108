about: a server reaches a crash point during a maintenance task
weight: 3
steps:
  - needs: [frequent-snapshots]
  - inject: {phase: maintenance, as: victim, survivor: survivor}
  - include: expose-or-hand-over
