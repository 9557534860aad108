about: one write to the bucket hangs while the store goes on, and then all disks are lost
weight: 16
steps:
  - needs: [bucket, frequent-snapshots]
  - load: resume
  - inject: {phase: steady, actions: [hold-upload], as: victim}
  - wait: {ms: 2500} # Snapshots and compactions overtake it.
  - fault: {kind: lose-everything, target: all, as: loss}
  - load: pause
  - heal: loss
  - include: restore-again
