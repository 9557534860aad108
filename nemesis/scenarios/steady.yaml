about: a server reaches a crash point under load
weight: 20
steps:
  - needs: [frequent-snapshots]
  - inject: {phase: steady, as: victim, survivor: survivor}
  - include: expose
